//! Detects outages for `diff`: requests that worked and now fail, although nobody has removed their route.
//!
//! Removing a route is normally intended, but breaking one is not, so `diff` reports the two separately. A *sample* is
//! a made-up request, and a *treatment* is what one *side* (the old or the new configuration) does with it.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use portcullis_api::Object;
use portcullis_model::{Action, ClusterKey, FailureReason, Filter, Model, Origin, Target, WeightedBackend};
use serde::Serialize;

use super::renames::{Reference, ServiceChange, is_equivalent};
use super::treatment::{RequestResult, Treatment};
use super::{Both, Configuration};
use crate::fallbacks;
use crate::origin::origin;

/// How requests fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Outage {
    /// No listener takes the requests any more.
    NoListener,
    /// The requests' route still exists, but no listener serves it.
    RouteNotServed,
    /// The requests' rule, or one of its backends, is invalid.
    ErrorResponse,
    NoEndpoints,
    /// The requests' backend was deleted from manifests that are meant for a cluster.
    BackendRemoved,
    /// The certificate is no longer valid for the requests' host.
    WrongCertificate,
    /// Fault injection aborts every request.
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

/// Decides whether the change of a sample is an outage.
pub(super) struct Outages<'c> {
    configurations: Both<&'c Configuration>,
    /// The routes that any listener of the new configuration has, found at first use.
    served_routes: OnceCell<BTreeSet<&'c Origin>>,
    /// The routes that only the new configuration has, and that none of its listeners serves, by their hostnames.
    new_unserved_routes: OnceCell<BTreeMap<BTreeSet<String>, Origin>>,
}

/// The shares of a rule's requests that fail, from 0 to 1.
#[derive(Default)]
struct Failures {
    /// The share that goes to an invalid rule or backend.
    invalid: f64,
    /// The share that fails for any reason: it is invalid, or its backend has no endpoints.
    unavailable: f64,
}

