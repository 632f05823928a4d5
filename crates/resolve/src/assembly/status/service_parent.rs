//! What a route's status says about a Service parent, in the service mesh.

use std::sync::Arc;

use portcullis_api::k8s_openapi::api::core::v1::ServicePort;
use portcullis_api::references::ParentRef;
use portcullis_api::{FieldPath, Kind, ObjectKey};

use crate::assembly::attached_routes::ListenerRoutes;
use crate::assembly::mesh_frontends::{Winner, WinnerOf};
use crate::attachment::mesh::{HasClients, port_of_listener, selected_ports};
use crate::attachment::route_attachment::{Attachment, CommonRouteSpec};
use crate::base::causes::{
    MESH_HOSTNAMES_IGNORED, MESH_NO_CLIENT, MESH_PORT_NOT_HTTP, MESH_ROUTE_CONFLICTED,
    MESH_ROUTE_PARTLY_CONFLICTED,
};
use crate::base::finding::Finding;
use crate::base::view::View;

/// A route that is attached to a Service.
pub(super) struct ServiceParent<'a> {
    pub(super) view: &'a View<'a>,
    pub(super) route: &'a ObjectKey,
    pub(super) reference: &'a ParentRef,
    pub(super) attachment: &'a Attachment,
    /// The field of the parentRef.
    pub(super) path: &'a FieldPath,
}

impl ServiceParent<'_> {
    /// The findings at the parentRef. An error among them keeps the route from being accepted.
    pub(super) fn findings(&self) -> Vec<Finding> {
        let Ok(listeners) = &self.attachment.listeners else { return Vec::new() };
        [self.conflict_finding(listeners), self.no_client_finding(), self.non_http_port_finding()]
            .into_iter()
            .flatten()
            .collect()
    }

    /// A finding if the route is not served on some of these listeners, because other routes take precedence on the
    /// Service's port. It is an error if the route is served on none of them.
    fn conflict_finding(&self, listeners: &[Arc<str>]) -> Option<Finding> {
        let losses: Vec<String> =
            listeners.iter().filter_map(|listener| self.describe_loss(listener)).collect();
        if losses.is_empty() {
            return None;
        }
        let cause = if losses.len() == listeners.len() {
            &MESH_ROUTE_CONFLICTED
        } else {
            &MESH_ROUTE_PARTLY_CONFLICTED
        };
        Some(Finding::new(cause, self.path.clone(), losses.join("; ")))
    }

    /// Says what takes a listener's port from the route. `None` if the route is served there.
    fn describe_loss(&self, listener: &Arc<str>) -> Option<String> {
        let routes =
            ListenerRoutes { owner: self.attachment.parent.key().clone(), name: Arc::clone(listener) };
        let winner = Option::clone(&self.view.get(&WinnerOf(routes)))?;
        if winner.includes(self.route) {
            return None;
        }

        let winner_name = match winner {
            Winner::GrpcRoutes => "a GRPCRoute".to_owned(),
            Winner::HttpRoutes => "an HTTPRoute".to_owned(),
            Winner::L4Route(route) => route.to_string(),
        };
        Some(format!("{winner_name} takes port {}", port_of_listener(listener)?))
    }

    /// A finding if no pod would use the route, because no namespace that it serves is enrolled in the mesh.
    fn no_client_finding(&self) -> Option<Finding> {
        // A route in the Service's own namespace serves clients in all namespaces. A route in another namespace, a
        // consumer route, serves only the clients in that namespace.
        let is_consumer = self.route.namespace != self.attachment.parent.key().namespace;
        let namespace = is_consumer.then(|| Arc::clone(&self.route.namespace));
        if *self.view.get(&HasClients { namespace: namespace.clone() }) {
            return None;
        }

        let message = match namespace {
            Some(name) => format!("its namespace {name} is not enrolled in the mesh"),
            None => "no namespace is enrolled in the mesh".to_owned(),
        };
        Some(Finding::new(&MESH_NO_CLIENT, self.path.clone(), message))
    }

    /// A finding if an HTTP or gRPC route names no port of the Service. It then applies to all ports, which is probably a
    /// mistake if one of them does not seem to carry HTTP.
    fn non_http_port_finding(&self) -> Option<Finding> {
        let names_port = self.reference.port.is_some() || self.reference.section_name.is_some();
        if names_port || !matches!(self.route.kind, Kind::HttpRoute | Kind::GrpcRoute) {
            return None;
        }

        let service = self.view.service(self.attachment.parent.key())?;
        let port = selected_ports(&service, self.reference).find(|port| !is_declared_http(port))?.port;
        let message = format!("it also takes port {port}, which is not declared as HTTP");
        Some(Finding::new(&MESH_PORT_NOT_HTTP, self.path.clone(), message))
    }
}

/// Whether a Service's port seems to carry HTTP. Its `appProtocol` decides. Without one, its name does, such as
/// `http-metrics`. Its number counts only if it has neither.
fn is_declared_http(port: &ServicePort) -> bool {
    const HTTP_PROTOCOLS: [&str; 6] = ["http", "http2", "h2c", "grpc", "ws", "web"];

    // An `appProtocol` may have a prefix, as in `kubernetes.io/h2c`.
    let from_app_protocol = port.app_protocol.as_deref().and_then(|protocol| protocol.rsplit('/').next());
    let from_name = port.name.as_deref().and_then(|name| name.split('-').next());
    match from_app_protocol.or(from_name) {
        Some(protocol) => HTTP_PROTOCOLS.iter().any(|http| http.eq_ignore_ascii_case(protocol)),
        None => matches!(port.port, 80 | 8080),
    }
}

/// A warning if the route has hostnames, but all its parents are Services, which ignore hostnames. A TLSRoute gets no
/// warning, because its `hostnames` field is required.
pub(super) fn ignored_hostnames(
    key: &ObjectKey,
    route: &CommonRouteSpec<'_>,
    attachments: &[Attachment],
) -> Option<Finding> {
    let has_only_services =
        !attachments.is_empty() && attachments.iter().all(|attachment| attachment.parent.is_service());
    if !has_only_services || key.kind == Kind::TlsRoute || route.written_hostnames().next().is_none() {
        return None;
    }
    Some(Finding::from_cause(&MESH_HOSTNAMES_IGNORED, FieldPath::of("spec").field("hostnames")))
}
