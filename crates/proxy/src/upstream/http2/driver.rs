//! The task that drives an HTTP/2 connection and detects a dead endpoint.

use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Weak;
use std::task::Poll;

use bytes::Bytes;
use h2::client::Connection;
use h2::{Ping, PingPong};

use super::{Http2Connection, Settings};
use crate::error::ProxyError;
use crate::http2::Keepalive;
use crate::reason::Reason;
use crate::timer::Timer;
use crate::upstream::connect;
use crate::upstream::connection::UpstreamStream;

/// Waits for the endpoint's SETTINGS, which precede its reply to a PING.
pub(super) async fn await_settings(
    connection: &mut Connection<UpstreamStream, Bytes>,
    pings: &mut PingPong,
) -> Result<(), ProxyError> {
    let failed = || connect::failed(Reason::ConnectFailed);
    pings.send_ping(Ping::opaque()).map_err(|_| failed())?;
    poll_fn(|cx| {
        if Pin::new(&mut *connection).poll(cx).is_ready() {
            return Poll::Ready(Err(failed()));
        }
        pings.poll_pong(cx).map(|pong| pong.map(drop).map_err(|_| failed()))
    })
    .await
}

/// Drives a connection until it closes, or until it is unreferenced and its last stream has ended.
pub(super) async fn drive(
    mut connection: Connection<UpstreamStream, Bytes>,
    pings: Option<PingPong>,
    conn: Weak<Http2Connection>,
    settings: Settings,
    timer: Timer,
) {
    let mut keepalive = Keepalive::new(pings, settings.ping, settings.ping_timeout, timer);
    let silent_for = || conn.upgrade().and_then(|conn| conn.silent_for(settings.pings_when_idle));
    poll_fn(|cx| {
        if Pin::new(&mut connection).poll(cx).is_ready() {
            return Poll::Ready(());
        }
        let Some(keepalive) = &mut keepalive else { return Poll::Pending };
        // The new stream that asks for it has woken this task.
        if conn.upgrade().is_some_and(|conn| conn.take_ping_request()) {
            keepalive.ping_now();
        }
        keepalive.poll(cx, silent_for)
    })
    .await;
    if let Some(conn) = conn.upgrade() {
        conn.broken.set(true);
    }
}
