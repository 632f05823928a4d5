//! Finds protected paths of a backend that can also be reached through a less protected URL.
//!
//! For example, one rule protects `/admin` with a password, and another rule rewrites `/public/*` to `/*` for the same
//! backend. Then `/public/admin` reaches `/admin` without the password. That second URL is called an *alias*.
//!
//! The search works as follows:
//! 1. It traces one request for each match of each rule, to learn how the rule rewrites paths.
//! 2. For the path of each protected request, it tries to reach the same backend path through every other match.
//! 3. [`Aliases::All`] also searches in reverse: it starts from every traced request, and looks for a protected request
//!    with the same backend path. That finds an open rule which covers only a part of the protected paths.

mod protection_names;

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

/// The most pairs of matches that one call of `find` examines. Backends with few matches are searched first, so that one
/// large backend cannot use up the budget of all the others.
const MAX_PAIRS: usize = 50_000;

/// Which aliases a search reports.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Aliases {
    /// Only aliases with a different path. The same path on another host is not reported, because clusters often have
    /// an internal host without a login on purpose.
    Rewritten,
    /// Also the same path on another host, and an alias for a part of the protected paths.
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
    /// Whether this is the given URL, apart from a final slash.
    pub(crate) fn is(&self, url: &str) -> bool {
        is_same_path(&self.url, url)
    }
}

/// An alias that reaches a protected path without its protection.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Bypass {
    pub(crate) protected: ServedUrl,
    pub(crate) alias: ServedUrl,
    /// Whether the two URLs have different paths, and not only different hosts.
    pub(crate) is_rewritten: bool,
    /// What the alias lacks, such as `password` or `Lua script`.
    protection: String,
}

impl fmt::Display for Bypass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Bypass { protected, alias, protection, .. } = self;
        write!(f, "{} bypasses the {protection} of {}", alias.url, protected.url)
    }
}

#[derive(Default)]
pub(crate) struct Findings {
    pub(crate) bypasses: BTreeSet<Bypass>,
    /// The backends that were not searched, because [`MAX_PAIRS`] was used up.
    pub(crate) unsearched: BTreeSet<Origin>,
}

impl Bypass {
    /// The warning that `check` gives for this bypass, which goes either through a rewrite or through another Gateway.
    pub(crate) fn warning(&self) -> Diagnostic {
        let rule = if self.is_rewritten { &REWRITE_BYPASSES_PROTECTION } else { &SITE_BYPASSES_PROTECTION };
        diagnostic(rule, self.reported_route(), self.to_string())
    }

    /// The route that gets the warning, and whose owner can therefore silence it with an annotation. That is normally
    /// the alias's route. If the routes are in different namespaces it is the protected route, so that another tenant
    /// cannot hide the bypass from its victim.
    fn reported_route(&self) -> &Origin {
        if self.alias.route.namespace == self.protected.route.namespace {
            &self.alias.route
        } else {
            &self.protected.route
        }
    }
}

/// A warning for each pair of routes of which one bypasses the other, and for each backend that was too large to
/// search.
pub(crate) fn lint(model: &Model, source: &Source) -> Vec<Diagnostic> {
    let Findings { bypasses, unsearched } = find(model, Aliases::Rewritten);

    let mut warnings = Vec::new();
    let mut reported = BTreeSet::new();
    for bypass in &bypasses {
        if reported.insert((&bypass.protected.route, &bypass.alias.route)) {
            warnings.push(diagnostic(
                &REWRITE_BYPASSES_PROTECTION,
                bypass.reported_route(),
                bypass.to_string(),
            ));
        }
    }

    // Also look for bypasses through another Gateway, but not in Kubernetes. Clusters often have an internal Gateway
    // without a login on purpose.
    if *source == Source::Files && has_several_gateways(model) {
        let all = find(model, Aliases::All);
        for bypass in all.bypasses.iter().filter(|bypass| bypass.alias.gateway != bypass.protected.gateway) {
            if reported.insert((&bypass.protected.route, &bypass.alias.route)) {
                warnings.push(diagnostic(
                    &SITE_BYPASSES_PROTECTION,
                    bypass.reported_route(),
                    bypass.to_string(),
                ));
            }
        }
    }

    for backend in &unsearched {
        warnings.push(diagnostic(&REWRITES_NOT_SEARCHED, backend, unsearched_message(backend)));
    }
    warnings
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

/// Searches the model for bypasses.
pub(crate) fn find(model: &Model, aliases: Aliases) -> Findings {
    if aliases == Aliases::Rewritten && !has_rewrite(model) {
        return Findings::default();
    }
    let mut applications = applications(model);
    applications.retain(|application| application.is_worth_searching(aliases));
    if applications.is_empty() {
        return Findings::default();
    }
    applications.sort_by_cached_key(Application::pair_count);

    let explainer = Explainer::new(model);
    let mut findings = Findings::default();
    let mut budget = MAX_PAIRS;
    for application in applications {
        if let Some(rest) = budget.checked_sub(application.pair_count()) {
            budget = rest;
            findings.bypasses.extend(application.bypasses(&explainer, aliases));
        } else {
            findings.unsearched.extend(application.backends.first().map(|key| key.origin.clone()));
        }
    }
    findings
}

/// Backends that share an address, and so are the same application, and the rules that lead to them.
struct Application<'m> {
    backends: BTreeSet<&'m EndpointsKey>,
    rules: Vec<HostRule<'m>>,
}

