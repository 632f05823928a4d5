//! Resource names. A name depends only on what it identifies, so it is stable when anything else changes.

use std::fmt::Write;
use std::sync::Arc;

pub(crate) use portcullis_ads::names::{certificate, endpoints, listener, listener_id};
use portcullis_model::{
    BackendTlsDefaults, BindAddress, Certificate, CertificateChecks, ClientMode, ClientValidation, Cluster,
    Listener, ListenerId, Origin,
};
use serde::Serialize;
use sha2::{Digest, Sha256};

use crate::connection_options::Http1Format;
use crate::endpoints::EndpointLayout;
use crate::limits::TLS_TABLES;
use crate::routes::ClusterVariant;
use crate::values::hex;

/// A cluster without endpoints. Requests to it get 503.
pub(crate) const NO_ENDPOINTS: &str = "portcullis/no-endpoints";

/// A cluster that does not exist. Requests to it get 500, and connections are closed.
pub(crate) const MISSING_CLUSTER: &str = "portcullis/absent";

/// The route table of all plaintext listeners at an address.
pub(crate) fn plaintext_routes(address: &BindAddress) -> Arc<str> {
    format!("{}/http", listener(address)).into()
}

/// The route table of a TLS listener.
///
/// Each table has to list all hostnames of the port, so that it can respond 421 to a request for another listener's host.
/// A table for each listener would therefore be large in total. So listeners share [`TLS_TABLES`] tables, chosen by a hash
/// of their hostname. Listeners that enforce client certificates never share a table with listeners that do not.
pub(crate) fn tls_routes(address: &BindAddress, tls_listener: &Listener) -> Arc<str> {
    let digest = Sha256::digest(tls_listener.hostname.to_string());
    let number = digest.first().map_or(0, |byte| byte % TLS_TABLES);
    format!("{}/https/{number}{}", listener(address), mtls_suffix(tls_listener)).into()
}

/// The value that marks requests as having arrived on a connection of this TLS listener. Routes match on it.
///
/// A connection keeps the value that it was accepted with, even after the listener changes. The value includes the hostname
/// and the requirements on client certificates. So after either changes, the routes no longer match the requests of older
/// connections, which were accepted under the old terms.
pub(crate) fn tls_listener(tls_listener: &Listener) -> String {
    let mut name =
        format!("{}/{}{}", listener_id(&tls_listener.id), tls_listener.hostname, mtls_suffix(tls_listener));

    if let Some(clients) = enforced_validation(tls_listener)
        && (clients.mode != ClientMode::AllowValidOnly || *clients.checks != CertificateChecks::default())
    {
        // The suffix alone means ordinary validation. Any other mode, and any further checks, are added as a digest.
        let _ = write!(name, "={}", digest(&(clients.mode, &*clients.checks)));
    }
    name
}

/// The suffix of the names for a listener that may reject clients by their certificates. Empty for any other listener.
fn mtls_suffix(tls_listener: &Listener) -> &'static str {
    if enforced_validation(tls_listener).is_some() { "?guarded" } else { "" }
}

/// A listener's validation of client certificates. `None` if it has none, or if it serves clients whatever the result.
fn enforced_validation(tls_listener: &Listener) -> Option<&ClientValidation> {
    let clients = tls_listener.protocol.tls()?.clients.as_deref();
    clients.filter(|clients| clients.mode != ClientMode::AllowInsecureFallback)
}

/// The prefix of the names of a listener's virtual hosts.
pub(crate) fn host_prefix(id: &ListenerId) -> String {
    format!("{}/", listener_id(id))
}

/// The name of one of a backend's Envoy clusters. A backend has a separate cluster for each combination of these arguments:
/// the client certificate, TLS defaults and HTTP/1 format of the listeners that use it, and the purpose (`variant`).
pub(crate) fn cluster(
    cluster: &Cluster,
    client_certificate: Option<&Certificate>,
    tls_defaults: Option<&BackendTlsDefaults>,
    http1: Http1Format,
    variant: ClusterVariant,
) -> Arc<str> {
    let mut name = cluster.key.to_string();
    if cluster.tls.is_some()
        && let Some(client_certificate) = client_certificate
    {
        let _ = write!(name, "?client={}", client_certificate.origin());
    }
    if let Some(defaults) = tls_defaults {
        let _ = write!(name, "?tls={}", digest(defaults));
    }
    if http1.preserves_case {
        name.push_str("?preserve-case");
    }
    if http1.drops_trailers {
        name.push_str("?no-trailers");
    }
    name.push_str(match variant {
        ClusterVariant::Plain => "",
        ClusterVariant::Retries => "?retries",
        ClusterVariant::SingleUse => "?single-use",
        ClusterVariant::ForwardAuth => "?forward-auth",
        ClusterVariant::SingleUseForwardAuth => "?single-use-forward-auth",
        ClusterVariant::Mirror => "?mirror",
        ClusterVariant::TokenRequests => "?token",
        ClusterVariant::Checked => "?checked",
    });
    name.into()
}

/// The name of a cluster's ClusterLoadAssignment (EDS). The clusters of a backend share one, unless a policy has
/// settings that Envoy reads from the endpoints, such as zone weights or a health check port.
pub(crate) fn load_assignment(cluster: &Cluster) -> Arc<str> {
    if EndpointLayout::from_policy(&cluster.policy).is_shared() {
        endpoints(&cluster.key.endpoints)
    } else {
        cluster.key.to_string().into()
    }
}

/// A content-derived name for a part of the model.
pub(crate) fn digest(part: &impl Serialize) -> String {
    /// Enough to make collisions infeasible.
    const BYTES: usize = 16;
    let digest = Sha256::digest(serde_json::to_vec(part).unwrap_or_default());
    hex(digest.get(..BYTES).unwrap_or_default())
}

/// The name of the weighted cluster for all backends of a UDPRoute.
pub(crate) fn weighted_udp_cluster(route: &Origin) -> Arc<str> {
    format!("shared:{route}").into()
}

/// The name of one of the Secrets of a policy's OIDC filter.
pub(crate) fn oidc_secret(policy: &Origin, purpose: &str) -> Arc<str> {
    format!("oidc:{policy}:{purpose}").into()
}

/// The name of the Secret of an injected credential.
pub(crate) fn credential(secret: &Origin) -> Arc<str> {
    format!("credential:{secret}").into()
}

/// The name of a client validation context, from its digest.
pub(crate) fn client_validation(digest: &str) -> Arc<str> {
    format!("clients:{digest}").into()
}
