//! On the proxy: joins the route and rule resources that the controller sent into the model's routes.
//!
//! Each rule is a resource of its own, so that changing one rule does not resend its whole route.
//!
//! A rule may refer to a cluster that is *unusable*: the proxy rejected it, or cannot build its TLS settings. Only the
//! requests that need such a cluster then get a 500 response.

use std::collections::HashMap;
use std::sync::Arc;

use portcullis_ads::ResourceType;
use portcullis_model::{
    Action, Failure, FailureReason, Filter, Forward, L4Route, Route, Rule, Target, WeightedBackend,
};

use super::build::reuse;
use super::store::{MissingResource, ResourceStore};
use super::upstreams::Upstreams;
use crate::body::{Reference, RouteBody, RouteTraffic};
use crate::references::AnyRoute;

/// A route of the model.
pub(super) struct AttachedRoute {
    pub(super) route: AnyRoute,
    /// The names of the route's listeners, some of which the model may lack.
    pub(super) listeners: Vec<Reference>,
}

/// Builds the routes that are attached to listeners.
pub(super) struct Routes<'a> {
    store: &'a ResourceStore,
    previous: Option<&'a HashMap<Reference, AttachedRoute>>,
    attached: HashMap<Reference, AttachedRoute>,
}

/// The names of the routes that are attached to each listener, by the listener's name.
pub(super) fn routes_by_listener(store: &ResourceStore) -> HashMap<&str, Vec<&Reference>> {
    let mut attached: HashMap<&str, Vec<&Reference>> = HashMap::new();
    for (name, route) in store.routes.iter() {
        for listener in &route.listeners {
            attached.entry(listener).or_default().push(name);
        }
    }
    attached
}

/// The response to requests for a cluster that this proxy cannot use.
pub(super) fn failure() -> Failure {
    Failure {
        status: 500,
        reason: FailureReason::BackendInvalid,
        message: "this proxy cannot decode the backend's configuration".into(),
    }
}

impl<'a> Routes<'a> {
    pub(super) fn new(
        store: &'a ResourceStore,
        previous: Option<&'a HashMap<Reference, AttachedRoute>>,
    ) -> Routes<'a> {
        Routes { store, previous, attached: HashMap::new() }
    }

    /// The routes that have been built, by resource name.
    pub(super) fn attached(self) -> HashMap<Reference, AttachedRoute> {
        self.attached
    }

    /// The route with this name, which is built on the first call. `None` if it was rejected.
    pub(super) fn get(
        &mut self,
        name: &Reference,
        upstreams: &mut Upstreams<'_>,
    ) -> Result<Option<AnyRoute>, MissingResource> {
        if let Some(existing) = self.attached.get(name) {
            return Ok(Some(existing.route.clone()));
        }

        let Some(body) = self.store.routes.get(ResourceType::NativeRoute, name)? else { return Ok(None) };
        let previous = self.previous.and_then(|previous| previous.get(name)).map(|attached| &attached.route);
        let route = match &body.carries {
            RouteTraffic::Requests(rules) => {
                let previous = previous.and_then(AnyRoute::as_http);
                AnyRoute::Http(reuse(previous, self.route(name, body, *rules, upstreams)?))
            }
            RouteTraffic::Calls(rules) => {
                let previous = previous.and_then(AnyRoute::as_grpc);
                AnyRoute::Grpc(reuse(previous, self.route(name, body, *rules, upstreams)?))
            }
            RouteTraffic::Connections(backends) => {
                let previous = previous.and_then(AnyRoute::as_l4);
                AnyRoute::L4(reuse(previous, l4_route(body, backends, upstreams)?))
            }
        };

        let attached = AttachedRoute { route: route.clone(), listeners: body.listeners.clone() };
        self.attached.insert(Arc::clone(name), attached);
        Ok(Some(route))
    }

    /// Builds an HTTP or gRPC route with its rules, leaving out the rules that were rejected. Fails until `rule_count`
    /// rules have arrived.
    fn route(
        &self,
        name: &str,
        body: &RouteBody,
        rule_count: usize,
        upstreams: &mut Upstreams<'_>,
    ) -> Result<Route, MissingResource> {
        // The count comes from the network, so it is not trusted with the size of an allocation.
        let mut rules = Vec::with_capacity(rule_count.min(64));
        let mut received = 0;

        // A rule's resource is named `<route name>#<index>`.
        for rule in self.store.rules.with_prefix(&format!("{name}#")) {
            received += 1;
            if let Some(rule) = rule {
                rules.push(servable_rule(rule, upstreams)?);
            }
        }
        if received < rule_count {
            return Err(MissingResource::Rule(name.into()));
        }

        // The store orders names as text, which need not be the order of the indexes.
        rules.sort_by_key(|rule| rule.id.index);
        Ok(Route { origin: body.origin.clone(), age: body.age, hostnames: body.hostnames.clone(), rules })
    }
}

