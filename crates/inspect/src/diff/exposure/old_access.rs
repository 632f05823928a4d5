//! An index of how the old configuration let requests reach each backend, and behind which protections.
//!
//! `diff` warns if the new configuration gives more open access to a backend than the old one did. To decide that, the
//! `exposure` module asks this index what the old configuration would have done with an equivalent request.
//!
//! A *way* is an HTTP or gRPC rule, or an L4 route, that leads to the backend. A *site* is a virtual host. An *entrance*
//! is a site together with the path rewrite that a rule on that site applies. To *trace* a request is to work out what
//! the proxy would do with it.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use portcullis_model::{Access, Listener, Match, ProtectionCategory, Protections, Rule, WeightedBackend};

use super::service_names::{ServicePort, services_of};
use crate::backend_access::{ApplicationAddress, PathMapping, VirtualHost};
use crate::diff::Configuration;
use crate::diff::renames::{Destination, Reference};
use crate::diff::treatment::Treatment;
use crate::samples::Paths;
use crate::trace::{Detail, Explainer, RequestQuery, gateway_ports};

/// The most entrances of one backend that are traced. If a backend has more, an entrance that was already open may be
/// missed, and `diff` may then report an exposure wrongly.
const MAX_ENTRANCES: usize = 64;
/// The most protected requests that are recorded for one backend. `diff` tries each of them on a new rule.
const MAX_PROTECTED_REQUESTS: usize = 256;

/// The most labels that a selector may have for all its subsets to be looked up, since their number is exponential. A
/// larger selector is instead compared with every selector that shares a label with it.
const MAX_LABELS: usize = 8;

/// The backends of the old configuration. A new backend can lead to the same application as an old one under another
/// name, so the backends are indexed by name, by Service, by address and by pod labels.
pub(super) struct OldAccess<'c> {
    configuration: &'c Configuration,
    explainer: Explainer,
    backends: Vec<Backend<'c>>,
    /// This map and the following ones hold indexes into `backends`.
    by_name: BTreeMap<Reference<'c>, usize>,
    /// Recognizes a Backend object whose endpoint is the DNS name of a Service as the same as that Service.
    by_service: BTreeMap<ServicePort, Vec<usize>>,
    /// Recognizes two backends with an endpoint address in common.
    by_address: BTreeMap<ApplicationAddress<'c>, Vec<usize>>,
    /// Recognizes two Services or InferencePools that select the same pods.
    /// The key is the namespace and one label of the selector.
    by_label: BTreeMap<(&'c str, Label<'c>), Vec<usize>>,
    /// Like `by_label`, but the key has all labels of the selector.
    by_selector: BTreeMap<(&'c str, Vec<Label<'c>>), Vec<usize>>,
    /// The rules that deny every request.
    denials: BTreeMap<VirtualHost<'c>, Vec<&'c Rule>>,
}

/// A pod label: its name and its value.
type Label<'c> = (&'c str, &'c str);

/// A backend of the old configuration, and the ways to it.
struct Backend<'c> {
    reference: Reference<'c>,
    rules: Vec<RuleOnHost<'c>>,
    /// The protections of each L4 route to the backend.
    connections: Vec<Protections>,
    /// The most open access that any way gives. A lower `Access` is more open, so this is the minimum.
    widest_access: Access,
    /// Computed at first use.
    traced: OnceCell<Traced<'c>>,
}

/// A rule that forwards to a backend, on one of its hosts.
struct RuleOnHost<'c> {
    site: VirtualHost<'c>,
    rule: &'c Rule,
    restricts_access: bool,
}

/// What is learned by tracing one request for each rule that leads to a backend.
#[derive(Default)]
struct Traced<'c> {
    entrances: BTreeSet<(VirtualHost<'c>, PathMapping)>,
    /// The requests that the backend got behind a protection, or that were denied on one of its hosts.
    protected: BTreeSet<ProtectedRequest>,
    /// The protections that the traced requests in `protected` passed. An L4 connection to the backend would bypass them.
    protections: Vec<Protections>,
}

/// A request as its backend gets it.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ProtectedRequest {
    pub(super) method: Option<String>,
    pub(super) path: String,
}

