//! The bounded queue between the threads that log and the thread that writes.
//!
//! Lines are copied into batches, so that a line costs no allocation. The lock is held only for that copy, never
//! during I/O. A busy log wakes its thread once per batch instead of once per line.

use std::sync::mpsc::{Sender, channel};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The size of a batch in bytes, unless it is one longer line.
const BATCH_BYTES: usize = 128 * 1024;
/// The number of empty batches that are kept for reuse.
const SPARE_BATCHES: usize = 2;

/// Lines that are written together.
#[derive(Default)]
pub(super) struct Batch {
    pub(super) bytes: Vec<u8>,
    /// Where each line ends in `bytes`.
    pub(super) ends: Vec<usize>,
}

impl Batch {
    pub(super) fn push(&mut self, line: &[u8]) {
        self.bytes.extend_from_slice(line);
        self.ends.push(self.bytes.len());
    }

    fn lines(&self) -> impl Iterator<Item = &[u8]> {
        let starts = std::iter::once(&0).chain(&self.ends);
        starts.zip(&self.ends).filter_map(|(start, end)| self.bytes.get(*start..*end))
    }

    fn clear(&mut self) {
        self.bytes.clear();
        self.ends.clear();
    }
}

/// What the writing thread has to do next.
pub(super) struct QueuedWork {
    pub(super) batches: Vec<Batch>,
    /// To be acknowledged when the batches are written or dropped.
    pub(super) flushes: Vec<Sender<()>>,
}

pub(super) struct LineQueue {
    state: Mutex<QueueState>,
    changed: Condvar,
    /// In bytes.
    capacity: usize,
}

#[derive(Default)]
struct QueueState {
    full: Vec<Batch>,
    filling: Batch,
    spare: Vec<Batch>,
    flushes: Vec<Sender<()>>,
    /// The memory of the lines that are queued or being written, in bytes.
    cost: usize,
    /// The writing thread waits for a first line.
    is_idle: bool,
    is_closed: bool,
}

impl QueueState {
    /// Whether waiting for more lines would gain nothing, or keep somebody waiting.
    fn is_urgent(&self, capacity: usize) -> bool {
        !self.full.is_empty() || !self.flushes.is_empty() || self.is_closed || self.cost > capacity / 2
    }

    fn finish_batch(&mut self) {
        if !self.filling.ends.is_empty() {
            let next = self.spare.pop().unwrap_or_default();
            self.full.push(std::mem::replace(&mut self.filling, next));
        }
    }
}

impl LineQueue {
    pub(super) fn new(capacity: usize) -> LineQueue {
        LineQueue { state: Mutex::default(), changed: Condvar::new(), capacity }
    }

    fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns false if the line does not fit. An empty queue accepts a line of any length.
    pub(super) fn push(&self, line: &[u8]) -> bool {
        self.push_all(std::iter::once(line)) == 0
    }

    /// Empties a batch into the queue. Returns the number of lines that did not fit.
    pub(super) fn append(&self, batch: &mut Batch) -> u64 {
        if batch.ends.is_empty() {
            return 0;
        }
        let lost = self.push_all(batch.lines());
        batch.clear();
        lost
    }

    fn push_all<'l>(&self, lines: impl Iterator<Item = &'l [u8]>) -> u64 {
        let mut state = self.lock();
        let was_urgent = state.is_urgent(self.capacity);
        let mut lost = 0;
        for line in lines {
            let cost = line.len() + size_of::<usize>();
            if state.cost > 0 && state.cost.saturating_add(cost) > self.capacity {
                lost += 1;
                continue;
            }
            if state.filling.bytes.len() + line.len() > BATCH_BYTES {
                state.finish_batch();
            }
            state.filling.push(line);
            state.cost += cost;
        }
        let wakes = std::mem::take(&mut state.is_idle) || (!was_urgent && state.is_urgent(self.capacity));
        drop(state);
        if wakes {
            self.changed.notify_one();
        }
        lost
    }

    /// Asks for an acknowledgement once the lines queued so far are written or dropped.
    pub(super) fn request_flush(&self, done: Sender<()>) {
        self.lock().flushes.push(done);
        self.changed.notify_one();
    }

    /// Makes [`LineQueue::take`] return, so that its caller can choose another deadline.
    pub(super) fn wake(&self) {
        let (done, _) = channel();
        self.request_flush(done);
    }

    /// Makes [`LineQueue::take`] end once the queue is empty.
    pub(super) fn close(&self) {
        self.lock().is_closed = true;
        self.changed.notify_one();
    }

    /// Collects lines for up to `delay`, or if none came, waits for the first or for the `deadline`. `None` once the
    /// queue is closed and empty.
    pub(super) fn take(&self, delay: Duration, deadline: Option<Instant>) -> Option<QueuedWork> {
        let can_wait = |state: &mut QueueState| !state.is_urgent(self.capacity);
        let collected = self.changed.wait_timeout_while(self.lock(), delay, can_wait);
        let (state, _) = collected.unwrap_or_else(PoisonError::into_inner);
        let is_idle = |state: &mut QueueState| {
            state.is_idle = state.filling.ends.is_empty() && can_wait(state);
            state.is_idle
        };
        let mut state = match deadline {
            Some(deadline) => {
                let timeout = deadline.saturating_duration_since(Instant::now());
                self.changed
                    .wait_timeout_while(state, timeout, is_idle)
                    .unwrap_or_else(PoisonError::into_inner)
                    .0
            }
            None => self.changed.wait_while(state, is_idle).unwrap_or_else(PoisonError::into_inner),
        };
        state.finish_batch();
        let (batches, flushes) = (std::mem::take(&mut state.full), std::mem::take(&mut state.flushes));
        (!batches.is_empty() || !flushes.is_empty() || !state.is_closed)
            .then_some(QueuedWork { batches, flushes })
    }

    /// Frees the capacity that a batch took.
    pub(super) fn release(&self, mut batch: Batch) {
        let cost = batch.bytes.len() + size_of_val(batch.ends.as_slice());
        batch.clear();
        batch.bytes.shrink_to(2 * BATCH_BYTES);
        let mut state = self.lock();
        state.cost -= cost;
        if state.spare.len() < SPARE_BATCHES {
            state.spare.push(batch);
        }
    }

    #[cfg(test)]
    pub(super) fn cost(&self) -> usize {
        self.lock().cost
    }
}