impl<'c> Outages<'c> {
    pub(super) fn new(configurations: Both<&'c Configuration>) -> Outages<'c> {
        Outages { configurations, served_routes: OnceCell::new(), new_unserved_routes: OnceCell::new() }
    }

    /// How a sample fails on the new side. `None` if it does not, or if it did not work on the old side either.
    pub(super) fn find(&self, treatments: &Both<Treatment<'_>>) -> Option<Outage> {
        let Both { old, new } = treatments;
        let old_route = &old.winner.as_ref()?.route;
        let was_error = matches!(old.result?, RequestResult::Response { status: 400.., .. });
        if was_error {
            return None;
        }

        let is_no_longer_served = new.result.is_none();
        if is_no_longer_served {
            // If the route was deleted, or is still served but now matches other requests, the change is taken as
            // intended.
            let route = self.successor(old_route)?;
            if new.is_refused {
                return Some(Outage::NoListener);
            }
            if self.is_unserved(&route) {
                return Some(Outage::RouteNotServed);
            }
            return None;
        }

        let failures = treatments
            .map_with_side(|side, treatment| Failures::new(treatment, self.configurations.get(side)));
        if is_aborted(new) && !is_aborted(old) {
            Some(Outage::Aborted)
        } else if failures.new.invalid > failures.old.invalid {
            Some(Outage::ErrorResponse)
        } else if failures.new.unavailable > failures.old.unavailable {
            Some(Outage::NoEndpoints)
        } else if self.reaches_only_other_backends(treatments)
            && self.successor(old_route).is_some_and(|route| self.is_unserved(&route))
        {
            // Another route, such as a catch-all, has taken over the requests of one that is no longer served.
            Some(Outage::RouteNotServed)
        } else if new.backends().iter().any(|backend| self.is_removed(backend)) {
            Some(Outage::BackendRemoved)
        } else if self.loses_certificate(treatments) {
            Some(Outage::WrongCertificate)
        } else {
            None
        }
    }

    /// What an old route has become in the new configuration. That is the route itself if it still exists. Otherwise it
    /// is a new route with the same kind and hostnames that no listener serves: probably the old route was renamed, and
    /// broken in the same change. `None` if the route was simply deleted.
    fn successor(&self, route: &Origin) -> Option<Origin> {
        let Both { old, new } = self.configurations;
        if new.defined(route).is_some() {
            return Some(route.clone());
        }

        let unserved = self.new_unserved_routes.get_or_init(|| self.find_new_unserved_routes());
        let successor = unserved.get(&hostnames(old.defined(route)?))?;
        if successor.kind == route.kind { Some(successor.clone()) } else { None }
    }

    fn find_new_unserved_routes(&self) -> BTreeMap<BTreeSet<String>, Origin> {
        let Both { old, new } = self.configurations;
        let mut by_hostnames = BTreeMap::new();
        for object in new.offline().store.objects().filter(|object| object.kind().is_route()) {
            let route = origin(&object.key());
            if old.defined(&route).is_none() && self.is_unserved(&route) {
                by_hostnames.insert(hostnames(object), route);
            }
        }
        by_hostnames
    }

    /// Whether a route exists in the new configuration, but no listener has it.
    fn is_unserved(&self, route: &Origin) -> bool {
        let served = self.served_routes.get_or_init(|| served_routes(self.configurations.new.model()));
        self.configurations.new.defined(route).is_some() && !served.contains(route)
    }

    /// Whether a sample had backends, and now reaches none of them, under any name.
    fn reaches_only_other_backends(&self, Both { old, new }: &Both<Treatment<'_>>) -> bool {
        for old_backend in old.backends() {
            for new_backend in new.backends() {
                let pair = Both { old: Reference::to(old_backend), new: Reference::to(new_backend) };
                if is_equivalent(pair, self.configurations) {
                    return false;
                }
            }
        }
        !old.backends().is_empty()
    }

    /// Whether a backend gets requests, although the new manifests no longer define it.
    fn is_removed(&self, backend: &WeightedBackend) -> bool {
        let change = Reference::to(backend).service_change(self.configurations);
        backend.weight > 0 && matches!(change, Some(ServiceChange::Removed))
    }

    /// Whether the sample's host had a certificate that is valid for it, and now gets one that is not.
    fn loses_certificate(&self, treatments: &Both<Treatment<'_>>) -> bool {
        let Some(Both { old, new }) = treatments.map(|treatment| treatment.tls?.certificate.as_ref()).both()
        else {
            return false;
        };
        let loses_name = old.names_server && !new.names_server;
        if !loses_name {
            return false;
        }

        // A Secret that is missing from the manifests is replaced by a placeholder certificate, so its real hostnames
        // are unknown. Such a certificate only counts as wrong if the old listener already had it, and chose a
        // different certificate for this host. A real certificate without the name always counts as wrong.
        let secret = new.object.origin();
        let old_server = treatments.old.listener.and_then(|listener| listener.protocol.tls());
        let was_not_chosen_before = old.object != new.object
            && old_server.is_some_and(|server| {
                server.certificates.iter().any(|certificate| *certificate.origin() == secret)
            });
        was_not_chosen_before || !self.configurations.new.is_assumed(&secret)
    }
}

impl Failures {
    fn new(treatment: &Treatment<'_>, configuration: &Configuration) -> Failures {
        if let Some(Action::Fail(failure)) = treatment.rule.map(|rule| &rule.action) {
            // A generated rule that only gives the 404 for "no rule matches" is not a failure.
            let share = if failure.reason == FailureReason::NoRule { 0.0 } else { 1.0 };
            return Failures { invalid: share, unavailable: share };
        }

        // A fallback takes the share of a backend without endpoints, but not that of an invalid one.
        let lacks_endpoints =
            |backend: &WeightedBackend| backend_lacks_endpoints(backend, treatment.model, configuration);
        // Unlike in `fallbacks::can_fall_back`, a fallback counts if its endpoints are unknown.
        let may_fall_back = fallbacks::valid(treatment.backends()).any(|backend| !lacks_endpoints(backend));

        let mut total_weight = 0.0_f64;
        let mut invalid_weight = 0.0;
        let mut unavailable_weight = 0.0;
        for backend in treatment.backends().iter().filter(|backend| !backend.is_fallback) {
            let weight = f64::from(backend.weight);
            let is_invalid = matches!(backend.target, Target::Fail(_));
            total_weight += weight;
            if is_invalid {
                invalid_weight += weight;
            }
            if is_invalid || (lacks_endpoints(backend) && !may_fall_back) {
                unavailable_weight += weight;
            }
        }

        // Avoid dividing by zero if no backend has a weight.
        let divisor = total_weight.max(1.0);
        Failures { invalid: invalid_weight / divisor, unavailable: unavailable_weight / divisor }
    }
}

fn hostnames(route: &Object) -> BTreeSet<String> {
    route.route_hostnames().iter().map(ToString::to_string).collect()
}

/// Whether fault injection aborts every request of the treatment's rule.
fn is_aborted(treatment: &Treatment<'_>) -> bool {
    let Some(rule) = treatment.rule else { return false };
    rule.filters.iter().any(|filter| {
        let Filter::Fault(fault) = filter else { return false };
        fault.abort.is_some_and(|abort| abort.share.percent() >= 100.0)
    })
}

/// Whether the backend has no endpoints, or is an InferencePool whose required endpoint picker has none.
fn backend_lacks_endpoints(backend: &WeightedBackend, model: &Model, configuration: &Configuration) -> bool {
    if let Some(key) = backend.cluster()
        && cluster_lacks_endpoints(&backend.origin, key, model, configuration)
    {
        return true;
    }
    backend
        .required_picker()
        .is_some_and(|picker| cluster_lacks_endpoints(&picker.origin, &picker.cluster, model, configuration))
}

/// Whether a cluster is known to have no endpoints. `owner` is the object that the cluster stands for.
fn cluster_lacks_endpoints(
    owner: &Origin,
    key: &ClusterKey,
    model: &Model,
    configuration: &Configuration,
) -> bool {
    let Some(cluster) = model.clusters.get(key) else { return false };

    // The endpoints are unknown if only Kubernetes has them, or if the proxy resolves the host of each request.
    if !configuration.compares_endpoints(owner) || cluster.is_dynamic_resolver {
        return false;
    }
    model.endpoints.get(&cluster.key.endpoints).is_none_or(|endpoint_set| endpoint_set.endpoints.is_empty())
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