/// Builds a TCP, TLS or UDP route. A route with authorization rules has its backends in `body.authorized`, and
/// `backends` is then ignored.
fn l4_route(
    body: &RouteBody,
    backends: &[WeightedBackend],
    upstreams: &mut Upstreams<'_>,
) -> Result<L4Route, MissingResource> {
    let backends = body.authorized.as_ref().map_or(backends, |authorized| &authorized.backends);
    Ok(L4Route {
        origin: body.origin.clone(),
        age: body.age,
        hostnames: body.hostnames.clone(),
        backends: fail_unusable_backends(backends, upstreams)?,
        authorization: body.authorized.as_ref().map(|authorized| Arc::clone(&authorized.rules)),
        effective_policy: body.effective_policy.clone(),
        security_policy: body.security_policy.clone(),
    })
}

/// The rule as this proxy can serve it. If the cluster of one of its filters is unusable, it responds 500.
fn servable_rule(rule: &Arc<Rule>, upstreams: &mut Upstreams<'_>) -> Result<Arc<Rule>, MissingResource> {
    // Every cluster is looked up, because that also records it as used.
    let mut all_usable = true;
    for cluster in rule.clusters() {
        all_usable &= upstreams.cluster(cluster)?.is_some();
    }
    if all_usable {
        return Ok(Arc::clone(rule));
    }

    // A filter of the rule applies to all its requests, so the whole rule fails if a filter's cluster is unusable.
    for cluster in rule.filters.iter().flat_map(Filter::clusters) {
        if upstreams.cluster(cluster)?.is_none() {
            let action = Action::Fail(failure());
            return Ok(Arc::new(Rule { filters: Vec::new(), action, ..(**rule).clone() }));
        }
    }

    // Otherwise the unusable cluster belongs to a backend, and only that backend's share of the requests fails.
    let Action::Forward(forward) = &rule.action else { return Ok(Arc::clone(rule)) };
    let backends = fail_unusable_backends(&forward.backends, upstreams)?;
    Ok(Arc::new(Rule { action: Action::Forward(Forward { backends }), ..(**rule).clone() }))
}

/// Copies the backends. A backend is replaced with a 500 response if its own cluster is unusable, or if one of its
/// filters needs an unusable cluster.
fn fail_unusable_backends(
    backends: &[WeightedBackend],
    upstreams: &mut Upstreams<'_>,
) -> Result<Vec<WeightedBackend>, MissingResource> {
    let mut checked_backends = backends.to_vec();
    for backend in &mut checked_backends {
        let services = backend.filters.iter().flat_map(Filter::clusters);
        let mut is_usable = true;
        for cluster in backend.cluster().into_iter().chain(services) {
            is_usable &= upstreams.cluster(cluster)?.is_some();
        }
        if !is_usable {
            backend.target = Target::Fail(failure());
            backend.filters.clear();
        }
    }
    Ok(checked_backends)
}
