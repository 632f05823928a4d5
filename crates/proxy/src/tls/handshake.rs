//! The TLS handshake with a client. Its server name (SNI) selects the listener, and the listener then supplies the
//! certificate and the settings.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Waker};

use portcullis_model::{Alpn, HostTls, Listener};
use portcullis_routing::PortTable;
use portcullis_telemetry::{Outcome, TlsFingerprints};
use rustls::HandshakeKind;
use rustls::server::{Acceptor, ClientHello, ServerConfig};
use tokio::io::AsyncWrite;
use tokio_rustls::LazyConfigAcceptor;

use super::acme;
use super::client_auth::ClientAuth;
use super::config::TlsListener;
use super::forwarded::CachedPrincipal;
use super::outcome::{counted_name, outcome, reason};
use super::sessions::TlsPort;
use super::unknown_name::{UNRECOGNIZED_NAME_ALERT, unknown_name};
use crate::events;
use crate::reason::Reason;
use crate::stream::{Plaintext, Tls};

/// A connection after its handshake.
pub(crate) struct TlsConnection {
    pub(crate) stream: Box<Tls>,
    /// The listener that SNI selected. A request on this connection for another listener's host is misdirected (421).
    pub(crate) listener: Arc<Listener>,
    /// The identity of that listener's certificate, for authorization services.
    pub(crate) server_principal: Arc<CachedPrincipal>,
    /// The negotiated protocol. `None` if the client offered none and the listener allows several.
    pub(crate) alpn: Option<Alpn>,
    /// The SNI name.
    pub(crate) server_name: Option<Arc<str>>,
    pub(crate) cipher_suite: Option<rustls::CipherSuite>,
    /// The client's authentication, if the listener has mTLS.
    pub(crate) client_auth: Option<ClientAuth>,
}

/// Terminates TLS. On error the caller drops the connection.
///
/// The callbacks are for metrics. `on_unknown_name` is called with a server name that no listener has. `on_end` is called
/// with the [`configured_name`](super::configured_name) that covers the server name, and with the handshake's outcome.
/// Without such a name it is not called.
pub(crate) async fn accept<R>(
    table: &PortTable<R>,
    port: &TlsPort,
    stream: Plaintext,
    on_unknown_name: impl FnOnce(&str),
    on_end: impl FnOnce(String, Outcome),
) -> Result<TlsConnection, Reason> {
    let after_hello = LazyConfigAcceptor::new(Acceptor::default(), stream).await;
    let mut after_hello = after_hello.map_err(|_| Reason::TlsHandshake)?;

    // A CA that validates an ACME challenge only needs the handshake, and sends no data. The error makes the caller close.
    if let Some(config) = acme::challenge_config(table, &after_hello.client_hello()) {
        // Boxed, so that the future of every other handshake does not grow.
        Box::pin(after_hello.into_stream(config)).await.map_err(|_| Reason::TlsHandshake)?;
        return Err(Reason::AcmeChallenge);
    }

    let Selection { listener, tls, config, .. } = match choose(table, port, &after_hello.client_hello()) {
        Ok(selection) => selection,
        Err(reason) => {
            if reason == Reason::UnknownServerName {
                if let Some(name) = after_hello.client_hello().server_name() {
                    on_unknown_name(name);
                }
                // Nothing has been written yet, so the socket has room for the alert and no waker is needed.
                let _ = Pin::new(&mut after_hello.io)
                    .poll_write(&mut Context::from_waker(Waker::noop()), &UNRECOGNIZED_NAME_ALERT);
            }
            return Err(reason);
        }
    };

    let hostname_to_count = counted_name(table, &after_hello.client_hello());
    let handshake = after_hello.into_stream(config).await;
    if let Some(hostname_to_count) = hostname_to_count {
        let ended_as = match &handshake {
            Ok(_) => Reason::Ok.into(),
            Err(error) => outcome(error),
        };
        on_end(hostname_to_count, ended_as);
    }
    let stream = handshake.map_err(|error| {
        tracing::debug!(listener = %listener.id, cause = %portcullis_io::error_text(&error), "TLS handshake failed");
        reason(&error)
    })?;

    let (_, session) = stream.get_ref();
    let client_auth = match &tls.validator {
        Some(validator) => {
            let chain = session.peer_certificates().unwrap_or_default();
            let is_full_handshake = session.handshake_kind() != Some(HandshakeKind::Resumed);
            Some(ClientAuth::new(&listener.id, tls.host.as_ref(), validator, chain, is_full_handshake)?)
        }
        None => None,
    };

    let alpn = match session.alpn_protocol() {
        Some(b"h2") => Some(Alpn::H2),
        Some(_) => Some(Alpn::Http11),
        None => tls.sole_alpn,
    };
    let server_name = session.server_name().map(Arc::from);
    let cipher_suite = session.negotiated_cipher_suite().map(|suite| suite.suite());
    let server_principal = Arc::clone(&tls.principal);
    Ok(TlsConnection {
        stream: Box::new(stream),
        listener,
        server_principal,
        alpn,
        server_name,
        cipher_suite,
        client_auth,
    })
}

/// The listener and settings that a ClientHello selects.
///
/// `choose` leaves `server_name`, `host_settings`, `fingerprints` and `grows_stream_windows` empty. They are for QUIC, whose
/// code fills them in to carry them from the handshake to the connection.
pub(crate) struct Selection {
    /// The listener's settings, without its routes.
    pub(crate) listener: Arc<Listener>,
    pub(crate) tls: Arc<TlsListener>,
    /// The listener's rustls configuration for the key exchange group that was chosen for this client.
    pub(crate) config: Arc<ServerConfig>,
    /// The SNI name. Over TCP it is read from the finished session instead.
    pub(crate) server_name: Option<Arc<str>>,
    /// The TLS settings that Ingresses have for that name.
    pub(crate) host_settings: Vec<HostTls>,
    /// The JA3 and JA4 fingerprints of the ClientHello. They need its raw bytes, which `choose` does not have.
    pub(crate) fingerprints: Option<Arc<TlsFingerprints>>,
    /// Whether the receive windows of the connection's streams grow, which QUIC settles in its handshake.
    pub(crate) grows_stream_windows: bool,
}

/// Selects the listener and its settings by SNI, for TCP or QUIC.
///
/// Fails if no listener matches the server name, or the one that does has no usable certificate.
pub(crate) fn choose<R>(
    table: &PortTable<R>,
    port: &TlsPort,
    hello: &ClientHello<'_>,
) -> Result<Selection, Reason> {
    let name = hello.server_name().map(|name| name.trim_end_matches('.').to_ascii_lowercase());
    let listener = table.listener_for_sni(name.as_deref()).ok_or_else(|| unknown_name(name.as_deref()))?;
    let listener = Arc::clone(listener.settings());

    let no_certificate = || {
        events::tls_rejected(Some(&listener.id), name.as_deref(), Reason::NoCertificate);
        Reason::NoCertificate
    };
    let tls = port.listener(&listener.id).ok_or_else(no_certificate)?;
    let tls = Arc::clone(tls.for_name(name.as_deref()));
    let config = Arc::clone(tls.config(hello).ok_or_else(no_certificate)?);
    Ok(Selection {
        listener,
        tls,
        config,
        server_name: None,
        host_settings: Vec::new(),
        fingerprints: None,
        grows_stream_windows: false,
    })
}
