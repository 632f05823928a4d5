//! Two URLs that reach the same path of a backend, where one lacks the access control of the other.
//!
//! One request of each match is traced, which shows how the match rewrites paths. The path of each protected match is then
//! requested through every other. A rule for only a part of the protected paths is thus taken as deliberate.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath};
use portcullis_controller_core::object_key;
use portcullis_model::{
    BasicAuthentication, EndpointAddress, EndpointsKey, Filter, Listener, Match, Model, Origin, PasswordHash,
    ProtectionComparer, Protections, Rule, SecretText, Transport, WeightedBackend,
};

use super::rules::{REWRITE_BYPASSES_PROTECTION, REWRITES_NOT_SEARCHED};
use crate::backend_access::{PathMapping, VirtualHost, is_wider};
use crate::samples::Paths;
use crate::trace::{Detail, Explainer, gateway_ports};

/// The most pairs of matches in one search. Backends with few matches come first, so a large one hides no other.
const MAX_PAIRS: usize = 50_000;

/// Which aliases a search reports.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Aliases {
    /// Those with another path. In a cluster, an internal host without a login is usual.
    Rewritten,
    /// Also the same path on another host.
    All,
}

/// A request and what serves it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ServedUrl {
    url: String,
    pub(crate) gateway: Origin,
    route: Origin,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Bypass {
    pub(crate) protected: ServedUrl,
    pub(crate) alias: ServedUrl,
    pub(crate) is_rewritten: bool,
}

impl fmt::Display for Bypass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Bypass { protected, alias, .. } = self;
        write!(f, "{} gets round a password or other protection, that of {}", alias.url, protected.url)
    }
}

#[derive(Default)]
pub(crate) struct Findings {
    pub(crate) bypasses: BTreeSet<Bypass>,
    /// The backends beyond [`MAX_PAIRS`].
    pub(crate) unsearched: BTreeSet<Origin>,
}

/// A warning for each pair of routes.
pub(crate) fn lint(model: &Model) -> Vec<Diagnostic> {
    let Findings { bypasses, unsearched } = find(model, Aliases::Rewritten);
    let diagnostic = |rule, object: &Origin, message: String| Diagnostic {
        object: object_key(object),
        ..Diagnostic::new(rule, FieldPath::of("spec"), message)
    };

    let mut found = Vec::new();
    let mut reported = BTreeSet::new();
    for bypass in &bypasses {
        if reported.insert((&bypass.protected.route, &bypass.alias.route)) {
            found.push(diagnostic(&REWRITE_BYPASSES_PROTECTION, &bypass.alias.route, bypass.to_string()));
        }
    }
    for backend in &unsearched {
        found.push(diagnostic(&REWRITES_NOT_SEARCHED, backend, unsearched_message(backend)));
    }
    found
}

pub(crate) fn unsearched_message(backend: &Origin) -> String {
    format!("too many rules lead to {backend} to tell whether one gets round the protection of another")
}

pub(crate) fn find(model: &Model, aliases: Aliases) -> Findings {
    let mut applications = applications(model);
    applications.retain(|application| application.may_have(aliases));
    applications.sort_by_cached_key(Application::pairs);

    let explainer = Explainer::new(model);
    let mut findings = Findings::default();
    let mut budget = MAX_PAIRS;
    for application in applications {
        if let Some(rest) = budget.checked_sub(application.pairs()) {
            budget = rest;
            findings.bypasses.extend(application.bypasses(&explainer, aliases));
        } else {
            findings.unsearched.extend(application.backends.first().map(|key| key.origin.clone()));
        }
    }
    findings
}

/// Backends that share an address, and the rules that lead to them.
struct Application<'m> {
    backends: BTreeSet<&'m EndpointsKey>,
    rules: Vec<HostRule<'m>>,
}

#[derive(Clone, Copy)]
struct HostRule<'m> {
    host: VirtualHost<'m>,
    listener: &'m Listener,
    rule: &'m Rule,
}

