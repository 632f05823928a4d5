//! Builds the rules of each host of an Ingress.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::ingress::{IngressBackend, IngressPath, path_field};
use portcullis_model::{
    Action, DynamicRewrite, Failure, FailureReason, Filter, Forward, HostPattern, PathRewrite, PathSource,
    Redirect, ReplacementPath, WeightedBackend,
};

use super::backends::{BackendResolver, report_unresolved};
use super::canary::{Canary, is_same_path};
use super::hosts::{Host, is_too_large};
use super::paths::{Location, substitution};
use super::reader::{AnnotationReader, nginx_field};
use super::schemes::{HostRule, RouteBuilder};
use super::settings::IngressSettings;
use super::{IngressRoutes, forward_auth};
use crate::causes::INGRESS_CLOSED;
use crate::origin::origin;

/// Paths below it are neither redirected to HTTPS nor authenticated.
const ACME_PREFIX: &str = "/.well-known/acme-challenge";

pub(super) fn lower(reader: &mut AnnotationReader<'_>, hosts: &[Host]) -> IngressRoutes {
    let (settings, mut backends) = (IngressSettings::read(reader), BackendResolver::read(reader));
    let forward_auth: Vec<_> = hosts.iter().map(|host| forward_auth::filter(reader, &host.pattern)).collect();
    if !hosts.is_empty() {
        reader.report_unread("it needs another annotation, or another takes precedence");
    }
    let error = reader.validator.first_message(&INGRESS_CLOSED);
    let mut routes = RouteBuilder::new(reader.key, reader.ingress, &settings);
    for (host, forward_auth) in hosts.iter().zip(forward_auth) {
        let error = error.clone().or_else(|| host_error(reader, host));
        let mut builder = HostBuilder {
            reader,
            settings: &settings,
            backends: &mut backends,
            host,
            forward_auth,
            error,
            rules: Vec::new(),
        };
        builder.add_all();
        routes.add(host, &builder.rules);
    }
    report_unresolved(reader);
    IngressRoutes {
        origin: origin(reader.key),
        hosts: routes.finish(),
        clusters: backends.variants.into_values().collect(),
    }
}

/// Why an Ingress that is valid in itself fails on a host.
fn host_error(
    reader: &mut AnnotationReader<'_>,
    Host { pattern, shared, is_owned, .. }: &Host,
) -> Option<Arc<str>> {
    let (path, problem) = match &shared.closed_by {
        Some(other) => (
            FieldPath::of("spec").field("rules"),
            format!("{other} has an error that covers all of {pattern}"),
        ),
        None if !is_owned && reader.ingress.annotation("server-snippet").is_some() => {
            (nginx_field("server-snippet"), format!("{pattern} belongs to another namespace"))
        }
        None => return None,
    };
    reader.validator.invalid::<()>(&path, &problem);
    Some(problem.into())
}

struct HostBuilder<'b, 'a> {
    reader: &'b mut AnnotationReader<'a>,
    settings: &'b IngressSettings<'a>,
    backends: &'b mut BackendResolver<'a>,
    host: &'b Host,
    forward_auth: Option<Filter>,
    /// Why all paths fail.
    error: Option<Arc<str>>,
    rules: Vec<HostRule>,
}

impl HostBuilder<'_, '_> {
    fn add_all(&mut self) {
        let (ingress, host) = (self.reader.ingress, self.host);
        if !is_too_large(ingress) {
            ingress.paths_of(&host.name).for_each(|(indexes, path)| self.add_path(indexes, path));
        }
        for (location, action) in self.settings.host_locations.iter().filter(|_| host.is_owned) {
            self.rules.push(HostRule::new(
                location.clone(),
                self.error.clone().map_or_else(|| action.clone(), closed),
            ));
        }
        let (root, rest) = (Location::root(PathSource::DefaultBackend), Location::root(PathSource::Implied));
        if self.rules.iter().any(|rule| rule.location.path == root.path) {
            return;
        }
        if let Some(backend) = &ingress.default_backend {
            let rule = self.forwarding_rule(root, "/", backend);
            self.rules.push(rule);
        } else if let Some(error) = self.error.clone().filter(|_| self.rules.is_empty()) {
            self.rules.push(HostRule::new(rest, closed(error)));
        } else if host.pattern != HostPattern::Any {
            let message = "no path of the host's Ingresses matches".into();
            self.rules.push(HostRule::new(
                rest,
                Action::Fail(Failure { status: 404, reason: FailureReason::NoRule, message }),
            ));
        }
    }

