//! A worker's QUIC endpoint on one port: it configures quinn, accepts connections within the limits, and shuts them down.
//! It runs until the port is removed and its last connection has closed.

use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::hkdf;
use quinn::{
    Endpoint, EndpointConfig, IdleTimeout, Incoming, ServerConfig, TokioRuntime, TransportConfig, VarInt,
};
use tokio::sync::watch;

use super::congestion::Controllers;
use super::connection_id::{Generator, Owner};
use super::crypto::Crypto;
use super::identity::Keys;
use super::port_state::PortState;
use super::socket::{Socket, Sockets};
use crate::connection::http3;
use crate::connection::http3::unvalidated::UnvalidatedHandshakes;
use crate::events;
use crate::limits::{H3_CONNECTION_WINDOW, H3_GROWN_STREAM_WINDOW, H3_STREAM_WINDOW, Limits};
use crate::listen::OpenPort;
use crate::reason::Reason;
use crate::shared::ClosingLimit;
use crate::shared::outcomes::OutcomeSource;
use crate::worker::Worker;

/// QUIC version 1 (RFC 9000 §15). Draft versions are not supported.
const VERSION_1: u32 = 1;

/// The limit on a client's unidirectional streams: the three of HTTP/3, plus room for extensions.
const MAX_UNIDIRECTIONAL_STREAMS: u32 = 8;

/// The error code of a connection that closes without an error (RFC 9114 §8.1).
const H3_NO_ERROR: VarInt = VarInt::from_u32(0x100);

/// How long a stopping worker waits for its connections to send their CONNECTION_CLOSE frames.
const CLOSE_TIME: Duration = Duration::from_millis(50);

/// The least time between two stateless resets of a worker. It is short because, after a restart, every client of the old
/// process needs a reset to learn that its connection is gone.
const MIN_RESET_INTERVAL: Duration = Duration::from_micros(100);

/// The receive windows of streams may grow only if the process has at least this much memory to share among requests. A
/// grown window fills up if its backend does not read the upload, and then takes about 1 % of this much memory.
const MIN_MEMORY_FOR_GROWTH: usize = 512 << 20;

/// What a worker needs to serve QUIC on a port.
pub(crate) struct EndpointSetup {
    pub(crate) port: Arc<OpenPort>,
    pub(crate) sockets: Sockets,
    pub(crate) keys: Keys,
    pub(crate) port_state: PortState,
}

/// Serves a port until `closing` is set, and then waits for its connections to end. If `closing` is cleared again during
/// that wait, serving resumes. If the sender of `closing` is dropped, the worker is stopping, and the connections are
/// closed at once.
pub(crate) async fn serve(
    worker: Rc<Worker>,
    setup: EndpointSetup,
    closing: watch::Receiver<bool>,
) -> io::Result<()> {
    let controllers = Arc::new(Controllers::default());
    let make_config = |grows_stream_windows| {
        server_config(&worker, &setup, &controllers, grows_stream_windows).map(Arc::new)
    };
    let acceptor = Acceptor {
        worker: Rc::clone(&worker),
        port: Arc::clone(&setup.port),
        port_state: setup.port_state.clone(),
        unvalidated: Rc::default(),
        with_fixed_windows: make_config(false)?,
        with_growing_windows: make_config(true)?,
    };
    let endpoint = open_endpoint(&worker, setup, &acceptor.with_fixed_windows)?;

    let mut closing_watcher = closing.clone();
    let sender_dropped = async { while closing_watcher.changed().await.is_ok() {} };
    tokio::select! {
        biased;
        () = sender_dropped => close_connections(&endpoint, &controllers).await,
        () = acceptor.serve(&endpoint, closing) => {}
    }
    Ok(())
}

/// Tells the clients that their connections have ended. With TCP the kernel does that when a process exits, but with QUIC
/// the clients would wait for a timeout.
async fn close_connections(endpoint: &Endpoint, controllers: &Controllers) {
    controllers.allow_close();
    endpoint.close(H3_NO_ERROR, b"");
    // Each connection's own task sends the close, so we must wait for those tasks. Afterwards they stay around for late
    // packets, which is not worth delaying the exit for. Hence the short timeout.
    let _ = tokio::time::timeout(CLOSE_TIME, endpoint.wait_idle()).await;
}

