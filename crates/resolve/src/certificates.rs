//! Resolves certificate references and loads the certificates from Secrets.

use std::sync::Arc;

use portcullis_api::references::SecretObjectRef;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{Certificate, KeyType, TlsOptions, TlsServer};

use crate::acme;
use crate::causes::{
    CERTIFICATE_KEY_EXCLUDED, CERTIFICATE_MISSING, CERTIFICATE_NOT_PERMITTED, Cause,
    ED25519_CERTIFICATE_UNUSABLE, INVALID_CERTIFICATE_REF,
};
use crate::client_traffic::client_policy;
use crate::client_validation::{ClientValidationOf, RequiredValidation};
use crate::finding::Finding;
use crate::grants::{Referrer, permits};
use crate::listeners::{DeclaredListener, DeclaredListeners, Protocol, parent_of};
use crate::memo::Query;
use crate::origin::{namespace_or, origin};
use crate::view::View;

/// Query: the TLS termination settings of a listener. Empty for a listener that does not terminate TLS.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ListenerTls {
    pub(crate) owner: ObjectKey,
    pub(crate) index: usize,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct TlsOutcome {
    /// References that do not resolve, the most severe first.
    pub(crate) unresolved: Vec<Finding>,
    /// Problems with certificates that do resolve.
    pub(crate) warnings: Vec<Finding>,
    /// The server settings with the usable certificates. `None` if there is none.
    pub(crate) server: Option<Arc<TlsServer>>,
    /// The certificate of a pending TLS-ALPN-01 challenge.
    pub(crate) acme_challenge: Option<Arc<Certificate>>,
}

impl TlsOutcome {
    /// The message of its warning or note with this cause.
    pub(crate) fn message_of(&self, cause: &Cause) -> Option<&Arc<str>> {
        self.warnings.iter().find(|finding| finding.cause == cause).map(|finding| &finding.message)
    }
}

impl Query for ListenerTls {
    type Value = TlsOutcome;

    fn compute(&self, view: &View<'_>) -> TlsOutcome {
        let listeners = view.get(&DeclaredListeners { owner: self.owner.clone() });
        let Some(listener) = listeners.get(self.index) else { return TlsOutcome::default() };
        let Some(tls) = &listener.tls else { return TlsOutcome::default() };
        let policy = client_policy(view, &self.owner, self.index);
        let options = policy.as_ref().and_then(|policy| policy.tls_options.as_ref()).unwrap_or(&tls.options);
        let path = listener.path.fields("tls.certificateRefs");
        let referrer = Referrer::of(&self.owner);
        let mut unresolved = Vec::new();
        let (mut certificates, mut warnings) = (Vec::new(), Vec::new());
        for (index, reference) in tls.certificates.iter().enumerate() {
            match certificate(view, &referrer, reference) {
                Ok(certificate) => {
                    warnings.extend(excluded_key(&certificate, options, path.index(index)));
                    certificates.push(certificate);
                }
                Err((cause, message)) => unresolved.push(Finding::new(cause, path.index(index), message)),
            }
        }
        if !view.engine().capabilities.selects_ed25519 {
            warnings.extend(unusable_ed25519(&certificates, listener.protocol, &path));
        }
        if tls.certificates.is_empty() && tls.acme.is_none() {
            unresolved.push(Finding::from_cause(&CERTIFICATE_MISSING, path));
        }
        let acme = acme::outcome(view, &self.owner, (self.index, listener));
        let has_certificate = !certificates.is_empty() || acme.certificate.is_some() || acme.is_skipped();
        if let Some(certificate) = acme.certificate {
            warnings.extend(excluded_key(&certificate, options, listener.path.fields("tls.options")));
            certificates.push(certificate);
        }
        if let Some(finding) = acme.finding {
            if finding.is_error() { &mut unresolved } else { &mut warnings }.push(finding);
        }
        let required_validation = required_validation(view, &self.owner, listener);
        // The outer `None` disables the TLS server, and the inner one means that clients are not verified.
        let clients = match required_validation
            .as_ref()
            .map(|required_validation| required_validation.validation.clone())
        {
            Some(None) => None, // no client could be verified, so every handshake fails
            Some(Some(validation)) => Some(Some(validation)),
            None => Some(policy.as_ref().and_then(|policy| policy.clients.clone())),
        };
        let unresolved_cas =
            required_validation.into_iter().flat_map(|required_validation| required_validation.unresolved);
        unresolved.extend(unresolved_cas.map(|finding| redact_for(&self.owner, listener, finding)));
        let server = clients
            .filter(|_| has_certificate)
            .map(|clients| Arc::new(TlsServer { certificates, options: options.clone(), clients }));
        TlsOutcome { unresolved, warnings, server, acme_challenge: acme.challenge }
    }
}

