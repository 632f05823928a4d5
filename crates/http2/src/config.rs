//! The settings and limits of a connection.

/// Which end of a connection this is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The end that opens streams.
    Client,
    /// The end that accepts streams.
    Server,
}

/// The settings and limits of a connection. Sizes are in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// The most concurrent streams that a server accepts, or that a client opens before it knows the server's limit.
    pub max_streams: usize,
    /// How much of each body the peer may send ahead of its reader.
    pub stream_window: usize,
    /// How much the peer may send ahead of the readers of all streams together.
    pub connection_window: usize,
    /// The largest header list that is decoded, with 32 extra bytes for each field (RFC 9113 §6.5.2).
    pub max_header_list: usize,
    /// The limit on output that waits to be written to the transport. Once more than this is waiting, each stream may add
    /// only one more frame. The stream must then wait until half of the output has been written.
    pub send_buffer: usize,
    /// The most 1xx responses to one request.
    pub max_interim_responses: usize,
    /// The most streams in ten seconds that the peer may cancel early, or make this end reset by violating the protocol.
    /// See [`ResetLimit`](crate::ResetLimit).
    pub max_resets: usize,
    /// The most frames in ten seconds that the peer may send without advancing any request, such as PING frames. Each
    /// DATA or HEADERS frame that this end has sent allows the peer one more such frame, which is not counted.
    pub max_control_frames: usize,
    /// Whether a malformed message closes the whole connection, and not only its stream.
    pub closes_on_malformed_message: bool,
}

impl Default for Config {
    /// Suits a client, which does not limit how often its server resets streams or sends PING frames.
    fn default() -> Config {
        Config {
            max_streams: 100,
            stream_window: 256 << 10,
            connection_window: 1 << 20,
            max_header_list: 64 << 10,
            send_buffer: 64 << 10,
            max_interim_responses: 16,
            max_resets: usize::MAX,
            max_control_frames: usize::MAX,
            closes_on_malformed_message: false,
        }
    }
}

impl Config {
    /// The largest header block that is buffered, and the largest header list that it may decode to.
    ///
    /// All streams share one HPACK table, so a block must be decoded to its end for the connection to stay usable. A
    /// header list that exceeds `max_header_list` but not this size is therefore still decoded, and fails only its own
    /// request. A header list above this size fails the connection.
    pub(crate) fn max_header_block(&self) -> usize {
        self.max_header_list.saturating_mul(2).max(128 << 10)
    }
}
