//! The ways to each backend through the Gateways of the old configuration.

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

/// The most hosts and rewrites of one backend that are traced. Beyond them an open way may be missed, and so an exposure
/// reported that is none.
const MAX_ENTRANCES: usize = 64;
/// The most protected paths of one backend that are tried on a new rule.
const MAX_PROTECTED_REQUESTS: usize = 256;

/// The most labels of a selector whose subsets are looked up. A larger one is compared with all that share a label.
const MAX_LABELS: usize = 8;

pub(super) struct OldAccess<'c> {
    configuration: &'c Configuration,
    explainer: Explainer,
    backends: Vec<Backend<'c>>,
    /// Indexes of `backends`.
    by_name: BTreeMap<Reference<'c>, usize>,
    /// A Backend with the DNS name of a Service is another way to it.
    by_service: BTreeMap<ServicePort, Vec<usize>>,
    /// A second Service for the same addresses is another way to them.
    by_address: BTreeMap<ApplicationAddress<'c>, Vec<usize>>,
    /// So is a Service or pool for the same pods. By their namespace, and by each label that they select.
    by_label: BTreeMap<(&'c str, Label<'c>), Vec<usize>>,
    /// The same by all of those labels.
    by_selector: BTreeMap<(&'c str, Vec<Label<'c>>), Vec<usize>>,
    /// The rules that deny every request.
    denials: BTreeMap<VirtualHost<'c>, Vec<&'c Rule>>,
}

/// A name and a value.
type Label<'c> = (&'c str, &'c str);

struct Backend<'c> {
    reference: Reference<'c>,
    /// Each with whether it restricts access.
    rules: Vec<(VirtualHost<'c>, &'c Rule, bool)>,
    /// Those of the L4 routes to it.
    connections: Vec<Protections>,
    widest: Access,
    traced: OnceCell<Traced<'c>>,
}

/// What tracing a request of each rule of a backend shows.
#[derive(Default)]
struct Traced<'c> {
    entrances: BTreeSet<(VirtualHost<'c>, PathMapping)>,
    protected: BTreeSet<ProtectedRequest>,
    /// Those of its first protected rules, which a connection would bypass.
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
    /// It brought the backend the request in question.
    Reached(Protections),
    /// It denied that request, or is one of many that a connection allows.
    Other(Protections),
}

