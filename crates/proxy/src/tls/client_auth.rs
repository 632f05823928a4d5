//! The result of client certificate validation, and whether it still holds after a configuration change.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use portcullis_filters::PresentedCertificate;
use portcullis_model::{CertificateDetail, ClientValidation, HostPattern, Listener, ListenerId, Origin};
use rustls_pki_types::CertificateDer;

use super::clients::ClientValidator;
use super::forwarded::{self, CachedPrincipal};
use super::sessions::TlsPort;
use crate::reason::Reason;

/// A client's authentication on a listener with mTLS.
pub(crate) struct ClientAuth {
    listener: ListenerId,
    /// The certificate chain that it presented; empty if there is none.
    chain: Vec<CertificateDer<'static>>,
    /// The default `x-forwarded-client-cert` element, if the chain was verified.
    forwarded: Option<Vec<u8>>,
    /// The element with the listener's details, kept for the connection's next requests.
    detailed: RefCell<Option<DetailedElement>>,
    principal: CachedPrincipal,
    /// Set if a host asked for the certificate, and not the listener. It then counts as verified for nothing else.
    of_host: Option<(HostPattern, Rc<PresentedCertificate>)>,
    /// The settings that it was last admitted with.
    admitted_by: RefCell<Arc<ClientValidation>>,
    revoked: Cell<bool>,
}

/// An `x-forwarded-client-cert` element, and the certificate details that it was written with.
struct DetailedElement {
    details: Vec<CertificateDetail>,
    text: Rc<[u8]>,
}

impl ClientAuth {
    /// Validates the chain that a client presented. The chain of a resumed session is verified again,
    /// because it may have expired or its CA may no longer be trusted.
    pub(super) fn new(
        listener: &ListenerId,
        host: Option<&HostPattern>,
        validator: &ClientValidator,
        chain: &[CertificateDer<'_>],
        is_full_handshake: bool,
    ) -> Result<ClientAuth, Reason> {
        let was_verified = validator.rejects_invalid() && is_full_handshake && !chain.is_empty();
        let is_verified = was_verified || validator.verifies(chain);
        if !is_verified && !validator.admits_unverified(chain) {
            return Err(Reason::ClientCertificate);
        }
        Ok(ClientAuth {
            listener: listener.clone(),
            chain: chain.iter().map(|certificate| certificate.clone().into_owned()).collect(),
            forwarded: chain
                .first()
                .filter(|_| is_verified && host.is_none())
                .map(|leaf| forwarded::element(leaf)),
            of_host: host.map(|host| (host.clone(), Rc::new(forwarded::presented(chain, is_verified)))),
            detailed: RefCell::new(None),
            principal: CachedPrincipal::default(),
            admitted_by: RefCell::new(Arc::clone(validator.validation())),
            revoked: Cell::new(false),
        })
    }

    /// Whether the client presented a valid certificate.
    pub(crate) fn is_verified(&self) -> bool {
        self.forwarded.is_some()
    }

    /// What the client presented to a host that validates with the CAs of this Secret, unless that no longer holds.
    pub(crate) fn presented_to_host(&self, secret: &Origin) -> Option<Rc<PresentedCertificate>> {
        let (_, presented) = self.of_host.as_ref()?;
        let is_current = !self.is_revoked() && self.admitted_by.borrow().authorities.origins().eq([secret]);
        is_current.then(|| Rc::clone(presented))
    }

    /// The principal of the client's certificate, if it is valid.
    pub(crate) fn principal(&self) -> Option<&str> {
        self.chain.first().filter(|_| self.is_verified()).map(|leaf| self.principal.get(leaf))
    }

    /// The default `x-forwarded-client-cert` element for the verified certificate.
    pub(crate) fn forwarded(&self) -> Option<&[u8]> {
        self.forwarded.as_deref()
    }

    /// The element with these details, for the verified certificate.
    pub(crate) fn forwarded_with(
        &self,
        details: &[CertificateDetail],
        listener: &Listener,
    ) -> Option<Rc<[u8]>> {
        self.forwarded.as_ref()?;
        let mut cached = self.detailed.borrow_mut();
        cached.take_if(|element| element.details != details);
        let element = cached.get_or_insert_with(|| {
            let server = forwarded::server_certificate(listener).unwrap_or_default();
            let text = forwarded::element_with(server, &self.chain, details).into();
            DetailedElement { details: details.to_vec(), text }
        });
        Some(Rc::clone(&element.text))
    }

    /// Whether a request may be served now that the listener has the settings `current`. The chain is verified again
    /// only if they have changed.
    pub(crate) fn is_admitted_by(&self, current: &Arc<ClientValidation>, port: &TlsPort) -> bool {
        let mut admitted_by = self.admitted_by.borrow_mut();
        if !self.is_revoked() && !Arc::ptr_eq(&admitted_by, current) {
            *admitted_by = Arc::clone(current);
            if !self.is_valid_on(port) {
                self.revoke();
            }
        }
        !self.is_revoked()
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
        let (host, presented) = self.of_host.as_ref().map(|(host, presented)| (host, presented)).unzip();
        let is_verified = self.is_verified() || presented.is_some_and(|presented| presented.is_verified);
        match tls.validator_of(host) {
            None => true,
            // A verified certificate must stay valid in every mode, because backends are told that it is.
            Some(validator) if !is_verified && validator.admits_unverified(&self.chain) => true,
            Some(validator) => validator.verifies(&self.chain),
        }
    }
}
