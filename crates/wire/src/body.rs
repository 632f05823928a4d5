//! The bodies of the resources that a controller sends to native proxies.
//!
//! The model holds certificates, listeners and routes by value. On the wire each is a resource of its own, so the types
//! here mirror the model's types but refer to other resources by name. Rules and endpoints need no such type, and are
//! serialized as they are in the model.

mod cluster;
mod listener;
mod route;
mod secret;
mod tls_options;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub(crate) use cluster::{ClusterBody, ListenerDefaults, TrustBody, UpstreamTlsBody};
pub(crate) use listener::{ClientsBody, ListenerBody, ProtocolBody, ServerBody};
pub(crate) use route::{RouteBody, RouteTraffic};
pub(crate) use secret::{Secret, SecretBody};

/// The name of another resource.
pub(crate) type Reference = Arc<str>;

/// The body of a bound address and port. The address is not a field, because it is the resource's name.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PortBody {
    /// The listeners on this port, in order.
    pub(crate) listeners: Vec<Reference>,
}
