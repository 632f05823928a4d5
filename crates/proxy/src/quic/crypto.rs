//! Selects a QUIC handshake's TLS settings by SNI.
//!
//! quinn asks for a TLS session before it has read the ClientHello, but the right certificate and settings depend on the
//! server name in that message. So our session starts with placeholder settings, and buffers the ClientHello until it is
//! complete. It then starts again with the settings of the listener that the name selects.

use std::any::Any;
use std::sync::{Arc, Mutex};

use portcullis_model::{BindAddress, Transport};
use portcullis_telemetry::WorkerMetrics;
use quinn::crypto::{
    self, ExportKeyingMaterialError, HeaderKey, KeyPair, Keys, PacketKey, UnsupportedVersion,
};
use quinn::{ConnectionId, Side};
use quinn_proto::crypto::rustls::QuicServerConfig;
use quinn_proto::transport_parameters::TransportParameters;
use quinn_proto::{TransportError, TransportErrorCode};
use rustls::crypto::aws_lc_rs::{cipher_suite, default_provider};
use rustls::quic::Suite;
use rustls::server::{Accepted, Acceptor, ResolvesServerCertUsingSni, ServerConfig};

use super::stream_window;
use crate::l4::fingerprints;
use crate::reason::Reason;
use crate::shared::ProxyState;
use crate::tls::{Selection, choose};

/// The largest ClientHello, in bytes: one TLS record (RFC 8446 §5.1). With post-quantum key shares and a ticket it
/// is about two kilobytes.
const MAX_HELLO_BYTES: usize = 1 << 14;
/// The handshake type of a ClientHello (RFC 8446 §4).
const CLIENT_HELLO: u8 = 1;
/// The content type of a record with handshake messages (RFC 8446 §5.1).
const HANDSHAKE_RECORD: u8 = 22;
/// The size of a handshake message's header, which is its type and 24-bit length.
const MESSAGE_HEADER_BYTES: usize = 4;

/// The cipher suite of Initial packets (RFC 9001 §5.2).
fn initial_suite() -> Result<Suite, rustls::Error> {
    let suite = cipher_suite::TLS13_AES_128_GCM_SHA256.tls13().and_then(rustls::Tls13CipherSuite::quic_suite);
    suite.ok_or(rustls::Error::General("AES-128-GCM cannot protect QUIC packets".into()))
}

/// Starts the handshakes of a port.
pub(super) struct Crypto {
    shared: Arc<ProxyState>,
    metrics: Arc<WorkerMetrics>,
    address: BindAddress,
    /// Whether the receive windows of streams start small and grow. If so, quinn is configured with the grown size, and
    /// the handshake must announce the smaller initial size to the client instead. [`stream_window`] explains why.
    grows_stream_windows: bool,
    suite: Suite,
    /// Placeholder settings, for operations that are the same for all listeners.
    placeholder: Arc<QuicServerConfig>,
}

impl Crypto {
    pub(super) fn new(
        shared: &Arc<ProxyState>,
        metrics: &Arc<WorkerMetrics>,
        address: BindAddress,
        grows_stream_windows: bool,
    ) -> Result<Crypto, rustls::Error> {
        let suite = initial_suite()?;
        let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(ResolvesServerCertUsingSni::new()));
        let placeholder = Arc::new(quic_config(Arc::new(config), suite)?);
        Ok(Crypto {
            shared: Arc::clone(shared),
            metrics: Arc::clone(metrics),
            address,
            grows_stream_windows,
            suite,
            placeholder,
        })
    }

    /// Selects the listener for a complete ClientHello.
    fn choose(&self, hello: &[u8]) -> Result<(Selection, QuicServerConfig), Reason> {
        let accepted = parse_hello(hello).ok_or(Reason::TlsHandshake)?;
        let config = self.shared.config();
        let port = config.ports.get(&self.address).ok_or(Reason::NoListener)?;
        let mut selection = choose(&port.table, &port.tls, &accepted.client_hello())?;

        selection.server_name = accepted.client_hello().server_name().map(Arc::from);
        selection.host_settings =
            port.tls.host_settings(&selection.listener.id, selection.server_name.as_deref());
        selection.grows_stream_windows = self.grows_stream_windows;
        let body = hello.get(MESSAGE_HEADER_BYTES..).unwrap_or_default();
        selection.fingerprints =
            fingerprints(body, &selection.listener.client.tls, Transport::Udp).map(Arc::new);

        let quic_config =
            quic_config(Arc::clone(&selection.config), self.suite).map_err(|_| Reason::Internal)?;
        Ok((selection, quic_config))
    }
}

