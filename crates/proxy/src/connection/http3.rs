//! Downstream HTTP/3: one task per connection and one per request.
//!
//! quinn provides QUIC. HTTP/3 itself is implemented here. Read in this order:
//!
//! 1. [`handshake`], and then [`driver`] for a connection's life cycle.
//! 2. [`stream`] for one request. [`receive`] parses its frames. [`section`] converts between field sections (the blocks
//!    of headers or trailers) and message heads, with [`qpack`]. [`downstream`] is how the version-independent code reads
//!    the request body and writes the response.
//! 3. [`control`] for our control stream, and [`unidirectional`] for the streams that the client opens.
//! 4. [`send_queue`] (which response is next), [`send_window`] (how much may be unacknowledged) and [`receive_window`]
//!    (how much may be unread).

mod control;
mod downstream;
mod driver;
mod flood;
mod frame;
mod fuzzing;
mod handshake;
mod qpack;
mod receive;
mod receive_window;
mod section;
mod send_queue;
mod send_window;
mod settings;
mod stream;
mod unidirectional;
pub(crate) mod unvalidated;

use std::cell::{Cell, RefCell};
use std::fmt::Display;
use std::future::pending;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_http2::ResetLimit;
use portcullis_model::{BindAddress, HostTls, ListenerId};
use portcullis_routing::Scheme;
use quinn::{Connection, ConnectionError, Incoming, ServerConfig};
use tokio::sync::Notify;

pub use self::fuzzing::{Http3Part, http3_head, http3_parts, http3_trailers};

use self::control::Control;
use self::driver::Driver;
use self::flood::FloodLimit;
use self::frame::Code;
use self::handshake::{Established, establish, failure_reason};
use self::receive_window::ReceiveWindow;
use self::send_queue::SendQueue;
use self::send_window::SendWindow;
use self::unvalidated::HandshakePermit;
use super::ConnectionPolicy;
use crate::events::{self, Cause, DownstreamConnection};
use crate::exchange::Client;
use crate::limits::Limits;
use crate::overload::SharedConnection;
use crate::reason::Reason;
use crate::shared::ClosingLimit;
use crate::shared::outcomes::OutcomeSource;
use crate::timer::{ClientWait, Timer, with_timeout};
use crate::tls::{ClientAuth, Selection};
use crate::worker::Worker;

/// The name of HTTP/3 in debug events.
const PROTOCOL: &str = "http3";

/// What the streams of a connection share.
struct SharedConnectionState {
    worker: Rc<Worker>,
    quic: Connection,
    address: BindAddress,
    /// Replaced when the client migrates to another address.
    client: RefCell<Rc<Client>>,
    policy: ConnectionPolicy,
    /// The per-host TLS settings from Ingress resources that applied to the connection's server name at the handshake. If
    /// a new configuration changes them, the connection is drained.
    host_settings: Vec<HostTls>,
    /// The number of open request streams.
    streams: Cell<usize>,
    /// The memory that the connection itself uses. Overload protection charges resources to routes, so the connection's
    /// requests hold the permits for it.
    permits: Rc<SharedConnection>,
    /// Notified when a stream ends.
    stream_ended: Notify,
    resets: RefCell<ResetLimit>,
    flood: Rc<FloodLimit>,
    send_queue: SendQueue,
    send_window: SendWindow,
    receive_window: ReceiveWindow,
    /// The client's SETTINGS_MAX_FIELD_SECTION_SIZE (RFC 9114 §4.2.2). Unlimited until it sends one.
    max_section_size: Cell<u64>,
    /// A bit for each type of unidirectional stream that the client has opened. Each type may be opened only once.
    opened_stream_types: Cell<u8>,
}

impl SharedConnectionState {
    /// The limits of the connection's listener.
    fn limits(&self) -> &Limits {
        self.policy.limits(&self.worker)
    }

    /// Closes the connection for a protocol violation by the client.
    fn fail(&self, code: Code) {
        // The connection has already ended, and must not be counted or logged twice.
        if self.quic.close_reason().is_some() {
            return;
        }

        if self.flood.is_exceeded() {
            self.worker.report_limit(ClosingLimit::H3ControlFrames, self.quic.remote_address());
        } else {
            self.worker.metrics.refused(Reason::Http3Protocol);
        }
        self.log_close(Some(&format_args!("{code:?}")), Cause::ProtocolError);
        self.quic.close(code.into(), b"");
    }