/// Creates quinn's endpoint, which issues connection IDs that name this worker as their owner.
fn open_endpoint(worker: &Rc<Worker>, setup: EndpointSetup, server: &ServerConfig) -> io::Result<Endpoint> {
    let EndpointSetup { port, sockets, keys, port_state } = setup;
    let worker_index = u16::try_from(worker.index).map_err(io::Error::other)?;
    let owner = Owner { generation: keys.generation, worker: worker_index };

    let mut config = EndpointConfig::new(keys.resets(port.local).map_err(io::Error::other)?);
    config.supported_versions(vec![VERSION_1]);
    config.min_reset_interval(MIN_RESET_INTERVAL);
    let id_key = keys.ids.clone();
    config.cid_generator(move || Box::new(Generator::new(id_key.clone(), owner)));

    let socket = Socket::new(sockets, owner, keys.ids, port_state, Arc::clone(&worker.metrics))?;
    Endpoint::new_with_abstract_socket(config, Some(server.clone()), Arc::new(socket), Arc::new(TokioRuntime))
}

/// quinn's settings for the connections of a port, with fixed or with growing stream windows.
fn server_config(
    worker: &Worker,
    setup: &EndpointSetup,
    controllers: &Arc<Controllers>,
    grows_stream_windows: bool,
) -> io::Result<ServerConfig> {
    let mut transport = transport(&worker.shared.options.limits);
    transport.congestion_controller_factory(Arc::<Controllers>::clone(controllers));
    if grows_stream_windows {
        transport.stream_receive_window(VarInt::try_from(H3_GROWN_STREAM_WINDOW).map_err(io::Error::other)?);
    }

    let crypto = Crypto::new(&worker.shared, &worker.metrics, setup.port.address, grows_stream_windows);
    let mut server = ServerConfig::with_crypto(Arc::new(crypto.map_err(io::Error::other)?));
    server.transport_config(Arc::new(transport));
    server.token_key(Arc::<hkdf::Prk>::clone(&setup.keys.tokens));
    // No tokens for later connections (NEW_TOKEN) are issued. Each may be used only once, and one worker cannot know
    // whether a token was already used at another worker.
    server.validation_token.sent(0);
    Ok(server)
}

/// QUIC's transport parameters, from the proxy's limits.
fn transport(limits: &Limits) -> TransportConfig {
    let varint = |number: usize| VarInt::from_u32(u32::try_from(number).unwrap_or(u32::MAX));
    let idle_timeout =
        if limits.idle_timeout.is_zero() { None } else { IdleTimeout::try_from(limits.idle_timeout).ok() };
    let mut transport = TransportConfig::default();
    transport
        .max_concurrent_bidi_streams(varint(limits.h3_streams))
        .max_concurrent_uni_streams(MAX_UNIDIRECTIONAL_STREAMS.into())
        .stream_receive_window(varint(limits.h3_window_bytes.0))
        .receive_window(varint(limits.h3_connection_window_bytes.0))
        .send_window(limits.h3_send_bytes.0 as u64)
        .max_idle_timeout(idle_timeout)
        .datagram_receive_buffer_size(None); // disables QUIC's datagram extension
    transport
}

/// Accepts the connections of a port.
struct Acceptor {
    worker: Rc<Worker>,
    port: Arc<OpenPort>,
    port_state: PortState,
    unvalidated: Rc<UnvalidatedHandshakes>,
    with_fixed_windows: Arc<ServerConfig>,
    with_growing_windows: Arc<ServerConfig>,
}

impl Acceptor {
    /// Accepts until `closing` is set and the connections have drained. Resumes if `closing` is cleared before that.
    async fn serve(&self, endpoint: &Endpoint, mut closing: watch::Receiver<bool>) {
        loop {
            let incoming = tokio::select! {
                biased;
                _ = closing.wait_for(|closing| *closing) => None,
                incoming = endpoint.accept() => incoming,
            };
            if let Some(incoming) = incoming {
                self.start(incoming);
                continue;
            }

            let is_reopened = self.drain(endpoint, &mut closing).await;
            if !is_reopened {
                return;
            }
        }
    }

    /// The settings for a new connection: with growing stream windows if there is memory to spare and the user has not
    /// configured the windows. This must be decided now, because it cannot change after the handshake.
    fn config(&self) -> &Arc<ServerConfig> {
        let limits = &self.worker.shared.options.limits;
        let has_default_windows = limits.h3_window_bytes == H3_STREAM_WINDOW
            && limits.h3_connection_window_bytes == H3_CONNECTION_WINDOW;
        let has_room = self.worker.window_budget.has_room_for(H3_GROWN_STREAM_WINDOW)
            && self.worker.overload.has_uncontended_memory(MIN_MEMORY_FOR_GROWTH);
        if has_default_windows && has_room { &self.with_growing_windows } else { &self.with_fixed_windows }
    }

