//! What happens when a peer exceeds its limit on resets or control frames.
//!
//! If the connection has open streams, it is not closed at once. It *drains*: it takes no more streams, and the open ones
//! finish. Their requests may already have been processed, so if we cut them off, the client would have to fail them or
//! send them twice. The connection does fail at once if the peer goes far beyond its limit on control frames, or leaves
//! too many replies unread.

use std::time::Instant;

use super::State;
use crate::error::{ConnectionError, ExceededLimit};

/// The most replies that wait for a peer that does not read them (CVE-2019-9512, CVE-2019-9515).
const MAX_UNSENT_REPLIES: usize = 10_000;

impl State {
    /// Counts a stream that is reset for the peer's violation of the protocol.
    pub(crate) fn count_violation(&mut self, now: Instant) -> Result<(), ConnectionError> {
        self.resets.count_violation(now);
        self.check_resets()
    }

    /// Drains or fails the connection if the peer has exceeded the limit on resets.
    pub(super) fn check_resets(&mut self) -> Result<(), ConnectionError> {
        if !self.resets.is_exceeded() {
            return Ok(());
        }
        self.on_exceeded(ExceededLimit::Resets, ConnectionError::TooManyResets)
    }

    /// Counts a frame that advances no request, unless the peer has earned a free one. Above the limit the connection
    /// drains, and if the peer goes on far beyond it, the connection fails.
    pub(super) fn count_control_frame(&mut self) -> Result<(), ConnectionError> {
        if self.output.free_control_frames > 0 {
            self.output.free_control_frames -= 1;
            return Ok(());
        }

        self.control_frames.count(self.last_received);
        if self.control_frames.is_exceeded() {
            self.on_exceeded(ExceededLimit::ControlFrames, ConnectionError::ExcessiveLoad)?;
        }
        if self.control_frames.is_far_exceeded() {
            return Err(ConnectionError::ExcessiveLoad);
        }
        Ok(())
    }

    /// Fails the connection if the peer keeps causing replies without reading them.
    pub(super) fn check_unsent_replies(&mut self) -> Result<(), ConnectionError> {
        if self.output.replies <= MAX_UNSENT_REPLIES {
            return Ok(());
        }
        self.exceeded_limit.get_or_insert(ExceededLimit::ControlFrames);
        Err(ConnectionError::ExcessiveLoad)
    }

    /// Drains the connection, or returns the error if it has no open stream.
    ///
    /// The GOAWAY of a drain says NO_ERROR. If it had an error code, Node.js would fail all of its streams, and Chromium
    /// would not resend the requests in flight.
    #[cold]
    fn on_exceeded(&mut self, limit: ExceededLimit, error: ConnectionError) -> Result<(), ConnectionError> {
        self.exceeded_limit.get_or_insert(limit);
        if self.open_streams == 0 {
            return Err(error);
        }
        self.error.get_or_insert(error);
        self.drain();
        Ok(())
    }

    /// Returns `error`, after recording the exceeded limit if a header block was too large.
    #[cold]
    pub(super) fn on_block_error(&mut self, error: ConnectionError) -> ConnectionError {
        if error == ConnectionError::ExcessiveLoad {
            self.exceeded_limit.get_or_insert(ExceededLimit::HeaderBlock);
        }
        error
    }
}
