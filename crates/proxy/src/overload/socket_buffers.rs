//! Reserves memory for the receive buffers of connections to endpoints, where those count against the limit.
//!
//! The kernel fills them without the proxy. When a stalled backend resumes, all of its connections fill at once, faster
//! than anything can be shed. Like the limit, the reservations are those of the whole process.

use std::sync::atomic::{AtomicUsize, Ordering};

use super::pressure::share;

/// The percentage of the memory limit after which new connections get small buffers.
const DEFAULT_BUFFERS_PERCENT: usize = 25;

/// In bytes.
static RESERVED: AtomicUsize = AtomicUsize::new(0);
static DEFAULT_BUFFERS_BUDGET: AtomicUsize = AtomicUsize::new(usize::MAX);

/// The size of a socket's receive buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReceiveBuffer {
    /// The kernel's, which grows only while the proxy reads.
    Default,
    /// Fixed, and enough for a local network.
    Small,
}

impl ReceiveBuffer {
    /// The largest that there is room for.
    pub(crate) fn affordable() -> ReceiveBuffer {
        if reserved_bytes() < DEFAULT_BUFFERS_BUDGET.load(Ordering::Relaxed) {
            ReceiveBuffer::Default
        } else {
            ReceiveBuffer::Small
        }
    }

    /// What it holds while the proxy does not read. Source: the default of `tcp_rmem` in Linux.
    const fn bytes(self) -> usize {
        match self {
            ReceiveBuffer::Default => 128 << 10,
            ReceiveBuffer::Small => 32 << 10,
        }
    }

    /// The value for `SO_RCVBUF`, which Linux doubles (socket(7)).
    pub(crate) fn socket_option(self) -> Option<usize> {
        (self == ReceiveBuffer::Small).then_some(self.bytes() / 2)
    }
}

/// Reserves memory for a buffer until it is dropped.
#[derive(Debug)]
pub(super) struct BufferReservation(ReceiveBuffer);

impl BufferReservation {
    pub(super) fn new(buffer: ReceiveBuffer) -> BufferReservation {
        RESERVED.fetch_add(buffer.bytes(), Ordering::Relaxed);
        BufferReservation(buffer)
    }
}

impl Drop for BufferReservation {
    fn drop(&mut self) {
        RESERVED.fetch_sub(self.0.bytes(), Ordering::Relaxed);
    }
}

pub(super) fn reserved_bytes() -> usize {
    RESERVED.load(Ordering::Relaxed)
}

/// Sets the memory limit that socket buffers count against, in bytes.
pub(super) fn set_limit(limit: Option<usize>) {
    let budget = limit.map_or(usize::MAX, |limit| share(limit, DEFAULT_BUFFERS_PERCENT));
    DEFAULT_BUFFERS_BUDGET.store(budget, Ordering::Relaxed);
}
