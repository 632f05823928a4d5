//! The task of one HTTP/2 connection to an endpoint. It moves the connection's bytes, detects a dead endpoint with PINGs,
//! and grows the receive window of streams when large responses need that.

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

/// Drives a connection until it closes. `conn` is weak, because dropping the last `Http2Connection` is what starts a
/// graceful shutdown. The task then runs until the last stream has ended.
pub(super) async fn drive(
    mut transport: Transport<UpstreamStream>,
    target: Arc<Target>,
    conn: Weak<Http2Connection>,
    awaited_settings: AwaitedSettings,
    settings: Settings,
    budget: Rc<WindowBudget>,
    timer: Timer,
) {
    let mut keepalive = Keepalive::new(settings.ping_interval, settings.ping_timeout, timer.new_timer());
    let mut tuner = None;
    let mut awaited_settings = Some(awaited_settings);

    // Yields `None` if the connection has finished cleanly, and otherwise why it is broken.
    let driving = poll_fn(|cx| {
        if transport.poll_receive_in_turns(cx).is_ready() {
            return Poll::Ready(Some(Cause::EndpointClosed));
        }
        if awaited_settings.is_some() && transport.connection.has_settings() {
            drop(awaited_settings.take()); // wakes the requests that wait for the endpoint's SETTINGS
        }

        let conn = conn.upgrade();
        if let Some(keepalive) = &mut keepalive {
            // A new stream on a long-silent connection asks for a PING. No extra wakeup is needed for that, because
            // sending the stream's head has woken this task.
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
                // An endpoint may respond and close without reading the whole request. The write then fails, but the
                // response may still be in the socket, so we read once more.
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

/// Logs why a connection has ended. `broken_by` is `None` if it has finished cleanly.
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

/// The tuner of a connection's stream window. The connection window need not grow with it, because it was sized with room
/// for `max_growth` from the start.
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

/// Grows the stream window if that would speed up the responses. Once the grown window is no longer used, retires the
/// connection: a window cannot shrink, so only closing returns its memory to the budget.
///
/// A new window size applies to every stream of the connection. So memory for the growth is reserved once for each open
/// stream, and from then on the connection is limited to that many streams.
fn tune_window(cx: &mut Context<'_>, tuner: &mut WindowTuner, conn: &Http2Connection) {
    let streams = conn.streams.get().max(1);
    if let Some(size) = tuner.tune(&conn.connection, &conn.downloads, streams) {
        let unchanged_connection_window = 0;
        conn.connection.grow_windows(size, unchanged_connection_window);
        conn.own_max_streams.set(streams);
    }
    if tuner.is_idle(cx) {
        conn.retired.set(true);
    }
}