fn excluded_key(certificate: &Certificate, options: &TlsOptions, path: FieldPath) -> Option<Finding> {
    let (origin, key_type) = (certificate.origin(), certificate.key_type());
    (!key_type.can_serve(options)).then(|| {
        let message = format!(
            "{} {}/{} has an {key_type} key, which the listener's TLS options exclude: handshakes with it fail",
            origin.kind, origin.namespace, origin.name
        );
        Finding::new(&CERTIFICATE_KEY_EXCLUDED, path, message)
    })
}

/// Envoy's QUIC stack does not support Ed25519. Over TCP, Envoy treats such a certificate as an RSA one, and may
/// pick either regardless of what the client can verify.
fn unusable_ed25519(
    certificates: &[Arc<Certificate>],
    protocol: Option<Protocol>,
    path: &FieldPath,
) -> Option<Finding> {
    let with_key = |key_type| certificates.iter().filter(move |one| one.key_type() == key_type);
    let shares_name = |one: &Certificate| {
        with_key(KeyType::Rsa).any(|rsa| rsa.names().iter().any(|name| one.names().contains(name)))
    };
    with_key(KeyType::Ed25519).find_map(|certificate| {
        let problem = match protocol {
            Some(Protocol::Http3) => "cannot use over HTTP/3: QUIC handshakes with it fail",
            _ if shares_name(certificate) => "may present to clients that need the RSA certificate",
            _ => return None,
        };
        let secret = certificate.origin();
        let message = format!(
            "Secret {}/{} has an Ed25519 key, which the engine {problem}",
            secret.namespace, secret.name
        );
        Some(Finding::new(&ED25519_CERTIFICATE_UNUSABLE, path.clone(), message))
    })
}

/// The client certificate validation that the Gateway requires for a listener.
pub(crate) fn required_validation(
    view: &View<'_>,
    owner: &ObjectKey,
    listener: &DeclaredListener,
) -> Option<RequiredValidation> {
    let is_https = matches!(listener.protocol, Some(Protocol::Https | Protocol::Http3));
    let gateway = parent_of(view, owner).filter(|_| is_https)?;
    (*view.get(&ClientValidationOf { gateway, port: listener.port })).clone()
}

/// Removes the names of the Gateway's objects from a finding that is reported on a ListenerSet.
fn redact_for(owner: &ObjectKey, listener: &DeclaredListener, finding: Finding) -> Finding {
    match owner.kind {
        Kind::ListenerSet => Finding::from_cause(finding.cause, listener.path.clone()),
        _ => finding,
    }
}

/// Loads the referenced certificate, or explains why it cannot be used.
pub(crate) fn certificate(
    view: &View<'_>,
    referrer: &Referrer,
    reference: &SecretObjectRef,
) -> Result<Arc<Certificate>, (&'static Cause, String)> {
    let namespace = namespace_or(reference.namespace.as_ref(), &referrer.namespace);
    let name = reference.name.as_str();
    let (group, kind) = (reference.group.as_str(), reference.kind.as_str());
    if !permits(view, referrer, group, kind, &namespace, name) {
        let message =
            format!("the reference to {kind} {namespace}/{name} is not permitted by a ReferenceGrant");
        return Err((&CERTIFICATE_NOT_PERMITTED, message));
    }
    if Kind::of(group, kind) != Some(Kind::Secret) {
        return Err((&INVALID_CERTIFICATE_REF, format!("{kind} {namespace}/{name} is not a Secret")));
    }
    let key = ObjectKey::new(Kind::Secret, namespace, reference.name.shared());
    (*view.get(&SecretCertificate { key: key.clone() }))
        .clone()
        .map_err(|why| (&INVALID_CERTIFICATE_REF, format!("Secret {}/{} {why}", key.namespace, key.name)))
}

/// The Secret key that holds a DER OCSP response to staple. The name is our own, since Kubernetes defines none.
const OCSP_STAPLE_KEY: &str = "tls.ocsp-staple";

/// Query: the certificate in a Secret, or why it cannot be loaded.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct SecretCertificate {
    key: ObjectKey,
}

impl Query for SecretCertificate {
    type Value = Result<Arc<Certificate>, String>;

    fn compute(&self, view: &View<'_>) -> Result<Arc<Certificate>, String> {
        let secret = view.secret(&self.key).ok_or_else(|| "does not exist".to_owned())?;
        let part = |name: &str| secret.get(name).ok_or_else(|| format!("has no {name}"));
        let (chain, key) = (part("tls.crt")?, part("tls.key")?);
        let certificate = Certificate::parse(origin(&self.key), chain, key);
        let stapled = certificate.map(|certificate| match secret.get(OCSP_STAPLE_KEY) {
            Some(response) => certificate.with_staple(response),
            None => certificate,
        });
        stapled.map(Arc::new).map_err(|error| format!("cannot be used: {error}"))
    }
}