/// Parses a complete ClientHello with rustls. `None` if it is invalid.
///
/// QUIC has no TLS records, but rustls's acceptor reads only those, so the message is wrapped in one.
fn parse_hello(hello: &[u8]) -> Option<Accepted> {
    let length = u16::try_from(hello.len()).ok()?.to_be_bytes();
    let record = [&[HANDSHAKE_RECORD, 3, 3], &length[..], hello].concat(); // 3, 3 is the legacy record version

    let mut acceptor = Acceptor::default();
    let mut rest = record.as_slice();
    while !rest.is_empty() {
        acceptor.read_tls(&mut rest).ok()?;
    }
    acceptor.accept().ok().flatten()
}

/// Wraps rustls's settings for quinn. `suite` protects the Initial packets.
fn quic_config(config: Arc<ServerConfig>, suite: Suite) -> Result<QuicServerConfig, rustls::Error> {
    let config = QuicServerConfig::with_initial(config, suite);
    config.map_err(|error| rustls::Error::General(error.to_string()))
}

impl crypto::ServerConfig for Crypto {
    fn initial_keys(&self, version: u32, id: &ConnectionId) -> Result<Keys, UnsupportedVersion> {
        self.placeholder.initial_keys(version, id)
    }

    fn retry_tag(&self, version: u32, id: &ConnectionId, packet: &[u8]) -> [u8; 16] {
        self.placeholder.retry_tag(version, id, packet)
    }

    fn start_session(
        self: Arc<Self>,
        version: u32,
        params: &TransportParameters,
    ) -> Box<dyn crypto::Session> {
        let inner = Arc::clone(&self.placeholder).start_session(version, params);
        Box::new(Session {
            crypto: self,
            version,
            params: *params,
            hello: Some(Vec::new()),
            inner,
            selection: Mutex::default(),
        })
    }
}

/// The TLS session of a connection.
struct Session {
    crypto: Arc<Crypto>,
    version: u32,
    params: TransportParameters,
    /// The ClientHello so far; `None` once it was complete.
    hello: Option<Vec<u8>>,
    /// The session with the placeholder settings, and after the ClientHello the one with the listener's.
    inner: Box<dyn crypto::Session>,
    /// What the ClientHello has selected, until `handshake_data` takes it.
    selection: Mutex<Option<Selection>>,
}

/// The error for a rejected client. It has no detail that a scanner could use.
fn connection_refused() -> TransportError {
    TransportError { code: TransportErrorCode::CONNECTION_REFUSED, frame: None, reason: String::new() }
}

/// Whether a ClientHello is complete (RFC 8446 §4).
///
/// Fails if it is another message, or too large.
fn is_complete(hello: &[u8]) -> Result<bool, Reason> {
    match hello {
        [] => Ok(false),
        [CLIENT_HELLO, high, middle, low, rest @ ..] => {
            let length = usize::from(*high) << 16 | usize::from(*middle) << 8 | usize::from(*low);
            if length > MAX_HELLO_BYTES - MESSAGE_HEADER_BYTES {
                return Err(Reason::TlsHandshake);
            }
            Ok(rest.len() >= length)
        }
        [CLIENT_HELLO, ..] => Ok(false),
        _ => Err(Reason::TlsHandshake),
    }
}