    #[cold]
    fn log_draining(&self, cause: Cause) {
        DownstreamConnection {
            client: &self.quic.remote_address(),
            address: &self.address,
            protocol: PROTOCOL,
        }
        .draining(cause);
    }

    #[cold]
    fn log_close(&self, error: Option<&dyn Display>, cause: Cause) {
        DownstreamConnection {
            client: &self.quic.remote_address(),
            address: &self.address,
            protocol: PROTOCOL,
        }
        .closed(error, || cause);
    }

    /// Logs why the connection's main loop has ended.
    #[cold]
    fn log_end(&self, close_code: Code) {
        let Some(error) = self.quic.close_reason() else {
            // The connection is still open, so ending it was our decision: it has finished a graceful shutdown, or the
            // client has reset too many streams.
            let cause =
                if close_code == Code::NoError { Cause::Drained } else { Cause::Code(Reason::StreamResets) };
            return self.log_close(None, cause);
        };
        let cause = match error {
            ConnectionError::LocallyClosed => return, // `fail` has logged it, or the worker is stopping
            ConnectionError::TimedOut => Cause::IdleTimeout,
            ConnectionError::ApplicationClosed(_)
            | ConnectionError::ConnectionClosed(_)
            | ConnectionError::Reset => Cause::Code(Reason::ClientClosed),
            _ => Cause::ProtocolError,
        };
        self.log_close(Some(&error), cause);
    }

    /// Records that the client opened a unidirectional stream of this type. False if it had opened one before.
    fn record_stream_type(&self, stream_type: u64) -> bool {
        let opened_before = self.opened_stream_types.get();
        let bit = 1 << stream_type;
        self.opened_stream_types.set(opened_before | bit);
        opened_before & bit == 0
    }

    /// The client, with its current address.
    fn client(&self) -> Rc<Client> {
        let address = self.quic.remote_address();
        let mut client = self.client.borrow_mut();
        if client.address != address {
            *client = Rc::new(client.with_address(address, self.worker.shared.options.trusts(address.ip())));
        }
        Rc::clone(&client)
    }
}

/// Serves a connection until it ends. `handshake_permit` counts the handshake against the limit for clients whose
/// address is not validated, and so may be spoofed. The permit is released when the handshake ends.
pub(crate) async fn serve(
    worker: &Rc<Worker>,
    address: BindAddress,
    incoming: Incoming,
    config: Arc<ServerConfig>,
    handshake_permit: Option<HandshakePermit>,
) {
    let timer = worker.timer();
    let peer = incoming.remote_address();
    timer.identify_client(peer.ip(), &address);
    timer.set_for_client(ClientWait::Head, worker.shared.options.limits.head_timeout);

    // Accepting computes the handshake's signature, which is expensive. The worker's scheduler for handshakes (`turns`)
    // limits the time that they all get between two polls for I/O, so that they do not hold up requests.
    let accepted = worker.turns.handshake(pin!(async { incoming.accept_with(config) })).await;
    let established = match accepted {
        Ok(connecting) => with_timeout(&timer, establish(connecting, &timer))
            .await
            .unwrap_or(Err(Some(Reason::ClientTimeout))),
        Err(error) => Err(failure_reason(&error)),
    };
    drop(handshake_permit);
    if let Err(reason) = &established {
        events::downstream_refused(peer, address.port, reason.unwrap_or(Reason::TlsHandshake));
    }

    match established {
        Ok(established) => {
            worker.metrics.tls_handshakes.add(1);
            run(worker, address, timer, established).await;
        }
        Err(Some(reason)) => worker.refuse_connection(address, reason),
        Err(None) => {} // the TLS layer has counted the failure
    }
}

