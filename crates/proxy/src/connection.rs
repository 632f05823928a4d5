//! Client connections, and protocol detection from their first bytes.
//!
//! An accepted TCP connection gets its socket options, and its PROXY protocol header is read if one is expected. What
//! happens next depends on the protocols of the port's Gateway listeners:
//!
//! - A TCP listener proxies the connection without looking at its bytes.
//! - If the client uses TLS, SNI selects the listener. A listener of protocol TLS proxies at L4. On an HTTPS listener,
//!   ALPN selects the HTTP version.
//! - Plaintext is HTTP/1, unless it starts with the HTTP/2 preface (h2c).

mod http1;
pub(crate) mod http2;
pub(crate) mod http3;
mod linger;
mod policy;
mod redirected;
mod rejection;
mod task;
mod tcp_route;
mod tls_route;

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_model::{
    Alpn, BindAddress, ClientNetworks, NamedTlsValue as _, ProxyProtocolMode, SocketOptions,
};
use portcullis_routing::Scheme;
use portcullis_telemetry::Outcome;
use tokio::net::TcpStream;

use self::policy::ConnectionPolicy;
pub(crate) use self::redirected::serve as serve_redirected;
pub(crate) use self::task::{Counts, serve};
use crate::buffers::InBuf;
use crate::events::{self, Cause, DownstreamConnection};
use crate::exchange::Client;
use crate::limits::Limits;
use crate::listen::proxy_protocol::{self, Addresses, Header};
use crate::listen::{OpenPort, socket_options};
use crate::options::ProxyOptions;
use crate::reason::Reason;
use crate::shared::outcomes::OutcomeSource;
use crate::stream::{PrefixedStream, Stream};
use crate::tables::{ClientSettings, ServedPort};
use crate::timer::{ClientWait, Timer, with_timeout};
use crate::tls;
use crate::worker::Worker;

/// The first byte of a TLS handshake record (RFC 8446 §5.1). No HTTP method starts with it.
const TLS_HANDSHAKE: u8 = 0x16;

/// An HTTP connection from a client.
pub(crate) struct Connection {
    pub(crate) worker: Rc<Worker>,
    /// The client's addresses and what its TLS handshake has established.
    pub(crate) client: Client,
    /// The port that accepted the connection.
    pub(crate) address: BindAddress,
    pub(crate) timer: Timer,
    /// The listener's limits and options for this connection.
    pub(crate) policy: ConnectionPolicy,
}

/// The future that serves a connection once its protocol is known. Boxed, so that an idle connection holds only the
/// state of its own protocol, not that of the others or of the handshake.
type Serving = Pin<Box<dyn Future<Output = ()>>>;

impl Connection {
    fn new(worker: &Rc<Worker>, peer: SocketAddr, port: &OpenPort) -> Connection {
        let timer = worker.timer();
        timer.identify_client(peer.ip(), &port.address);
        timer.set_for_client(ClientWait::Head, worker.shared.options.limits.head_timeout);

        let client =
            Client { destination: port.local, ..Client::new(peer, worker.shared.options.trusts(peer.ip())) };
        Connection {
            client,
            address: port.address,
            timer,
            policy: ConnectionPolicy::default(),
            worker: Rc::clone(worker),
        }
    }

    /// The limits of the connection's listener.
    pub(crate) fn limits(&self) -> &Limits {
        self.policy.limits(&self.worker)
    }

