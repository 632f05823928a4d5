//! Queues the datagrams that a new UDP client sends before the proxy's socket to the endpoint is open.

use std::collections::VecDeque;
use std::rc::Rc;

use crate::overload::{Account, Amount, Permit, Priority};

/// The most memory of one flow's queue, in bytes.
const MAX_QUEUE_BYTES: usize = 1 << 20;
/// The memory of a queued datagram beyond its length, in bytes.
const DATAGRAM_OVERHEAD_BYTES: usize = 64;

/// A queue whose memory is charged to the flow's route, so that overload protection can limit it.
pub(super) struct DatagramQueue {
    datagrams: VecDeque<Box<[u8]>>,
    /// The memory of all datagrams that were ever queued. `pop` does not lower it: the queue lasts so briefly that all of
    /// its memory is released at once, when it is dropped.
    charged_bytes: usize,
    /// The route's permit for `charged_bytes`. `None` if the listener has no route, in which case nothing is queued.
    permit: Option<Permit>,
}

impl DatagramQueue {
    pub(super) fn new(account: Option<&Rc<Account>>) -> DatagramQueue {
        let permit = account.map(|account| Permit::new(account, Priority::Buffered));
        DatagramQueue { datagrams: VecDeque::new(), charged_bytes: 0, permit }
    }

    /// Queues a datagram, and returns whether there was room for it.
    pub(super) fn push(&mut self, datagram: &[u8]) -> bool {
        let Some(permit) = &mut self.permit else { return false };
        let charged_bytes = self.charged_bytes + datagram.len() + DATAGRAM_OVERHEAD_BYTES;
        if charged_bytes > MAX_QUEUE_BYTES || permit.resize(Amount::memory(charged_bytes)).is_err() {
            return false;
        }
        self.charged_bytes = charged_bytes;
        self.datagrams.push_back(datagram.into());
        true
    }

    pub(super) fn pop(&mut self) -> Option<Box<[u8]>> {
        self.datagrams.pop_front()
    }

    pub(super) fn len(&self) -> usize {
        self.datagrams.len()
    }
}
