//! Builds the rules of each host of an Ingress.
//!
//! A *closed* rule responds with 500. It stands in for a rule that has an error, so that the requests are neither served
//! without a protection (access control) nor handed to a broader rule.
//!
//! The terms are nginx's: a *server* is a host, and a *location* matches some of its paths. A `Snippet` holds the settings
//! of either. A *canary* is an Ingress that only takes a share of another Ingress's requests. A *tenant* is a namespace
//! other than the Gateway's. A rule marked with a `CatchAll` has a lower precedence against other namespaces' rules.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::ingress::{Annotation, Ingress, IngressBackend, IngressPath, PathType, path_field};
use portcullis_model::{
    Action, AuthorizationAction, CatchAll, Directive, Directives, DynamicRewrite, Failure, FailureReason,
    Filter, Forward, HostPattern, PathRewrite, PathSource, Redirect, ReplacementPath, Template,
    WeightedBackend,
};

use super::affinity::share_session;
use super::backends::{BackendResolver, backend_of_class, report_unresolved};
use super::canary::{Canary, CanaryBackends, is_same_path};
use super::catch_all::is_catch_all;
use super::host_claims::{HostProtections, has_only_challenges, is_too_large};
use super::hosts::Host;
use super::metric_labels::label_rules;
use super::paths::{Location, LocationError, is_challenge_path, literal_start, substitution};
use super::reader::{AnnotationReader, Setting, is_off, nginx_field};
use super::responses::{fixed_response, is_url};
use super::schemes::{HostRule, RouteBuilder};
use super::server_names::{ServerNames, client_auth_rival};
use super::settings::IngressSettings;
use super::snippets::{self, Snippet};
use super::{
    access, bindings, error_pages, forward_auth, gateway_owner, geo_ip, maps, passthrough, request_limits,
    variables,
};
use crate::attachment::restrictions::check_canary;
use crate::attachment::routes::IngressRoutes;
use crate::base::causes::{
    INGRESS_CLOSED, INGRESS_HOST_NOT_OWNED, INGRESS_PATH_BY_SEGMENTS, INGRESS_SETTING_UNKNOWN,
};
use crate::base::origin::origin;

/// Translates the reader's Ingress to the routes for its `hosts`. The Ingress must not be a canary.
pub(super) fn translate(reader: &mut AnnotationReader<'_>, hosts: &[Host]) -> IngressRoutes {
    let mut settings = IngressSettings::read(reader);
    let backend_tls_name =
        settings.location.backend_name.clone().or_else(|| settings.server.backend_name.clone());
    let mut backends = BackendResolver::read(reader, backend_tls_name);
    backends.share_hashes(hosts);
    let forward_auth: Vec<_> =
        hosts.iter().map(|host| forward_auth::filter(reader, &host.pattern, &settings.location)).collect();
    snippets::define_variables(reader, &mut settings.location);
    // Some annotations are read only for a host. If there is no host, they would wrongly be reported as having no effect.
    if !hosts.is_empty() {
        reader.report_unread("it needs another annotation, or another takes precedence");
    }

    let is_protected = || {
        settings.has_access_control()
            || settings.has_host_denial()
            || forward_auth.iter().any(Option::is_some)
    };
    let passthrough = if settings.protections.is_passthrough {
        let open_hosts = hosts.iter().filter(|host| host.shared.closed_by.is_none());
        let hostnames = open_hosts.map(|host| host.pattern.clone()).collect();
        passthrough::route(reader, &backends, hostnames, is_protected())
    } else {
        passthrough::report_bypass(reader, hosts, is_protected);
        None
    };

    // An error up to here closes all hosts. Later errors close only the host or the path that has them.
    let ingress_error = reader.validator.first_message(&INGRESS_CLOSED);
    let mut routes = RouteBuilder::new(reader.key, reader.ingress, &settings);
    for (host, forward_auth) in hosts.iter().zip(forward_auth) {
        let error = ingress_error.clone().or_else(|| host_error(reader, host, &settings.protections));
        let backend_tls_error = backends.enter_host(reader, host.shared.backend_tls.as_deref()).err();
        let mut builder = HostBuilder {
            reader,
            settings: &settings,
            backends: &mut backends,
            host,
            forward_auth,
            error: error.or(backend_tls_error),
            rules: Vec::new(),
        };
        builder.add_all();

        let mut rules = builder.rules;

        // The rules of paths already have their metric labels. This labels the remaining rules.
        label_rules(reader, host, None, &mut rules);
        let has_catch_all = rules.iter().any(|rule| rule.location.catch_all.is_some());
        let names = ServerNames::for_host(reader, host, has_catch_all);
        routes.add(host, &names, &rules);
    }

    report_unresolved(reader);
    gateway_owner::report_protected_challenge(reader);
    IngressRoutes {
        origin: origin(reader.key),
        hosts: bindings::bind_listeners(reader, hosts, routes.finish()),
        passthrough,
        clusters: backends.variants.into_values().collect(),
    }
}