impl<'c> OldAccess<'c> {
    pub(super) fn of(configuration: &'c Configuration) -> OldAccess<'c> {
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
            port.listeners.iter().for_each(|listener| access.add_listener(listener, address.port));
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

    fn add_listener(&mut self, listener: &'c Listener, port: u16) {
        for route in listener.routes.iter().chain(&listener.grpc_routes) {
            let sites = VirtualHost::all(listener, port, &route.hostnames);
            for rule in &route.rules {
                let protections = Protections::of_request(listener, rule);
                if protections.has(ProtectionCategory::Denial) {
                    sites.iter().for_each(|site| self.denials.entry(*site).or_default().push(rule));
                }
                for backend in rule.backends().iter().filter(|backend| backend.weight > 0) {
                    let rules = sites.iter().map(|site| (*site, &**rule, protections.restricts_access()));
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

    fn add_way(&mut self, backend: &'c WeightedBackend, access: Access, add: impl FnOnce(&mut Backend<'c>)) {
        let reference = Reference::of(backend);
        let index = *self.by_name.entry(reference).or_insert(self.backends.len());
        if index == self.backends.len() {
            let traced = OnceCell::new();
            self.backends.push(Backend {
                reference,
                rules: Vec::new(),
                connections: Vec::new(),
                widest: access,
                traced,
            });
        }
        if let Some(record) = self.backends.get_mut(index) {
            record.widest = record.widest.min(access);
            add(record);
        }
    }

    /// The old backends that a backend of the new configuration is.
    fn same_as(&self, backend: Reference<'_>, new: &Configuration) -> Vec<&Backend<'c>> {
        let mut indexes = self.with_same_destination(backend, new);
        for service in services_of(backend, new) {
            indexes.extend(self.by_service.get(&service).into_iter().flatten());
            let named = Reference { object: &service.0, port: Some(service.1) };
            if named != backend {
                indexes.extend(self.with_same_destination(named, new));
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
                let destination =
                    |index: &usize| self.backends.get(*index)?.reference.destination(self.configuration);
                let candidates = self.with_similar_selector(namespace, selector).into_iter();
                indexes.extend(
                    candidates.filter(|index| destination(index).is_some_and(|old| old.shares_pods(pods))),
                );
            }
            None => {}
        }
        indexes
    }

    /// The backends that select a part of these labels, or may select all and more.
    fn with_similar_selector(&self, namespace: &str, selector: &[Label<'_>]) -> Vec<usize> {
        let with_label = selector
            .iter()
            .map(|label| self.by_label.get(&(namespace, *label)).map_or(&[][..], Vec::as_slice));
        if selector.len() > MAX_LABELS {
            return with_label.flatten().copied().collect();
        }

        let mut indexes = with_label.min_by_key(|indexes| indexes.len()).unwrap_or_default().to_vec();

        let mut subsets = vec![Vec::new()];
        for label in selector {
            let extended: Vec<_> = subsets.iter().map(|subset| [subset, &[*label][..]].concat()).collect();
            subsets.extend(extended);
        }
        indexes.extend(
            subsets.into_iter().filter_map(|subset| self.by_selector.get(&(namespace, subset))).flatten(),
        );
        indexes
    }

    /// The widest access that any rule or route had to it.
    pub(super) fn widest(&self, backend: Reference<'_>, new: &Configuration) -> Option<Access> {
        self.same_as(backend, new).iter().map(|record| record.widest).min()
    }

    /// Requests that it got behind a protection, or that were denied beside it.
    pub(super) fn protected_requests(
        &self,
        backend: Reference<'_>,
        new: &Configuration,
    ) -> Vec<&ProtectedRequest> {
        let records = self.same_as(backend, new);
        records.into_iter().flat_map(|record| &self.traced(record).protected).collect()
    }

    /// What became of a request that would bring the backend this path, on each way to it. `None` stands for a connection.
    pub(super) fn outcomes(
        &self,
        backend: Reference<'_>,
        new: &Configuration,
        request: Option<(&RequestQuery, &str)>,
    ) -> Vec<OldOutcome> {
        let mut outcomes = Vec::new();
        for record in self.same_as(backend, new) {
            outcomes.extend(record.connections.iter().cloned().map(OldOutcome::Reached));
            let traced = self.traced(record);
            match request {
                Some((query, path)) => {
                    let entrances = traced.entrances.iter();
                    outcomes.extend(
                        entrances
                            .filter_map(|entrance| self.outcome(record.reference, entrance, query, path)),
                    );
                }
                None => outcomes.extend(traced.protections.iter().cloned().map(OldOutcome::Other)),
            }
        }
        outcomes
    }

    fn outcome(
        &self,
        backend: Reference<'_>,
        (site, mapping): &(VirtualHost<'_>, PathMapping),
        like: &RequestQuery,
        path: &str,
    ) -> Option<OldOutcome> {
        let mut query = site.query(&like.method, &mapping.client_path(path)?)?;
        query.query.clone_from(&like.query);
        query.headers.extend(like.headers.iter().filter(|(name, _)| name.as_str() != "host").cloned());
        self.trace(&query, |treatment| {
            if arriving_path(&treatment, backend) == Some(path) {
                Some(OldOutcome::Reached(treatment.protections))
            } else {
                treatment
                    .protections
                    .has(ProtectionCategory::Denial)
                    .then_some(OldOutcome::Other(treatment.protections))
            }
        })
    }

    fn trace<T>(&self, query: &RequestQuery, read: impl FnOnce(Treatment<'_>) -> T) -> T {
        let explanation = self.explainer.explain_in(query, Detail::Outcome);
        read(Treatment::of_request(query, &explanation, self.configuration.model()))
    }

    fn traced<'s>(&self, record: &'s Backend<'c>) -> &'s Traced<'c> {
        record.traced.get_or_init(|| {
            let mut traced = Traced::default();
            let sites: BTreeSet<VirtualHost<'c>> = record.rules.iter().map(|(site, ..)| *site).collect();
            let denials = sites.iter().filter_map(|site| self.denials.get(site)).flatten();
            for matched in denials.flat_map(|rule| &rule.matches).take(MAX_PROTECTED_REQUESTS) {
                traced.protected.extend(
                    Paths::of(&matched.path).sample().map(|path| ProtectedRequest::new(matched, path)),
                );
            }
            let is_protected = record.rules.iter().any(|(.., is_restricted)| *is_restricted);
            if is_protected || !traced.protected.is_empty() || !record.connections.is_empty() {
                for (site, rule, _) in &record.rules {
                    rule.matches
                        .iter()
                        .for_each(|matched| self.trace_match(record.reference, *site, matched, &mut traced));
                }
            }
            traced
        })
    }

    fn trace_match(
        &self,
        backend: Reference<'_>,
        site: VirtualHost<'c>,
        matched: &Match,
        traced: &mut Traced<'c>,
    ) {
        let Some(path) = Paths::of(&matched.path).sample() else { return };
        let Some(query) = site.query(matched.method.as_deref().unwrap_or("GET"), &path) else { return };
        self.trace(&query, |treatment| {
            // If another rule takes the sample, this one is taken not to rewrite.
            let arriving = arriving_path(&treatment, backend).unwrap_or(&path);
            if traced.entrances.len() < MAX_ENTRANCES {
                traced.entrances.insert((site, PathMapping::between(&path, arriving)));
            }
            let is_protected = treatment.protections.restricts_access() && !treatment.backends().is_empty();
            if is_protected
                && traced.protected.len() < MAX_PROTECTED_REQUESTS
                && traced.protected.insert(ProtectedRequest::new(matched, arriving.to_owned()))
            {
                traced.protections.push(treatment.protections.clone());
            }
        });
    }
}

impl ProtectedRequest {
    fn new(matched: &Match, path: String) -> ProtectedRequest {
        ProtectedRequest { method: matched.method.as_deref().map(str::to_owned), path }
    }
}

fn arriving_path<'t>(treatment: &Treatment<'t>, backend: Reference<'_>) -> Option<&'t str> {
    treatment.arrivals().into_iter().find(|(own, _)| *own == backend)?.1
}