/// The protections of an old way to a backend.
pub(super) enum OldOutcome {
    /// The way brought the backend the request in question.
    Reached(Protections),
    /// The way denied that request. For a connection: the way is a protected rule that the connection would bypass.
    DeniedOrBypassed(Protections),
}

impl<'c> OldAccess<'c> {
    pub(super) fn new(configuration: &'c Configuration) -> OldAccess<'c> {
        let mut access = OldAccess {
            configuration,
            explainer: Explainer::new(configuration.model()),
            backends: Vec::new(),
            by_name: BTreeMap::new(),
            by_service: BTreeMap::new(),
            by_address: BTreeMap::new(),
            by_label: BTreeMap::new(),
            by_selector: BTreeMap::new(),
            denials: BTreeMap::new(),
        };

        for (address, port) in gateway_ports(configuration.model()) {
            for listener in &port.listeners {
                access.add_listener(listener, address.port);
            }
        }
        for (reference, index) in &access.by_name {
            for service in services_of(*reference, configuration) {
                access.by_service.entry(service).or_default().push(*index);
            }
            match reference.destination(configuration) {
                Some(Destination::Endpoints(endpoints)) => {
                    for address in
                        endpoints.iter().filter_map(|(address, _)| ApplicationAddress::new(address))
                    {
                        access.by_address.entry(address).or_default().push(*index);
                    }
                }
                Some(Destination::Pods { namespace, selector, .. }) => {
                    for label in &selector {
                        access.by_label.entry((namespace, *label)).or_default().push(*index);
                    }
                    access.by_selector.entry((namespace, selector)).or_default().push(*index);
                }
                None => {}
            }
        }
        access
    }

    /// Records the listener's denials, and its ways to backends.
    fn add_listener(&mut self, listener: &'c Listener, port: u16) {
        for route in listener.routes.iter().chain(&listener.grpc_routes) {
            let sites = VirtualHost::all(listener, port, &route.hostnames);
            for rule in &route.rules {
                let protections = Protections::of_request(listener, rule);
                if protections.has(ProtectionCategory::Denial) {
                    for site in &sites {
                        self.denials.entry(*site).or_default().push(rule);
                    }
                }

                let restricts_access = protections.restricts_access();
                for backend in rule.backends().iter().filter(|backend| backend.weight > 0) {
                    let rules = sites.iter().map(|site| RuleOnHost { site: *site, rule, restricts_access });
                    self.add_way(backend, protections.access(), |record| record.rules.extend(rules));
                }
            }
        }

        for route in listener.protocol.l4_routes() {
            let protections = Protections::of_connection(listener, route);
            for backend in route.backends.iter().filter(|backend| backend.weight > 0) {
                self.add_way(backend, protections.access(), |record| {
                    record.connections.push(protections.clone());
                });
            }
        }
    }

    /// Finds or creates the backend's record, updates the record's most open access, and calls `add` to store the way.
    fn add_way(&mut self, backend: &'c WeightedBackend, access: Access, add: impl FnOnce(&mut Backend<'c>)) {
        let reference = Reference::to(backend);
        let index = *self.by_name.entry(reference).or_insert(self.backends.len());
        let is_first_way = index == self.backends.len();
        if is_first_way {
            let traced = OnceCell::new();
            self.backends.push(Backend {
                reference,
                rules: Vec::new(),
                connections: Vec::new(),
                widest_access: access,
                traced,
            });
        }

        if let Some(record) = self.backends.get_mut(index) {
            record.widest_access = record.widest_access.min(access);
            add(record);
        }
    }