/// Reports and returns why an Ingress that is valid in itself must be closed on a host, because of another Ingress there.
/// `None` if there is no such conflict. `own_protections` are those that this Ingress sets for whole hosts.
fn host_error(
    reader: &mut AnnotationReader<'_>,
    host: &Host,
    own_protections: &HostProtections,
) -> Option<Arc<str>> {
    let Host { pattern, shared, .. } = host;
    let path;
    let problem;
    if let Some(other) = &shared.closed_by {
        path = FieldPath::of("spec").field("rules");
        problem = format!("{other} has a setting for all of {pattern} that cannot be enforced here");
    } else if !own_protections.is_part_of(&shared.protections) {
        path = nginx_field(first_host_protection(reader.ingress)?);
        problem = format!("an older Ingress sets it differently for {pattern}");
    } else {
        let rival = client_auth_rival(reader, host)?;
        path = FieldPath::of("spec").field("rules");
        problem =
            format!("namespace {rival} has another auth-tls-secret for {pattern}, and comes first there");
    }

    reader.validator.invalid::<()>(&path, &problem);
    Some(problem.into())
}

/// The first annotation of an Ingress that protects a whole host, and is not turned off.
fn first_host_protection(ingress: &Ingress) -> Option<Annotation> {
    let mut candidates = Annotation::protections().filter(|annotation| annotation.protects_host());
    candidates.find(|annotation| ingress.value_of(*annotation).is_some_and(|value| !is_off(value)))
}

/// Builds the rules that an Ingress has on one host.
struct HostBuilder<'b, 'a> {
    reader: &'b mut AnnotationReader<'a>,
    settings: &'b IngressSettings<'a>,
    backends: &'b mut BackendResolver<'a>,
    host: &'b Host,
    forward_auth: Option<Filter>,
    /// Why all paths of the Ingress on this host are closed, if they are.
    error: Option<Arc<str>>,
    rules: Vec<HostRule>,
}

impl<'b, 'a> HostBuilder<'b, 'a> {
    /// Adds the rules for the Ingress's paths, for the locations of its server snippet, and for all other requests.
    fn add_all(&mut self) {
        let ingress = self.reader.ingress;
        let host = self.host;

        // An Ingress with too many paths gets no rules for them. It is closed on the whole host instead.
        if !is_too_large(ingress) {
            for (indexes, path) in ingress.paths_of(&host.name) {
                let earlier_rule_count = self.rules.len();
                self.add_path(indexes, path);
                label_rules(self.reader, host, Some(path), self.rules.iter_mut().skip(earlier_rule_count));
            }
        }
        if self.leaves_unmatched_requests() {
            return;
        }

        // A server snippet of the Gateway's namespace applies to the whole host. The locations in a tenant's snippet must not
        // take requests from other namespaces, so they get the lowest precedence.
        let is_tenant = self.reader.key.namespace != self.reader.class.gateway.namespace;
        let catch_all = is_tenant.then_some(CatchAll::Fallback);
        for (location, snippet) in &self.settings.server.locations {
            let location = Location { catch_all, ..location.clone() };
            let rule = self.location_rule(location, snippet, default_location_action(snippet));
            self.rules.push(rule);
        }

        let root = Location::root(PathSource::Implied);
        if self.rules.iter().all(|rule| rule.location.path != root.path) {
            self.add_root();
        }
    }

