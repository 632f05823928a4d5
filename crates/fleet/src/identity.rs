//! The identities with which controllers and proxies authenticate each other over mTLS. Each is a SPIFFE-style URI SAN in a certificate.
//!
//! All controllers share one identity. Each *fleet*, the proxy pods of one Gateway or GatewayClass, has its own, so that a proxy can only fetch its own
//! fleet's configuration.

use portcullis_api::ObjectKey;
use rcgen::{KeyPair, PublicKeyData};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

pub use crate::deprecated::identity::*;

/// The identity that all controllers share.
pub const CONTROLLER: &str = "spiffe://portcullis.dev/controller";
/// The prefix of fleet identities. The fleet's name follows it.
const FLEETS: &str = "spiffe://portcullis.dev/fleet/";

/// A fleet's name, which its proxies send as their xDS `node.cluster`.
///
/// For the fleet of a Gateway it is `NAMESPACE/NAME`. For a fleet that all Gateways of a class share, it is the name of the GatewayClass. That has no
/// slash, so the two kinds cannot collide.
#[must_use]
pub fn name(owner: &ObjectKey) -> String {
    if owner.namespace.is_empty() {
        owner.name.to_string()
    } else {
        format!("{}/{}", owner.namespace, owner.name)
    }
}

/// The URI SAN in the certificates of the fleet with this name.
#[must_use]
pub fn uri(fleet: &str) -> String {
    format!("{FLEETS}{fleet}")
}

/// Whether a DER certificate was issued to this fleet and no other.
#[must_use]
pub fn belongs_to_fleet(certificate: &[u8], fleet: &str) -> bool {
    !fleet.is_empty() && has_only_uri(certificate, &uri(fleet))
}

/// Whether a DER certificate is a controller's.
#[must_use]
pub fn is_controller(certificate: &[u8]) -> bool {
    uris(certificate).iter().any(|uri| uri == CONTROLLER)
}

/// Whether this is the only URI SAN of a DER certificate.
pub(crate) fn has_only_uri(certificate: &[u8], uri: &str) -> bool {
    uris(certificate) == [uri]
}

/// Whether a DER certificate was issued for the public half of `key`.
pub(crate) fn has_key(certificate: &[u8], key: &KeyPair) -> bool {
    let parsed = X509Certificate::from_der(certificate);
    parsed.is_ok_and(|(_, certificate)| certificate.public_key().raw == key.subject_public_key_info())
}

/// The URI SANs of a DER certificate. Empty if it cannot be parsed.
fn uris(certificate: &[u8]) -> Vec<String> {
    let Ok((_, certificate)) = X509Certificate::from_der(certificate) else { return Vec::new() };
    let Ok(Some(names)) = certificate.subject_alternative_name() else { return Vec::new() };
    let uris = names.value.general_names.iter().filter_map(|name| match name {
        GeneralName::URI(uri) => Some((*uri).to_owned()),
        _ => None,
    });
    uris.collect()
}
