//! The certificate that an Ingress has for a host.

use std::sync::Arc;

use portcullis_api::ingress::Ingress;
use portcullis_api::{FieldPath, Kind};
use portcullis_model::{Certificate, HostPattern};

use super::host_claims::MAX_PATHS;
use crate::base::causes::INGRESS_CERTIFICATE_UNUSABLE;
use crate::base::finding::Finding;
use crate::base::view::View;
use crate::references::certificates::SecretCertificate;

/// The certificate of the entry of `spec.tls` that lists a host, or else the first that is valid for it.
pub(super) fn certificate(
    view: &View<'_>,
    ingress: &Ingress,
    host: &Arc<str>,
) -> Option<Result<Arc<Certificate>, Finding>> {
    let pattern = HostPattern::parse(host);
    let load = |index: usize| {
        let name = ingress.tls.get(index)?.secret_name.as_ref()?;
        let key = ingress.local_object(Kind::Secret, name);
        let loaded = match key.clone().map(|key| view.get(&SecretCertificate { key })).as_deref() {
            Some(Ok(certificate)) if !is_valid_for(certificate, &pattern) => {
                Err(format!("is not valid for {host}"))
            }
            Some(loaded) => loaded.clone(),
            None => Err("is not in the namespace of the Ingress".to_owned()),
        };
        Some(loaded.map_err(|problem| {
            let path = FieldPath::of("spec").field("tls").index(index).field("secretName");
            let secret = key.map_or_else(|| format!("{name:?}"), |key| key.to_string());
            Finding::new(&INGRESS_CERTIFICATE_UNUSABLE, path, format!("{secret} {problem}"))
        }))
    };
    match ingress.tls.iter().position(|entry| entry.hosts.contains(host)) {
        Some(index) => load(index),
        None => (0..ingress.tls.len().min(MAX_PATHS)).filter_map(load).min_by_key(Result::is_err),
    }
}

/// A wildcard in a certificate stands for one label.
pub(crate) fn is_valid_for(certificate: &Certificate, host: &HostPattern) -> bool {
    let names = match host {
        HostPattern::Exact(_) => 2,
        HostPattern::Suffix(_) => 1,
        HostPattern::Any => 0,
    };
    host.covering().take(names).any(|name| certificate.names().contains(&name))
}
