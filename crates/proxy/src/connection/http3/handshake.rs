//! The QUIC handshake and client certificate admission.

use std::rc::Rc;

use quinn::{Connecting, Connection, ConnectionError};
use quinn_proto::{TransportError, TransportErrorCode};
use rustls_pki_types::CertificateDer;

use super::frame::Code;
use crate::events;
use crate::reason::Reason;
use crate::timer::Timer;
use crate::tls::{ClientAuth, Selection};

/// TLS alerts that are about a client's certificate (RFC 8446 §6.2): `bad_certificate` (42), `unsupported_certificate`,
/// `certificate_revoked`, `certificate_expired`, `certificate_unknown`, `unknown_ca` (48), `access_denied`,
/// `decrypt_error` (51) and `certificate_required` (116).
const CERTIFICATE_ALERTS: [u8; 9] = [42, 43, 44, 45, 46, 48, 49, 51, 116];

/// A connection whose handshake has succeeded.
pub(super) struct Established {
    pub(super) quic: Connection,
    /// The listener and TLS settings that the client's server name has selected.
    pub(super) selection: Selection,
    /// The result of validating the client's certificate, if the listener uses mTLS.
    pub(super) client_auth: Option<Rc<ClientAuth>>,
}

/// Completes the handshake, and moves `timer` to the listener's handshake timeout once the listener is known.
///
/// The error is the reason that the caller must count in the metrics, or `None` if the TLS layer has already counted it.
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

    let chain = client_certificates(&quic);
    match selection.tls.admit(&selection.listener.id, &chain).transpose() {
        Ok(client_auth) => Ok(Established { quic, selection, client_auth: client_auth.map(Rc::new) }),
        Err(reason) => {
            quic.close(Code::Internal.into(), b"");
            Err(Some(reason))
        }
    }
}

/// The certificate chain that the client has presented. Empty if it has presented none.
fn client_certificates(quic: &Connection) -> Vec<CertificateDer<'static>> {
    let Some(identity) = quic.peer_identity() else { return Vec::new() };
    identity.downcast::<Vec<CertificateDer<'static>>>().map_or_default(|chain| *chain)
}

/// Logs the error of a failed handshake, and returns its reason. `None` if the TLS layer has already counted it.
pub(super) fn failure_reason(error: &ConnectionError) -> Option<Reason> {
    events::quic_handshake_failed(error);

    let is_about_certificate =
        |code| CERTIFICATE_ALERTS.iter().any(|alert| TransportErrorCode::crypto(*alert) == code);
    match error {
        ConnectionError::TransportError(TransportError { code, .. }) => match *code {
            // Our own TLS layer refuses a handshake with this code, and counts the reason itself.
            TransportErrorCode::CONNECTION_REFUSED => None,
            code if is_about_certificate(code) => Some(Reason::ClientCertificate),
            _ => Some(Reason::TlsHandshake),
        },
        ConnectionError::TimedOut => Some(Reason::ClientTimeout),
        _ => Some(Reason::TlsHandshake),
    }
}
