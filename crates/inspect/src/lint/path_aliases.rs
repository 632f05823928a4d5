//! Two URLs that reach the same path of a backend, where one lacks the access control of the other.
//!
//! One request of each match is traced, which shows how the match rewrites paths. The path of each protected match is then
//! requested through every other. Only [`Aliases::All`] also does the reverse, which finds a rule for a part of the
//! protected paths.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fmt;
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath};
use portcullis_controller_core::object_key;
use portcullis_model::{
    BasicAuthentication, EndpointsKey, Filter, Listener, Match, Model, Origin, PasswordHash,
    ProtectionComparer, Protections, Rule, RuleId, SecretText, Transport, WeightedBackend,
};
use portcullis_resolve::Source;

use super::rules::{REWRITE_BYPASSES_PROTECTION, REWRITES_NOT_SEARCHED, SITE_BYPASSES_PROTECTION};
use crate::backend_access::{ApplicationAddress, PathMapping, VirtualHost, is_wider};
use crate::samples::Paths;
use crate::trace::{Detail, Explainer, gateway_ports};

/// The most pairs of matches in one search. Backends with few matches come first, so a large one hides no other.
const MAX_PAIRS: usize = 50_000;

/// Which aliases a search reports.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Aliases {
    /// Those with another path. In a cluster, an internal host without a login is usual.
    Rewritten,
    /// Also the same path on another host, and a part of the protected paths.
    All,
}

/// A request and what serves it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ServedUrl {
    url: String,
    pub(crate) host: String,
    pub(crate) gateway: Origin,
    pub(crate) route: Origin,
}

impl ServedUrl {
    /// Whether it is this URL, but for a final slash.
    pub(crate) fn is(&self, url: &str) -> bool {
        is_same_path(&self.url, url)
    }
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
        write!(f, "{} bypasses the password or other protection of {}", alias.url, protected.url)
    }
}

#[derive(Default)]
pub(crate) struct Findings {
    pub(crate) bypasses: BTreeSet<Bypass>,
    /// The backends beyond [`MAX_PAIRS`].
    pub(crate) unsearched: BTreeSet<Origin>,
}

impl Bypass {
    /// The warning that `check` has for a bypass by a rewrite, or by another Gateway.
    pub(crate) fn warning(&self) -> Diagnostic {
        let rule = if self.is_rewritten { &REWRITE_BYPASSES_PROTECTION } else { &SITE_BYPASSES_PROTECTION };
        diagnostic(rule, self.reported_route(), self.to_string())
    }

    /// The route that gets the warning, and so may acknowledge it. Across namespaces, that is the one that suffers.
    fn reported_route(&self) -> &Origin {
        if self.alias.route.namespace == self.protected.route.namespace {
            &self.alias.route
        } else {
            &self.protected.route
        }
    }
}

/// A warning for each pair of routes.
pub(crate) fn lint(model: &Model, source: &Source) -> Vec<Diagnostic> {
    let Findings { bypasses, unsearched } = find(model, Aliases::Rewritten);

    let mut found = Vec::new();
    let mut reported = BTreeSet::new();
    for bypass in &bypasses {
        if reported.insert((&bypass.protected.route, &bypass.alias.route)) {
            found.push(diagnostic(&REWRITE_BYPASSES_PROTECTION, bypass.reported_route(), bypass.to_string()));
        }
    }

    // In a cluster, an internal Gateway without a login is usual.
    if *source == Source::Files && has_several_gateways(model) {
        let all = find(model, Aliases::All);
        for bypass in all.bypasses.iter().filter(|bypass| bypass.alias.gateway != bypass.protected.gateway) {
            if reported.insert((&bypass.protected.route, &bypass.alias.route)) {
                found.push(diagnostic(
                    &SITE_BYPASSES_PROTECTION,
                    bypass.reported_route(),
                    bypass.to_string(),
                ));
            }
        }
    }

    for backend in &unsearched {
        found.push(diagnostic(&REWRITES_NOT_SEARCHED, backend, unsearched_message(backend)));
    }
    found
}

fn diagnostic(rule: &'static portcullis_api::Rule, object: &Origin, message: String) -> Diagnostic {
    Diagnostic { object: object_key(object), ..Diagnostic::new(rule, FieldPath::of("spec"), message) }
}

fn has_several_gateways(model: &Model) -> bool {
    let listeners = gateway_ports(model).flat_map(|(_, port)| &port.listeners);
    let mut gateways = listeners.map(|listener| &listener.id.gateway);
    let first = gateways.next();
    gateways.any(|gateway| Some(gateway) != first)
}

pub(crate) fn unsearched_message(backend: &Origin) -> String {
    format!("too many rules lead to {backend} to tell whether one bypasses the protection of another")
}

