//! What stands in the body of each type of resource. Rules and endpoints are what the model has; here is what differs from it,
//! since it refers to other resources by their names.

mod cluster;
mod listener;
mod route;
mod secret;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub(crate) use cluster::{ClusterBody, ListenerDefaults, TrustBody, UpstreamTlsBody};
pub(crate) use listener::{ClientsBody, ListenerBody, ProtocolBody, ServerBody};
pub(crate) use route::{Carries, RouteBody};
pub(crate) use secret::{Secret, SecretBody};

/// The name of another resource.
pub(crate) type Reference = Arc<str>;

/// What is bound; the address is the resource's name.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PortBody {
    /// Its listeners, in order.
    pub(crate) listeners: Vec<Reference>,
}