/// What tells applications apart.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Destination<'m> {
    LocalPort(u16),
    Address(&'m EndpointAddress),
    /// Its addresses are not known.
    Backend(&'m EndpointsKey),
}

impl Destination<'_> {
    /// `None` for a name that never resolves (RFC 6761), as that of a Backend which is only assumed to exist.
    fn of(address: &EndpointAddress) -> Option<Destination<'_>> {
        match address {
            EndpointAddress::Socket(socket)
                if socket.ip() == Ipv4Addr::LOCALHOST || socket.ip() == Ipv6Addr::LOCALHOST =>
            {
                Some(Destination::LocalPort(socket.port()))
            }
            EndpointAddress::Name { hostname, port } if hostname.as_str() == "localhost" => {
                Some(Destination::LocalPort(*port))
            }
            EndpointAddress::Name { hostname, .. } if hostname.as_str().ends_with(".invalid") => None,
            _ => Some(Destination::Address(address)),
        }
    }
}

fn applications(model: &Model) -> Vec<Application<'_>> {
    let rules = rules_by_backend(model);

    let mut by_destination: BTreeMap<Destination<'_>, BTreeSet<&EndpointsKey>> = BTreeMap::new();
    for &key in rules.keys() {
        let endpoints = model.endpoints.get(key).into_iter().flat_map(|known| known.endpoints.iter());
        let mut destinations: Vec<_> = endpoints.filter_map(|it| Destination::of(&it.address)).collect();
        if destinations.is_empty() {
            destinations.push(Destination::Backend(key));
        }
        for destination in destinations {
            by_destination.entry(destination).or_default().insert(key);
        }
    }

    let mut applications = Vec::new();
    for backends in by_destination.into_values().collect::<BTreeSet<_>>() {
        let rules = backends.iter().filter_map(|key| rules.get(key)).flatten().copied().collect();
        applications.push(Application { backends, rules });
    }
    applications
}

fn rules_by_backend(model: &Model) -> BTreeMap<&EndpointsKey, Vec<HostRule<'_>>> {
    let mut listeners = BTreeMap::new();
    for (address, port) in gateway_ports(model).filter(|(address, _)| address.transport == Transport::Tcp) {
        listeners.extend(port.listeners.iter().map(|listener| ((&listener.id, address.port), &**listener)));
    }

    let mut rules: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for ((_, port), listener) in listeners {
        for route in listener.routes.iter().chain(&listener.grpc_routes) {
            let hosts = VirtualHost::all(listener, port, &route.hostnames);
            for rule in &route.rules {
                for key in rule.backends().iter().filter_map(endpoints_key) {
                    rules.entry(key).or_default().extend(hosts.iter().map(|&host| HostRule {
                        host,
                        listener,
                        rule,
                    }));
                }
            }
        }
    }
    rules
}

/// `None` if it gets no requests.
fn endpoints_key(backend: &WeightedBackend) -> Option<&EndpointsKey> {
    backend.cluster().filter(|_| backend.weight > 0).map(|cluster| &cluster.endpoints)
}

impl<'m> Application<'m> {
    fn may_have(&self, aliases: Aliases) -> bool {
        let is_protected =
            |it: &HostRule<'_>| Protections::of_request(it.listener, it.rule).restricts_access();
        self.pairs() > 0
            && (aliases == Aliases::All || self.rules.iter().any(|it| may_rewrite(it.rule)))
            && self.rules.iter().any(is_protected)
    }

    fn pairs(&self) -> usize {
        let matches: usize = self.rules.iter().map(|it| it.rule.matches.len()).sum();
        matches.saturating_mul(matches.saturating_sub(1))
    }

    fn bypasses(&self, explainer: &Explainer, aliases: Aliases) -> Vec<Bypass> {
        let mut samples = Vec::new();
        for HostRule { host, rule, .. } in &self.rules {
            for matched in &rule.matches {
                let method = matched.method.as_deref().unwrap_or("GET");
                samples
                    .extend(sample_path(matched).and_then(|path| self.trace(explainer, *host, method, path)));
            }
        }
        let mappings: BTreeSet<_> =
            samples.iter().map(|it| (it.host, PathMapping::between(&it.path, &it.backend_path))).collect();

        let mut comparer = ProtectionComparer::default();
        let mut bypasses = Vec::new();
        for protected in samples.iter().filter(|sample| sample.protections.restricts_access()) {
            for (host, mapping) in &mappings {
                let Some(path) = mapping.client_path(&protected.backend_path) else { continue };
                let is_rewritten = !is_same_path(&path, &protected.path);
                if !is_rewritten && (aliases == Aliases::Rewritten || *host == protected.host) {
                    continue;
                }
                let Some(alias) = self.trace(explainer, *host, protected.method, path) else { continue };
                if is_same_path(&alias.backend_path, &protected.backend_path)
                    && (is_wider(&mut comparer, &protected.protections, &alias.protections)
                        || alias.admits_other_users(protected, explainer))
                {
                    bypasses.push(Bypass {
                        protected: protected.served_url(),
                        alias: alias.served_url(),
                        is_rewritten,
                    });
                }
            }
        }
        bypasses
    }