    /// Reads as much as is needed to choose a protocol, and returns the future that serves it. An error is the reason
    /// why the connection is refused.
    ///
    /// With `requires_proxy_header`, a PROXY protocol header must come first, unless the port's options set another mode.
    async fn start(mut self, mut stream: TcpStream, requires_proxy_header: bool) -> Result<Serving, Reason> {
        let mut input = InBuf::new(&self.worker.buffers);

        // The port's address may be a wildcard. The exact local address costs a system call, so it is looked up only if
        // the configuration passes it on, as in a PROXY protocol header for a backend.
        if self.worker.shared.upstream.needs_local_addresses() {
            self.client.destination = stream.local_addr().unwrap_or(self.client.destination);
        }
        let config = self.worker.config();
        let port = config.port(&self.address).ok_or_else(|| self.refused(Reason::NoListener))?;
        let port_socket_options = &port.clients.socket;
        self.configure_socket(port_socket_options, &stream);

        if let Some(mode) = proxy_protocol_mode(port_socket_options, requires_proxy_header) {
            let peers = port.clients.proxy_protocol_peers.as_deref();
            self.read_proxy_header(mode, peers, &mut stream, &mut input)
                .await
                .map_err(|reason| self.refused(reason))?;
        }

        // A TCP listener takes all of its port's connections, whatever they send.
        if let Some(listener) = port.l4.catch_all() {
            self.admit(port, port.clients.listener(&listener.listener.id))
                .await
                .map_err(|reason| self.refused(reason))?;
            let stream = Stream::Plaintext(stream);
            return Ok(Box::pin(tcp_route::serve(self, stream, input, Arc::clone(listener))));
        }

        // From here on, a failure also goes to the connection's access log.
        self.client.start_log(&self.worker, port);

        if !self.uses_tls(port, &mut stream, &mut input).await.map_err(|reason| self.refused(reason))? {
            self.admit(port, port.clients.plaintext()).await.map_err(|reason| self.refused(reason))?;
            let may_be_http2 = true;
            return Ok(Box::pin(http1::serve(self, Stream::Plaintext(stream), input, may_be_http2)));
        }

        // Usually the TLS library reads the ClientHello. We read it ourselves first if its SNI may select a TLS listener,
        // which needs no HTTPS handshake, or a listener with its own settings, which must apply before the handshake.
        let needs_sni_first = port.l4.has_tls_listeners() || !port.clients.is_empty();
        if needs_sni_first
            && let Some(sni_match) = Box::pin(self.inspect_hello(port, &mut stream, &mut input))
                .await
                .map_err(|reason| self.refused(reason))?
        {
            // SNI has selected a TLS listener, so this is no HTTP connection, and the log started above does not apply.
            if let Some(log) = &self.client.log {
                log.cancel();
            }
            return Ok(Box::pin(tls_route::serve(self, config, stream, input, sni_match)));
        }
        Box::pin(self.start_tls(port, stream, input)).await
    }

    /// Logs why the connection is refused, also in its access log if that has started, and returns the reason.
    #[cold]
    fn refused(&self, reason: Reason) -> Reason {
        if let Some(log) = &self.client.log {
            log.on_failure(reason);
        }
        events::downstream_refused(self.client.address, self.address.port, reason);
        reason
    }

    /// Logs why the connection ends. `cause` is only called if debug events are enabled.
    #[cold]
    fn log_close(&self, protocol: &'static str, cause: impl FnOnce() -> Cause) {
        DownstreamConnection { client: &self.client.address, address: &self.address, protocol }
            .closed(None, cause);
    }

    /// Applies the port's socket options, and starts its timeout for inspecting the first bytes.
    fn configure_socket(&self, options: &SocketOptions, stream: &TcpStream) {
        if let Err(error) = socket_options::apply(options, &stream.into()) {
            tracing::debug!(client = %self.client.address, %error, "cannot set socket options");
        }
        if let Some(timeout) = options.inspection_timeout {
            self.timer.set_for_client(ClientWait::Head, timeout);
        }
    }

    /// Applies the listener's `settings` to the connection. Fails if the listener's limits refuse the connection.
    ///
    /// The listener is now known, so the inspection of the first bytes is over. If the inspection had a timeout of its
    /// own, the usual timeout for a request head replaces it.
    async fn admit(
        &mut self,
        port: &ServedPort,
        settings: Option<&Arc<ClientSettings>>,
    ) -> Result<(), Reason> {
        self.policy = ConnectionPolicy::admit(&self.worker, &port.clients, settings).await?;
        if port.clients.socket.inspection_timeout.is_some() {
            self.timer.set_for_client(ClientWait::Head, self.worker.shared.options.limits.head_timeout);
        }
        Ok(())
    }

    /// Reads the ClientHello, and admits the connection to the listener that its SNI selects. Returns that listener if
    /// it is a TLS listener, and `None` if it is an HTTPS listener.
    async fn inspect_hello(
        &mut self,
        port: &ServedPort,
        stream: &mut TcpStream,
        input: &mut InBuf,
    ) -> Result<Option<tls_route::SniMatch>, Reason> {
        let (server_name, hello) = tls_route::read_hello(self, stream, input).await?;
        let table = port.table.listener_for_sni(server_name.as_deref());
        let Some(listener_id) = table.map(|table| &table.listener().id) else {
            // No listener serves this name. A port with only HTTPS listeners says so in a TLS alert. A port with TLS
            // listeners closes without an alert, as it does for every refusal.
            if !port.l4.has_tls_listeners() {
                let _ = stream.try_write(&tls::UNRECOGNIZED_NAME_ALERT);
            }
            if let Some(name) = &server_name {
                self.count_unknown_name(port, name);
            }
            return Err(tls::unknown_name(server_name.as_deref()));
        };

        self.admit(port, port.clients.listener(listener_id)).await?;
        if let Some(options) = self.policy.options() {
            self.client.fingerprints = hello.fingerprints(&options.tls, self.address.transport).map(Arc::new);
            if let Some(timeout) = options.timeouts.tls_handshake {
                self.timer.set_for_client(ClientWait::Head, timeout);
            }
        }

        let listener = port.l4.listener(listener_id).map(Arc::clone);
        Ok(listener.map(|listener| tls_route::SniMatch { listener, server_name }))
    }