    fn add_path(&mut self, indexes: (usize, usize), path: &IngressPath) {
        let field = || path_field(indexes).field("path");
        let is_regex = self.settings.is_regex || self.host.shared.is_regex;
        let location = match Location::of(path, is_regex) {
            Ok(location) => location,
            Err(error) => {
                self.reader.validator.invalid::<()>(&field(), &error);
                return self
                    .rules
                    .push(HostRule::new(Location::widened(&path.path), closed(error.to_string().into())));
            }
        };
        let mut rule = self.forwarding_rule(location, &path.path, &path.backend);
        self.apply_response_or_rewrite(&mut rule, &path.path);
        self.add_with_canary(rule, path);
        if !is_regex {
            if path.path.contains(['*', '(', '[']) {
                self.reader.validator.partly_ignored(&field(), "without use-regex, it is matched as text");
            }
            self.rules.extend(slash_redirect(&path.path));
        }
    }

    fn forwarding_rule(&mut self, location: Location, path: &str, backend: &IngressBackend) -> HostRule {
        if let Some(error) = &self.error {
            return HostRule::new(location, closed(Arc::clone(error)));
        }
        let is_acme = path.starts_with(ACME_PREFIX);
        let authentication = self.settings.basic_auth.iter().chain(&self.forward_auth).filter(|_| !is_acme);
        let session = self.settings.affinity.as_ref().map(|affinity| affinity.filter(path));
        HostRule {
            filters: self.settings.filters.iter().chain(authentication).cloned().chain(session).collect(),
            allows_plaintext: is_acme,
            ..HostRule::new(location, forward(vec![self.backends.resolve(self.reader.key, backend)]))
        }
    }

    fn apply_response_or_rewrite(&mut self, rule: &mut HostRule, path: &str) {
        match (&self.settings.response, &self.settings.rewrite_target) {
            _ if self.error.is_some() => {}
            // nginx responds before it checks access.
            (Some(response), _) => {
                rule.filters.retain(|filter| matches!(filter, Filter::ResponseHeaders(_) | Filter::Cors(_)));
                rule.action = response.clone();
            }
            (None, Some(target)) if target.text != path => match substitution(path, target.text) {
                Ok(path) => {
                    let rewrite =
                        DynamicRewrite { path: Some(path), host: None, append_forwarded_host: false };
                    rule.filters.push(Filter::DynamicRewrite(Box::new(rewrite)));
                }
                Err(error) => {
                    self.reader.invalid::<()>(target, &error);
                    *rule = HostRule::new(rule.location.clone(), closed(error.to_string().into()));
                }
            },
            (None, _) => {}
        }
    }

    /// Adds a rule for each condition of the path's canary, and then the rule itself with the canary's weight.
    fn add_with_canary(&mut self, mut rule: HostRule, path: &IngressPath) {
        if let Action::Forward(Forward { backends }) = &rule.action
            && let Some((main, (Canary { conditions, weights }, canary))) =
                backends.first().cloned().zip(self.canary(path))
        {
            for (condition, is_canary) in conditions {
                let action = forward(vec![if is_canary { &canary } else { &main }.clone()]);
                self.rules.push(HostRule { condition: Some(condition), action, ..rule.clone() });
            }
            let shares = [main, canary].into_iter().zip(weights).filter(|(_, weight)| *weight > 0);
            rule.action =
                forward(shares.map(|(backend, weight)| WeightedBackend { weight, ..backend }).collect());
        }
        self.rules.push(rule);
    }

    /// The oldest canary of a path, unless its Service cannot be used.
    fn canary(&mut self, path: &IngressPath) -> Option<(Canary, WeightedBackend)> {
        let mut canaries = self.host.shared.canaries.iter().filter(|_| self.host.is_owned);
        canaries.find_map(|(key, canary)| {
            let ingress = self.reader.validator.view.ingress(key)?;
            let (_, same) = ingress.paths_of(&self.host.name).find(|(_, other)| is_same_path(path, other))?;
            let backend = self.backends.resolve(key, &same.backend);
            backend.cluster().is_some().then(|| (canary.clone(), backend))
        })
    }
}

fn slash_redirect(path: &str) -> Option<HostRule> {
    let location = Location::without_slash(path)?;
    let path = Some(PathRewrite::Full(ReplacementPath::new(path)?));
    Some(HostRule::new(
        location,
        Action::Redirect(Redirect { scheme: None, hostname: None, port: None, path, status: 301 }),
    ))
}

fn forward(backends: Vec<WeightedBackend>) -> Action {
    Action::Forward(Forward { backends })
}

fn closed(message: Arc<str>) -> Action {
    Action::Fail(Failure { status: 500, reason: FailureReason::RuleInvalid, message })
}
