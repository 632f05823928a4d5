//! The body of each resource type. Rules and endpoints are serialized as in the model. The types here differ from
//! the model's because they refer to other resources by name.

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
