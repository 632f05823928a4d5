//! The task that drives an HTTP/2 connection, detects a dead endpoint and grows the stream window.

use std::future::poll_fn;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use portcullis_http2::Connection;

use super::opening::AwaitedSettings;
use super::{Http2Connection, Settings};
use crate::error::ProxyError;
use crate::events::{self, Cause};
use crate::http2::{Keepalive, Transport, WindowTuner};
use crate::reason::Reason;
use crate::timer::{Timer, with_timeout};
use crate::upstream::cluster::Target;
use crate::upstream::connect;
use crate::upstream::connection::UpstreamStream;
use crate::window::{GrowingWindow, Progress, WindowBudget};

/// How long an endpoint gets to read the last frames of a connection.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// Waits for the endpoint's SETTINGS.
pub(super) async fn await_settings(transport: &mut Transport<UpstreamStream>) -> Result<(), ProxyError> {
    poll_fn(|cx| match transport.poll(cx) {
        Poll::Ready(()) => Poll::Ready(Err(connect::failed(Reason::ConnectFailed))),
        Poll::Pending if transport.connection.has_settings() => Poll::Ready(Ok(())),
        Poll::Pending => Poll::Pending,
    })
    .await
}

/// Drives a connection until it closes, or until it is unreferenced and its last stream has ended.
pub(super) async fn drive(
    mut transport: Transport<UpstreamStream>,
    target: Arc<Target>,
    conn: Weak<Http2Connection>,
    awaited_settings: AwaitedSettings,
    settings: Settings,
    budget: Rc<WindowBudget>,
    timer: Timer,
) {
    let mut keepalive = Keepalive::new(settings.ping, settings.ping_timeout, timer.new_timer());
    let mut tuner = None;
    let mut awaited_settings = Some(awaited_settings);

    // Yields `None` if the connection has finished in order, and otherwise why it is broken.
    let driving = poll_fn(|cx| {
        if transport.poll_receive_in_turns(cx).is_ready() {
            return Poll::Ready(Some(Cause::EndpointClosed));
        }
        if awaited_settings.is_some() && transport.connection.has_settings() {
            drop(awaited_settings.take()); // wakes the requests that wait for them
        }

        let conn = conn.upgrade();
        if let Some(keepalive) = &mut keepalive {
            // The new stream that asks for a PING has woken this task.
            if conn.as_ref().is_some_and(|conn| conn.take_ping_request()) {
                keepalive.ping_now(&transport.connection);
            }
            if keepalive.poll(cx, &transport.connection, settings.pings_when_idle).is_ready() {
                return Poll::Ready(Some(Cause::KeepaliveTimeout));
            }
        }

        if let Some(conn) = conn
            && settings.grows_window
            && conn.downloads.total() > 0
        {
            let tuner = tuner.get_or_insert_with(|| new_tuner(&conn, &settings, &budget, &timer));
            tune_window(cx, tuner, &conn);
        }
        match transport.poll_send(cx) {
            Poll::Ready(Err(_)) => {
                // An endpoint may respond and close without reading the whole request.
                let _ = transport.poll_receive(cx);
                Poll::Ready(Some(Cause::EndpointClosed))
            }
            _ if transport.connection.is_finished() => Poll::Ready(None),
            _ => Poll::Pending,
        }
    });

    let broken_by = driving.await;
    log_close(&target, &transport.connection, broken_by);
    if broken_by.is_none() {
        timer.set(SHUTDOWN_TIMEOUT);
        with_timeout(&timer, poll_fn(|cx| transport.poll_shutdown(cx))).await;
    }
}

/// Logs why a connection has ended. `broken_by` is `None` if it has finished in order.
#[cold]
fn log_close(target: &Target, connection: &Connection, broken_by: Option<Cause>) {
    events::upstream_closed(&target.label, || {
        if connection.error().is_some() {
            Cause::ProtocolError
        } else if connection.has_goaway_after_requests() {
            Cause::Goaway
        } else {
            broken_by.unwrap_or(Cause::Drained)
        }
    });
}

/// The tuner of a connection's stream window. The connection window stays as it is, because it has room for the growth.
fn new_tuner(
    conn: &Http2Connection,
    settings: &Settings,
    budget: &Rc<WindowBudget>,
    timer: &Timer,
) -> Box<WindowTuner> {
    let window =
        GrowingWindow::new(budget, settings.config.stream_window, Progress::now(conn.downloads.total()))
            .reserving_at_most(settings.max_growth);
    Box::new(WindowTuner::new(window, budget.idle_timeout, timer.new_timer()))
}

/// Grows the stream window, and retires the connection once that is idle.
///
/// SETTINGS change the window of every stream. So the growth is reserved for each open one, and the connection is
/// limited to that many from then on.
fn tune_window(cx: &mut Context<'_>, tuner: &mut WindowTuner, conn: &Http2Connection) {
    let streams = conn.streams.get().max(1);
    if let Some(size) = tuner.tune(&conn.connection, &conn.downloads, streams) {
        conn.connection.grow_windows(size, 0);
        conn.limit.set(streams);
    }
    if tuner.is_idle(cx) {
        conn.retired.set(true);
    }
}