    /// Adds the rule for the requests that no path matches. If several Ingresses add one, that of the oldest wins.
    fn add_root(&mut self) {
        if let Some(backend) = self.default_backend() {
            let mut rule = self.forwarding_rule(Location::root(PathSource::DefaultBackend), "/", backend);
            self.bind_backend(&mut rule, backend);
            self.rules.push(rule);
        } else if self.rules.is_empty()
            && let Some(error) = &self.error
        {
            // The Ingress is closed and has no rule yet, so we may not know its paths. Close the whole host.
            self.rules
                .push(HostRule::new(Location::root(PathSource::Implied), closed_action(Arc::clone(error))));
        } else if self.host.pattern != HostPattern::Any {
            let rule = self.implied_root();
            self.rules.push(rule);
        }
    }

    /// The Ingress's `spec.defaultBackend`, if it applies to this host.
    ///
    /// Only the oldest Ingress of a host decides what happens to unmatched requests. Otherwise a newer Ingress could serve them
    /// without the protections of the oldest. A default backend that is ignored for this reason is reported.
    fn default_backend(&mut self) -> Option<&'a IngressBackend> {
        let backend = self.reader.ingress.default_backend.as_ref()?;
        let Host { pattern, shared, .. } = self.host;
        match &shared.oldest {
            Some(oldest) if oldest != self.reader.key && *pattern != HostPattern::Any => {
                let field = FieldPath::of("spec").field("defaultBackend");
                let problem = format_args!("it has no effect on {pattern}, which the older {oldest} has too");
                self.reader.validator.report(&INGRESS_SETTING_UNKNOWN, &field, problem);
                None
            }
            _ => Some(backend),
        }
    }

    /// The rule for `/` that ingress-nginx adds to a host without one. It has the Ingress's annotations, and leads to the
    /// default backend of the class, or to 404. If the Ingress is closed, it is a bare 404 and not a 500: these requests
    /// match none of the Ingress's paths.
    fn implied_root(&mut self) -> HostRule {
        let root = Location::root(PathSource::Implied);
        if self.error.is_some() {
            return HostRule::new(root, not_found());
        }

        if let Some(backend) = backend_of_class(self.reader) {
            let mut rule = self.path_rule(root, "/", forward(vec![backend]));
            // Start no sticky session here. Its cookie would overwrite the cookie of a session with the Ingress's own backends.
            rule.filters.retain(|filter| !matches!(filter, Filter::Session(_)));
            return rule;
        }

        // The annotations or the configuration snippet may respond to the request, or rewrite it.
        let snippet = &self.settings.location;
        let reads_request =
            snippet.directives.iter().any(|directive| !matches!(directive, Directive::Response(_)));
        if snippet.action.is_some() || reads_request {
            return self.path_rule(root, "/", not_found());
        }

        // A plain 404 needs no filters. But if the server snippet responds or has directives, it must run: it may rewrite the
        // request to a path that does exist.
        let server = self.server();
        let rule = if server.action.is_some() || !server.directives.is_empty() {
            self.location_rule(root, &Snippet::default(), not_found())
        } else {
            HostRule::new(root, not_found())
        };
        HostRule { allows_plaintext: self.settings.without_https_redirect.contains("/"), ..rule }
    }

    /// Whether this Ingress must add no rule for unmatched requests, so that they reach other routes, such as a wildcard's.
    ///
    /// That is so if it has only paths for ACME challenges on this host, and the host has no protection. cert-manager creates
    /// such Ingresses temporarily, and they must not turn the host's other paths into 404s.
    fn leaves_unmatched_requests(&self) -> bool {
        let ingress = self.reader.ingress;
        let rules = ingress.rules.iter().filter(|rule| rule.host == self.host.name);
        !self.rules.is_empty()
            && has_only_challenges(ingress, rules)
            && self.host.shared.protections == HostProtections::default()
            && self.host.shared.closed_by.is_none()
    }

    /// Adds the rules for one path. `indexes` are those of its rule in the Ingress, and of the path in that rule.
    fn add_path(&mut self, indexes: (usize, usize), path: &IngressPath) {
        let field = || path_field(indexes).field("path");
        let is_regex = self.settings.is_regex || self.host.shared.is_regex;
        let Some(location) = self.location(path, is_regex, field) else { return };

        let mut rule = self.forwarding_rule(location, &path.path, &path.backend);
        if let Some(target) = &self.settings.rewrite_target
            && *target.text != *path.path
            && matches!(rule.action, Action::Forward(_))
        {
            let is_rewritten = self.add_rewrite(&mut rule.filters, &path.path, target).is_some();
            if !is_rewritten {
                rule =
                    HostRule::new(rule.location, closed_action("its rewrite-target cannot be used".into()));
            }
        }
        self.bind_backend(&mut rule, &path.backend);
        self.add_with_canary(rule, path);

        if !is_regex {
            if path.path.contains(['*', '(', '[']) {
                self.report_expression_as_text(&field());
            }
            self.report_whole_segments(path, &field());
            self.rules.extend(slash_redirect(&path.path));
        }
    }

    /// Warns of a path that looks like a regular expression, and is matched as text. ingress-nginx does the same, unless
    /// another namespace has put the host into regex mode.
    fn report_expression_as_text(&mut self, field: &FieldPath) {
        let validator = &mut self.reader.validator;
        if self.host.shared.is_regex_in_any_namespace {
            let problem = "without use-regex in its own namespace, it is matched as text";
            validator.partly_ignored(field, problem);
        } else {
            let problem = "without use-regex, it is matched as text, as in ingress-nginx";
            validator.report(&INGRESS_SETTING_UNKNOWN, field, problem);
        }
    }

    /// Notes that a protected `ImplementationSpecific` path is matched by whole segments: `/a` covers `/a/x`, but not `/a-x`.
    /// Version 0.2.0 of Portcullis matched it as a prefix of the text, so its author may expect more to be protected.
    fn report_whole_segments(
        &mut self,
        IngressPath { path, path_type, .. }: &IngressPath,
        field: &FieldPath,
    ) {
        let is_protected = self.settings.has_access_control() || self.forward_auth.is_some();
        let was_text_prefix = *path_type == PathType::ImplementationSpecific && !path.ends_with('/');
        if is_protected && was_text_prefix && !is_challenge_path(path) {
            let problem =
                format_args!("its protection covers {path} and {path}/x, but not {path}-x or {path}.x");
            self.reader.validator.report(&INGRESS_PATH_BY_SEGMENTS, field, problem);
        }
    }

    /// Replaces the variables that describe the rule's backend, such as `$service_name`, by their values.
    fn bind_backend(&self, rule: &mut HostRule, backend: &IngressBackend) {
        if self.reader.uses.has_placeholders {
            let filters = rule.filters.iter_mut().chain(rule.proxy_headers.iter_mut().flatten());
            bindings::bind_backend(filters, &self.reader.key.namespace, backend);
        }
    }

    /// The location of a path. If the path cannot be compiled, this returns `None`, and adds a closed rule for all the
    /// requests that the path may have been meant to match.
    fn location(
        &mut self,
        path: &IngressPath,
        is_regex: bool,
        field: impl Fn() -> FieldPath,
    ) -> Option<Location> {
        let text = &*path.path;
        match Location::from_path(path, is_regex) {
            // An expression such as `/(.*)` matches nearly everything. It must not outrank the paths of other namespaces.
            Ok(location) if is_regex && text != "/" && is_catch_all(text) => {
                if let Some(other) = &self.host.shared.neighbour {
                    let host = &self.host.pattern;
                    let problem = format_args!(
                        "it has the precedence of / against the paths of namespace {other} on {host}"
                    );
                    self.reader.validator.report(&INGRESS_HOST_NOT_OWNED, &field(), problem);
                }
                Some(Location { catch_all: Some(CatchAll::Root), ..location })
            }
            Ok(location) => Some(location),
            Err(error) => {
                self.reader.validator.invalid::<()>(&field(), &error);
                // The closed rule is only a guess at the path, and may take requests from other namespaces. That is acceptable
                // only if the guess is narrower than `/`, and the Ingress may have something to protect. Otherwise the rule
                // gives way to those namespaces.
                let is_only_root = literal_start(text).len() <= 1;
                let gives_way = is_only_root || !self.may_protect();
                let catch_all = gives_way.then_some(CatchAll::Fallback);
                let widened = Location { catch_all, ..Location::widened(&path.path) };
                self.rules.push(HostRule::new(widened, closed_action(error.to_string().into())));
                None
            }
        }
    }

    /// Whether the Ingress may restrict requests on this host. An error counts too, because the setting in error may be a
    /// protection.
    fn may_protect(&self) -> bool {
        self.settings.has_access_control() || self.forward_auth.is_some() || self.error.is_some()
    }

    /// The server snippet in effect: that of an Ingress of the host, or else the ConfigMap's.
    fn server(&self) -> &'b Snippet {
        self.host.shared.protections.server.as_deref().unwrap_or(&self.settings.server)
    }

    /// The rule of a location with its `snippet`, and what it inherits from the server. `action` applies unless one of the
    /// snippets has an action.
    fn location_rule(&mut self, location: Location, snippet: &Snippet, action: Action) -> HostRule {
        let server = self.server();
        let settings = self.settings;
        let error_pages = error_pages::filter(self.reader, &settings.error_pages, snippet, server);
        if let Some(error) = &self.error {
            return HostRule::new(location, closed_action(Arc::clone(error)));
        }

        let action = server.action.clone().or_else(|| snippet.action.clone()).unwrap_or(action);
        let mut rule = HostRule::new(location, action);
        rule.skips_access_log = snippet.skips_access_log || server.skips_access_log;
        rule.client_header.clone_from(&server.client_header);

        let directives = Directives {
            server: server.directives.clone(),
            location: snippet.directives.clone(),
            body: snippet.sub_filters.body_rewrite(&server.sub_filters),
        };
        if directives != Directives::default() {
            rule.filters.push(Filter::Directives(Arc::new(directives)));
        }
        if let Some(client_auth) = &self.host.shared.protections.client_auth {
            rule.filters.push(client_auth.filter.clone());
        }
        rule.filters.extend(server.headers.filters());
        rule.filters.extend(snippet.headers.filters());
        rule.filters.extend(error_pages);

        // nginx runs `return` before its access checks, so those do not apply to a fixed response. Only `block-user-agents`
        // and `block-referers` are checked before `return`. To get a filter with just these two, pass empty snippets for the
        // location and the server.
        if matches!(rule.action, Action::Respond(_)) {
            let empty = Snippet::default();
            rule.filters.extend(access::address_filter(&self.reader.class.blocked_headers, &empty, &empty));
        } else {
            rule.filters.extend(access::body_limit(snippet, server));
            rule.filters.extend(access::address_filter(&settings.blocked, snippet, server));
            rule.proxy_headers =
                Some([false, true].map(|is_tls| snippet.headers.request_filter(self.reader, is_tls)));
        }

        if matches!(rule.action, Action::Forward(_)) {
            let limits = request_limits::in_effect(snippet, server, &settings.class_limits);
            rule.filters.extend(limits.filters);
            rule.limit_keys = limits.keys;
        }
        rule
    }

    /// The rule of a path that leads to `backend`, unless an annotation or a snippet responds itself.
    fn forwarding_rule(&mut self, location: Location, path: &str, backend: &IngressBackend) -> HostRule {
        let action = forward(vec![self.backends.resolve(backend)]);
        let mut rule = self.path_rule(location, path, action);
        error_pages::add_backend_headers(&mut rule.filters, backend);
        if !matches!(rule.action, Action::Forward(_)) {
            return rule;
        }

        let ingress = self.reader.key;
        if self.backends.replacement(backend).is_some() {
            rule.filters.push(error_pages::outage_headers(ingress, backend));
        }
        if self.settings.affinity.is_none() {
            let sticky = self
                .host
                .shared
                .sticky_paths
                .iter()
                .filter(|sticky| sticky.is_in_namespace(&ingress.namespace));
            share_session(&mut rule.filters, path, backend, sticky);
        }
        rule
    }

    /// The rule of a path, with the effect of the annotations. `action` applies unless they have an action of their own.
    fn path_rule(&mut self, location: Location, path: &str, action: Action) -> HostRule {
        let settings = self.settings;
        let mut rule = self.location_rule(location, &settings.location, action);
        if self.error.is_some() {
            return rule;
        }

        rule.allows_plaintext = settings.without_https_redirect.contains(path);
        if !matches!(rule.action, Action::Forward(_)) {
            // Of the Ingress's filters, only CORS applies to a response that needs no backend.
            let cors = settings.filters.iter().filter(|filter| matches!(filter, Filter::Cors(_)));
            rule.filters.extend(cors.cloned());
            return rule;
        }

        rule.filters.extend(settings.filters.iter().cloned());
        rule.filters.extend(settings.compression.filter(&settings.location.gzip, &self.server().gzip));
        if is_challenge_path(path) {
            // The CA that validates an ACME challenge has no client certificate, so this path must not require one.
            rule.filters.retain(|filter| !matches!(filter, Filter::ClientCertificate(_)));
        }
        if !settings.without_auth.contains(path) {
            rule.filters.extend(settings.basic_auth.clone());
            rule.filters.extend(self.forward_auth.clone());
        }
        if let Some(affinity) = &settings.affinity {
            rule.filters.push(affinity.filter(path));
        }
        rule
    }

    /// Adds the `rewrite-target` of a path to its `filters`. `None` after reporting an error.
    ///
    /// If possible, the rewrite becomes a `DynamicRewrite` filter, which Envoy supports too. It becomes a `rewrite` directive,
    /// which only our own proxy can run, in these cases:
    ///
    /// - It has to run after the directives of a snippet.
    /// - A request header uses the groups that it captures.
    /// - The target is a URL, or has more than plain text and `$1` to `$9`.
    fn add_rewrite(&mut self, filters: &mut Vec<Filter>, path: &str, target: &Setting<'_>) -> Option<()> {
        let existing_directives = filters.iter_mut().find_map(|filter| match filter {
            Filter::Directives(directives) => Some(directives),
            _ => None,
        });
        let text = variables::with_numbered_groups(path, target.text);
        let substitution = substitution(path, &text);

        let needs_directive =
            existing_directives.as_ref().is_some_and(|directives| !has_only_basic_edits(directives))
                || self.settings.location.headers.reads_groups()
                || is_url(&text)
                || matches!(substitution, Err(LocationError::Target));
        if !needs_directive {
            let path = Some(self.reader.valid(target, substitution)?);
            let rewrite = DynamicRewrite { path, host: None, append_forwarded_host: false };
            filters.push(Filter::DynamicRewrite(Box::new(rewrite)));
            return Some(());
        }

        self.reader.require_native(target)?;

        // `(?i)` because ingress-nginx ignores case in path expressions. The flag `break` stops nginx's rewriting here.
        let directive = snippets::rewrite(self.reader, target, &format!("(?i){path}"), &text, "break")?;
        let has_maps = !maps::take_directives(self.reader).is_empty();
        let has_geo_ip = geo_ip::take_directives(self.reader).next().is_some();
        if has_maps || has_geo_ip {
            return self.reader.invalid(target, "it cannot have variables of GeoIP or the http-snippet");
        }

        match existing_directives {
            Some(directives) => Arc::make_mut(directives).location.push(directive),
            None => filters.push(Filter::Directives(Arc::new(Directives {
                location: vec![directive],
                ..Directives::default()
            }))),
        }
        Some(())
    }

    /// Adds the rule of a path, or those that share its requests with a canary.
    fn add_with_canary(&mut self, rule: HostRule, path: &IngressPath) {
        if let Action::Forward(Forward { backends }) = &rule.action
            && let Some(main) = backends.first().cloned()
            && self.backends.replacement(&path.backend).is_none()
            && let Some((canary_settings, canary)) = self.canary(path)
        {
            self.rules.extend(canary_settings.split(rule, &CanaryBackends { main, canary }));
        } else {
            self.rules.push(rule);
        }
    }

    /// The settings and the backend of a path's oldest canary whose Service can take requests.
    fn canary(&mut self, path: &IngressPath) -> Option<(&'b Canary, WeightedBackend)> {
        let host = self.host;
        let view = self.reader.validator.view;
        for (key, canary) in &host.shared.canaries {
            let Some(ingress) = view.ingress(key) else { continue };
            let lacks_required_protection = check_canary(view, key, self.reader.key).is_some();
            if lacks_required_protection {
                continue;
            }

            let same_path = ingress.paths_of(&host.name).find(|(_, other)| is_same_path(path, other));
            if let Some((_, same_path)) = same_path
                && let Some(backend) = self.backends.resolve_canary(key, &same_path.backend)
            {
                return Some((canary, backend));
            }
        }
        None
    }
}

