//! Tracks the part of a body that an endpoint picker has been sent and has not returned.
//!
//! The body streams through the picker: we send it, and forward what comes back. If the call ends midway, whatever the picker
//! still has is lost. The body can then continue only if nothing is outstanding, or if we have kept a copy.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::host::Reservation;
use crate::limits::MAX_PICKER_COPY_BYTES;

/// What a chunk of the copy costs besides its data, in bytes.
const CHUNK_OVERHEAD: usize = 64;

pub(super) struct OutstandingBody {
    sent_bytes: usize,
    returned_bytes: usize,
    /// A copy of all that was sent. It is dropped as soon as the picker returns anything. The picker may have rewritten those
    /// bytes, so we could no longer tell where in the copy to continue.
    copy: Option<BodyCopy>,
}

struct BodyCopy {
    chunks: VecDeque<Bytes>,
    reservation: Box<dyn Reservation>,
}

impl OutstandingBody {
    /// A body of which nothing has been sent. A copy is kept only if there is a reservation for it.
    pub(super) fn new(reservation: Option<Box<dyn Reservation>>) -> OutstandingBody {
        let copy = reservation.map(|reservation| BodyCopy { chunks: VecDeque::new(), reservation });
        OutstandingBody { sent_bytes: 0, returned_bytes: 0, copy }
    }

    /// Counts a chunk that was sent to the picker, and adds it to the copy. A copy that does not fit is given up.
    pub(super) fn on_sent(&mut self, data: &Bytes) {
        self.sent_bytes = self.sent_bytes.saturating_add(data.len());
        let Some(copy) = &mut self.copy else { return };
        if self.sent_bytes <= MAX_PICKER_COPY_BYTES && copy.reservation.grow(data.len() + CHUNK_OVERHEAD) {
            copy.chunks.push_back(data.clone());
        } else {
            self.copy = None;
        }
    }

    pub(super) fn on_returned(&mut self, bytes: usize) {
        self.returned_bytes = self.returned_bytes.saturating_add(bytes);
        if bytes > 0 {
            self.copy = None;
        }
    }

    /// Whether the body can continue whole without the picker.
    pub(super) fn is_recoverable(&self) -> bool {
        self.copy.is_some() || self.sent_bytes == self.returned_bytes
    }

    /// Takes the next chunk that the picker has not returned.
    pub(super) fn recover(&mut self) -> Option<Bytes> {
        self.copy.as_mut()?.chunks.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::{self, Budget};

    /// The outcome after sending `abc` and `de`, with this budget for the copy.
    fn recovered(budget: usize, returned: usize) -> Option<Vec<u8>> {
        let mut body = OutstandingBody::new(Some(Box::new(budget::Reservation::new(&Budget::new(budget)))));
        body.on_sent(&Bytes::from("abc"));
        body.on_sent(&Bytes::from("de"));
        body.on_returned(returned);
        body.is_recoverable().then(|| std::iter::from_fn(|| body.recover()).flatten().collect())
    }

    #[test]
    fn a_body_continues_only_if_none_of_it_is_lost() {
        assert_eq!(recovered(1000, 0), Some(b"abcde".to_vec()));
        assert_eq!(recovered(1000, 5), Some(Vec::new()));
        assert_eq!(recovered(1000, 3), None);
        assert_eq!(recovered(1000, 6), None);
        assert_eq!(recovered(CHUNK_OVERHEAD + 3, 0), None);
    }
}
