//! Grows the send window of an HTTP/3 connection that carries large responses.
//!
//! The send window is how many unacknowledged bytes quinn keeps for a connection. A small window saves memory, but limits
//! the throughput to a distant client. So the window starts small, and grows only when it is what limits the responses.

use std::cell::RefCell;

use quinn::Connection;

use crate::window::{GrowingWindow, Progress};
use crate::worker::Worker;

/// A connection's limit on unacknowledged response bytes. It holds no state until the first large response.
#[derive(Default)]
pub(super) struct SendWindow(RefCell<Option<Box<GrowingWindow>>>);

impl SendWindow {
    /// Measures the connection, and grows the window if it limits the responses.
    #[inline(never)]
    pub(super) fn tune(&self, quic: &Connection, worker: &Worker) {
        let limits = &worker.shared.options.limits;
        if !limits.growing_windows.h3_send {
            return;
        }

        // Progress is measured by what was transmitted, not by what we wrote to quinn. A larger window accepts more writes
        // at once even if the client is no faster, so measuring writes would make every growth look useful.
        let stats = quic.stats();
        let progress = Progress::now(stats.udp_tx.bytes.saturating_sub(stats.path.lost_bytes));

        let initial = limits.h3_send_bytes.0;
        let mut window = self.0.borrow_mut();
        let window = window
            .get_or_insert_with(|| Box::new(GrowingWindow::new(&worker.window_budget, initial, progress)));
        let independent_buffers = 1; // all streams share the send window, so its growth is reserved once
        window.update(progress, stats.path.min_rtt, independent_buffers, |size| {
            quic.set_send_window(size as u64);
            true // the new size is in effect
        });
    }

    /// The window's current size, in bytes.
    pub(super) fn size(&self, worker: &Worker) -> usize {
        self.0.borrow().as_ref().map_or(worker.shared.options.limits.h3_send_bytes.0, |window| window.size())
    }

    /// Restores the initial size, if the window has grown. Returns the grown window, which holds its memory in the
    /// worker's budget. The caller must keep it for as long as quinn may still hold that much unacknowledged data.
    pub(super) fn reset(&self, quic: &Connection, worker: &Worker) -> Option<Box<GrowingWindow>> {
        let window = self.0.take().filter(|window| window.has_grown())?;
        quic.set_send_window(worker.shared.options.limits.h3_send_bytes.0 as u64);
        Some(window)
    }
}