    /// The old backends that lead to the same application as `backend`, which belongs to the `new` configuration.
    fn with_same_application(&self, backend: Reference<'_>, new: &Configuration) -> Vec<&Backend<'c>> {
        let mut indexes = self.with_same_destination(backend, new);

        // If the backend is the DNS name of a Service, also include the old backends that share that Service's name,
        // addresses or pods.
        for service in services_of(backend, new) {
            indexes.extend(self.by_service.get(&service).into_iter().flatten());
            let (object, port) = &service;
            let service_reference = Reference { object, port: Some(*port) };
            if service_reference != backend {
                indexes.extend(self.with_same_destination(service_reference, new));
            }
        }

        indexes.into_iter().filter_map(|index| self.backends.get(index)).collect()
    }

    /// The old backends with the same name, addresses or pods.
    fn with_same_destination(&self, backend: Reference<'_>, new: &Configuration) -> BTreeSet<usize> {
        let mut indexes: BTreeSet<usize> = self.by_name.get(&backend).copied().into_iter().collect();
        match backend.destination(new) {
            Some(Destination::Endpoints(endpoints)) => {
                let addresses = endpoints.iter().filter_map(|(address, _)| ApplicationAddress::new(address));
                indexes.extend(addresses.filter_map(|address| self.by_address.get(&address)).flatten());
            }
            Some(ref pods @ Destination::Pods { namespace, ref selector, .. }) => {
                for index in self.with_similar_selector(namespace, selector) {
                    let Some(candidate) = self.backends.get(index) else { continue };
                    let old_destination = candidate.reference.destination(self.configuration);
                    if old_destination.is_some_and(|old| old.shares_pods(pods)) {
                        indexes.insert(index);
                    }
                }
            }
            None => {}
        }
        indexes
    }

    /// The old backends that may select the same pods as `selector`: those whose selector is a subset of its labels, or
    /// may be a superset. The result can contain other backends too, so the caller checks each candidate.
    fn with_similar_selector(&self, namespace: &str, selector: &[Label<'_>]) -> Vec<usize> {
        let backends_per_label = selector
            .iter()
            .map(|label| self.by_label.get(&(namespace, *label)).map_or(&[][..], Vec::as_slice));
        if selector.len() > MAX_LABELS {
            return backends_per_label.flatten().copied().collect();
        }

        // A superset contains every label of `selector`, so it is in the list of each label. The shortest list will do.
        let mut indexes = backends_per_label.min_by_key(|indexes| indexes.len()).unwrap_or_default().to_vec();

        // Build all subsets of the labels, and look each up as a complete selector.
        let mut subsets = vec![Vec::new()];
        for label in selector {
            let with_label: Vec<_> = subsets.iter().map(|subset| [subset, &[*label][..]].concat()).collect();
            subsets.extend(with_label);
        }
        indexes.extend(
            subsets.into_iter().filter_map(|subset| self.by_selector.get(&(namespace, subset))).flatten(),
        );
        indexes
    }

    /// The widest access that any old rule or route gave to the backend. `None` if none led to it.
    pub(super) fn widest_access(&self, backend: Reference<'_>, new: &Configuration) -> Option<Access> {
        self.with_same_application(backend, new).iter().map(|record| record.widest_access).min()
    }

    /// The requests that the backend used to get behind a protection, or that were denied on one of its hosts.
    pub(super) fn protected_requests(
        &self,
        backend: Reference<'_>,
        new: &Configuration,
    ) -> Vec<&ProtectedRequest> {
        let records = self.with_same_application(backend, new);
        records.into_iter().flat_map(|record| &self.traced(record).protected).collect()
    }

    /// What the old ways to the backend would have done with an equivalent request.
    ///
    /// `request` is the request on the new side, and the path that the backend receives for it. It is `None` for an L4
    /// connection.
    pub(super) fn outcomes(
        &self,
        backend: Reference<'_>,
        new: &Configuration,
        request: Option<(&RequestQuery, &str)>,
    ) -> Vec<OldOutcome> {
        let mut outcomes = Vec::new();
        for record in self.with_same_application(backend, new) {
            // An L4 route passes on any request, whatever its path.
            outcomes.extend(record.connections.iter().cloned().map(OldOutcome::Reached));

            let traced = self.traced(record);
            if let Some((query, path)) = request {
                for entrance in &traced.entrances {
                    outcomes.extend(self.outcome(record.reference, entrance, query, path));
                }
            } else {
                outcomes.extend(traced.protections.iter().cloned().map(OldOutcome::DeniedOrBypassed));
            }
        }
        outcomes
    }

    /// Traces a copy of `template` through one entrance, with the client path for which the backend would get `path`.
    ///
    /// `None` if there is no such request, or if it neither reached the backend nor was denied.
    fn outcome(
        &self,
        backend: Reference<'_>,
        (site, mapping): &(VirtualHost<'_>, PathMapping),
        template: &RequestQuery,
        path: &str,
    ) -> Option<OldOutcome> {
        let mut query = site.query(&template.method, &mapping.client_path(path)?)?;
        query.query.clone_from(&template.query);

        // Keep the entrance's own `Host` header, which `site.query` has set.
        query.headers.extend(template.headers.iter().filter(|(name, _)| name.as_str() != "host").cloned());

        self.trace(&query, |treatment| {
            if arriving_path(&treatment, backend) == Some(path) {
                Some(OldOutcome::Reached(treatment.protections))
            } else if treatment.protections.has(ProtectionCategory::Denial) {
                Some(OldOutcome::DeniedOrBypassed(treatment.protections))
            } else {
                None
            }
        })
    }

    /// Traces a request through the old configuration.
    /// The treatment borrows from the trace, so `read` extracts the result.
    fn trace<T>(&self, query: &RequestQuery, read: impl FnOnce(Treatment<'_>) -> T) -> T {
        let explanation = self.explainer.explain_with_detail(query, Detail::Outcome);
        read(Treatment::for_request(query, &explanation, self.configuration.model()))
    }

    /// The backend's entrances and protected requests, which are traced at first use.
    fn traced<'s>(&self, record: &'s Backend<'c>) -> &'s Traced<'c> {
        record.traced.get_or_init(|| self.trace_backend(record))
    }

    fn trace_backend(&self, record: &Backend<'c>) -> Traced<'c> {
        let mut traced = Traced::default();

        // A rule that denies a path on one of the backend's hosts keeps that path away from the backend. So the path
        // counts as protected, although the denying rule does not name the backend.
        let sites: BTreeSet<VirtualHost<'c>> = record.rules.iter().map(|way| way.site).collect();
        let denials = sites.iter().filter_map(|site| self.denials.get(site)).flatten();
        for matcher in denials.flat_map(|rule| &rule.matches).take(MAX_PROTECTED_REQUESTS) {
            if let Some(path) = Paths::from_match(&matcher.path).sample() {
                traced.protected.insert(ProtectedRequest::new(matcher, path));
            }
        }

        // Tracing is skipped if all ways to the backend are unprotected rules, and no path is denied on its sites. The
        // backend then has nothing to expose.
        let has_protected_rule = record.rules.iter().any(|way| way.restricts_access);
        let has_denial = !traced.protected.is_empty();
        let has_l4_route = !record.connections.is_empty();
        if has_protected_rule || has_denial || has_l4_route {
            for way in &record.rules {
                for matcher in &way.rule.matches {
                    self.trace_match(record.reference, way.site, matcher, &mut traced);
                }
            }
        }
        traced
    }

    /// Traces one request that satisfies the match, to learn how the rule rewrites paths. Records the entrance, and
    /// also the request if it passes a protection.
    fn trace_match(
        &self,
        backend: Reference<'_>,
        site: VirtualHost<'c>,
        matcher: &Match,
        traced: &mut Traced<'c>,
    ) {
        let Some(path) = Paths::from_match(&matcher.path).sample() else { return };
        let Some(query) = site.query(matcher.method.as_deref().unwrap_or("GET"), &path) else { return };
        self.trace(&query, |treatment| {
            // A rule with higher precedence may send the request elsewhere. The rewrite is then unknown, and the path
            // is assumed to stay the same.
            let backend_path = arriving_path(&treatment, backend).unwrap_or(&path);
            if traced.entrances.len() < MAX_ENTRANCES {
                traced.entrances.insert((site, PathMapping::between(&path, backend_path)));
            }

            let is_protected = treatment.protections.restricts_access() && !treatment.backends().is_empty();
            if is_protected && traced.protected.len() < MAX_PROTECTED_REQUESTS {
                let is_new = traced.protected.insert(ProtectedRequest::new(matcher, backend_path.to_owned()));
                if is_new {
                    traced.protections.push(treatment.protections.clone());
                }
            }
        });
    }
}

impl ProtectedRequest {
    fn new(matcher: &Match, path: String) -> ProtectedRequest {
        ProtectedRequest { method: matcher.method.as_deref().map(str::to_owned), path }
    }
}

/// The path that the backend gets. `None` if the request does not reach it.
fn arriving_path<'t>(treatment: &Treatment<'t>, backend: Reference<'_>) -> Option<&'t str> {
    let (_, path) = treatment.arrivals().into_iter().find(|(reached, _)| *reached == backend)?;
    path
}
