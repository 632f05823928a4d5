//! The receiving side of flow control (RFC 9113 §5.2, §6.9).
//!
//! *Credit* is what a WINDOW_UPDATE allows the peer to send. It is normally given for data that has been read. An
//! *extension* is credit that is given in advance, beyond the window's size, while unread data fills the window.

/// The size of every window until SETTINGS or WINDOW_UPDATE change it, in bytes.
pub(crate) const DEFAULT_WINDOW: u32 = 65_535;

/// The most credit that is held back, in bytes. A sender cannot use that part of a large window.
const MAX_WITHHELD: i64 = 128 << 10;

/// What a peer has used of a receive window. The window's size is not stored here, because SETTINGS change the size
/// for all streams at once.
#[derive(Debug, Default)]
pub(crate) struct ReceiveWindow {
    /// The bytes that were received, and for which the peer has no new credit yet.
    used: i64,
    /// The part of `used` that was read. Negative while the peer has credit in advance, which reading pays back.
    consumed: i64,
}

impl ReceiveWindow {
    /// Counts a DATA frame. False if the peer had no credit for it.
    pub(crate) fn receive(&mut self, bytes: usize, size: u32) -> bool {
        self.used += bytes as i64;
        bytes == 0 || self.used <= i64::from(size)
    }

    /// Notes that `bytes` were read or dropped, so that the peer can get credit for them.
    pub(crate) fn consume(&mut self, bytes: usize) {
        self.consumed += bytes as i64;
    }

    /// Changes the size of a connection's window, which only WINDOW_UPDATE can do. It shrinks by withholding credit.
    pub(crate) fn resize(&mut self, from: u32, to: u32) {
        // The growth is booked as if that many bytes had been received and read. They then become credit as usual.
        let growth = i64::from(to) - i64::from(from);
        self.used += growth;
        self.consumed += growth;
    }

    /// The bytes that were received and not read.
    pub(crate) fn unread(&self) -> i64 {
        self.used - self.consumed
    }

    /// The current extension: the bytes by which the unread data and the peer's credit together exceed the size.
    pub(crate) fn extension(&self) -> usize {
        usize::try_from(-self.consumed).unwrap_or(0)
    }

    /// The extension that lets the peer send `headroom` bytes besides the unread data. The current extension is kept as
    /// long as the peer can still send half of `headroom`. The result is never less than the current extension.
    #[inline]
    pub(crate) fn wanted_extension(&self, size: u32, headroom: i64) -> usize {
        let remaining_credit = i64::from(size) - self.used;
        if remaining_credit >= headroom / 2 {
            return self.extension();
        }
        usize::try_from(self.unread() + headroom - i64::from(size)).unwrap_or(0)
    }

    /// Raises the extension to `bytes`. Returns the increment of the WINDOW_UPDATE to send, if one is needed.
    pub(crate) fn extend(&mut self, bytes: usize) -> Option<u32> {
        let credit = u32::try_from(self.consumed + bytes as i64).ok().filter(|credit| *credit > 0)?;
        self.used -= i64::from(credit);
        self.consumed -= i64::from(credit);
        Some(credit)
    }

    /// Takes the credit for the data that was read, if a WINDOW_UPDATE is worth sending. That is so once the credit is half
    /// of what the peer may still send, or reaches `MAX_WITHHELD`.
    pub(crate) fn take_due_credit(&mut self, size: u32) -> Option<u32> {
        let remaining_credit = i64::from(size) - self.used;
        let threshold = (remaining_credit / 2).min(MAX_WITHHELD);
        if self.consumed < threshold {
            return None;
        }
        self.take_credit()
    }

    /// Takes the credit for all data that was read, as the increment of a WINDOW_UPDATE. `None` if there is none.
    pub(crate) fn take_credit(&mut self) -> Option<u32> {
        let credit = u32::try_from(self.consumed).ok().filter(|credit| *credit > 0)?;
        self.used -= std::mem::take(&mut self.consumed);
        Some(credit)
    }
}
