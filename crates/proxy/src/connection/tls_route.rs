//! Serves the listeners of protocol TLS, whose TLSRoutes select a backend by the client's server name (SNI).
//!
//! The connection is relayed at L4. In passthrough mode the encrypted bytes are relayed as they are. Otherwise the proxy
//! terminates TLS, and relays the decrypted bytes.

use std::future::{pending, poll_fn};
use std::rc::Rc;
use std::sync::Arc;

use portcullis_model::ListenerProtocol;
use tokio::net::TcpStream;

use super::tcp_route::relay;
use super::{Connection, log_handshake};
use crate::buffers::InBuf;
use crate::events::Cause;
use crate::l4::select::L4Client;
use crate::l4::{ClientHello, ClientHelloReader, select};
use crate::reason::Reason;
use crate::stream::{PrefixedStream, Stream};
use crate::tables::L4Listener;
use crate::telemetry::{L4Protocol, SessionRecord};
use crate::timer::with_timeout;
use crate::tls;
use crate::view::ConfigSnapshot;

/// Waits for the ClientHello. Returns its server name, and the reader that has parsed it, for its other fields. The bytes
/// stay in `input`, because the TLS handshake or the backend still needs them.
pub(super) async fn read_hello(
    connection: &Connection,
    stream: &mut TcpStream,
    input: &mut InBuf,
) -> Result<(Option<String>, ClientHelloReader), Reason> {
    let limit = connection.worker.shared.options.limits.client_hello_bytes.0;
    let mut reader = ClientHelloReader::default();
    loop {
        match reader.read(input.filled()) {
            Ok(ClientHello::Whole(name)) => return Ok((name, reader)),
            Ok(ClientHello::Part) if input.filled().len() < limit => {}
            _ => return Err(Reason::TlsHandshake),
        }

        match with_timeout(&connection.timer, poll_fn(|cx| input.poll_fill(cx, stream, limit))).await {
            Some(Ok(read)) if read > 0 => {}
            Some(_) => return Err(Reason::ClientClosed),
            None => return Err(Reason::ClientTimeout),
        }
    }
}

/// The L4 listener that a server name selected.
pub(super) struct SniMatch {
    pub(super) listener: Arc<L4Listener>,
    pub(super) server_name: Option<String>,
}

/// Serves a TLS connection until it closes. If no route matches, it is closed without an alert, so that a scanner
/// learns nothing.
pub(super) async fn serve(
    connection: Connection,
    config: Rc<ConfigSnapshot>,
    stream: TcpStream,
    input: InBuf,
    sni_match: SniMatch,
) {
    let SniMatch { listener, server_name } = sni_match;
    let client = &connection.client;

    let mut record = client.session_record(L4Protocol::Tls, Arc::clone(&listener.listener));

    let forwarding =
        forward(&connection, config, stream, input, listener, server_name.as_deref(), &mut record);
    record.reason = forwarding.await.unwrap_or_else(|reason| reason);
    record.server_name = server_name;
    connection.log_close("tls", || Cause::Code(record.reason));
    record.end(&connection.worker);
}

/// Selects a backend, terminates TLS unless the listener passes it through, connects, and relays.
///
/// `Ok` holds the reason why relaying ended, and `Err` the reason why it never started.
async fn forward(
    connection: &Connection,
    config: Rc<ConfigSnapshot>,
    stream: TcpStream,
    mut input: InBuf,
    listener: Arc<L4Listener>,
    server_name: Option<&str>,
    record: &mut SessionRecord,
) -> Result<Reason, Reason> {
    let Connection { worker, timer, .. } = connection;
    let terminates_tls = !matches!(listener.listener.protocol, ListenerProtocol::TlsPassthrough(_));

    // Selecting a backend also charges its route for the client's connection. `is_tls` adds the memory of a TLS session,
    // which the proxy holds only if it terminates TLS.
    let client = L4Client::Tcp { address: &connection.address, is_tls: terminates_tls };
    let cluster = select::backend(&listener, server_name, worker, client, record)?;

    let (mut stream, client_auth) = if terminates_tls {
        let port = config.port(&connection.address).ok_or(Reason::NoListener)?;

        // The server name has already selected a listener of this configuration, so there is no unknown name to count.
        let on_unknown_name = |_: &str| {};
        let mut handshake = Box::pin(tls::accept(
            &port.table,
            &port.tls,
            PrefixedStream::new(input.take(), stream),
            on_unknown_name,
            |name, outcome| connection.count_handshake(name, outcome),
        ));

        // The worker's scheduler for handshakes (`turns`) makes them all share one time slice, so that they do not hold
        // up its requests.
        let accepting = worker.turns.handshake(handshake.as_mut());
        let established = with_timeout(timer, accepting).await.unwrap_or(Err(Reason::ClientTimeout))?;
        worker.metrics.tls_handshakes.add(1);
        log_handshake(&connection.client, &established);
        (Stream::Tls(established.stream), established.client_auth)
    } else {
        (Stream::Plaintext(stream), None)
    };

    drop((config, listener)); // do not keep the configuration alive for the whole connection

    // A backend that is a dynamic resolver has no fixed endpoints: we dial the host that the client has named in SNI. Only
    // passthrough supports that, so only passthrough hands the server name on.
    let requested_host = if terminates_tls { None } else { server_name };
    let endpoint =
        select::connect(worker, &cluster, requested_host, (&connection.client, timer), record).await?;

    let revoked = async {
        match &client_auth {
            Some(client_auth) => worker.client_revoked(client_auth, &connection.address).await,
            None => pending().await,
        }
        Reason::ClientCertificate
    };
    Ok(relay(connection, &mut stream, input, endpoint, record, revoked).await)
}
