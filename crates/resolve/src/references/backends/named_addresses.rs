//! Finds the backends whose addresses a user has written by hand.
//!
//! A selector finds only the pods of its own namespace. A handwritten address can point anywhere, including at another
//! namespace's pods. So a Gateway can restrict which namespaces may write addresses.

use portcullis_api::service::lists_selected_pods;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::ClusterKey;

use super::{XBackendOf, backend_key, groups, routing, url_hosts};
use crate::base::memo::Query;
use crate::base::view::View;
use crate::references::service_ports::service_of;

/// Whether a cluster is the host of a URL or of an ExternalName Service. Such a cluster belongs to no object.
pub(crate) fn is_url_host(cluster: &ClusterKey) -> bool {
    matches!(&*cluster.endpoints.origin.kind, url_hosts::HTTP | url_hosts::HTTPS)
}

/// The objects that name a cluster's addresses, one for each of its backends that has any.
pub(crate) fn objects_with_addresses(view: &View<'_>, cluster: &ClusterKey) -> Vec<ObjectKey> {
    let members = groups::members(&cluster.endpoints).map(|member| ClusterKey::new(member, cluster.protocol));
    // A group of backends has members, and is not a backend itself. Any other cluster has no members. So this loop visits
    // either the members, or the cluster itself.
    let mut objects = Vec::new();
    for key in members.chain([cluster.clone()]) {
        let Some(backend) = backend_key(&routing::plain_key(&key).endpoints.origin) else { continue };
        if let Some(object) = view.get(&AddressSourceOf { backend }).as_ref() {
            objects.push(object.clone());
        }
    }
    objects
}

/// Query: the object in which a user has written a backend's addresses: the backend itself, or an EndpointSlice of its
/// Service. `None` if there is none. It is a query of its own so that ordinary changes of endpoints do not cause routes
/// to be resolved again.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct AddressSourceOf {
    backend: ObjectKey,
}

impl Query for AddressSourceOf {
    type Value = Option<ObjectKey>;

    fn compute(&self, view: &View<'_>) -> Option<ObjectKey> {
        let key = &self.backend;
        let service = match key.kind {
            Kind::Service => Some(key.clone()),
            Kind::Backend => {
                let backend = view.backend(key)?;
                service_of(key, &backend).map(|(service, _)| service)
            }
            Kind::XBackend => {
                let resolved = view.get(&XBackendOf { key: key.clone() });
                let backend = Option::as_ref(&resolved)?;
                if backend.is_pending() {
                    return None;
                }
                backend.service().cloned()
            }
            _ => return None,
        };
        match service {
            Some(service) => handwritten_slice(view, &service),
            // A backend without a Service lists its addresses itself.
            None => Some(key.clone()),
        }
    }
}

/// The first EndpointSlice of a Service that lists anything other than the pods which the Service selects.
fn handwritten_slice(view: &View<'_>, key: &ObjectKey) -> Option<ObjectKey> {
    let service = view.service(key)?;
    view.attached(Kind::EndpointSlice, key).into_iter().find(|slice_key| {
        view.endpoint_slice(slice_key).is_some_and(|slice| !lists_selected_pods(&service, &slice))
    })
}
