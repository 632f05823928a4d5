//! Extends the receive window of an HTTP/3 connection, so that request bodies which are not read leave room for others.
//!
//! quinn does not say how much is unread, so the window covers what the open requests could hold. Credit cannot be
//! taken back (RFC 9000 §4.1), so the extension lasts as long as the connection.

use std::cell::{Cell, RefCell};

use portcullis_http1::{Framing, RequestHead};
use quinn::VarInt;

use super::SharedConnectionState;
use crate::limits::H3_CONNECTION_WINDOW;
use crate::window::WindowExtension;

/// The state of a connection's receive window.
#[derive(Default)]
pub(super) struct ReceiveWindow {
    /// The bytes that the open requests could hold unread.
    claimed: Cell<usize>,
    extension: RefCell<Option<Box<WindowExtension>>>,
}

/// One request's part of the window, until it is dropped.
pub(super) struct WindowClaim<'w> {
    window: &'w ReceiveWindow,
    bytes: usize,
}

impl ReceiveWindow {
    pub(super) fn is_extended(&self) -> bool {
        self.extension.borrow().as_ref().is_some_and(|extension| extension.size() > 0)
    }

    /// Extends the window to what is claimed and a quarter of its initial size, as far as the budget allows.
    fn cover_claims(&self, shared: &SharedConnectionState) {
        let initial = shared.limits().h3_connection_window_bytes;
        // quinn holds back credit until it is an eighth of the window.
        let wanted = (self.claimed.get().saturating_add(initial.0 / 4) / 7).saturating_mul(8);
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

/// How much of a request's body quinn may hold. `None` if it has none.
pub(super) fn most_unread_bytes(shared: &SharedConnectionState, head: &RequestHead) -> Option<usize> {
    let stream_window = shared.limits().h3_window_bytes.0;
    match head.framing() {
        Framing::None if head.upgrade().is_none() => None,
        Framing::Length(length) => Some(stream_window.min(usize::try_from(length).unwrap_or(usize::MAX))),
        _ => Some(stream_window),
    }
}

impl WindowClaim<'_> {
    /// Makes room for the body of a request, if it has one.
    pub(super) fn new<'w>(shared: &'w SharedConnectionState, head: &RequestHead) -> Option<WindowClaim<'w>> {
        let bytes = most_unread_bytes(shared, head)?;
        let window = &shared.receive_window;
        window.claimed.set(window.claimed.get().saturating_add(bytes));
        window.cover_claims(shared);
        Some(WindowClaim { window, bytes })
    }
}

impl Drop for WindowClaim<'_> {
    fn drop(&mut self) {
        self.window.claimed.set(self.window.claimed.get().saturating_sub(self.bytes));
    }
}
