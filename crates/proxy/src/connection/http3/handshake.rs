//! The QUIC handshake and client certificate admission.

use std::rc::Rc;

use quinn::{Connecting, Connection, ConnectionError};
use quinn_proto::{TransportError, TransportErrorCode};
use rustls_pki_types::CertificateDer;

use super::frame::Code;
use crate::reason::Reason;
use crate::timer::Timer;
use crate::tls::{ClientAuth, Selection};

/// TLS alerts that are about a client's certificate (RFC 8446 §6.2): from `bad_certificate` to `decrypt_error`, and
/// `certificate_required`.
const CERTIFICATE_ALERTS: [u8; 9] = [42, 43, 44, 45, 46, 48, 49, 51, 116];

/// A connection, its listener, and the client's admission if the listener validates certificates.
pub(super) type Established = (Connection, Selection, Option<Rc<ClientAuth>>);

/// Completes the handshake, and moves `timer` to the listener's handshake timeout once the listener is known. The error
/// is `None` if its reason has already been counted.
pub(super) async fn establish(
    mut connecting: Connecting,
    timer: &Timer,
) -> Result<Established, Option<Reason>> {
    let selection = connecting.handshake_data().await.map_err(|error| failure_reason(&error))?;
    let selection = *selection.downcast::<Selection>().map_err(|_| Some(Reason::Internal))?;
    if let Some(timeout) = selection.listener.client.timeouts.tls_handshake {
        timer.set(timeout);
    }
    let quic = connecting.await.map_err(|error| failure_reason(&error))?;
    let identity =
        quic.peer_identity().and_then(|chain| chain.downcast::<Vec<CertificateDer<'static>>>().ok());
    let chain = identity.map(|chain| *chain).unwrap_or_default();
    let client_auth = selection.tls.admit(&selection.listener.id, &chain).transpose();
    let client_auth = client_auth.inspect_err(|_| quic.close(Code::Internal.into(), b""))?;
    Ok((quic, selection, client_auth.map(Rc::new)))
}

/// Why a handshake failed. `None` if the TLS layer has already counted it.
pub(super) fn failure_reason(error: &ConnectionError) -> Option<Reason> {
    let is_about_certificate =
        |code| CERTIFICATE_ALERTS.iter().any(|alert| TransportErrorCode::crypto(*alert) == code);
    match error {
        ConnectionError::TransportError(TransportError { code, .. }) => match *code {
            TransportErrorCode::CONNECTION_REFUSED => None,
            code if is_about_certificate(code) => Some(Reason::ClientCertificate),
            _ => Some(Reason::TlsHandshake),
        },
        ConnectionError::TimedOut => Some(Reason::ClientTimeout),
        _ => Some(Reason::TlsHandshake),
    }
}
