//! Requests that worked and now fail, although nobody has removed their route.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use portcullis_api::Object;
use portcullis_model::{Action, ClusterKey, FailureReason, Filter, Model, Origin, Target, WeightedBackend};
use serde::Serialize;

use super::renames::{Reference, ServiceChange, is_equivalent};
use super::treatment::{RequestResult, Treatment};
use super::{Both, Configuration};
use crate::origin::origin;

/// How requests fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Outage {
    /// No listener takes them any more.
    NoListener,
    /// Their route still exists, but no listener serves it.
    RouteNotServed,
    /// Their rule or a backend of it is invalid.
    ErrorResponse,
    NoEndpoints,
    /// A cluster's manifests no longer have their backend.
    BackendRemoved,
    /// The certificate no longer has their host's name.
    WrongCertificate,
    /// Fault injection aborts all of them.
    Aborted,
}

impl Outage {
    pub(super) fn words(self) -> &'static str {
        match self {
            Outage::NoListener => "no listener serves the route",
            Outage::RouteNotServed => "the route is no longer served",
            Outage::ErrorResponse => "the rule or a backend is invalid",
            Outage::NoEndpoints => "a backend has no endpoints",
            Outage::BackendRemoved => "a backend is no longer in the files",
            Outage::WrongCertificate => "the certificate is not for the host",
            Outage::Aborted => "fault injection aborts every request",
        }
    }
}

pub(super) struct Outages<'c> {
    configurations: Both<&'c Configuration>,
    /// The routes that any listener of the new configuration has, found at first use.
    served_routes: OnceCell<BTreeSet<&'c Origin>>,
    /// Those that only the new configuration has, and no listener of it, by their hostnames.
    new_unserved_routes: OnceCell<BTreeMap<BTreeSet<String>, Origin>>,
}

/// The shares of a rule's requests that fail, from 0 to 1.
#[derive(Default)]
struct Failures {
    invalid: f64,
    /// Includes the invalid ones.
    unavailable: f64,
}