/// Whether all directives are simple response edits, which both engines support.
fn has_only_basic_edits(Directives { server, location, .. }: &Directives) -> bool {
    server.iter().chain(location).all(Directive::is_basic_edit)
}

/// For a path `/a/`, the rule that redirects `/a` to it, as nginx does. `None` for a path without a final slash.
fn slash_redirect(path: &str) -> Option<HostRule> {
    let location = Location::without_slash(path)?;
    let path = Some(PathRewrite::Full(ReplacementPath::new(path)?));
    Some(HostRule::new(
        location,
        Action::Redirect(Redirect { scheme: None, hostname: None, port: None, path, status: 301 }),
    ))
}

/// The action of a snippet's location that does not respond itself. nginx would look for a file, so that is 404, or 403 if
/// the location denies everyone.
fn default_location_action(snippet: &Snippet) -> Action {
    let denies_all = match snippet.addresses.first() {
        Some(first) => first.action == AuthorizationAction::Deny && first.client_networks.is_none(),
        None => false,
    };
    let status = if denies_all { 403 } else { 404 };
    fixed_response(status, &Template::default()).unwrap_or_else(not_found)
}

fn not_found() -> Action {
    let message = "no path of the host's Ingresses matches".into();
    Action::Fail(Failure { status: 404, reason: FailureReason::NoRule, message })
}

fn forward(backends: Vec<WeightedBackend>) -> Action {
    Action::Forward(Forward { backends })
}

fn closed_action(message: Arc<str>) -> Action {
    Action::Fail(Failure { status: 500, reason: FailureReason::RuleInvalid, message })
}
