//! Resolves certificate references and loads the certificates from Secrets.

use std::sync::Arc;

use portcullis_api::references::SecretObjectRef;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::Certificate;

use crate::base::causes::{CERTIFICATE_NOT_PERMITTED, Cause, INVALID_CERTIFICATE_REF};
use crate::base::memo::Query;
use crate::base::origin::{namespace_or, origin};
use crate::base::unwatched::{Target, absence};
use crate::base::view::View;
use crate::references::grants::{Referrer, permits};

/// Loads the referenced certificate, or explains why it cannot be used.
pub(crate) fn certificate(
    view: &View<'_>,
    referrer: &Referrer,
    reference: &SecretObjectRef,
) -> Result<Arc<Certificate>, (&'static Cause, String)> {
    let namespace = namespace_or(reference.namespace.as_ref(), &referrer.namespace);
    let name = reference.name.as_str();
    let group = reference.group.as_str();
    let kind = reference.kind.as_str();

    // `group_problem` continues a sentence that begins with the Secret's name, or with "it".
    let has_wrong_group = kind == "Secret" && !group.is_empty();
    let group_problem = has_wrong_group
        .then(|| format!("is referred to with group {group}: a Secret's group is \"\", so leave it out"));

    if !permits(view, referrer, group, kind, &namespace, name) {
        let target = Target { kind, namespace: &namespace, name };
        let (cause, message) = target.denial(view, &CERTIFICATE_NOT_PERMITTED);
        let remark = group_problem.map_or_default(|problem| format!("; it {problem}"));
        return Err((cause, message + &remark));
    }
    if Kind::of(group, kind) != Some(Kind::Secret) {
        return Err((
            &INVALID_CERTIFICATE_REF,
            format!("{kind} {namespace}/{name} {}", group_problem.as_deref().unwrap_or("is not a Secret")),
        ));
    }

    let key = ObjectKey::new(Kind::Secret, namespace, reference.name.shared());
    (*view.get(&SecretCertificate { key: key.clone() }))
        .clone()
        .map_err(|why| (&INVALID_CERTIFICATE_REF, format!("Secret {}/{} {why}", key.namespace, key.name)))
}

/// The Secret key that holds a DER OCSP response to staple. The name is our own, since Kubernetes defines none.
const OCSP_STAPLE_KEY: &str = "tls.ocsp-staple";

/// Query: the certificate in a Secret, or why it cannot be loaded, as the rest of a sentence that begins with the Secret's
/// name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SecretCertificate {
    pub(crate) key: ObjectKey,
}

impl Query for SecretCertificate {
    type Value = Result<Arc<Certificate>, String>;

    fn compute(&self, view: &View<'_>) -> Result<Arc<Certificate>, String> {
        let secret = view.secret(&self.key).ok_or_else(|| absence(view, &self.key).to_owned())?;
        let entry = |name: &str| secret.get(name).ok_or_else(|| format!("has no {name}"));
        let chain = entry("tls.crt")?;
        let key = entry("tls.key")?;

        let mut certificate = Certificate::parse(origin(&self.key), chain, key)
            .map_err(|error| format!("cannot be used: {error}"))?;
        if let Some(response) = secret.get(OCSP_STAPLE_KEY) {
            certificate = certificate.with_staple(response);
        }
        Ok(Arc::new(certificate))
    }
}