impl<'c> Outages<'c> {
    pub(super) fn new(configurations: Both<&'c Configuration>) -> Outages<'c> {
        Outages { configurations, served_routes: OnceCell::new(), new_unserved_routes: OnceCell::new() }
    }

    pub(super) fn of(&self, treatments: &Both<Treatment<'_>>) -> Option<Outage> {
        let Both { old, new } = treatments;
        let failures = treatments.map_with_side(|side, it| Failures::of(it, self.configurations.get(side)));
        let route = &old.winner.as_ref()?.route;
        let is_error = matches!(old.result?, RequestResult::Response { status: 400.., .. });
        if is_error {
            return None;
        }
        if new.result.is_none() {
            // A route that is deleted, or that now matches other requests, is taken as meant.
            let route = &self.successor(route)?;
            if new.is_refused {
                Some(Outage::NoListener)
            } else {
                self.is_unserved(route).then_some(Outage::RouteNotServed)
            }
        } else if is_aborted(new) && !is_aborted(old) {
            Some(Outage::Aborted)
        } else if failures.new.invalid > failures.old.invalid {
            Some(Outage::ErrorResponse)
        } else if failures.new.unavailable > failures.old.unavailable {
            Some(Outage::NoEndpoints)
        } else if self.has_other_backends(treatments)
            && self.successor(route).is_some_and(|route| self.is_unserved(&route))
        {
            Some(Outage::RouteNotServed)
        } else if new.backends().iter().any(|backend| self.is_removed(backend)) {
            Some(Outage::BackendRemoved)
        } else {
            self.loses_certificate(treatments).then_some(Outage::WrongCertificate)
        }
    }

    /// The route itself, or else a new one with its hostnames that no listener has.
    fn successor(&self, route: &Origin) -> Option<Origin> {
        let Both { old, new } = self.configurations;
        if new.defined(route).is_some() {
            return Some(route.clone());
        }
        let unserved = self.new_unserved_routes.get_or_init(|| {
            let routes = new.offline().store.objects().filter(|object| object.kind().is_route());
            let routes = routes.map(|object| (hostnames(object), origin(&object.key())));
            routes.filter(|(_, route)| old.defined(route).is_none() && self.is_unserved(route)).collect()
        });
        unserved
            .get(&hostnames(old.defined(route)?))
            .filter(|successor| successor.kind == route.kind)
            .cloned()
    }

    /// Whether a route exists in the new configuration, but no listener has it.
    fn is_unserved(&self, route: &Origin) -> bool {
        let served = self.served_routes.get_or_init(|| served_routes(self.configurations.new.model()));
        self.configurations.new.defined(route).is_some() && !served.contains(route)
    }

    /// As when a catch-all takes the requests.
    fn has_other_backends(&self, Both { old, new }: &Both<Treatment<'_>>) -> bool {
        let is_kept = |old: &WeightedBackend| {
            let mut pairs =
                new.backends().iter().map(|new| Both { old: Reference::of(old), new: Reference::of(new) });
            pairs.any(|pair| is_equivalent(pair, self.configurations))
        };
        !old.backends().is_empty() && !old.backends().iter().any(is_kept)
    }

    fn is_removed(&self, backend: &WeightedBackend) -> bool {
        let change = Reference::of(backend).service_change(self.configurations);
        backend.weight > 0 && matches!(change, Some(ServiceChange::Removed))
    }

    fn loses_certificate(&self, treatments: &Both<Treatment<'_>>) -> bool {
        let Some(Both { old, new }) = treatments.map(|it| it.tls?.certificate.as_ref()).both() else {
            return false;
        };
        let secret = new.object.origin();
        // The names of a placeholder are not known. But the host had its own certificate while the listener had that one.
        let old_server = treatments.old.listener.and_then(|listener| listener.protocol.tls());
        let was_default = old.object != new.object
            && old_server.is_some_and(|server| server.certificates.iter().any(|it| *it.origin() == secret));
        old.names_server && !new.names_server && (was_default || !self.configurations.new.is_assumed(&secret))
    }
}

impl Failures {
    fn of(treatment: &Treatment<'_>, configuration: &Configuration) -> Failures {
        if let Some(Action::Fail(failure)) = treatment.rule.map(|rule| &rule.action) {
            let share = if failure.reason == FailureReason::NoRule { 0.0 } else { 1.0 };
            return Failures { invalid: share, unavailable: share };
        }
        let backends = || treatment.backends().iter().filter(|backend| !backend.is_fallback);
        let total: f64 = backends().map(|backend| f64::from(backend.weight)).sum();
        let share = |fails: &dyn Fn(&WeightedBackend) -> bool| {
            backends().filter(|backend| fails(backend)).map(|backend| f64::from(backend.weight)).sum::<f64>()
                / total.max(1.0)
        };
        let is_invalid = |backend: &WeightedBackend| matches!(backend.target, Target::Fail(_));
        let is_unavailable = |backend: &WeightedBackend| {
            let own = backend.cluster().map(|key| (&backend.origin, key));
            let picker = backend.required_picker().map(|picker| (&picker.origin, &picker.cluster));
            let mut needed = own.into_iter().chain(picker);
            is_invalid(backend)
                || needed.any(|cluster| lacks_endpoints(cluster, treatment.model, configuration))
        };
        Failures { invalid: share(&is_invalid), unavailable: share(&is_unavailable) }
    }
}

fn hostnames(route: &Object) -> BTreeSet<String> {
    route.route_hostnames().iter().map(ToString::to_string).collect()
}

fn is_aborted(treatment: &Treatment<'_>) -> bool {
    let mut filters = treatment.rule.into_iter().flat_map(|rule| &rule.filters);
    filters.any(|filter| {
        let Filter::Fault(fault) = filter else { return false };
        fault.abort.is_some_and(|abort| abort.share.percent() >= 100.0)
    })
}

fn lacks_endpoints(
    (owner, key): (&Origin, &ClusterKey),
    model: &Model,
    configuration: &Configuration,
) -> bool {
    let Some(cluster) = model.clusters.get(key) else { return false };
    let endpoints = model.endpoints.get(&cluster.key.endpoints);
    configuration.compares_endpoints(owner)
        && !cluster.is_dynamic_resolver
        && endpoints.is_none_or(|it| it.endpoints.is_empty())
}

fn served_routes(model: &Model) -> BTreeSet<&Origin> {
    let ports = model.ports.values().chain(model.fleets.values().flat_map(|ports| ports.values()));
    let mut routes = BTreeSet::new();
    for listener in ports.flat_map(|port| &port.listeners) {
        routes.extend(listener.routes.iter().chain(&listener.grpc_routes).map(|route| &route.origin));
        routes.extend(listener.protocol.l4_routes().iter().map(|route| &route.origin));
    }
    routes
}
