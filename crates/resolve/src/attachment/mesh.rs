//! The service mesh: routes whose parent is a Service, and not a Gateway.
//!
//! Each TCP port of such a Service is a *frontend*, which gets made-up listeners for the routes to attach to:
//!
//! - One listener for the *producer* routes, which are in the Service's own namespace. It serves all clients.
//! - One listener for each other namespace that has routes, which are called *consumer* routes. For the pods of that
//!   namespace, it replaces the producer listener.
//!
//! Source: GEP-1294.

use std::sync::Arc;

use portcullis_api::k8s_openapi::api::core::v1::{Namespace, Service, ServicePort};
use portcullis_api::references::ParentRef;
use portcullis_api::status::ControllerName;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{ConsumerNamespace, Origin};

use crate::base::causes::{
    Cause, MESH_PARENT_NOT_FOUND, MESH_PARENT_UNSUPPORTED, MESH_ROUTE_KIND_UNSUPPORTED, MESH_TOO_MANY_PORTS,
};
use crate::base::engine::{NATIVE_CONTROLLER, Source};
use crate::base::memo::Query;
use crate::base::view::View;

/// The label that enrols pods in the mesh. With the value `enabled` on a namespace, its pods are clients of the mesh. With
/// `disabled` on a pod, that pod is not.
pub const MESH_LABEL: &str = "portcullis.dev/mesh";

/// The most Service ports that a route can attach to with a parentRef that names neither `port` nor `sectionName`. They are
/// limited because every pod in the mesh needs an entry for each port.
pub const MAX_MESH_PORTS: usize = 64;

/// The Gateway API features of the mesh, for `XMesh.status.supportedFeatures`.
///
/// Source: the feature names of the Gateway API v1.7.1 (`pkg/features`).
pub const MESH_FEATURES: [&str; 18] = [
    "GRPCRoute",
    "HTTPRoute",
    "HTTPRoute303RedirectStatusCode",
    "HTTPRoute307RedirectStatusCode",
    "HTTPRoute308RedirectStatusCode",
    "HTTPRouteParentRefPort",
    "HTTPRouteResponseHeaderModification",
    "Mesh",
    "MeshClusterIPMatching",
    "MeshConsumerRoute",
    "MeshHTTPRouteBackendRequestHeaderModification",
    "MeshHTTPRouteNamedRouteRule",
    "MeshHTTPRouteQueryParamMatching",
    "MeshHTTPRouteRedirectPath",
    "MeshHTTPRouteRedirectPort",
    "MeshHTTPRouteRewritePath",
    "MeshHTTPRouteSchemeRedirect",
    "ReferenceGrant",
];

/// The name under which the model lists the mesh's proxies among its [fleets](portcullis_model::Model::fleets). A fleet is
/// a set of proxies with the same configuration.
///
/// The ports of this fleet are the frontends, each on the cluster IP of its Service. On each port, the client's namespace
/// [selects the listener](portcullis_model::Port::mesh_listener). A Service read from a file usually has no cluster IP,
/// and gets a stand-in address in `100::/64`.
#[must_use]
pub fn mesh_fleet() -> Origin {
    // An XMesh is cluster-scoped, so its namespace is empty.
    Origin { kind: "XMesh".into(), namespace: Arc::default(), name: "portcullis".into() }
}

/// Whether the pods of a namespace are clients of the mesh.
#[must_use]
pub fn is_enrolled(namespace: &Namespace) -> bool {
    let Some(labels) = &namespace.metadata.labels else { return false };
    labels.get(MESH_LABEL).is_some_and(|value| value == "enabled")
}

/// The route's namespace if it is a consumer route of the Service. `None` for a producer route.
pub(crate) fn consumer_namespace(
    service: &ObjectKey,
    route_namespace: &Arc<str>,
) -> Option<ConsumerNamespace> {
    (*route_namespace != service.namespace).then(|| ConsumerNamespace::new(Arc::clone(route_namespace)))
}

