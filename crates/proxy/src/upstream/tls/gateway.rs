//! What a Gateway contributes to TLS with backends.

use std::sync::Arc;

use portcullis_model::{BackendTlsDefaults, Certificate, Listener};

/// A Gateway's client certificate and TLS defaults. Listeners share backend connections only if these are equal.
#[derive(Clone, Debug)]
pub(crate) struct GatewayTls {
    pub(super) certificate: Option<Arc<Certificate>>,
    pub(super) defaults: Option<Arc<BackendTlsDefaults>>,
}

impl GatewayTls {
    pub(crate) fn for_listener(listener: &Listener) -> GatewayTls {
        GatewayTls {
            certificate: listener.client_certificate.clone(),
            defaults: listener.backend_tls.clone(),
        }
    }
}

impl PartialEq for GatewayTls {
    /// Certificates are compared by pointer, which is cheap. That is enough, because a certificate that has not changed is
    /// the same `Arc` in the next model.
    fn eq(&self, other: &GatewayTls) -> bool {
        let certificate = |tls: &GatewayTls| tls.certificate.as_ref().map(Arc::as_ptr);
        certificate(self) == certificate(other) && self.defaults == other.defaults
    }
}
