//! Turns the rules that an Ingress has for a host into two routes: one for HTTP, which may redirect to HTTPS, and one for
//! HTTPS, which adds HSTS.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::ingress::Ingress;
use portcullis_model::{
    Action, Age, CatchAll, ClientHeader, Failure, FailureReason, Filter, HeaderMatch, HeaderName,
    HostPattern, HostTls, LimitKey, Match, NginxMetricLabels, Origin, PathRewrite, PathSource, Pattern,
    Redirect, Route, Rule, RuleId, RuleOptions, Timeouts, ValueMatch,
};

use super::canary::Condition;
use super::forwarding;
use super::hosts::Host;
use super::paths::Location;
use super::server_names::{ServerName, ServerNames, Sharing};
use super::settings::{HttpsRedirect, IngressSettings};
use crate::attachment::routes::HostRoute;
use crate::base::age::age;
use crate::base::origin::origin;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Scheme {
    Http,
    Https,
}

/// The parts of a rule that are the same for HTTP and HTTPS.
#[derive(Clone)]
pub(super) struct HostRule {
    pub(super) location: Location,
    pub(super) condition: Option<Condition>,
    pub(super) filters: Vec<Filter>,
    /// The filters for request headers: first for listeners without TLS, then for those with TLS.
    pub(super) proxy_headers: Option<[Filter; 2]>,
    pub(super) action: Action,
    /// Whether the rule is exempt from the redirect to HTTPS.
    pub(super) allows_plaintext: bool,
    pub(super) skips_access_log: bool,
    /// The keys of the rate limits among `filters`.
    pub(super) limit_keys: Vec<LimitKey>,
    pub(super) client_header: Option<ClientHeader>,
    pub(super) metric_labels: Option<Arc<NginxMetricLabels>>,
}

impl HostRule {
    pub(super) fn new(location: Location, action: Action) -> HostRule {
        // An error response is the same over HTTPS, so a redirect would gain nothing.
        let allows_plaintext = matches!(action, Action::Fail(_));
        HostRule {
            location,
            condition: None,
            filters: Vec::new(),
            proxy_headers: None,
            action,
            allows_plaintext,
            skips_access_log: false,
            limit_keys: Vec::new(),
            client_header: None,
            metric_labels: None,
        }
    }
}

/// Collects the routes of one Ingress.
pub(super) struct RouteBuilder<'s> {
    origin: Origin,
    age: Age,
    has_tls: bool,
    settings: &'s IngressSettings<'s>,
    routes: Vec<HostRoute>,
}

impl<'s> RouteBuilder<'s> {
    pub(super) fn new(key: &ObjectKey, ingress: &Ingress, settings: &'s IngressSettings<'s>) -> Self {
        RouteBuilder {
            origin: origin(key),
            age: age(&ingress.metadata),
            has_tls: !ingress.tls.is_empty(),
            settings,
            routes: Vec::new(),
        }
    }

    /// Adds the routes that serve a host's `rules` under its `names`, and the redirect of `from-to-www-redirect`.
    pub(super) fn add(&mut self, host: &Host, names: &ServerNames, rules: &[HostRule]) {
        let (in_same_route, in_own_route): (Vec<_>, Vec<_>) =
            names.aliases.iter().partition(|alias| can_share_route(alias, &names.host));
        self.add_name(host, &names.host, &in_same_route, rules);
        for alias in in_own_route {
            self.add_name(host, alias, &[], rules);
        }

        if let (Some(www), HostPattern::Exact(name)) = (&names.www, &host.pattern) {
            let status = self.settings.https_redirect.status;
            let to_host =
                Redirect { scheme: None, hostname: Some(name.clone()), port: None, path: None, status };
            let redirect = HostRule::new(Location::root(PathSource::Implied), Action::Redirect(to_host));
            let rule = self.rule(www, &redirect);

            // One route for HTTP, and one for HTTPS.
            self.add_route(vec![www.pattern.clone()], vec![rule.clone()], None);
            self.add_route(vec![www.pattern.clone()], vec![rule], Some(www.tls.clone()));
        }
    }

