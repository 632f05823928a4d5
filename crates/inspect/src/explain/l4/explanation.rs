//! The explanation of a connection or datagram. Its JSON keys and values are a stable interface.

use std::sync::Arc;

use portcullis_model::{L4Route, Listener};
use serde::Serialize;

use super::ConnectionQuery;
use crate::effective_policies::PolicyView;
use crate::explain::explanation::{
    EndpointView, ListenerView, LosingListener, Object, Outcome, Rejection, Tls,
};
use crate::explain::mesh::MeshView;
use crate::offline::UnservedRoute;

/// What happens to a connection or datagram, and why. Fields that do not apply are omitted.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(in crate::explain) struct Explanation {
    pub(super) outcome: Outcome,
    /// If nothing is forwarded: the reason code, as in access logs and metrics.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reason: Option<&'static str>,
    /// The reason as a sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) message: Option<String>,
    pub(super) connection: ConnectionView,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) mesh: Option<MeshView>,
    /// The address and port of the listeners, without the port offset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) address: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) tls_mode: Option<TlsMode>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::explain) tls: Option<Tls>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) gateway: Option<Object>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) listener: Option<ListenerView>,
    /// The port's other listeners that match the SNI, and why they lost.
    pub(super) rival_listeners: Vec<LosingListener>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) route: Option<Object>,
    /// The policies in effect: the listener's, then the route's.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) policies: Vec<PolicyView>,
    /// A summary of the route's authorization rules.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) authorization: Option<String>,
    pub(super) backends: Vec<BackendView>,
    /// The listener's other routes, the oldest first.
    #[serde(rename = "candidates")]
    pub(super) losers: Vec<LosingRoute>,
    /// Routes for this host and port that are attached to listeners which are not served.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(in crate::explain) not_served: Vec<UnservedRoute>,
    #[serde(skip)]
    pub(super) served_by: Option<(Arc<Listener>, Arc<L4Route>)>,
}

/// The connection or datagram.
#[derive(Clone, Debug, Serialize)]
pub(super) struct ConnectionView {
    pub(super) scheme: &'static str,
    pub(super) host: String,
    pub(super) port: u16,
}

/// Where TLS is terminated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) enum TlsMode {
    /// At the listener.
    Terminate,
    /// At the backend.
    Passthrough,
}

/// A backend and its share.
#[derive(Clone, Debug, Serialize)]
pub(super) struct BackendView {
    pub(super) object: Object,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) port: Option<u16>,
    pub(super) weight: u32,
    /// Whether it gets connections only as the others become unhealthy.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) fallback: bool,
    /// Its percentage of the connections or flows.
    pub(super) share: f64,
    pub(super) endpoints: Vec<EndpointView>,
    /// Set if its share is closed or dropped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reason: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) message: Option<String>,
}

/// A route that lost, and why.
#[derive(Clone, Debug, Serialize)]
pub(super) struct LosingRoute {
    pub(super) route: Object,
    pub(super) detail: String,
}

impl Explanation {
    pub(in crate::explain) fn new(query: &ConnectionQuery) -> Explanation {
        Explanation {
            outcome: Outcome::Reject,
            reason: None,
            message: None,
            connection: ConnectionView {
                scheme: query.scheme.name(),
                host: query.host.clone(),
                port: query.port,
            },
            mesh: None,
            address: None,
            tls_mode: None,
            tls: None,
            gateway: None,
            listener: None,
            rival_listeners: Vec::new(),
            route: None,
            policies: Vec::new(),
            authorization: None,
            backends: Vec::new(),
            losers: Vec::new(),
            not_served: Vec::new(),
            served_by: None,
        }
    }

    /// The endpoints of each backend, with its object and port.
    pub(in crate::explain) fn endpoints(
        &mut self,
    ) -> impl Iterator<Item = (&Object, Option<u16>, &mut [EndpointView])> {
        self.backends.iter_mut().map(|one| (&one.object, one.port, &mut *one.endpoints))
    }

    pub(in crate::explain) fn reject(&mut self, rejection: &Rejection) {
        self.outcome = Outcome::Reject;
        self.reason = Some(rejection.reason.as_str());
        self.message = Some(rejection.message.clone());
    }

    /// Makes it the explanation of a call to a Service. `bypass` says why that is not intercepted.
    pub(in crate::explain) fn set_mesh(&mut self, view: MeshView, bypass: Option<String>) {
        (self.mesh, self.address, self.gateway) = (Some(view), None, None);
        if bypass.is_some() {
            (self.outcome, self.message) = (Outcome::Bypass, bypass);
        }
    }

    pub(super) fn set_listener(&mut self, listener: &Listener) {
        self.gateway = Some(Object::of(&listener.id.gateway));
        self.listener = Some(ListenerView::of(listener));
        self.policies.extend(listener.client.effective_policy.as_deref().map(PolicyView::new));
    }
}
