//! Extends the receive window of an HTTP/3 connection, so that request bodies which are not read leave room for others.
//!
//! All streams share the connection's window. If some endpoints are slow to read their request bodies, those bodies could
//! fill the window and block every other request. quinn does not say how much is unread. So each request with a body
//! makes a *claim* for the most that it could leave unread, and the window is extended to cover all claims. Flow-control
//! credit cannot be taken back (RFC 9000 §4.1), so the extension lasts as long as the connection.
//!
//! The window of a stream grows once, when most of its initial size has been read (`quic/stream_window.rs` explains how).
//! The request's claim then grows with it.

use std::cell::{Cell, RefCell};

use portcullis_http1::{Framing, RequestHead};
use quinn::VarInt;

use super::SharedConnectionState;
use crate::limits::{H3_CONNECTION_WINDOW, H3_GROWN_STREAM_WINDOW, H3_STREAM_GROWTH_THRESHOLD};
use crate::window::WindowExtension;

/// The state of a connection's receive window.
pub(super) struct ReceiveWindow {
    grows_stream_windows: bool,
    /// The sum of all claims, in bytes.
    total_claimed: Cell<usize>,
    /// The bytes beyond the initial window, reserved in the worker's budget. Created when they are first needed.
    extension: RefCell<Option<Box<WindowExtension>>>,
}

/// One request's share of the connection's window, until it is dropped.
pub(super) struct WindowClaim<'w> {
    shared: &'w SharedConnectionState,
    /// The length of the request's body, or `usize::MAX` if that is unknown.
    body_bytes: usize,
    /// The bytes that are claimed.
    bytes: usize,
}

impl ReceiveWindow {
    pub(super) fn new(grows_stream_windows: bool) -> ReceiveWindow {
        ReceiveWindow { grows_stream_windows, total_claimed: Cell::new(0), extension: RefCell::new(None) }
    }

    pub(super) fn is_extended(&self) -> bool {
        self.extension.borrow().as_ref().is_some_and(|extension| extension.size() > 0)
    }

    /// Extends the window, as far as the worker's budget allows, to cover all claims and leave a quarter of its initial
    /// size free for new requests. A window whose size the user has configured is not extended.
    fn cover_claims(&self, shared: &SharedConnectionState) {
        let initial = shared.limits().h3_connection_window_bytes;
        let needed = self.total_claimed.get().saturating_add(initial.0 / 4);
        // quinn tells the client of freed room only once that room amounts to an eighth of the window. So the client can
        // rely on only seven eighths, and the window must be 8/7 of what is needed.
        let wanted = (needed / 7).saturating_mul(8);

        // An initial size other than the default, `H3_CONNECTION_WINDOW`, is one that the user has configured.
        if wanted <= initial.0 || initial != H3_CONNECTION_WINDOW {
            return;
        }

        let mut extension = self.extension.borrow_mut();
        let extension =
            extension.get_or_insert_with(|| Box::new(WindowExtension::new(&shared.worker.window_budget)));
        if wanted - initial.0 > extension.size() {
            extension.resize(wanted - initial.0);
            let size = VarInt::try_from(initial.0 + extension.size()).unwrap_or(VarInt::MAX);
            shared.quic.set_receive_window(size);
        }
    }
}

impl WindowClaim<'_> {
    /// Makes room for the body of a request. `None` if it has no body and is not a tunnel.
    pub(super) fn new<'w>(shared: &'w SharedConnectionState, head: &RequestHead) -> Option<WindowClaim<'w>> {
        let body_bytes = match head.framing() {
            Framing::None if head.upgrade().is_none() => return None,
            Framing::Length(length) => usize::try_from(length).unwrap_or(usize::MAX),
            _ => usize::MAX,
        };

        let mut claim = WindowClaim { shared, body_bytes, bytes: 0 };
        claim.grow_to(shared.limits().h3_window_bytes.0);
        Some(claim)
    }

    /// The most bytes of the request's body that can be waiting in quinn, unread.
    pub(super) fn most_unread_bytes(&self) -> usize {
        self.bytes
    }

    /// Grows the claim when the stream's window grows, which it does once `read_bytes` reaches the threshold.
    pub(super) fn note_read(&mut self, read_bytes: usize) {
        if self.shared.receive_window.grows_stream_windows && read_bytes >= H3_STREAM_GROWTH_THRESHOLD {
            self.grow_to(H3_GROWN_STREAM_WINDOW);
        }
    }

    /// Raises the claim to what a stream with this window can hold of the body.
    fn grow_to(&mut self, stream_window: usize) {
        let bytes = stream_window.min(self.body_bytes);
        if bytes <= self.bytes {
            return;
        }

        let window = &self.shared.receive_window;
        window.total_claimed.set(window.total_claimed.get().saturating_add(bytes - self.bytes));
        self.bytes = bytes;
        window.cover_claims(self.shared);
    }
}

impl Drop for WindowClaim<'_> {
    fn drop(&mut self) {
        let total_claimed = &self.shared.receive_window.total_claimed;
        total_claimed.set(total_claimed.get().saturating_sub(self.bytes));
    }
}