pub(crate) fn find(model: &Model, aliases: Aliases) -> Findings {
    if aliases == Aliases::Rewritten && !has_rewrite(model) {
        return Findings::default();
    }
    let mut applications = applications(model);
    applications.retain(|application| application.may_have(aliases));
    if applications.is_empty() {
        return Findings::default();
    }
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
    Address(ApplicationAddress<'m>),
    /// Its addresses are not known.
    Backend(&'m EndpointsKey),
}

fn applications(model: &Model) -> Vec<Application<'_>> {
    let rules = rules_by_backend(model);

    let mut by_destination: BTreeMap<Destination<'_>, BTreeSet<&EndpointsKey>> = BTreeMap::new();
    for &key in rules.keys() {
        let endpoints = model.endpoints.get(key).into_iter().flat_map(|known| known.endpoints.iter());
        let addresses = endpoints.filter_map(|it| ApplicationAddress::new(&it.address));
        let mut destinations: Vec<_> = addresses.map(Destination::Address).collect();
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
        let samples = self.samples(explainer);
        let entrances: BTreeSet<Entrance<'m>> =
            samples.iter().map(|it| (it.host, PathMapping::between(&it.path, &it.backend_path))).collect();
        let mut search =
            Search { explainer, comparer: ProtectionComparer::default(), found: BTreeMap::new() };

        for protected in samples.iter().filter(|sample| sample.protections.restricts_access()) {
            for alias in self.equivalents(protected, &entrances, explainer, aliases) {
                search.compare(protected, &alias);
            }
        }
        // Second, so that a pair of rules is reported by the protected one's own path if possible.
        if aliases == Aliases::All {
            for alias in &samples {
                for protected in self.equivalents(alias, &entrances, explainer, aliases) {
                    if !search.has_pair(&protected, alias) {
                        search.compare(&protected, alias);
                    }
                }
            }
        }
        search.found.into_values().flatten().collect()
    }

    /// A request for each match.
    fn samples(&self, explainer: &Explainer) -> Vec<TracedRequest<'m>> {
        let mut samples = Vec::new();
        for HostRule { host, rule, .. } in &self.rules {
            for matched in &rule.matches {
                let method = matched.method.as_deref().unwrap_or("GET");
                samples
                    .extend(sample_path(matched).and_then(|path| self.trace(explainer, *host, method, path)));
            }
        }
        samples
    }

    /// The other requests that bring this application the same path.
    fn equivalents(
        &self,
        request: &TracedRequest<'m>,
        entrances: &BTreeSet<Entrance<'m>>,
        explainer: &Explainer,
        aliases: Aliases,
    ) -> Vec<TracedRequest<'m>> {
        let mut equivalents = Vec::new();
        for (host, mapping) in entrances {
            let Some(path) = mapping.client_path(&request.backend_path) else { continue };
            let is_rewritten = !is_same_path(&path, &request.path);
            if !is_rewritten && (aliases == Aliases::Rewritten || *host == request.host) {
                continue;
            }
            let other = self.trace(explainer, *host, request.method, path);
            equivalents.extend(other.filter(|it| is_same_path(&it.backend_path, &request.backend_path)));
        }
        equivalents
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
        let protections = Protections::of_request(&listener, &rule).with_host(&listener, host.host);
        Some(TracedRequest { host, method, path, backend_path, rule, protections })
    }
}

/// A host, and how one of its rules rewrites paths.
type Entrance<'m> = (VirtualHost<'m>, PathMapping);

/// The host and rule of a protected request, and those of its alias.
type RulePair<'m> = [(VirtualHost<'m>, RuleId); 2];

fn rule_pair<'m>(protected: &TracedRequest<'m>, alias: &TracedRequest<'m>) -> RulePair<'m> {
    [protected, alias].map(|request| (request.host, request.rule.id.clone()))
}

/// Compares the requests that reach the same path of one application.
struct Search<'m, 'e> {
    explainer: &'e Explainer,
    comparer: ProtectionComparer,
    found: BTreeMap<RulePair<'m>, Vec<Bypass>>,
}

impl<'m> Search<'m, '_> {
    /// Whether the rule of either request is known to bypass that of the other.
    fn has_pair(&self, one: &TracedRequest<'m>, other: &TracedRequest<'m>) -> bool {
        self.found.contains_key(&rule_pair(one, other)) || self.found.contains_key(&rule_pair(other, one))
    }

    fn compare(&mut self, protected: &TracedRequest<'m>, alias: &TracedRequest<'m>) {
        let is_bypass = is_wider(&mut self.comparer, &protected.protections, &alias.protections)
            || alias.admits_other_users(protected, self.explainer);
        if is_bypass {
            self.found.entry(rule_pair(protected, alias)).or_default().push(Bypass {
                protected: protected.served_url(),
                alias: alias.served_url(),
                is_rewritten: !is_same_path(&alias.path, &protected.path),
            });
        }
    }
}

fn is_same_path(one: &str, other: &str) -> bool {
    one.trim_end_matches('/') == other.trim_end_matches('/')
}

fn has_rewrite(model: &Model) -> bool {
    let listeners = gateway_ports(model).flat_map(|(_, port)| &port.listeners);
    let mut routes = listeners.flat_map(|listener| listener.routes.iter().chain(&listener.grpc_routes));
    routes.any(|route| route.rules.iter().any(|rule| may_rewrite(rule)))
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
            host: self.host.host.to_string(),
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