    /// Waits for the connections to close, which they do by themselves. Returns true if `closing` was cleared, so that the
    /// port is served again.
    ///
    /// If the port was removed from the configuration, we wait for at most `revoked-client-time`, the grace period that
    /// clients with a revoked certificate also get. If the whole proxy is draining, we wait without a limit here, because
    /// the drain has its own deadline.
    async fn drain(&self, endpoint: &Endpoint, closing: &mut watch::Receiver<bool>) -> bool {
        let limit = self.worker.shared.options.limits.revoked_client_time;
        let deadline = async {
            if self.worker.draining() {
                return std::future::pending().await;
            }
            tokio::time::sleep(limit).await;
        };

        // New clients are still taken from quinn's queue, so that `start` can refuse them or finish their handshakes.
        let accepting = async {
            while let Some(incoming) = endpoint.accept().await {
                self.start(incoming);
            }
        };

        tokio::select! {
            biased; // handle pending connections first
            () = accepting => false,
            () = endpoint.wait_idle() => false,
            () = deadline => false,
            Ok(_) = closing.wait_for(|closing| !*closing) => true,
        }
    }

    /// Whether to accept connections.
    ///
    /// After a hot restart has handed the port over, we accept even though this process drains. The only new clients that
    /// reach us then are those whose first packet we had already received, or to which we had sent a Retry. No other
    /// process knows of them.
    fn accepts_connections(&self) -> bool {
        // A new configuration is visible before `closing` is set, so we check here that it still has the port.
        let port_has_quic = self.worker.config().port(&self.port.address).is_some_and(|port| port.quic);
        port_has_quic && (self.worker.is_accepting() || self.port_state.is_handed_over())
    }

    /// Sends CONNECTION_REFUSED, and logs why.
    #[cold]
    fn refuse(&self, incoming: Incoming, reason: Reason) {
        events::downstream_refused(incoming.remote_address(), self.port.address.port, reason);
        incoming.refuse();
    }

    /// Starts the task of a new connection, unless the client is refused or must first validate its address.
    fn start(&self, incoming: Incoming) {
        if !self.accepts_connections() {
            let reason = if self.worker.is_accepting() { Reason::NoListener } else { Reason::Shutdown };
            return self.refuse(incoming, reason);
        }

        // A client's address may be spoofed. If there are many such handshakes, a Retry packet makes the client prove its
        // address before we spend anything on it.
        let worker = &self.worker;
        let limits = &worker.shared.options.limits;
        let is_validated = incoming.remote_address_validated();
        if !is_validated && self.unvalidated.count() >= limits.quic_handshakes && incoming.may_retry() {
            worker.metrics.quic_retries.add(1);
            events::quic_retry(incoming.remote_address(), self.port.address.port);
            // This fails only if `may_retry` is false.
            let _ = incoming.retry();
            return;
        }

        if !worker.overload.admits_quic_client() {
            worker.refuse_connection(self.port.address, Reason::Overloaded);
            return self.refuse(incoming, Reason::Overloaded);
        }

        // Near the port's limit, an old connection without a request is closed to make room for this one.
        if self.port.is_nearly_full(limits.connections_per_port) {
            worker.overload.replace_oldest_on(&self.port.address);
        }
        let Some(slot) = self.port.admit(limits.connections_per_port) else {
            // QUIC has no backlog in which this client could wait, so it is refused. The room is made for the next client.
            worker.overload.make_room_on(&self.port.address, limits.connections_per_port);
            worker.count_outcome(OutcomeSource::Connection(self.port.address), Reason::ConnectionLimit);
            worker.report_limit(ClosingLimit::ConnectionsPerPort, incoming.remote_address());
            return self.refuse(incoming, Reason::ConnectionLimit);
        };

        let handshake_permit = if is_validated { None } else { Some(self.unvalidated.acquire()) };
        let open = worker.open_connection();
        let worker = Rc::clone(worker);
        let address = self.port.address;
        let config = Arc::clone(self.config());
        tokio::task::spawn_local(async move {
            let _slot = slot;
            let _open = open;
            http3::serve(&worker, address, incoming, config, handshake_permit).await;
        });
    }
}