/// A rule on one of its hosts.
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
    /// A backend whose addresses are not known.
    Backend(&'m EndpointsKey),
}

/// Groups the backends by their addresses. A backend with several addresses can be in several applications.
fn applications(model: &Model) -> Vec<Application<'_>> {
    let rules = rules_by_backend(model);

    let mut by_destination: BTreeMap<Destination<'_>, BTreeSet<&EndpointsKey>> = BTreeMap::new();
    for &key in rules.keys() {
        let endpoints = model.endpoints.get(key).map_or_default(|endpoint_set| &endpoint_set.endpoints[..]);
        let addresses = endpoints.iter().filter_map(|endpoint| ApplicationAddress::new(&endpoint.address));
        let mut destinations: Vec<_> = addresses.map(Destination::Address).collect();
        if destinations.is_empty() {
            destinations.push(Destination::Backend(key));
        }
        for destination in destinations {
            by_destination.entry(destination).or_default().insert(key);
        }
    }

    // The replicas of one application give the same set of backends at several addresses. Keep each set once.
    let distinct_groups: BTreeSet<_> = by_destination.into_values().collect();
    let mut applications = Vec::new();
    for backends in distinct_groups {
        let rules = backends.iter().filter_map(|key| rules.get(key)).flatten().copied().collect();
        applications.push(Application { backends, rules });
    }
    applications
}

fn rules_by_backend(model: &Model) -> BTreeMap<&EndpointsKey, Vec<HostRule<'_>>> {
    // Each listener is taken once for each port number, even if it is bound at several addresses.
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

/// The key of a backend's endpoints. `None` if the backend gets no requests.
fn endpoints_key(backend: &WeightedBackend) -> Option<&EndpointsKey> {
    if backend.weight == 0 {
        return None;
    }
    backend.cluster().map(|cluster| &cluster.endpoints)
}

impl<'m> Application<'m> {
    /// Whether the application is worth searching for these aliases.
    fn is_worth_searching(&self, aliases: Aliases) -> bool {
        if self.pair_count() == 0 {
            return false;
        }
        if aliases == Aliases::Rewritten && !self.rules.iter().any(|host_rule| may_rewrite(host_rule.rule)) {
            return false;
        }
        self.rules
            .iter()
            .any(|host_rule| Protections::of_request(host_rule.listener, host_rule.rule).restricts_access())
    }

    /// The number of ordered pairs of matches, which is the cost of a search.
    fn pair_count(&self) -> usize {
        let matches: usize = self.rules.iter().map(|host_rule| host_rule.rule.matches.len()).sum();
        matches.saturating_mul(matches.saturating_sub(1))
    }

    fn bypasses(&self, explainer: &Explainer, aliases: Aliases) -> Vec<Bypass> {
        let samples = self.samples(explainer);
        let entrances: BTreeSet<Entrance<'m>> = samples
            .iter()
            .map(|sample| (sample.host, PathMapping::between(&sample.path, &sample.backend_path)))
            .collect();
        let mut search =
            Search { explainer, comparer: ProtectionComparer::default(), bypasses: BTreeMap::new() };

        for protected in samples.iter().filter(|sample| sample.protections.restricts_access()) {
            for alias in self.equivalents(protected, &entrances, explainer, aliases) {
                search.compare(protected, &alias);
            }
        }
        // The reverse search comes second, and skips the pairs of rules that already have a bypass. A bypass is thus
        // reported with the protected rule's own path where possible.
        if aliases == Aliases::All {
            for alias in &samples {
                for protected in self.equivalents(alias, &entrances, explainer, aliases) {
                    if !search.has_pair(&protected, alias) {
                        search.compare(&protected, alias);
                    }
                }
            }
        }
        search.bypasses.into_values().flatten().collect()
    }

