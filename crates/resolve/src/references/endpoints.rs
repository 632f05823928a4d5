//! The endpoints of backends.
//!
//! They are resolved apart from routes, and depend only on the backend objects, EndpointSlices and Pods. So a change of
//! endpoints, which is frequent, does not cause any route to be resolved again.

use std::sync::Arc;

use portcullis_api::backend::BackendEndpoint;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{Endpoint, Endpoints, EndpointsKey, Hostname};

use crate::base::memo::Query;
use crate::base::view::View;
use crate::references::backend_addresses::address;
use crate::references::backends::{
    RATE_LIMIT_SERVICE, Routing, groups, inference_pool, is_address_allowed,
    names_may_reach_blocked_addresses, service_endpoints, url_hosts, xbackend,
};
use crate::references::envoy_proxy::UsesClusterIps;
use crate::references::service_ports::service_of;

/// Query: the endpoints of a backend. The list is empty if the backend does not exist.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct EndpointsOf {
    pub(crate) key: EndpointsKey,
}

impl Query for EndpointsOf {
    type Value = Arc<Endpoints>;

    fn compute(&self, view: &View<'_>) -> Arc<Endpoints> {
        let origin = &self.key.origin;
        let object_key = |kind| ObjectKey::new(kind, &origin.namespace, Arc::clone(&origin.name));

        // The operator has chosen this service's address, so it is exempt from the check for blocked addresses below.
        if &*origin.kind == RATE_LIMIT_SERVICE {
            let endpoints = view
                .engine()
                .rate_limit_service
                .iter()
                .map(|service| Endpoint::ready(service.address.clone()));
            return Arc::new(Endpoints { key: self.key.clone(), endpoints: endpoints.collect() });
        }

        // A key's kind is not always a kind of object. It can also be a URL's scheme, stand for a group of backends, or say
        // whether a Service is reached by its cluster IPs or by its EndpointSlices.
        let mut endpoints = match &*origin.kind {
            "XBackend" => xbackend::endpoints(view, &object_key(Kind::XBackend)),
            "InferencePool" => inference_pool::endpoints(view, &object_key(Kind::InferencePool)),
            "Backend" => backend_endpoints(view, &object_key(Kind::Backend), &self.key),
            url_hosts::HTTP | url_hosts::HTTPS => {
                url_hosts::address(&self.key).map(Endpoint::ready).into_iter().collect()
            }
            groups::GROUP => groups::members(&self.key)
                .flat_map(|key| view.get(&EndpointsOf { key }).endpoints.clone())
                .collect(),
            _ => match Routing::for_endpoints(&self.key, || process_routing(view)) {
                Some(routing) => service_endpoints(view, &object_key(Kind::Service), &self.key, routing),
                None => Vec::new(),
            },
        };

        endpoints.retain(|endpoint| is_address_allowed(view, &endpoint.address));
        // An address may be listed as both ready and draining. Ready sorts first, so that is the entry which `dedup_by` keeps.
        endpoints.sort();
        endpoints.dedup_by(|later, earlier| later.address == earlier.address);
        endpoints.shrink_to_fit();
        Arc::new(Endpoints { key: self.key.clone(), endpoints })
    }
}

/// How Services are reached unless a policy says otherwise: by cluster IP, or by their endpoints. This is one setting for
/// the whole process, so the cluster IP is used only if the EnvoyProxies of all Gateways ask for it in `routingType`.
fn process_routing(view: &View<'_>) -> Routing {
    if *view.get(&UsesClusterIps) { Routing::ClusterIp } else { Routing::EndpointSlice }
}

/// Returns the key for the endpoints of the same backend when it is reached with `routing`. Only a Service's key changes.
pub(crate) fn with_routing(view: &View<'_>, key: &EndpointsKey, routing: Routing) -> EndpointsKey {
    routing.applied_to(key, || process_routing(view))
}

/// Returns the endpoints of a Backend object: those of the Service that it names, or else those that it lists.
fn backend_endpoints(
    view: &View<'_>,
    backend_key: &ObjectKey,
    endpoints_key: &EndpointsKey,
) -> Vec<Endpoint> {
    let Some(backend) = view.backend(backend_key) else { return Vec::new() };
    if let Some((service, port)) = service_of(backend_key, &backend) {
        let key_with_port = EndpointsKey { port, ..endpoints_key.clone() };
        return service_endpoints(view, &service, &key_with_port, process_routing(view));
    }
    backend.spec.endpoints.iter().filter_map(listed_endpoint).collect()
}

/// Converts an endpoint that a Backend lists. Returns `None` if it has no usable address.
fn listed_endpoint(source: &BackendEndpoint) -> Option<Endpoint> {
    Some(Endpoint {
        zone: source.zone.clone().filter(|zone| !zone.is_empty()),
        hostname: source.hostname.as_ref().and_then(|hostname| Hostname::new(hostname.as_str())),
        ..Endpoint::ready(address(source)?)
    })
}

/// Whether health checks of this backend could reach a blocked address, such as a loopback address, through a DNS name.
/// Envoy does not check what a name resolves to before it sends a health check. Names are safe if the engine does check
/// that, or if no address is blocked.
///
/// The names in a Backend object are trusted, as they are for TCP, TLS and UDP routes.
pub(crate) fn may_reach_blocked_addresses(view: &View<'_>, key: &EndpointsKey) -> bool {
    let names_are_safe = !names_may_reach_blocked_addresses(view);
    if names_are_safe || &*key.origin.kind == Kind::Backend.as_str() {
        return false;
    }
    let backend = view.get(&EndpointsOf { key: key.clone() });
    backend.endpoints.iter().any(|endpoint| endpoint.address.dns_name().is_some())
}