/// Serves an established connection: admits it to its listener, opens the control stream and runs the driver.
async fn run(
    worker: &Rc<Worker>,
    address: BindAddress,
    timer: Timer,
    Established { quic, selection, client_auth }: Established,
) {
    let policy = match admit(worker, &address, &selection.listener.id).await {
        Ok(policy) => policy,
        Err(reason) => {
            events::downstream_refused(quic.remote_address(), address.port, reason);
            worker.refuse_connection(address, reason);
            return quic.close(Code::ExcessiveLoad.into(), b"");
        }
    };

    worker.count_outcome(OutcomeSource::Connection(address), Reason::Ok);
    let limits = &worker.shared.options.limits;
    // Our control stream is unidirectional, and a client must allow three such streams (RFC 9114 §6.2). If it allows none,
    // `open_uni` would wait forever, so it gets a timeout.
    timer.set(limits.head_timeout);
    let control = match with_timeout(&timer, quic.open_uni()).await {
        Some(Ok(control)) => control,
        Some(Err(_)) => return,
        None => {
            events::downstream_refused(quic.remote_address(), address.port, Reason::ClientTimeout);
            worker.metrics.refused(Reason::ClientTimeout);
            return quic.close(Code::StreamCreation.into(), b"");
        }
    };

    let client = describe_client(worker, &address, &quic, &selection, client_auth.clone());
    let shared = Rc::new(SharedConnectionState {
        worker: Rc::clone(worker),
        quic,
        address,
        client: RefCell::new(Rc::new(client)),
        policy,
        host_settings: selection.host_settings,
        streams: Cell::new(0),
        permits: SharedConnection::quic(),
        stream_ended: Notify::new(),
        resets: RefCell::new(ResetLimit::new(limits.h3_resets)),
        flood: Rc::new(FloodLimit::new(limits.h3_control_frames)),
        send_queue: SendQueue::default(),
        send_window: SendWindow::default(),
        receive_window: ReceiveWindow::new(selection.grows_stream_windows),
        max_section_size: Cell::new(u64::MAX),
        opened_stream_types: Cell::new(0),
    });

    let control = Control::new(control, shared.limits());
    let mut driver = Driver::new(Rc::clone(&shared), control, timer);
    drop((selection.tls, selection.config)); // a connection must not keep an old configuration alive

    tokio::select! {
        biased; // the revocation check runs first, so that the driver sees its result in the same poll
        () = revocation_deadline(client_auth.as_deref(), worker, &address) => {}
        () = driver.serve() => {}
    }
    shared.log_end(driver.close_code);
    shared.quic.close(driver.close_code.into(), b"");
    // A draining process may exit once this connection counts as closed, so first let quinn's task send the close.
    tokio::task::yield_now().await;
}

/// What requests need to know about the client of a new connection. Also starts the connection's access log.
fn describe_client(
    worker: &Rc<Worker>,
    address: &BindAddress,
    quic: &Connection,
    selection: &Selection,
    client_auth: Option<Rc<ClientAuth>>,
) -> Client {
    let peer = quic.remote_address();
    let mut client = Client::new(peer, worker.shared.options.trusts(peer.ip()));
    let port = address.port.saturating_add(worker.shared.options.port_offset);
    client.destination = (quic.local_ip().unwrap_or(address.ip), port).into();

    client.scheme = Scheme::Https;
    client.tls_listener = Some(Arc::clone(&selection.listener));
    client.server_principal = Some(Arc::clone(&selection.tls.principal));
    client.client_auth = client_auth;
    client.server_name.clone_from(&selection.server_name);
    client.fingerprints.clone_from(&selection.fingerprints);

    events::tls_completed(&peer, &selection.listener.id, selection.server_name.as_deref(), Some("h3"));
    if let Some(port_config) = worker.config().port(address) {
        client.start_log(worker, port_config);
    }
    client
}

/// Admits a connection to its listener. If the port has left the configuration since the handshake, defaults apply.
async fn admit(
    worker: &Worker,
    address: &BindAddress,
    listener: &ListenerId,
) -> Result<ConnectionPolicy, Reason> {
    let config = worker.config();
    let Some(port_config) = config.port(address) else { return Ok(ConnectionPolicy::default()) };
    ConnectionPolicy::admit(worker, &port_config.clients, port_config.clients.listener(listener)).await
}

/// Completes once the limit `revoked-client-time` has passed since a new configuration stopped accepting the client's
/// certificate (mTLS). Never completes for a client without a certificate.
async fn revocation_deadline(client_auth: Option<&ClientAuth>, worker: &Worker, address: &BindAddress) {
    match client_auth {
        Some(client_auth) => worker.client_revoked(client_auth, address).await,
        None => pending().await,
    }
}