    /// Adds the HTTP route and the HTTPS route for `name`. The `aliases` become further hostnames of the same two routes.
    fn add_name(&mut self, host: &Host, name: &ServerName, aliases: &[&ServerName], rules: &[HostRule]) {
        let redirect = &self.settings.https_redirect;

        let has_tls = (self.has_tls || host.shared.has_tls) && host.pattern != HostPattern::Any;
        let redirects = redirect.always || (redirect.with_tls && has_tls);
        let protections = &host.shared.protections;

        let mut plaintext_rules = Vec::new();
        let mut tls_rules = Vec::new();
        for host_rule in rules {
            let base = self.rule(name, host_rule);
            let mut tls_rule = self.for_scheme(base.clone(), host_rule, Scheme::Https);
            let mut plaintext_rule = self.for_scheme(base.clone(), host_rule, Scheme::Http);

            // The host has a client CA, but asks for no certificate. Clients must not forge the headers that describe one.
            if protections.has_client_ca && protections.client_auth.is_none() {
                forwarding::overwrite_certificate_headers(&mut tls_rule.filters);
                forwarding::overwrite_certificate_headers(&mut plaintext_rule.filters);
            }

            if host_rule.allows_plaintext || !redirects {
                plaintext_rules.push(plaintext_rule);
            } else {
                if redirect.trusts_forwarded {
                    plaintext_rules.extend(behind_tls_proxy(plaintext_rule));
                }
                // A rule with a canary's condition needs no redirect: the rule without a condition covers its requests.
                if host_rule.condition.is_none() {
                    plaintext_rules.push(to_https(base, redirect));
                }
            }

            // With `ssl-passthrough`, the backend may rely on checking client certificates itself. A request that the proxy has
            // decrypted would bypass that check, so it gets 421 instead.
            tls_rules.push(if protections.is_passthrough { misdirected(tls_rule) } else { tls_rule });
        }

        let names = std::iter::once(name).chain(aliases.iter().copied());
        let hostnames: Vec<_> = names.map(|name| name.pattern.clone()).collect();
        self.add_route(hostnames.clone(), plaintext_rules, None);
        self.add_route(hostnames, tls_rules, Some(name.tls.clone()));
    }

    pub(super) fn finish(self) -> Vec<HostRoute> {
        self.routes
    }

    /// The model's rule for `host_rule` under a server name, without the parts that depend on the scheme. `add_route` sets
    /// its index.
    fn rule(&self, name: &ServerName, host_rule: &HostRule) -> Rule {
        let mut route_match = Match {
            path: host_rule.location.path.clone(),
            method: None,
            headers: Vec::from_iter(single_label_match(&name.pattern)),
            query: Vec::new(),
            cookies: Vec::new(),
        };
        match host_rule.condition.clone() {
            Some(Condition::Header(header)) => route_match.headers.push(header),
            Some(Condition::Cookie(cookie)) => route_match.cookies.push(cookie),
            None => {}
        }

        let forwards = matches!(host_rule.action, Action::Forward(_));
        let catch_all = host_rule.location.catch_all;
        let mut options = RuleOptions {
            path_rank: Some(host_rule.location.rank.clone()),
            // How far the rule gives way to other namespaces on this name. With `Yielding`, every rule gets the precedence
            // `Alias`, unless it already has the still lower `Fallback`.
            catch_all: match name.sharing {
                Sharing::Unrestricted => None,
                Sharing::Shared => catch_all,
                Sharing::Yielding if catch_all == Some(CatchAll::Fallback) => catch_all,
                Sharing::Yielding => Some(CatchAll::Alias),
            },
            skips_access_log: host_rule.skips_access_log,
            nginx_metrics: host_rule.metric_labels.clone(),
            forwarding: forwards.then_some(self.settings.forwarding.option),
            tracing: self.settings.tracing.clone(),
            stream_idle_timeout: Some(self.settings.proxy.idle_timeout),
            proxying: forwards.then_some(self.settings.proxy.proxying),
            ..RuleOptions::default()
        };
        let mut extras = self.settings.extras.clone();
        extras.limit_keys.clone_from(&host_rule.limit_keys);
        extras.client_header.clone_from(&host_rule.client_header);
        options.set_extras(&extras);

        Rule {
            id: RuleId { route: self.origin.clone(), index: 0, name: None },
            matches: vec![route_match],
            filters: host_rule.filters.clone(),
            action: host_rule.action.clone(),
            timeouts: Timeouts::default(),
            retry: forwards.then(|| Box::new(self.settings.proxy.retry.clone())),
            options: Some(Arc::new(options)),
        }
    }

    /// Adds to a rule the filters for default headers, some of which depend on the scheme.
    fn for_scheme(&self, mut rule: Rule, host_rule: &HostRule, scheme: Scheme) -> Rule {
        let is_tls = scheme == Scheme::Https;

        // These filters come first, so that a snippet can replace their headers.
        let mut filters = Vec::new();
        if is_tls && !matches!(rule.action, Action::Fail(_)) {
            filters.extend(self.settings.hsts.clone());
        }
        if matches!(rule.action, Action::Forward(_)) {
            filters.extend(self.settings.forwarding.hides_server.clone());
            if let Some([plaintext, tls]) = &host_rule.proxy_headers {
                filters.push(if is_tls { tls } else { plaintext }.clone());
            }
        }
        filters.append(&mut rule.filters);
        rule.filters = filters;
        rule
    }

