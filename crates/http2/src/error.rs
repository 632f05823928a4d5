//! Errors of streams and connections (RFC 9113 §5.4).

/// The error code of a RST_STREAM or GOAWAY frame (RFC 9113 §7). A peer may send any value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErrorCode(pub u32);

#[allow(missing_docs, reason = "each is the code of that name")]
impl ErrorCode {
    pub const NO_ERROR: ErrorCode = ErrorCode(0x0);
    pub const PROTOCOL_ERROR: ErrorCode = ErrorCode(0x1);
    pub const INTERNAL_ERROR: ErrorCode = ErrorCode(0x2);
    pub const FLOW_CONTROL_ERROR: ErrorCode = ErrorCode(0x3);
    pub const STREAM_CLOSED: ErrorCode = ErrorCode(0x5);
    pub const FRAME_SIZE_ERROR: ErrorCode = ErrorCode(0x6);
    pub const REFUSED_STREAM: ErrorCode = ErrorCode(0x7);
    pub const CANCEL: ErrorCode = ErrorCode(0x8);
    pub const COMPRESSION_ERROR: ErrorCode = ErrorCode(0x9);
    pub const ENHANCE_YOUR_CALM: ErrorCode = ErrorCode(0xb);
}

/// Why a stream cannot continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StreamError {
    /// The peer sent RST_STREAM.
    #[error("the peer reset the stream with error code {}", .0.0)]
    Reset(ErrorCode),
    /// The peer's GOAWAY names a lower stream as the last one that it processes. The request was therefore not processed,
    /// and can be sent again (RFC 9113 §8.7).
    #[error("the peer is closing the connection, and has not processed the request")]
    Unprocessed,
    /// The peer violated the protocol on this stream, which was reset for that.
    #[error("the peer sent a malformed message")]
    Malformed,
    /// The connection ended with a [`ConnectionError`].
    #[error("the peer violated the protocol")]
    ConnectionFailed,
    /// The transport closed, or this end has ended the stream.
    #[error("the connection or the stream is closed")]
    Closed,
}

/// Why a connection was ended with a GOAWAY.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectionError {
    /// The peer violated the protocol.
    #[error("protocol violation with error code {}", .0.0)]
    Protocol(ErrorCode),
    /// The peer exceeded [`Config::max_resets`](crate::Config::max_resets).
    #[error("too many reset streams")]
    TooManyResets,
    /// The peer sent too many control frames, or a header block that is far too large.
    #[error("excessive load")]
    ExcessiveLoad,
}

/// The limit for which a connection is ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExceededLimit {
    /// [`Config::max_resets`](crate::Config::max_resets).
    Resets,
    /// The peer has exceeded [`Config::max_control_frames`](crate::Config::max_control_frames), or has left too many
    /// replies to its control frames unread.
    ControlFrames,
    /// A header block is far larger than [`Config::max_header_list`](crate::Config::max_header_list).
    HeaderBlock,
}

impl ConnectionError {
    pub(crate) const PROTOCOL: ConnectionError = ConnectionError::Protocol(ErrorCode::PROTOCOL_ERROR);
    pub(crate) const FRAME_SIZE: ConnectionError = ConnectionError::Protocol(ErrorCode::FRAME_SIZE_ERROR);
    pub(crate) const FLOW_CONTROL: ConnectionError = ConnectionError::Protocol(ErrorCode::FLOW_CONTROL_ERROR);
    pub(crate) const COMPRESSION: ConnectionError = ConnectionError::Protocol(ErrorCode::COMPRESSION_ERROR);

    /// The error code to send in the GOAWAY.
    pub(crate) fn code(self) -> ErrorCode {
        match self {
            ConnectionError::Protocol(code) => code,
            ConnectionError::TooManyResets | ConnectionError::ExcessiveLoad => ErrorCode::ENHANCE_YOUR_CALM,
        }
    }
}
