//! What stands in the body of each type of resource. Rules and endpoints are what the model has; here is what differs from it,
//! since it refers to other resources by their names.

mod cluster;
mod listener;
mod route;
mod secret;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub(super) use cluster::{ClusterBody, ListenerDefaults, TrustBody, UpstreamTlsBody};
pub(super) use listener::{ClientsBody, ListenerBody, ProtocolBody, ServerBody};
pub(super) use route::{Carries, RouteBody};
pub(super) use secret::{Secret, SecretBody};

/// The name of another resource.
pub(super) type Reference = Arc<str>;

/// What is bound; the address is the resource's name.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PortBody {
    /// Its listeners, in order.
    pub(super) listeners: Vec<Reference>,
}