    /// Counts a server name that no listener serves as an unmatched request. When an HTTPS site is removed, its clients
    /// fail in the handshake and never send a request. Without this, their traffic would not show up as unmatched.
    #[cold]
    fn count_unknown_name(&self, port: &ServedPort, name: &str) {
        let host = name.trim_end_matches('.').to_ascii_lowercase();
        // No listener serves the name, so it is not counted as a configured hostname.
        let is_configured_hostname = || false;
        let now = std::time::Instant::now();
        self.worker.shared.unmatched.count(port.sole_gateway(), &host, now, is_configured_hostname);
    }

    /// Counts how a TLS handshake for the server name `name` has ended.
    pub(crate) fn count_handshake(&self, name: String, outcome: Outcome) {
        self.worker.count_outcome(OutcomeSource::Handshake(self.address, name.into()), outcome);
    }

    /// Terminates TLS for an HTTPS listener, and returns the future that serves HTTP on the connection.
    async fn start_tls(
        mut self,
        port: &ServedPort,
        stream: TcpStream,
        mut input: InBuf,
    ) -> Result<Serving, Reason> {
        let stream = PrefixedStream::new(input.take(), stream);
        let on_unknown_name = |name: &str| self.count_unknown_name(port, name);
        let on_end = |name, outcome| self.count_handshake(name, outcome);
        let mut handshake = Box::pin(tls::accept(&port.table, &port.tls, stream, on_unknown_name, on_end));

        // The worker's scheduler for handshakes (`turns`) makes them all share one time slice, so that they do not hold up
        // its requests.
        let established = with_timeout(&self.timer, self.worker.turns.handshake(handshake.as_mut())).await;
        drop(handshake);
        let established =
            established.unwrap_or(Err(Reason::ClientTimeout)).map_err(|reason| self.refused(reason))?;
        log_handshake(&self.client, &established);

        self.worker.metrics.tls_handshakes.add(1);
        self.timer.set_for_client(ClientWait::Head, self.worker.shared.options.limits.head_timeout);
        self.client.scheme = Scheme::Https;
        self.client.tls_listener = Some(established.listener);
        self.client.server_principal = Some(established.server_principal);
        self.client.server_name = established.server_name;
        self.client.cipher_suite = established.cipher_suite;
        self.client.log_handshake();

        let stream = Stream::Tls(established.stream);
        let Some(client_auth) = established.client_auth.map(Rc::new) else {
            return Ok(self.serve_tls(stream, established.alpn, input));
        };

        // A new configuration may reject the client's certificate. `client_revoked` then marks it as revoked, which drains
        // the connection. After the time limit `revoked-client-time` it completes, which closes the connection by force.
        self.client.client_auth = Some(Rc::clone(&client_auth));
        let worker = Rc::clone(&self.worker);
        let address = self.address;
        let serving = self.serve_tls(stream, established.alpn, input);
        Ok(Box::pin(async move {
            tokio::select! {
                biased; // so that the connection sees a revocation in the same poll
                () = worker.client_revoked(&client_auth, &address) => {}
                () = serving => {}
            }
        }))
    }

    /// Serves the HTTP version that ALPN has selected. Without ALPN, the client may still send the HTTP/2 preface.
    fn serve_tls(self, stream: Stream, alpn: Option<Alpn>, input: InBuf) -> Serving {
        match alpn {
            Some(Alpn::H2) => Box::pin(http2::serve(self, stream, &[])),
            Some(Alpn::Http11) | None => {
                let may_be_http2 = alpn.is_none();
                Box::pin(http1::serve(self, stream, input, may_be_http2))
            }
        }
    }