/// The name of a frontend's listener: `80` for producer routes, or `80.shop` for the consumer routes of a namespace.
fn listener_name(port: u16, consumer: Option<&ConsumerNamespace>) -> Arc<str> {
    match consumer {
        Some(namespace) => format!("{port}.{}", namespace.as_str()).into(),
        None => port.to_string().into(),
    }
}

/// Recovers the port from a [`listener_name`]. A route's attachment records only the names of its listeners.
pub(crate) fn port_of_listener(name: &str) -> Option<u16> {
    name.split('.').next()?.parse().ok()
}

/// The controller name for the status entries of Service parents. `None` if the mesh is off.
pub(crate) fn controller(view: &View<'_>) -> Option<ControllerName> {
    let is_mesh_on = view.engine().mesh.is_some();
    if !is_mesh_on {
        return None;
    }
    ControllerName::new(view.engine().own_controller_name().unwrap_or(NATIVE_CONTROLLER)).ok()
}

/// The names of the listeners of the Service `key` to which a route attaches by `reference`, or why it cannot attach.
pub(crate) fn listeners(
    view: &View<'_>,
    key: &ObjectKey,
    reference: &ParentRef,
    route: &ObjectKey,
) -> Result<Vec<Arc<str>>, &'static Cause> {
    if route.kind == Kind::UdpRoute {
        return Err(&MESH_ROUTE_KIND_UNSUPPORTED);
    }
    let service = view.service(key).ok_or(&MESH_PARENT_NOT_FOUND)?;
    if !has_cluster_ip(&service) {
        return Err(&MESH_PARENT_UNSUPPORTED);
    }

    let consumer = consumer_namespace(key, &route.namespace);
    let ports = selected_ports(&service, reference).filter_map(|port| u16::try_from(port.port).ok());
    let names: Vec<Arc<str>> = ports.map(|port| listener_name(port, consumer.as_ref())).collect();
    match names.len() {
        0 => Err(&MESH_PARENT_NOT_FOUND),
        1..=MAX_MESH_PORTS => Ok(names),
        _ => Err(&MESH_TOO_MANY_PORTS),
    }
}

/// The TCP ports of a Service that a parentRef selects. If it has neither `port` nor `sectionName`, it selects them all.
pub(crate) fn selected_ports<'s>(
    service: &'s Service,
    reference: &ParentRef,
) -> impl Iterator<Item = &'s ServicePort> {
    let ports = service.spec.as_ref().and_then(|spec| spec.ports.as_deref()).unwrap_or_default();
    ports.iter().filter(|port| {
        let is_tcp = port.protocol.as_deref().is_none_or(|protocol| protocol == "TCP");
        let has_number = reference.port.is_none_or(|number| i32::from(number.get()) == port.port);
        let has_name =
            reference.section_name.as_ref().is_none_or(|name| port.name.as_deref() == Some(name.as_str()));
        is_tcp && has_number && has_name
    })
}

/// Whether a Service has a cluster IP, or would get one from an API server. An ExternalName Service has none, nor
/// has a headless one (`clusterIP: None`).
fn has_cluster_ip(service: &Service) -> bool {
    service.spec.as_ref().is_some_and(|spec| {
        spec.type_.as_deref() != Some("ExternalName") && spec.cluster_ip.as_deref() != Some("None")
    })
}

/// Query: whether `namespace` is enrolled in the mesh, or, if it is `None`, whether any namespace is.
///
/// Always true if objects are read from files, because files need not include their Namespace objects.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct HasClients {
    pub(crate) namespace: Option<Arc<str>>,
}

impl Query for HasClients {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        if view.engine().source == Source::Files {
            return true;
        }
        match &self.namespace {
            Some(name) => is_enrolled_namespace(view, &ObjectKey::new(Kind::Namespace, "", Arc::clone(name))),
            None => view.all(Kind::Namespace).iter().any(|key| is_enrolled_namespace(view, key)),
        }
    }
}

fn is_enrolled_namespace(view: &View<'_>, key: &ObjectKey) -> bool {
    view.namespace(key).is_some_and(|namespace| is_enrolled(&namespace))
}
