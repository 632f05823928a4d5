//! Backends whose addresses a user has written. Unlike the pods that a selector finds, those may be another namespace's.

use portcullis_api::service::lists_selected_pods;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::ClusterKey;

use super::{XBackendOf, backend_key, groups, routing, url_hosts};
use crate::base::memo::Query;
use crate::base::view::View;
use crate::references::service_ports::service_of;

/// Whether a cluster is the host of a URL or of an ExternalName. No object has its address.
pub(crate) fn is_url_host(cluster: &ClusterKey) -> bool {
    matches!(&*cluster.endpoints.origin.kind, url_hosts::HTTP | url_hosts::HTTPS)
}

/// The objects that name a cluster's addresses, one for each of its backends that has any.
pub(crate) fn objects_with_addresses(view: &View<'_>, cluster: &ClusterKey) -> Vec<ObjectKey> {
    let members = groups::members(&cluster.endpoints).map(|member| ClusterKey::new(member, cluster.protocol));
    let plain = members.chain([cluster.clone()]).map(|key| routing::plain_key(&key));
    let backends = plain.filter_map(|key| backend_key(&key.endpoints.origin));
    backends.filter_map(|backend| Option::clone(&view.get(&AddressSourceOf { backend }))).collect()
}

/// Query: an object that names a backend's addresses. It keeps changes of endpoints from reaching routes.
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
            Kind::Backend => service_of(key, &*view.backend(key)?).map(|(service, _)| service),
            Kind::XBackend => {
                let resolved = view.get(&XBackendOf { key: key.clone() });
                Option::as_ref(&resolved).filter(|backend| !backend.is_pending())?.service().cloned()
            }
            _ => return None,
        };
        match service {
            Some(service) => handwritten_slice(view, &service),
            None => Some(key.clone()),
        }
    }
}

fn handwritten_slice(view: &View<'_>, key: &ObjectKey) -> Option<ObjectKey> {
    let service = view.service(key)?;
    let is_handwritten = |slice: &ObjectKey| {
        view.endpoint_slice(slice).is_some_and(|slice| !lists_selected_pods(&service, &slice))
    };
    view.attached(Kind::EndpointSlice, key).into_iter().find(is_handwritten)
}