impl Session {
    /// Restarts the session with the selected listener's settings.
    fn restart(&mut self, hello: &[u8]) -> Result<(), TransportError> {
        let (selection, config) = self.crypto.choose(hello).map_err(|reason| self.refuse(reason))?;
        if selection.grows_stream_windows {
            let params = stream_window::with_initial_window(&self.params);
            self.params = params.ok_or_else(|| self.refuse(Reason::Internal))?;
        }
        self.inner = crypto::ServerConfig::start_session(Arc::new(config), self.version, &self.params);
        self.selection = Mutex::new(Some(selection));
        Ok(())
    }

    /// Counts a refused handshake, and returns the error that closes its connection.
    fn refuse(&self, reason: Reason) -> TransportError {
        self.crypto.metrics.refused(reason);
        connection_refused()
    }
}

impl crypto::Session for Session {
    fn initial_keys(&self, id: &ConnectionId, side: Side) -> Keys {
        self.inner.initial_keys(id, side)
    }

    /// Returns the [`Selection`] once the ClientHello has been processed. The value is moved out, so only the first such
    /// call gets it. The session must not keep a copy: the value refers to the certificates of all hosts, which a
    /// long-lived connection would then keep in memory.
    fn handshake_data(&self) -> Option<Box<dyn Any>> {
        self.inner.handshake_data()?;
        Some(Box::new(self.selection.lock().ok()?.take()?))
    }

    fn peer_identity(&self) -> Option<Box<dyn Any>> {
        self.inner.peer_identity()
    }

    fn early_crypto(&self) -> Option<(Box<dyn HeaderKey>, Box<dyn PacketKey>)> {
        self.inner.early_crypto()
    }

    fn early_data_accepted(&self) -> Option<bool> {
        self.inner.early_data_accepted()
    }

    fn is_handshaking(&self) -> bool {
        self.inner.is_handshaking()
    }

    fn read_handshake(&mut self, bytes: &[u8]) -> Result<bool, TransportError> {
        // Once the ClientHello is complete, `self.hello` is `None` and everything goes straight to the real session.
        let Some(mut hello) = self.hello.take() else { return self.inner.read_handshake(bytes) };
        hello.extend_from_slice(bytes);
        if !is_complete(&hello).map_err(|reason| self.refuse(reason))? {
            self.hello = Some(hello);
            return Ok(false);
        }

        self.restart(&hello)?;
        self.inner.read_handshake(&hello)
    }

    fn transport_parameters(&self) -> Result<Option<TransportParameters>, TransportError> {
        self.inner.transport_parameters()
    }

    fn write_handshake(&mut self, bytes: &mut Vec<u8>) -> Option<Keys> {
        self.inner.write_handshake(bytes)
    }

    fn next_1rtt_keys(&mut self) -> Option<KeyPair<Box<dyn PacketKey>>> {
        self.inner.next_1rtt_keys()
    }

    fn is_valid_retry(&self, id: &ConnectionId, header: &[u8], payload: &[u8]) -> bool {
        self.inner.is_valid_retry(id, header, payload)
    }

    fn export_keying_material(
        &self,
        output: &mut [u8],
        label: &[u8],
        context: &[u8],
    ) -> Result<(), ExportKeyingMaterialError> {
        self.inner.export_keying_material(output, label, context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hello_is_complete_at_its_declared_length() {
        for (hello, whole) in [
            (&b""[..], Ok(false)),
            (b"\x01\x00\x00", Ok(false)),
            (b"\x01\x00\x00\x02a", Ok(false)),
            (b"\x01\x00\x00\x02ab", Ok(true)),
            (b"\x02", Err(Reason::TlsHandshake)),
            (b"\x01\x00\x40\x00", Err(Reason::TlsHandshake)),
        ] {
            assert_eq!(is_complete(hello), whole, "{hello:?}");
        }
    }
}