    /// Adds a route for HTTPS if `tls` is given, and otherwise for HTTP.
    fn add_route(&mut self, hostnames: Vec<HostPattern>, rules: Vec<Rule>, tls: Option<HostTls>) {
        let is_tls = tls.is_some();

        // A listener identifies a rule by its Ingress and its index. So the numbering continues across all routes of the
        // Ingress for this scheme.
        let same_scheme = self.routes.iter().filter(|other| other.is_tls == is_tls);
        let first_index: usize = same_scheme.map(|other| other.route.rules.len()).sum();
        let numbered = rules.into_iter().enumerate().map(|(offset, mut rule)| {
            rule.id.index = first_index + offset;
            Arc::new(rule)
        });

        // Several hosts may have the same alias, whose rules then go into one route.
        let existing = self
            .routes
            .iter_mut()
            .find(|other| other.is_tls == is_tls && other.route.hostnames.first() == hostnames.first());
        if let Some(existing) = existing {
            Arc::make_mut(&mut existing.route).rules.extend(numbered);
            return;
        }

        let route = Arc::new(Route {
            origin: self.origin.clone(),
            age: self.age,
            hostnames,
            rules: numbered.collect(),
        });
        self.routes.push(HostRoute { route, is_tls, tls: tls.unwrap_or_default() });
    }
}

/// Whether an alias can be just another hostname of its host's route. For that, their settings must be the same, and
/// neither may be a wildcard. The rules of a wildcard have an extra match on `Host`, which other names would fail.
fn can_share_route(alias: &ServerName, host: &ServerName) -> bool {
    let has_same_settings = alias.sharing == host.sharing && alias.tls == host.tls;
    let are_exact = matches!((&alias.pattern, &host.pattern), (HostPattern::Exact(_), HostPattern::Exact(_)));
    has_same_settings && are_exact
}

/// For a wildcard host, an extra match on `Host` that lets `*` stand for only one label. An Ingress's wildcard means one
/// label, whereas the hostname of a route in the model matches any number.
fn single_label_match(host: &HostPattern) -> Option<HeaderMatch> {
    let HostPattern::Suffix(suffix) = host else { return None };

    // The hostname already checks the suffix, so the pattern only counts labels. It allows a final dot and a port.
    let labels = r"\.[^.:]+".repeat(suffix.as_str().split('.').count());
    let pattern = Pattern::new(&format!(r"[^.]+{labels}\.?(?::.*)?")).ok()?;
    Some(HeaderMatch { name: HeaderName::new("host")?, value: ValueMatch::Regex(pattern) })
}

/// Restricts a rule to requests with `X-Forwarded-Proto: https`. A load balancer has terminated their TLS, so they are
/// served and not redirected. As in ingress-nginx, their responses have no HSTS.
fn behind_tls_proxy(mut rule: Rule) -> Option<Rule> {
    let is_https =
        HeaderMatch { name: HeaderName::new("x-forwarded-proto")?, value: ValueMatch::Exact("https".into()) };
    rule.matches.first_mut()?.headers.push(is_https);
    Some(rule)
}

/// The rule, changed to respond with 421 Misdirected Request. A rule that fails already is left as it is.
fn misdirected(rule: Rule) -> Rule {
    let message = "the host's TLS is passed through".into();
    let failure = Failure { status: 421, reason: FailureReason::RuleInvalid, message };
    match rule.action {
        Action::Fail(_) => rule,
        _ => without_forwarding(rule, Action::Fail(failure)),
    }
}

/// A rule with the same matches, for an action that needs no backend.
fn without_forwarding(mut rule: Rule, action: Action) -> Rule {
    if let Some(options) = &mut rule.options {
        let options = Arc::make_mut(options);
        options.forwarding = None;
        // The rate limit filters are removed below, so drop their keys. If the extras cannot be parsed, they are left as they
        // are, and the proxy will fail the rule.
        if let Ok(mut extras) = options.parse_extras() {
            extras.limit_keys.clear();
            options.set_extras(&extras);
        }
    }
    Rule { filters: Vec::new(), action, retry: None, ..rule }
}

/// The rule, changed to redirect to HTTPS.
fn to_https(rule: Rule, &HttpsRedirect { status, keeps_slash, .. }: &HttpsRedirect) -> Rule {
    let path = (!keeps_slash).then_some(PathRewrite::WithoutFinalSlash);
    let redirect = Redirect { scheme: Some("https".into()), hostname: None, port: None, path, status };
    without_forwarding(rule, Action::Redirect(redirect))
}
