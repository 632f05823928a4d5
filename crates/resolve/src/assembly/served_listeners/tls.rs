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

/// A listener's TLS settings, and the problems that were found in them.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct TlsOutcome {
    /// References that do not resolve, the most severe first.
    pub(crate) unresolved: Vec<Finding>,
    /// Problems with certificates that do resolve.
    pub(crate) warnings: Vec<Finding>,
    /// The server settings with the usable certificates. `None` makes every handshake fail: there is no usable certificate,
    /// or clients must be validated and no CA is usable.
    pub(crate) server: Option<Arc<TlsServer>>,
    /// The certificate of a pending TLS-ALPN-01 challenge.
    pub(crate) acme_challenge: Option<Arc<Certificate>>,
}

impl TlsOutcome {
    /// The message of the warning or note with this cause, if there is one.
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
        let mut outcome = TlsOutcome::default();

        // A policy's options replace the listener's, and an IngressClass may raise the minimum version.
        let policy = client_policy(view, &self.owner, self.index);
        let policy_options = policy.as_ref().and_then(|policy| policy.tls_options.as_ref());
        let mut options = policy_options.unwrap_or(&tls.options).clone();
        if let Some(defaults) = gateway_defaults(view, &self.owner, self.index) {
            options.min_version = options.min_version.max(defaults.min_version);
        }

        let mut certificates = self.referenced_certificates(view, listener, &options, &mut outcome);

        let acme = acme::outcome(view, &self.owner, (self.index, listener));

        // An automatic certificate is skipped when the configuration is only inspected. The listener then counts as
        // having a certificate, as it would when it is served.
        let has_certificate = !certificates.is_empty() || acme.certificate.is_some() || acme.is_skipped();
        if let Some(certificate) = acme.certificate {
            outcome.warnings.extend(excluded_key_warning(
                &certificate,
                &options,
                listener.path.fields("tls.options"),
            ));
            certificates.push(certificate);
        }
        match acme.finding {
            Some(error) if error.is_error() => outcome.unresolved.push(error),
            Some(warning) => outcome.warnings.push(warning),
            None => {}
        }
        outcome.acme_challenge = acme.challenge;

        // The Gateway's own validation of clients takes precedence over a policy's.
        let clients = match required_validation(view, &self.owner, listener) {
            Some(required) => {
                for finding in required.unresolved {
                    outcome.unresolved.push(redact_for(&self.owner, listener, finding));
                }
                // Clients must be validated, but no CA is usable. So the listener gets no server, and every handshake fails.
                let Some(validation) = required.validation else { return outcome };
                Some(validation)
            }
            None => policy.as_ref().and_then(|policy| policy.clients.clone()),
        };

        if has_certificate {
            // `by_host` starts out empty. `WithHostCertificates` adds the settings of Ingresses.
            outcome.server =
                Some(Arc::new(TlsServer { by_host: Arc::default(), certificates, options, clients }));
        }
        outcome
    }
}

impl ListenerTls {
    /// Loads the usable certificates of the listener's `certificateRefs`, and adds their problems to `outcome`.
    fn referenced_certificates(
        &self,
        view: &View<'_>,
        listener: &DeclaredListener,
        options: &TlsOptions,
        outcome: &mut TlsOutcome,
    ) -> Vec<Arc<Certificate>> {
        let Some(tls) = &listener.tls else { return Vec::new() };
        let path = listener.path.fields("tls.certificateRefs");
        let referrer = Referrer::from_key(&self.owner);

        let mut certificates = Vec::new();
        for (index, reference) in tls.certificates.iter().enumerate() {
            match certificate(view, &referrer, reference) {
                Ok(certificate) => {
                    outcome.warnings.extend(excluded_key_warning(&certificate, options, path.index(index)));
                    certificates.push(certificate);
                }
                Err((cause, message)) => {
                    outcome.unresolved.push(Finding::new(cause, path.index(index), message));
                }
            }
        }

        if !view.engine().capabilities.selects_ed25519 {
            outcome.warnings.extend(unusable_ed25519_warning(&certificates, listener.protocol, &path));
        }
        if tls.certificates.is_empty() && tls.acme.is_none() {
            outcome.unresolved.push(Finding::from_cause(&CERTIFICATE_MISSING, path));
        }
        certificates
    }
}

/// A warning if no handshake can succeed with a certificate's key under these options.
fn excluded_key_warning(certificate: &Certificate, options: &TlsOptions, path: FieldPath) -> Option<Finding> {
    let key_type = certificate.key_type();
    if key_type.can_serve(options) {
        return None;
    }

    let origin = certificate.origin();
    let message = format!(
        "{} {}/{} has an {key_type} key, which the listener's TLS options exclude: handshakes with it fail",
        origin.kind, origin.namespace, origin.name
    );
    Some(Finding::new(&CERTIFICATE_KEY_EXCLUDED, path, message))
}

/// A warning for the first Ed25519 certificate that Envoy cannot use properly.
///
/// Envoy's QUIC stack does not support Ed25519. Over TCP, Envoy treats an Ed25519 certificate as if it were RSA. If an
/// RSA certificate has the same name, Envoy may then present either one, even to a client that supports only RSA.
fn unusable_ed25519_warning(
    certificates: &[Arc<Certificate>],
    protocol: Option<Protocol>,
    path: &FieldPath,
) -> Option<Finding> {
    for certificate in certificates.iter().filter(|certificate| certificate.key_type() == KeyType::Ed25519) {
        // Each text ends the sentence "Secret NAME has an Ed25519 key, which the engine …".
        let problem = if protocol == Some(Protocol::Http3) {
            "cannot use over HTTP/3: QUIC handshakes with it fail"
        } else if shares_name_with_rsa(certificate, certificates) {
            "may present to clients that need the RSA certificate"
        } else {
            continue;
        };

        let secret = certificate.origin();
        let message = format!(
            "Secret {}/{} has an Ed25519 key, which the engine {problem}",
            secret.namespace, secret.name
        );
        return Some(Finding::new(&ED25519_CERTIFICATE_UNUSABLE, path.clone(), message));
    }
    None
}

/// Whether an RSA certificate among `others` has one of the names of `certificate`.
fn shares_name_with_rsa(certificate: &Certificate, others: &[Arc<Certificate>]) -> bool {
    let rsa_certificates = others.iter().filter(|other| other.key_type() == KeyType::Rsa);
    rsa_certificates.flat_map(|rsa| rsa.names()).any(|name| certificate.names().contains(name))
}

/// Adapts a finding about the Gateway's client validation for a listener of `owner`. For a ListenerSet, the message is
/// replaced by a generic one, because the ListenerSet's owner must not learn the names of the Gateway's objects.
fn redact_for(owner: &ObjectKey, listener: &DeclaredListener, finding: Finding) -> Finding {
    match owner.kind {
        Kind::ListenerSet => Finding::from_cause(finding.cause, listener.path.clone()),
        _ => finding,
    }
}
