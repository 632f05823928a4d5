//! Responds to the TLS-ALPN-01 challenge of ACME (RFC 8737).
//!
//! Before a CA issues a certificate for a host, it checks that we control that host. It connects with the ALPN protocol
//! `acme-tls/1`, and expects a special certificate that proves the control.

use std::sync::Arc;

use portcullis_model::{ACME_TLS_ALPN, Certificate};
use portcullis_routing::PortTable;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::server::{ClientHello, ServerConfig};
use rustls::sign::SingleCertAndKey;

/// If this ClientHello is a CA's validation of a pending challenge, the TLS configuration that answers it. `None` for any
/// other ClientHello.
///
/// The listener's TLS options and client validation do not apply: the CA has no client certificate, and the connection
/// carries no data.
pub(super) fn challenge_config<R>(
    table: &PortTable<R>,
    hello: &ClientHello<'_>,
) -> Option<Arc<ServerConfig>> {
    let is_challenge = hello.alpn()?.any(|protocol| protocol == ACME_TLS_ALPN.as_bytes());
    if !is_challenge {
        return None;
    }
    let listener = table.listener_for_sni(hello.server_name())?;
    config_presenting(listener.listener().acme_challenge.as_ref()?).ok()
}

/// A configuration that presents the challenge's certificate, and offers only ACME's ALPN protocol.
fn config_presenting(certificate: &Certificate) -> Result<Arc<ServerConfig>, rustls::Error> {
    let resolver = SingleCertAndKey::from(Arc::clone(certificate.certified_key()));
    let mut config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(resolver));
    config.alpn_protocols = vec![ACME_TLS_ALPN.into()];
    Ok(Arc::new(config))
}
