//! Chooses, among the entries of an Ingress's `spec.tls`, the certificate for one of its hosts.

use std::sync::Arc;

use portcullis_api::ingress::Ingress;
use portcullis_api::{FieldPath, Kind};
use portcullis_model::{Certificate, HostPattern};

use super::host_claims::MAX_PATHS;
use crate::base::causes::INGRESS_CERTIFICATE_UNUSABLE;
use crate::base::finding::Finding;
use crate::base::view::View;
use crate::references::certificates::SecretCertificate;

/// The certificate that an Ingress has for `host`, or why it cannot be used.
///
/// If an entry of `spec.tls` lists the host, that entry decides. Otherwise this is the first certificate that is valid for
/// the host, or, if none is, the error of the first entry. `None` if the entries in question name no Secret.
pub(super) fn certificate(
    view: &View<'_>,
    ingress: &Ingress,
    host: &Arc<str>,
) -> Option<Result<Arc<Certificate>, Finding>> {
    let pattern = HostPattern::parse(host);
    let load = |index: usize| load_entry(view, ingress, index, host, &pattern);
    if let Some(index) = ingress.tls.iter().position(|entry| entry.hosts.contains(host)) {
        return load(index);
    }

    // This takes the first success, or else the first error: `Ok` has the smaller key, and the first minimum wins.
    let entry_count = ingress.tls.len().min(MAX_PATHS);
    (0..entry_count).filter_map(load).min_by_key(Result::is_err)
}

/// Loads the certificate of the entry of `spec.tls` at `index`, and checks that it is valid for `host`, whose parsed form
/// is `pattern`. `None` if the entry names no Secret.
fn load_entry(
    view: &View<'_>,
    ingress: &Ingress,
    index: usize,
    host: &str,
    pattern: &HostPattern,
) -> Option<Result<Arc<Certificate>, Finding>> {
    let name = ingress.tls.get(index)?.secret_name.as_ref()?;
    let message = match ingress.local_object(Kind::Secret, name) {
        None => format!("{name:?} is not in the namespace of the Ingress"),
        Some(key) => match &*view.get(&SecretCertificate { key: key.clone() }) {
            Ok(certificate) if is_valid_for(certificate, pattern) => {
                return Some(Ok(Arc::clone(certificate)));
            }
            Ok(_) => format!("{key} is not valid for {host}"),
            // `problem` continues the sentence that begins with the Secret's name.
            Err(problem) => format!("{key} {problem}"),
        },
    };
    let path = FieldPath::of("spec").field("tls").index(index).field("secretName");
    Some(Err(Finding::new(&INGRESS_CERTIFICATE_UNUSABLE, path, message)))
}

/// Whether a certificate is valid for all names that `host` matches. A wildcard in a certificate stands for one label.
pub(crate) fn is_valid_for(certificate: &Certificate, host: &HostPattern) -> bool {
    // `covering` gives the pattern itself, and then ever wider wildcards: `a.b.c`, `*.b.c`, `*.c`. A certificate is valid
    // for an exact name if it has one of the first two. For a wildcard, it must have that very wildcard.
    let candidate_count = match host {
        HostPattern::Exact(_) => 2,
        HostPattern::Suffix(_) => 1,
        HostPattern::Any => 0,
    };
    host.covering().take(candidate_count).any(|name| certificate.names().contains(&name))
}
