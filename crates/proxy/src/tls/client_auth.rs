//! The result of client certificate validation (mTLS), and whether it still holds after a configuration change.
//!
//! A connection can outlive the configuration that accepted its certificate. So it keeps the client's chain, and checks it
//! again when the settings change. If the chain is no longer accepted, the client is *revoked*, and its connection closes.
//!
//! mTLS is configured either for a whole listener, or by an Ingress for a single host of a listener.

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
    /// The certificate chain that the client presented; empty if there is none.
    chain: Vec<CertificateDer<'static>>,
    /// This client's entry (*element*) for the `x-forwarded-client-cert` header, in the default format. It is set exactly
    /// if the listener's own mTLS has verified the chain, so it also records that fact.
    xfcc_element: Option<Vec<u8>>,
    /// The element with the certificate details that the listener configures, cached for the connection's next requests.
    detailed_element: RefCell<Option<DetailedElement>>,
    /// The certificate's identity, such as its URI name, for authorization services.
    principal: CachedPrincipal,
    /// Set if the mTLS settings of a single host asked for the certificate, and not those of the listener. The
    /// certificate then counts as verified for that host only.
    host_auth: Option<HostAuth>,
    /// The validation settings that the chain was last checked against.
    last_validation: RefCell<Arc<ClientValidation>>,
    revoked: Cell<bool>,
}

/// A host with mTLS settings of its own, and what the client presented to it.
struct HostAuth {
    host: HostPattern,
    presented: Rc<PresentedCertificate>,
}

/// An `x-forwarded-client-cert` element, and the certificate details that it was written with.
struct DetailedElement {
    details: Vec<CertificateDetail>,
    text: Rc<[u8]>,
}

impl ClientAuth {
    /// Validates the chain that a client presented. Fails if the client must not be served.
    ///
    /// The chain is not verified a second time if the TLS handshake has just done that. A resumed handshake verifies
    /// nothing, and since the original handshake the chain may have expired, or its CA may no longer be trusted. A
    /// handshake in a mode that accepts invalid certificates verifies nothing either.
    pub(super) fn new(
        listener: &ListenerId,
        host: Option<&HostPattern>,
        validator: &ClientValidator,
        chain: &[CertificateDer<'_>],
        is_full_handshake: bool,
    ) -> Result<ClientAuth, Reason> {
        let is_verified_by_handshake = validator.rejects_invalid() && is_full_handshake && !chain.is_empty();
        let is_verified = is_verified_by_handshake || validator.verifies(chain);
        if !is_verified && !validator.admits_unverified(chain) {
            return Err(Reason::ClientCertificate);
        }

        let xfcc_element = match chain.first() {
            Some(leaf) if is_verified && host.is_none() => Some(forwarded::element(leaf)),
            _ => None,
        };
        let host_auth = host.map(|host| HostAuth {
            host: host.clone(),
            presented: Rc::new(forwarded::presented(chain, is_verified)),
        });
        Ok(ClientAuth {
            listener: listener.clone(),
            chain: chain.iter().map(|certificate| certificate.clone().into_owned()).collect(),
            xfcc_element,
            host_auth,
            detailed_element: RefCell::new(None),
            principal: CachedPrincipal::default(),
            last_validation: RefCell::new(Arc::clone(validator.validation())),
            revoked: Cell::new(false),
        })
    }

    /// Whether the client presented a valid certificate to the listener's own mTLS. False for the mTLS of a single host:
    /// see `presented_to_host`.
    pub(crate) fn is_verified(&self) -> bool {
        self.xfcc_element.is_some()
    }

    /// For the mTLS of a single host: what the client has presented, provided that it was validated against exactly the
    /// CAs in `secret`. The request may be for another host than the handshake, and that host may trust other CAs. `None`
    /// in that case, and if the client is revoked.
    pub(crate) fn presented_to_host(&self, secret: &Origin) -> Option<Rc<PresentedCertificate>> {
        let host_auth = self.host_auth.as_ref()?;
        let is_current =
            !self.is_revoked() && self.last_validation.borrow().authorities.origins().eq([secret]);
        is_current.then(|| Rc::clone(&host_auth.presented))
    }

    /// The principal of the client's certificate, if the listener's own mTLS has verified it.
    pub(crate) fn principal(&self) -> Option<&str> {
        if !self.is_verified() {
            return None;
        }
        self.chain.first().map(|leaf| self.principal.get(leaf))
    }

    /// The default `x-forwarded-client-cert` element for the verified certificate.
    pub(crate) fn forwarded(&self) -> Option<&[u8]> {
        self.xfcc_element.as_deref()
    }

    /// The `x-forwarded-client-cert` element with these details. `None` unless the listener's own mTLS has verified the
    /// certificate.
    pub(crate) fn forwarded_with(
        &self,
        details: &[CertificateDetail],
        listener: &Listener,
    ) -> Option<Rc<[u8]>> {
        if !self.is_verified() {
            return None;
        }

        let mut cached = self.detailed_element.borrow_mut();
        if cached.as_ref().is_some_and(|element| element.details != details) {
            *cached = None;
        }
        let element = cached.get_or_insert_with(|| {
            let server = forwarded::server_certificate(listener).unwrap_or_default();
            let text = forwarded::element_with_details(server, &self.chain, details).into();
            DetailedElement { details: details.to_vec(), text }
        });
        Some(Rc::clone(&element.text))
    }

    /// Whether a request may be served now that the listener has the settings `current`. If those differ from the settings
    /// of the last check, the chain is verified again, and the client is revoked if that fails.
    pub(crate) fn is_admitted_by(&self, current: &Arc<ClientValidation>, port: &TlsPort) -> bool {
        let mut last_validation = self.last_validation.borrow_mut();
        if !self.is_revoked() && !Arc::ptr_eq(&last_validation, current) {
            *last_validation = Arc::clone(current);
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
        let Some(tls) = listener else { return false }; // the listener's TLS settings are unusable

        let host = self.host_auth.as_ref().map(|auth| &auth.host);
        let is_verified_for_host = self.host_auth.as_ref().is_some_and(|auth| auth.presented.is_verified);
        let is_verified = self.is_verified() || is_verified_for_host;
        match tls.validator_of(host) {
            None => true,
            // A client that was admitted without a valid certificate may stay while the mode allows that. A client that
            // was verified must remain valid even in such a mode, because backends are told that its certificate is valid.
            Some(validator) if !is_verified && validator.admits_unverified(&self.chain) => true,
            Some(validator) => validator.verifies(&self.chain),
        }
    }
}
