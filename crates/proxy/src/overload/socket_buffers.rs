//! The receive buffers of connections to endpoints.
//!
//! The kernel fills them without the proxy, and all at once when a stalled backend resumes. So where they count against
//! the memory limit, a request's permit covers the whole buffer from the start.

/// The size of a socket's receive buffer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ReceiveBuffer {
    /// The kernel's, which grows only while the proxy reads.
    #[default]
    Default,
    /// Fixed, and enough for a local network.
    Small,
}

impl ReceiveBuffer {
    /// What it holds while the proxy does not read. Source: the default of `tcp_rmem` in Linux.
    pub(super) const fn bytes(self) -> usize {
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
