//! The result of tracing a connection or datagram. It serializes to the output of `portcullis explain -o json`, whose
//! keys and values are a stable interface for scripts.

use std::sync::Arc;

use portcullis_model::{L4Route, Listener};
use serde::Serialize;

use super::ConnectionQuery;
use crate::effective_policies::PolicyView;
use crate::trace::UnservedRoute;
use crate::trace::explanation::{
    EndpointView, ListenerView, LosingListener, Object, Outcome, Rejection, Tls,
};
use crate::trace::mesh::MeshView;

/// What happens to a connection or datagram, and why. Fields that do not apply are omitted.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Explanation {
    pub(crate) outcome: Outcome,
    /// If nothing is forwarded: the reason code, as in access logs and metrics.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<&'static str>,
    /// The reason as a sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) message: Option<String>,
    pub(crate) connection: ConnectionView,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) mesh: Option<MeshView>,
    /// The address and port of the listeners, without the port offset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) address: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tls_mode: Option<TlsMode>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tls: Option<Tls>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) gateway: Option<Object>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) listener: Option<ListenerView>,
    /// The port's other listeners that match the SNI, and why they lost.
    pub(crate) rival_listeners: Vec<LosingListener>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) route: Option<Object>,
    /// The policies in effect: the listener's, then the route's.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) policies: Vec<PolicyView>,
    /// A summary of the route's authorization rules.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) authorization: Option<String>,
    pub(crate) backends: Vec<BackendView>,
    /// The listener's other routes, the oldest first.
    #[serde(rename = "candidates")]
    pub(crate) losers: Vec<LosingRoute>,
    /// Routes for this host and port that are attached to listeners which are not served.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) not_served: Vec<UnservedRoute>,
    #[serde(skip)]
    pub(crate) served_by: Option<(Arc<Listener>, Arc<L4Route>)>,
}

/// The connection or datagram.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct ConnectionView {
    pub(crate) scheme: &'static str,
    pub(crate) host: String,
    pub(crate) port: u16,
}

/// Where TLS is terminated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum TlsMode {
    /// At the listener.
    Terminate,
    /// At the backend.
    Passthrough,
}

/// A backend and its share.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct BackendView {
    pub(crate) object: Object,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) port: Option<u16>,
    pub(crate) weight: u32,
    /// Whether the backend gets connections only while the other backends are unhealthy.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) fallback: bool,
    /// The backend's percentage of the connections or UDP flows.
    pub(crate) share: f64,
    pub(crate) endpoints: Vec<EndpointView>,
    /// The reason code, if the backend's share of the traffic is closed or dropped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) message: Option<String>,
}

/// A route that lost, and why.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct LosingRoute {
    pub(crate) route: Object,
    pub(crate) detail: String,
}

impl Explanation {
    pub(crate) fn new(query: &ConnectionQuery) -> Explanation {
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
    pub(crate) fn endpoints(&mut self) -> impl Iterator<Item = (&Object, Option<u16>, &mut [EndpointView])> {
        self.backends.iter_mut().map(|backend| (&backend.object, backend.port, &mut *backend.endpoints))
    }

    pub(in crate::trace) fn reject(&mut self, rejection: &Rejection) {
        self.outcome = Outcome::Reject;
        self.reason = Some(rejection.reason.as_str());
        self.message = Some(rejection.message.clone());
    }

    /// Turns this into the explanation of a pod's call to a Service, which has no Gateway or address. `bypass_reason` is
    /// set if the mesh does not intercept the call.
    pub(crate) fn set_mesh(&mut self, view: MeshView, bypass_reason: Option<String>) {
        self.mesh = Some(view);
        self.address = None;
        self.gateway = None;

        if bypass_reason.is_some() {
            self.outcome = Outcome::Bypass;
            self.message = bypass_reason;
        }
    }

    pub(super) fn set_listener(&mut self, listener: &Listener) {
        self.gateway = Some(Object::from_origin(&listener.id.gateway));
        self.listener = Some(ListenerView::new(listener));
        self.policies.extend(listener.client.effective_policy.as_deref().map(PolicyView::new));
    }
}
