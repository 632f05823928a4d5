//! The bounded queue between the threads that log and the thread that writes.
//!
//! Lines are copied into batches, so that a line costs no allocation. The lock is held only for that copy, never
//! during I/O. A busy log wakes its thread once per batch instead of once per line.

use std::sync::mpsc::{Sender, channel};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The maximum size of a batch in bytes, unless it is one longer line.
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
        // Each line starts where the previous one ends.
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
    /// The requests for a flush, to be acknowledged once the batches are written or dropped.
    pub(super) flushes: Vec<Sender<()>>,
}

/// A queue of lines with a limit on their memory. Any thread may add lines, and one thread takes them.
pub(super) struct LineQueue {
    state: Mutex<QueueState>,
    changed: Condvar,
    /// The limit on the memory of the queued lines, in bytes.
    capacity: usize,
}

#[derive(Default)]
struct QueueState {
    /// The batches that take no more lines, oldest first.
    full: Vec<Batch>,
    /// The batch that new lines are added to.
    filling: Batch,
    /// Empty batches, kept to reuse their memory.
    spare: Vec<Batch>,
    /// The requests for a flush that the writing thread has yet to take.
    flushes: Vec<Sender<()>>,
    /// The memory of the lines that are queued or being written, in bytes.
    cost: usize,
    /// Whether the writing thread waits for a first line.
    is_idle: bool,
    is_closed: bool,
}

impl QueueState {
    /// Whether the writing thread should stop collecting and take the lines now: a batch is full, a caller waits for a
    /// flush, the log is closing, or the queue is half full and may soon lose lines.
    fn is_urgent(&self, capacity: usize) -> bool {
        !self.full.is_empty() || !self.flushes.is_empty() || self.is_closed || self.cost > capacity / 2
    }

    /// Moves the batch that is being filled to the full ones, unless it is empty.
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

    /// Queues a line. Returns false if the line does not fit. An empty queue accepts a line of any length.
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

    /// Queues the lines that fit, and wakes the writing thread if it should act. Returns the number of the other lines.
    fn push_all<'l>(&self, lines: impl Iterator<Item = &'l [u8]>) -> u64 {
        let mut state = self.lock();
        let was_urgent = state.is_urgent(self.capacity);
        let mut lost = 0;
        for line in lines {
            // A line also takes an entry in its batch's `ends`.
            let cost = line.len() + size_of::<usize>();

            // An empty queue accepts any line. Otherwise a line longer than the capacity could never be logged.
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

        // Waking the thread is costly, so do it only if it sleeps for lack of lines, or the queue has just become urgent.
        let was_idle = std::mem::take(&mut state.is_idle);
        let must_wake = was_idle || (!was_urgent && state.is_urgent(self.capacity));
        drop(state);
        if must_wake {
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
        // A flush whose acknowledgement nobody waits for.
        let (done, _) = channel();
        self.request_flush(done);
    }

    /// Makes [`LineQueue::take`] end once the queue is empty.
    pub(super) fn close(&self) {
        self.lock().is_closed = true;
        self.changed.notify_one();
    }

    /// Takes the queued lines and requests for a flush. `None` once the queue is closed and empty.
    ///
    /// It first collects lines for up to `delay`. If none came, it waits for the first line or for the `deadline`. Both
    /// waits end early when the queue is urgent.
    pub(super) fn take(&self, delay: Duration, deadline: Option<Instant>) -> Option<QueuedWork> {
        let collected =
            self.changed.wait_timeout_while(self.lock(), delay, |state| !state.is_urgent(self.capacity));
        let (state, _) = collected.unwrap_or_else(PoisonError::into_inner);
        let mut state = self.wait_for_first_line(state, deadline);

        state.finish_batch();
        let batches = std::mem::take(&mut state.full);
        let flushes = std::mem::take(&mut state.flushes);
        if state.is_closed && batches.is_empty() && flushes.is_empty() {
            return None;
        }
        Some(QueuedWork { batches, flushes })
    }

    /// Waits until the queue has a line or is urgent, but not past the `deadline`.
    fn wait_for_first_line<'q>(
        &'q self,
        state: MutexGuard<'q, QueueState>,
        deadline: Option<Instant>,
    ) -> MutexGuard<'q, QueueState> {
        // Each check also updates `is_idle`, which tells `push_all` to wake this thread.
        let keep_waiting = |state: &mut QueueState| {
            state.is_idle = state.filling.ends.is_empty() && !state.is_urgent(self.capacity);
            state.is_idle
        };
        let Some(deadline) = deadline else {
            return self.changed.wait_while(state, keep_waiting).unwrap_or_else(PoisonError::into_inner);
        };

        let timeout = deadline.saturating_duration_since(Instant::now());
        let waited = self.changed.wait_timeout_while(state, timeout, keep_waiting);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state
    }

    /// Gives back the share of the queue's capacity that a written batch took. The batch is kept for reuse, unless there
    /// are enough spare ones.
    pub(super) fn release(&self, mut batch: Batch) {
        let cost = batch.bytes.len() + size_of_val(batch.ends.as_slice());
        batch.clear();

        // A very long line may have grown the buffer. Do not keep that much memory in a spare batch.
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