    /// Reads the PROXY protocol header and replaces the load balancer's address with the client's.
    ///
    /// The header sets the client's address, so two settings restrict who may send it:
    ///
    /// - If the process has `trusted_proxies`, a header from any other sender refuses the connection.
    /// - If the port has `peers`, a header from any other sender is read but ignored, as with nginx's `set_real_ip_from`.
    async fn read_proxy_header(
        &mut self,
        mode: ProxyProtocolMode,
        peers: Option<&ClientNetworks>,
        stream: &mut TcpStream,
        input: &mut InBuf,
    ) -> Result<(), Reason> {
        let ProxyOptions { trusted_proxies, .. } = &self.worker.shared.options;
        let is_untrusted = !trusted_proxies.is_empty() && !self.client.trusted;
        let is_required = mode == ProxyProtocolMode::Required;

        loop {
            let expects_header = is_required || proxy_protocol::has_signature(input.filled());
            if expects_header && is_untrusted {
                return Err(Reason::UntrustedProxy);
            }

            match proxy_protocol::parse(input.filled()) {
                Header::Complete { len, addresses } => {
                    input.consume(len);
                    if let Some(Addresses { source, destination }) = addresses
                        && peers.is_none_or(|peers| peers.contains(self.client.address.ip()))
                    {
                        self.timer.identify_client(source.ip(), &self.address);
                        let trusted = self.worker.shared.options.trusts(source.ip());
                        self.client =
                            Client { peer: self.client.peer, destination, ..Client::new(source, trusted) };
                    }
                    return Ok(());
                }
                Header::Invalid if expects_header => return Err(Reason::ProxyHeader),
                Header::Invalid => return Ok(()), // the header is optional, and the client has sent none
                Header::Partial => self.fill(stream, input).await?,
            }
        }
    }

    /// Whether the client uses TLS. The port's listeners decide that, unless the port has both plaintext and TLS
    /// listeners. Then the client's first byte decides.
    async fn uses_tls(
        &self,
        port: &ServedPort,
        stream: &mut TcpStream,
        input: &mut InBuf,
    ) -> Result<bool, Reason> {
        let is_mixed = port.has_plaintext && !port.tls.is_empty();
        if !is_mixed {
            return Ok(!port.has_plaintext);
        }
        while input.is_empty() {
            self.fill(stream, input).await?;
        }
        Ok(input.filled().first() == Some(&TLS_HANDSHAKE))
    }

    /// Reads more of the connection's first bytes. Fails if the client has closed, or the timer expires.
    async fn fill(&self, stream: &mut TcpStream, input: &mut InBuf) -> Result<(), Reason> {
        let filled = poll_fn(|cx| input.poll_fill(cx, stream, crate::buffers::READ_BUFFER_BYTES));
        match with_timeout(&self.timer, filled).await {
            Some(Ok(read)) if read > 0 => Ok(()),
            Some(_) => Err(Reason::ClientClosed),
            None => Err(Reason::ClientTimeout),
        }
    }
}

/// Logs what a TLS handshake over TCP has selected.
#[cold]
fn log_handshake(client: &Client, established: &tls::TlsConnection) {
    let alpn = established.alpn.map(Alpn::as_str);
    events::tls_completed(
        &client.address,
        &established.listener.id,
        established.server_name.as_deref(),
        alpn,
    );
}

/// Why an HTTP connection must be drained: the client's certificate was revoked, the proxy is draining, or the listener's
/// policy asks for it. `None` if the connection may stay open.
#[cold]
fn drain_cause(worker: &Worker, client: &Client, policy: &ConnectionPolicy) -> Option<Cause> {
    if client.is_revoked() {
        return Some(Cause::CertificateRevoked);
    }
    if worker.draining() {
        return Some(Cause::Drain);
    }
    policy.drain_cause()
}

/// Whether and how a port expects a PROXY protocol header. Its socket options take precedence over `is_required`.
fn proxy_protocol_mode(socket: &SocketOptions, is_required: bool) -> Option<ProxyProtocolMode> {
    match socket.proxy_protocol {
        None if is_required => Some(ProxyProtocolMode::Required),
        mode => mode,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size<A, B, C, D, F: Future>(_: impl FnOnce(A, B, C, D) -> F) -> usize {
        size_of::<F>()
    }

    /// An open connection holds these two futures even while it is idle. `tests/memory.rs` measures the total.
    #[test]
    fn an_idle_connections_futures_are_small() {
        let task = size(serve);
        let http1 = size(http1::serve);
        assert!(task <= 24 && http1 <= 320, "{task} and {http1} bytes");
    }
}
