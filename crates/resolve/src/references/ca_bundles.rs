//! Loads CA certificates from ConfigMaps, Secrets and ClusterTrustBundles.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::CaBundle;
use rustls_pki_types::CertificateRevocationListDer;
use rustls_pki_types::pem::PemObject;
use webpki::OwnedCertRevocationList;

use crate::base::memo::Query;
use crate::base::origin::origin;
use crate::base::unwatched::absence;
use crate::base::view::View;

/// The key that holds CA certificates in a ConfigMap or Secret.
pub(crate) const CA_KEY: &str = "ca.crt";

/// The kind with this group and name, if it can hold CA certificates and the cluster serves it.
pub(crate) fn kind_of(view: &View<'_>, group: &str, kind: &str) -> Option<Kind> {
    let kind = Kind::of_reference(group, kind)?;
    let can_hold_cas = matches!(kind, Kind::ConfigMap | Kind::Secret | Kind::ClusterTrustBundle);
    if can_hold_cas && view.is_served(kind) { Some(kind) } else { None }
}

/// Query: the CA certificates in an object, or why they cannot be loaded.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct CaBundleOf {
    pub(crate) object: ObjectKey,
}

impl Query for CaBundleOf {
    type Value = Result<Arc<CaBundle>, String>;

    fn compute(&self, view: &View<'_>) -> Result<Arc<CaBundle>, String> {
        let pem = entry(view, &self.object, CA_KEY)?;
        CaBundle::parse(origin(&self.object), &pem)
            .map(Arc::new)
            .map_err(|error| format!("{} cannot be used: {error}", self.object))
    }
}

/// The value of a key of a ConfigMap or Secret, or why there is none. A ClusterTrustBundle counts as having only `ca.crt`.
pub(crate) fn entry(view: &View<'_>, object: &ObjectKey, key: &str) -> Result<Vec<u8>, String> {
    let missing = || format!("{object} {}", absence(view, object));
    let no_entry = || format!("{object} has no {key}");
    match object.kind {
        Kind::ConfigMap => {
            let map = view.config_map(object).ok_or_else(missing)?;
            if let Some(text) = map.data.as_ref().and_then(|data| data.get(key)) {
                return Ok(text.clone().into());
            }
            let bytes = map.binary_data.as_ref().and_then(|data| data.get(key)).ok_or_else(no_entry)?;
            Ok(bytes.0.clone())
        }
        Kind::Secret => {
            let secret = view.secret(object).ok_or_else(missing)?;
            secret.get(key).map(<[u8]>::to_vec).ok_or_else(no_entry)
        }
        Kind::ClusterTrustBundle if key == CA_KEY => {
            let bundle = view.cluster_trust_bundle(object).ok_or_else(missing)?;
            Ok(bundle.spec.trust_bundle.clone().into())
        }
        _ => Err(format!("{object} is not a kind that can hold {key}")),
    }
}

/// The key of a ConfigMap or Secret that holds CRLs.
pub(crate) const CRL_KEY: &str = "ca.crl";

/// The certificate revocation lists in an object, or why they cannot be loaded.
pub(crate) fn revocation_lists(view: &View<'_>, object: &ObjectKey) -> Result<Vec<Arc<str>>, String> {
    parse_revocation_lists(&entry(view, object, CRL_KEY)?)
        .ok_or_else(|| format!("{CRL_KEY} of {object} is not a version 2 CRL with nextUpdate, in PEM format"))
}

/// Parses and checks the revocation lists in `pem`, and encodes each as a PEM block of its own. `None` if there is no list,
/// or if any is malformed.
fn parse_revocation_lists(pem: &[u8]) -> Option<Vec<Arc<str>>> {
    /// Source: RFC 7468 §2. This many bytes make a line of 64 characters.
    const BYTES_PER_LINE: usize = 48;
    let without_bom = pem.strip_prefix("\u{feff}".as_bytes()).unwrap_or(pem);

    let mut blocks = Vec::new();
    for der in CertificateRevocationListDer::pem_slice_iter(without_bom) {
        let der = der.ok()?;
        if OwnedCertRevocationList::from_der(&der).is_err() {
            return None;
        }
        let lines: Vec<String> = der.chunks(BYTES_PER_LINE).map(|line| BASE64.encode(line)).collect();
        blocks
            .push(format!("-----BEGIN X509 CRL-----\n{}\n-----END X509 CRL-----\n", lines.join("\n")).into());
    }
    if blocks.is_empty() { None } else { Some(blocks) }
}
