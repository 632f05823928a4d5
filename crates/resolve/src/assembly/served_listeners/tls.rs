//! How a listener terminates TLS: its certificates, options and client validation.

use std::sync::Arc;

use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{Certificate, KeyType, TlsOptions, TlsServer};

use crate::attachment::acme;
use crate::attachment::ingress::gateway_defaults;
use crate::attachment::listeners::{DeclaredListener, DeclaredListeners, required_validation};
use crate::base::causes::{
    CERTIFICATE_KEY_EXCLUDED, CERTIFICATE_MISSING, Cause, ED25519_CERTIFICATE_UNUSABLE,
};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::protocol::Protocol;
use crate::base::view::View;
use crate::policy_kinds::client_traffic::client_policy;
use crate::references::certificates::certificate;
use crate::references::grants::Referrer;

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
        let mut options = options.clone();
        if let Some(defaults) = gateway_defaults(view, &self.owner, self.index) {
            options.min_version = options.min_version.max(defaults.min_version);
        }
        let path = listener.path.fields("tls.certificateRefs");
        let referrer = Referrer::of(&self.owner);
        let mut unresolved = Vec::new();
        let (mut certificates, mut warnings) = (Vec::new(), Vec::new());
        for (index, reference) in tls.certificates.iter().enumerate() {
            match certificate(view, &referrer, reference) {
                Ok(certificate) => {
                    warnings.extend(excluded_key(&certificate, &options, path.index(index)));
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
            warnings.extend(excluded_key(&certificate, &options, listener.path.fields("tls.options")));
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
            .map(|clients| Arc::new(TlsServer { by_host: Arc::default(), certificates, options, clients }));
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

/// Removes the names of the Gateway's objects from a finding that is reported on a ListenerSet.
fn redact_for(owner: &ObjectKey, listener: &DeclaredListener, finding: Finding) -> Finding {
    match owner.kind {
        Kind::ListenerSet => Finding::from_cause(finding.cause, listener.path.clone()),
        _ => finding,
    }
}
