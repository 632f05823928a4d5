//! What a route's status says about a Service parent.

use std::sync::Arc;

use portcullis_api::k8s_openapi::api::core::v1::ServicePort;
use portcullis_api::references::ParentRef;
use portcullis_api::{FieldPath, Kind, ObjectKey};

use crate::assembly::attached_routes::ListenerRoutes;
use crate::assembly::mesh_frontends::{Winner, WinnerOf};
use crate::attachment::mesh::{HasClients, named_ports, port_of_listener};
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
    /// That of the parentRef.
    pub(super) path: &'a FieldPath,
}

impl ServiceParent<'_> {
    /// The findings at the parentRef. An error among them keeps the route from being accepted.
    pub(super) fn findings(&self) -> Vec<Finding> {
        let Ok(listeners) = &self.attachment.listeners else { return Vec::new() };
        [self.conflict(listeners), self.no_client(), self.port_that_is_not_http()]
            .into_iter()
            .flatten()
            .collect()
    }

    fn conflict(&self, listeners: &[Arc<str>]) -> Option<Finding> {
        let loss = |name: &Arc<str>| {
            let routes =
                ListenerRoutes { owner: self.attachment.parent.key().clone(), name: Arc::clone(name) };
            let winner = match Option::clone(&self.view.get(&WinnerOf(routes)))
                .filter(|it| !it.includes(self.route))?
            {
                Winner::GrpcRoutes => "a GRPCRoute".to_owned(),
                Winner::HttpRoutes => "an HTTPRoute".to_owned(),
                Winner::L4Route(route) => route.to_string(),
            };
            Some(format!("{winner} takes port {}", port_of_listener(name)?))
        };
        let losses: Vec<String> = listeners.iter().filter_map(loss).collect();
        let cause = if losses.len() == listeners.len() {
            &MESH_ROUTE_CONFLICTED
        } else {
            &MESH_ROUTE_PARTLY_CONFLICTED
        };
        (!losses.is_empty()).then(|| Finding::new(cause, self.path.clone(), losses.join("; ")))
    }

    fn no_client(&self) -> Option<Finding> {
        let is_consumer = self.route.namespace != self.attachment.parent.key().namespace;
        let namespace = is_consumer.then(|| Arc::clone(&self.route.namespace));
        let message = match &namespace {
            _ if *self.view.get(&HasClients { namespace: namespace.clone() }) => return None,
            Some(name) => format!("its namespace {name} is not enrolled in the mesh"),
            None => "no namespace is enrolled in the mesh".to_owned(),
        };
        Some(Finding::new(&MESH_NO_CLIENT, self.path.clone(), message))
    }

    fn port_that_is_not_http(&self) -> Option<Finding> {
        let names_port = self.reference.port.is_some() || self.reference.section_name.is_some();
        if names_port || !matches!(self.route.kind, Kind::HttpRoute | Kind::GrpcRoute) {
            return None;
        }
        let service = self.view.service(self.attachment.parent.key())?;
        let port = named_ports(&service, self.reference).find(|port| !is_declared_http(port))?.port;
        let message = format!("it also takes port {port}, which is not declared as HTTP");
        Some(Finding::new(&MESH_PORT_NOT_HTTP, self.path.clone(), message))
    }
}

/// By its `appProtocol`, else by a name such as `http-metrics`, else by the usual numbers.
fn is_declared_http(port: &ServicePort) -> bool {
    const NAMES: [&str; 6] = ["http", "http2", "h2c", "grpc", "ws", "web"];
    let by_protocol = port.app_protocol.as_deref().and_then(|protocol| protocol.rsplit('/').next());
    match by_protocol.or_else(|| port.name.as_deref()?.split('-').next()) {
        Some(name) => NAMES.iter().any(|known| known.eq_ignore_ascii_case(name)),
        None => matches!(port.port, 80 | 8080),
    }
}

/// A warning if the route has hostnames and only Service parents. A TLSRoute cannot leave them out.
pub(super) fn ignored_hostnames(
    key: &ObjectKey,
    route: &CommonRouteSpec<'_>,
    attachments: &[Attachment],
) -> Option<Finding> {
    let has_only_services =
        !attachments.is_empty() && attachments.iter().all(|attachment| attachment.parent.is_service());
    (has_only_services && key.kind != Kind::TlsRoute && route.written_hostnames().next().is_some())
        .then(|| Finding::from_cause(&MESH_HOSTNAMES_IGNORED, FieldPath::of("spec").field("hostnames")))
}