    /// `None` unless the request reaches this application.
    fn trace(
        &self,
        explainer: &Explainer,
        host: VirtualHost<'m>,
        method: &'m str,
        path: String,
    ) -> Option<TracedRequest<'m>> {
        let explanation = explainer.explain_in(&host.query(method, &path)?, Detail::Outcome);
        let (listener, rule) = explanation.served_by?;
        let is_own = |backend| endpoints_key(backend).is_some_and(|key| self.backends.contains(key));
        let backend = explanation.backends.get(rule.backends().iter().position(is_own)?)?;
        let backend_path = backend.path.split('?').next()?.to_owned();
        let protections = Protections::of_request(&listener, &rule);
        Some(TracedRequest { host, method, path, backend_path, rule, protections })
    }
}

fn is_same_path(one: &str, other: &str) -> bool {
    one.trim_end_matches('/') == other.trim_end_matches('/')
}

fn may_rewrite(rule: &Rule) -> bool {
    let of_backends = rule.backends().iter().flat_map(|backend| &backend.filters);
    let mut filters = rule.filters.iter().chain(of_backends);
    filters.any(|filter| matches!(filter, Filter::Rewrite(_) | Filter::DynamicRewrite(_)))
}

fn sample_path(matched: &Match) -> Option<String> {
    let paths = Paths::of(&matched.path);
    // That spares most expressions a search.
    let stem = paths.stem();
    if stem.starts_with('/') && matched.path.matches(&stem) { Some(stem) } else { paths.sample() }
}

struct TracedRequest<'m> {
    host: VirtualHost<'m>,
    method: &'m str,
    path: String,
    backend_path: String,
    rule: Arc<Rule>,
    protections: Protections,
}

impl TracedRequest<'_> {
    fn served_url(&self) -> ServedUrl {
        ServedUrl {
            url: self.host.url(&self.path),
            gateway: self.host.gateway.clone(),
            route: self.rule.id.route.clone(),
        }
    }

    /// Whether its password admits someone whom that of `protected` does not. Another host may have other users on purpose,
    /// unless only `protected` has a password for just its path.
    fn admits_other_users(&self, protected: &TracedRequest<'_>, explainer: &Explainer) -> bool {
        let Some((own, required)) = basic_auth(&self.rule).zip(basic_auth(&protected.rule)) else {
            return false;
        };
        if own.secret == required.secret || users(own).is_subset(&users(required)) {
            return false;
        }
        if self.host == protected.host {
            return true;
        }
        let parent = self.path.trim_end_matches('/').rsplit_once('/').map_or("", |(parent, _)| parent);
        self.shares_password_with(&format!("{parent}/"), explainer)
            && !protected.shares_password_with("/", explainer)
    }

    fn shares_password_with(&self, path: &str, explainer: &Explainer) -> bool {
        let query = self.host.query(self.method, path);
        let served_by = query.and_then(|query| explainer.explain_in(&query, Detail::Outcome).served_by);
        served_by.is_some_and(|(_, rule)| basic_auth(&rule) == basic_auth(&self.rule))
    }
}

fn basic_auth(rule: &Rule) -> Option<&BasicAuthentication> {
    rule.filters.iter().find_map(|filter| match filter {
        Filter::BasicAuth(auth) => Some(&**auth),
        _ => None,
    })
}

fn users(auth: &BasicAuthentication) -> HashSet<(&SecretText, &PasswordHash)> {
    auth.users.iter().map(|user| (&user.name, &user.hash)).collect()
}

#[cfg(test)]
mod tests;
