//! The result of client certificate validation, and whether it still holds after a configuration change.

use std::cell::Cell;

use portcullis_model::ListenerId;
use rustls_pki_types::CertificateDer;

use super::clients::ClientValidator;
use super::forwarded;
use super::sessions::TlsPort;
use crate::reason::Reason;

/// A client's authentication on a listener with mTLS.
pub(crate) struct ClientAuth {
    listener: ListenerId,
    /// The verified certificate chain; empty if there is none.
    chain: Vec<CertificateDer<'static>>,
    /// The `x-forwarded-client-cert` element for it.
    forwarded: Option<Vec<u8>>,
    revoked: Cell<bool>,
}

impl ClientAuth {
    /// Validates the chain that a client presented. The chain of a resumed session is verified again,
    /// because it may have expired or its CA may no longer be trusted.
    pub(super) fn new(
        listener: &ListenerId,
        validator: &ClientValidator,
        chain: &[CertificateDer<'_>],
        is_full_handshake: bool,
    ) -> Result<ClientAuth, Reason> {
        let is_verified = validator.is_strict() && is_full_handshake;
        let chain = if is_verified || validator.verifies(chain) { chain } else { &[] };
        if chain.is_empty() && validator.is_strict() {
            return Err(Reason::ClientCertificate);
        }
        Ok(ClientAuth {
            listener: listener.clone(),
            chain: chain.iter().map(|certificate| certificate.clone().into_owned()).collect(),
            forwarded: chain.first().map(|leaf| forwarded::element(leaf)),
            revoked: Cell::new(false),
        })
    }

    /// The `x-forwarded-client-cert` element for the verified certificate.
    pub(crate) fn forwarded(&self) -> Option<&[u8]> {
        self.forwarded.as_deref()
    }

    /// Whether the client is no longer trusted, so that its connection must close.
    pub(crate) fn is_revoked(&self) -> bool {
        self.revoked.get()
    }

    /// Marks the connection for a graceful close.
    pub(crate) fn revoke(&self) {
        self.revoked.set(true);
        tracing::debug!(listener = %self.listener, "client certificate is no longer trusted");
    }

    /// Whether the listener, as it is now, would accept the client. A listener that was removed, or that no longer
    /// validates client certificates, accepts it.
    pub(crate) fn is_valid_on(&self, port: &TlsPort) -> bool {
        let Some(listener) = port.get(&self.listener) else { return true };
        let Some(tls) = listener else { return false };
        match &tls.validator {
            None => true,
            Some(validator) if self.chain.is_empty() => !validator.is_strict(),
            Some(validator) => validator.verifies(&self.chain),
        }
    }
}
