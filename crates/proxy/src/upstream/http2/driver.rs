//! The task that drives an HTTP/2 connection, detects a dead endpoint and grows the stream window.

use std::future::poll_fn;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll};

use bytes::Bytes;
use h2::client::Connection;
use h2::{Ping, PingPong};

use super::{Http2Connection, Settings};
use crate::error::ProxyError;
use crate::http2::{Keepalive, Pinger, WindowTuner, setting};
use crate::reason::Reason;
use crate::timer::Timer;
use crate::upstream::connect;
use crate::upstream::connection::UpstreamStream;
use crate::window::{GrowingWindow, Progress, WindowBudget};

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
    mut pinger: Pinger,
    conn: Weak<Http2Connection>,
    settings: Settings,
    budget: Rc<WindowBudget>,
    timer: Timer,
) {
    let mut keepalive = Keepalive::new(settings.ping, settings.ping_timeout, timer.new_timer());
    let mut tuner = None;
    let silent_for = || conn.upgrade().and_then(|conn| conn.silent_for(settings.pings_when_idle));
    poll_fn(|cx| {
        if Pin::new(&mut connection).poll(cx).is_ready() {
            return Poll::Ready(());
        }
        let conn = conn.upgrade();
        if let Some(keepalive) = &mut keepalive {
            // The new stream that asks for it has woken this task.
            if conn.as_ref().is_some_and(|conn| conn.take_ping_request()) {
                keepalive.ping_now(&mut pinger);
            }
            if keepalive.poll(cx, &mut pinger, silent_for).is_ready() {
                return Poll::Ready(());
            }
        }
        if let Some(conn) = conn.filter(|conn| conn.downloads.total() > 0 && settings.grows_window) {
            let tuner = tuner.get_or_insert_with(|| new_tuner(&conn, &settings, &budget, &timer));
            tune_window(cx, tuner, &mut pinger, &mut connection, &conn);
        }
        Poll::Pending
    })
    .await;
    if let Some(conn) = conn.upgrade() {
        conn.retired.set(true);
    }
}

/// The connection window stays as it is. Growth takes at most half of it, so that slow clients cannot use it up and
/// block the others.
fn new_tuner(
    conn: &Http2Connection,
    settings: &Settings,
    budget: &Rc<WindowBudget>,
    timer: &Timer,
) -> Box<WindowTuner> {
    let window = GrowingWindow::new(budget, settings.window as usize, Progress::now(conn.downloads.total()))
        .reserving_at_most(settings.connection_window as usize / 2);
    Box::new(WindowTuner::new(window, budget.idle_timeout, timer.new_timer()))
}

/// Grows the stream window, and retires the connection once that is idle.
///
/// SETTINGS change the window of every stream. So the growth is reserved for each open one, and the connection is
/// limited to that many from then on.
fn tune_window(
    cx: &mut Context<'_>,
    tuner: &mut WindowTuner,
    pinger: &mut Pinger,
    connection: &mut Connection<UpstreamStream, Bytes>,
    conn: &Http2Connection,
) {
    let streams = conn.streams.get().max(1);
    tuner.tune(cx, pinger, &conn.downloads, streams, |size| {
        let is_queued = connection.set_initial_window_size(setting(size)).is_ok();
        if is_queued {
            conn.limit.set(streams);
        }
        is_queued
    });
    if tuner.is_idle(cx) {
        conn.retired.set(true);
    }
}
