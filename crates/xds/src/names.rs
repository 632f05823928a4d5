//! What resources are called. Names follow from what they are about alone, so that they stay when anything else changes.

use std::fmt::Write;
use std::sync::Arc;

pub(crate) use portcullis_ads::names::{certificate, endpoints, full, listener};
use portcullis_model::{
    BackendTlsDefaults, BindAddress, Certificate, ClientMode, Cluster, Listener, ListenerId, Origin,
};
use serde::Serialize;
use sha2::{Digest, Sha256};

use crate::limits::TLS_TABLES;
use crate::routes::ClusterVariant;

/// A cluster without endpoints: what is sent there is answered with 503.
pub(crate) const NO_ENDPOINTS: &str = "portcullis/no-endpoints";

/// A cluster that does not exist: what is sent there is answered with 500, and connections to it are closed.
pub(crate) const ABSENT: &str = "portcullis/absent";

/// The table of all listeners in clear at an address.
pub(crate) fn clear_routes(address: &BindAddress) -> Arc<str> {
    format!("{}/http", listener(address)).into()
}

/// The table of a listener over TLS. A table names the hostnames of the whole port, for 421, so listeners share [`TLS_TABLES`] of
/// them, by a hash of their hostnames. Those that demand client certificates share none with those that do not.
pub(crate) fn tls_routes(address: &BindAddress, of: &Listener) -> Arc<str> {
    let digest = Sha256::digest(of.hostname.to_string());
    let number = digest.first().map_or(0, |byte| byte % TLS_TABLES);
    format!("{}/https/{number}{}", listener(address), guard(of)).into()
}

/// What tells the connections of a listener over TLS from all others. A connection keeps the name that it began with, so the
/// name says for which hosts and clients it is: one that was made for another hostname, or before certificates were demanded, is
/// served no more.
pub(crate) fn tls_listener(of: &Listener) -> String {
    format!("{}/{}{}", full(&of.id), of.hostname, guard(of))
}

fn guard(of: &Listener) -> &'static str {
    let clients = of.protocol.tls().and_then(|server| server.clients.as_ref());
    if clients.is_some_and(|clients| clients.mode == ClientMode::AllowValidOnly) { "?guarded" } else { "" }
}

/// How the names of a listener's virtual hosts begin.
pub(crate) fn host_prefix(id: &ListenerId) -> String {
    format!("{}/", full(id))
}

/// A backend as it is spoken to by listeners with a client certificate and TLS defaults, in one of its variants.
pub(crate) fn cluster(
    cluster: &Cluster,
    client: Option<&Certificate>,
    tls_defaults: Option<&BackendTlsDefaults>,
    variant: ClusterVariant,
) -> Arc<str> {
    let mut name = cluster.key.to_string();
    if let Some(client) = client.filter(|_| cluster.tls.is_some()) {
        let _ = write!(name, "?client={}", client.origin());
    }
    if let Some(defaults) = tls_defaults {
        let _ = write!(name, "?tls={}", digest(defaults));
    }
    name.push_str(match variant {
        ClusterVariant::Plain => "",
        ClusterVariant::Retries => "?retries",
        ClusterVariant::SingleUse => "?single-use",
    });
    name.into()
}

/// A name for a part of the model that follows from its content.
pub(crate) fn digest(part: &impl Serialize) -> String {
    /// Enough that nobody can construct two parts with one name.
    const BYTES: usize = 16;
    let digest = Sha256::digest(serde_json::to_vec(part).unwrap_or_default());
    digest.iter().take(BYTES).map(|byte| format!("{byte:02x}")).collect()
}

/// All backends of a route, by their weights.
pub(crate) fn shared(route: &Origin) -> Arc<str> {
    format!("shared:{route}").into()
}

/// How clients are validated, by a digest of that.
pub(crate) fn client_validation(digest: &str) -> Arc<str> {
    format!("clients:{digest}").into()
}
