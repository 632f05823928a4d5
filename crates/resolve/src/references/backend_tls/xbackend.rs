//! The TLS settings (`spec.tls`) of an XBackend.
//!
//! Source: `XBackend.spec.tls` field documentation. A BackendTLSPolicy that targets the XBackend decides how its
//! certificate is verified, even if the mode is `None`.

use std::sync::Arc;

use portcullis_api::xbackend::{XBackendProtocol, XBackendTlsMode};
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{Alpn, Certificate, UpstreamTls};

use super::policy::read_validation;
use crate::base::causes::{BACKEND_TLS_INVALID, POLICY_NO_CA};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::view::View;
use crate::references::certificates::certificate;
use crate::references::grants::Referrer;

/// Query: an XBackend's own TLS settings.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct XBackendTlsOf {
    pub(crate) backend: ObjectKey,
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct XBackendTls {
    /// How the server is verified. `None` for plaintext.
    verification: Option<Arc<UpstreamTls>>,
    /// The client certificate.
    identity: Option<Arc<Certificate>>,
    /// Whether ALPN must not offer HTTP/2.
    is_http1_only: bool,
    /// Why the settings cannot be used.
    pub(crate) errors: Vec<Finding>,
    /// References that do not resolve.
    pub(crate) unresolved: Vec<Finding>,
}

impl Query for XBackendTlsOf {
    type Value = XBackendTls;

    fn compute(&self, view: &View<'_>) -> XBackendTls {
        let Some(backend) = view.xbackend(&self.backend) else { return XBackendTls::default() };
        let source = &backend.spec.tls;
        let path = FieldPath::of("spec").field("tls");
        let is_http1_only =
            matches!(backend.spec.protocol, Some(XBackendProtocol::Http11 | XBackendProtocol::Wss));
        let mut tls = XBackendTls { is_http1_only, ..XBackendTls::default() };

        if let Some(validation) = &source.validation {
            let resolved = read_validation(view, &self.backend, validation, &path.field("validation"));
            tls.verification = resolved.tls;
            tls.errors = resolved.errors;
            tls.unresolved = resolved.unresolved;
            // `read_validation` words its errors for a BackendTLSPolicy. Reword them for an XBackend.
            for error in &mut tls.errors {
                if error.cause == &POLICY_NO_CA {
                    error.message = "no CA certificate can be used".into();
                }
                error.cause = &BACKEND_TLS_INVALID;
            }
        }

        // If TLS is required and there are no settings, there must be an error. Otherwise the result would mean plaintext.
        if source.mode != XBackendTlsMode::None && tls.verification.is_none() && tls.errors.is_empty() {
            let message = "the server's certificate cannot be verified";
            tls.errors.push(Finding::new(&BACKEND_TLS_INVALID, path.field("validation"), message));
        }

        if let Some(reference) = &source.client_certificate_ref {
            match certificate(view, &Referrer::from_key(&self.backend), reference) {
                Ok(identity) => tls.identity = Some(identity),
                Err((_, message)) => {
                    tls.errors.push(Finding::new(
                        &BACKEND_TLS_INVALID,
                        path.field("clientCertificateRef"),
                        message,
                    ));
                }
            }
        }
        tls
    }
}

impl XBackendTls {
    /// The settings in effect, given those of a BackendTLSPolicy. `None` for plaintext.
    pub(super) fn with_policy(&self, policy: Option<Arc<UpstreamTls>>) -> Option<Arc<UpstreamTls>> {
        let verification = policy.or_else(|| self.verification.clone())?;
        let alpn = self.is_http1_only.then(|| vec![Alpn::Http11]);
        Some(Arc::new(UpstreamTls {
            alpn,
            identity: self.identity.clone(),
            ..UpstreamTls::clone(&verification)
        }))
    }
}
