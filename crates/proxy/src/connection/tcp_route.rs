//! Proxies TCP connections at L4: selects a backend, connects, and relays bytes in both directions.

use std::future::{pending, poll_fn};
use std::sync::Arc;

use super::Connection;
use crate::buffers::InBuf;
use crate::events::Cause;
use crate::l4::select::{self, L4Client};
use crate::reason::Reason;
use crate::stream::Stream;
use crate::tables::L4Listener;
use crate::telemetry::{L4Protocol, SessionRecord};
use crate::tunnel::{self, End};
use crate::upstream::UpstreamStream;

/// Serves a connection of a TCP listener until it closes.
pub(super) async fn serve(
    connection: Connection,
    mut stream: Stream,
    input: InBuf,
    listener: Arc<L4Listener>,
) {
    let Connection { worker, client, address, timer, .. } = &connection;
    let mut record = client.session_record(L4Protocol::Tcp, Arc::clone(&listener.listener));

    let l4_client = L4Client::Tcp { address, is_tls: false };
    let server_name = None; // plain TCP has no SNI
    let cluster = match select::backend(&listener, server_name, worker, l4_client, &mut record) {
        Ok(cluster) => cluster,
        Err(reason) => {
            record.reason = reason;
            connection.log_close("tcp", || Cause::Code(reason));
            return record.end(worker);
        }
    };
    drop(listener); // do not keep the configuration alive for the whole connection

    // Without SNI there is no host for a dynamic resolver backend to dial, hence `None`.
    record.reason = match select::connect(worker, &cluster, None, (client, timer), &mut record).await {
        Ok(endpoint) => relay(&connection, &mut stream, input, endpoint, &mut record, pending()).await,
        Err(reason) => reason,
    };
    connection.log_close("tcp", || Cause::Code(record.reason));
    record.end(worker);
}

/// In mesh mode, relays a client pod's connection to the address that the pod connected to, when the configuration has
/// nothing for that address. No listener is involved, so the connection is counted but gets no access log line.
pub(super) async fn pass_through(connection: Connection, mut stream: Stream, input: InBuf) {
    let Connection { worker, client, timer, .. } = &connection;
    let mut endpoint = match worker.pools.dial_address(client.destination, timer).await {
        Ok(endpoint) => endpoint,
        Err(reason) => {
            stream.reset();
            let (received, sent) = (0, 0);
            return worker.metrics.session(L4Protocol::Tcp, reason, received, sent);
        }
    };

    let idle_timeout = Some((timer, connection.limits().tcp_idle_timeout));
    let upstream = (&mut endpoint, InBuf::new(&worker.buffers));

    // No route is charged for the relay's memory (`None`), and nothing interrupts it (`pending()`).
    let (transferred, end) =
        tunnel::run_until(&worker.tunnels, (&mut stream, input), upstream, idle_timeout, None, pending())
            .await;

    let reason = reset_on_failure(end, &mut stream, endpoint);
    worker.metrics.session(L4Protocol::Tcp, reason, transferred.received, transferred.sent);
}

/// Relays in both directions, and returns why the connection ended. If one side breaks, the other is reset, so that a
/// failure does not look like a clean close.
///
/// Relaying ends early at the connection's maximum duration, or when `revoked` completes. `revoked` completes after a
/// new configuration has stopped accepting the client's certificate. A caller without mTLS passes `pending()`.
pub(super) async fn relay(
    connection: &Connection,
    stream: &mut Stream,
    input: InBuf,
    mut endpoint: UpstreamStream,
    record: &mut SessionRecord,
    revoked: impl Future<Output = Reason>,
) -> Reason {
    let worker = &connection.worker;
    let from_endpoint = InBuf::new(&worker.buffers);
    let idle_timeout = Some((&connection.timer, connection.limits().tcp_idle_timeout));
    let interrupted = async {
        tokio::select! {
            biased;
            () = poll_fn(|cx| connection.policy.poll_expired(cx)) => Reason::MaxDuration,
            reason = revoked => reason,
        }
    };

    let (transferred, end) = tunnel::run_until(
        &worker.tunnels,
        (stream, input),
        (&mut endpoint, from_endpoint),
        idle_timeout,
        record.admission.as_mut(),
        interrupted,
    )
    .await;
    record.received = transferred.received;
    record.sent = transferred.sent;
    let reason = reset_on_failure(end, stream, endpoint);
    if reason == Reason::UpstreamReset {
        record.log_failure(reason, worker);
    }
    reason
}

/// Resets one side if the other has broken, and returns why the connection ended.
fn reset_on_failure(end: End, stream: &mut Stream, endpoint: UpstreamStream) -> Reason {
    match end {
        End::Closed => Reason::Ok,
        End::Idle => Reason::Idle,
        End::Interrupted(reason) => reason,
        End::ClientError => {
            endpoint.reset();
            Reason::ClientClosed
        }
        End::EndpointError => {
            stream.reset();
            Reason::UpstreamReset
        }
    }
}
