//! The response to a request whose head cannot be used, in every HTTP version.

use portcullis_http1::HeadError;

use crate::reason::Reason;

/// The status of the response, and the reason that is logged and counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Rejection {
    pub(super) status: u16,
    pub(super) reason: Reason,
}

impl Rejection {
    pub(super) const MALFORMED: Rejection = Rejection { status: 400, reason: Reason::BadRequest };
    pub(super) const TIMED_OUT: Rejection = Rejection { status: 408, reason: Reason::ClientTimeout };
    pub(super) const TOO_LARGE: Rejection = Rejection { status: 431, reason: Reason::HeadTooLarge };
    /// An extended CONNECT for anything but WebSocket (RFC 9220 §3).
    pub(super) const UNKNOWN_PROTOCOL: Rejection = Rejection { status: 501, reason: Reason::Unsupported };
}

impl From<HeadError> for Rejection {
    fn from(error: HeadError) -> Rejection {
        match error.status() {
            // Any other error keeps the status that the parser has chosen, and is counted as a bad request.
            431 => Rejection::TOO_LARGE,
            status => Rejection { status, reason: Reason::BadRequest },
        }
    }
}