    /// A traced request for each match, if that reaches this application.
    fn samples(&self, explainer: &Explainer) -> Vec<TracedRequest<'m>> {
        let mut samples = Vec::new();
        for HostRule { host, rule, .. } in &self.rules {
            for matcher in &rule.matches {
                let method = matcher.method.as_deref().unwrap_or("GET");
                let Some(path) = sample_path(matcher) else { continue };
                samples.extend(self.trace(explainer, *host, method, path));
            }
        }
        samples
    }

    /// The other requests, through any of the `entrances`, for which the application receives the same path as for
    /// `request`.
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

            // The same path on the same host is the request itself.
            let is_rewritten = !is_same_path(&path, &request.path);
            let is_wanted = is_rewritten || (aliases == Aliases::All && *host != request.host);
            if !is_wanted {
                continue;
            }

            let Some(other) = self.trace(explainer, *host, request.method, path) else { continue };
            if is_same_path(&other.backend_path, &request.backend_path) {
                equivalents.push(other);
            }
        }
        equivalents
    }

    /// Traces a request. `None` unless it reaches this application.
    fn trace(
        &self,
        explainer: &Explainer,
        host: VirtualHost<'m>,
        method: &'m str,
        path: String,
    ) -> Option<TracedRequest<'m>> {
        let explanation = explainer.explain_with_detail(&host.query(method, &path)?, Detail::Outcome);
        let (listener, rule) = explanation.served_by?;

        let index = rule
            .backends()
            .iter()
            .position(|backend| endpoints_key(backend).is_some_and(|key| self.backends.contains(key)))?;
        let backend_path = explanation.backends.get(index)?.path.split('?').next()?.to_owned();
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
    bypasses: BTreeMap<RulePair<'m>, Vec<Bypass>>,
}

impl<'m> Search<'m, '_> {
    /// Whether a bypass has already been recorded between the rules of the two requests, in either direction.
    fn has_pair(&self, one: &TracedRequest<'m>, other: &TracedRequest<'m>) -> bool {
        self.bypasses.contains_key(&rule_pair(one, other))
            || self.bypasses.contains_key(&rule_pair(other, one))
    }

    /// Records a bypass if the alias admits clients that the protected request does not.
    fn compare(&mut self, protected: &TracedRequest<'m>, alias: &TracedRequest<'m>) {
        let is_bypass = is_wider(&mut self.comparer, &protected.protections, &alias.protections)
            || alias.admits_other_users(protected, self.explainer);
        if is_bypass {
            let loss = self.comparer.compare(&protected.protections, &alias.protections);
            self.bypasses.entry(rule_pair(protected, alias)).or_default().push(Bypass {
                protection: protection_names::bypassed(&loss, &protected.rule, &alias.rule),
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
    let backend_filters = rule.backends().iter().flat_map(|backend| &backend.filters);
    let mut filters = rule.filters.iter().chain(backend_filters);
    filters.any(|filter| matches!(filter, Filter::Rewrite(_) | Filter::DynamicRewrite(_)))
}

/// A path that satisfies the match, if one can be found.
fn sample_path(matcher: &Match) -> Option<String> {
    let paths = Paths::from_match(&matcher.path);
    // Finding a path for a regular expression is costly. Most expressions match their own literal prefix, so try that
    // first.
    let stem = paths.stem();
    if stem.starts_with('/') && matcher.path.matches(&stem) { Some(stem) } else { paths.sample() }
}

/// A request that reaches an application, with the rule that takes it.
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

    /// Whether this request's basic authentication admits a user whom that of `protected` does not.
    ///
    /// Two hosts may have different users on purpose. So if the two requests are on different hosts, both of these must
    /// hold too, which suggests that a path's own password was forgotten on this host:
    ///
    /// - `protected` has its own password, different from that of its host's root.
    /// - This request needs only the same password as its parent path.
    fn admits_other_users(&self, protected: &TracedRequest<'_>, explainer: &Explainer) -> bool {
        let Some(alias_auth) = basic_auth(&self.rule) else { return false };
        let Some(protected_auth) = basic_auth(&protected.rule) else { return false };
        if alias_auth.secret == protected_auth.secret || users(alias_auth).is_subset(&users(protected_auth)) {
            return false;
        }
        if self.host == protected.host {
            return true;
        }

        let parent = self.path.trim_end_matches('/').rsplit_once('/').map_or("", |(parent, _)| parent);
        self.shares_password_with(&format!("{parent}/"), explainer)
            && !protected.shares_password_with("/", explainer)
    }

    /// Whether another path of this host has the same basic authentication as this request.
    fn shares_password_with(&self, path: &str, explainer: &Explainer) -> bool {
        let query = self.host.query(self.method, path);
        let served_by =
            query.and_then(|query| explainer.explain_with_detail(&query, Detail::Outcome).served_by);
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
