//! Staging: a buffer for each thread in front of the queue, so that the workers of a busy proxy do not all take the
//! queue's lock for each line.
//!
//! Staging can reorder the lines of different threads. So it is on only while the log is busy. Otherwise lines go to
//! the queue at once, and stay in order.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use super::queue::{Batch, LineQueue};

/// The number of buffers. If there are more threads, they share the buffers.
const BUFFERS: usize = 64;

/// A buffer's lines are passed on to the queue when the next line would take it beyond this many bytes.
const BUFFER_BYTES: usize = 8 << 10;

/// The number of threads that have been given a buffer.
static THREADS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    /// The index of this thread's buffer.
    static OWN_BUFFER: usize = THREADS.fetch_add(1, Ordering::Relaxed) % BUFFERS;
}

/// One thread's staged lines. It is aligned, so that no two buffers share a cache line.
#[derive(Default)]
#[repr(align(128))]
struct Buffer(Mutex<Batch>);

/// The staging buffers of one log.
pub(super) struct Staging {
    buffers: Box<[Buffer]>,
    is_enabled: AtomicBool,
}

impl Staging {
    pub(super) fn new() -> Staging {
        Staging {
            buffers: (0..BUFFERS).map(|_| Buffer::default()).collect(),
            is_enabled: AtomicBool::new(false),
        }
    }

    /// Turns staging on or off.
    ///
    /// Lines may stay in the buffers until [`Staging::flush`] is called. So the caller must flush regularly while staging
    /// is on, and once more after turning it off.
    pub(super) fn set_enabled(&self, is_enabled: bool) {
        self.is_enabled.store(is_enabled, Ordering::Relaxed);
    }

    /// Adds a line to the calling thread's buffer. If staging is off or the buffer is full, the buffer's lines and then
    /// this one go to the queue. Returns the number of lines that found the queue full.
    pub(super) fn push(&self, line: &[u8], queue: &LineQueue) -> u64 {
        // The index is always in range. If it were not, the line would count as lost.
        let Some(buffer) = self.buffers.get(OWN_BUFFER.with(|index| *index)) else { return 1 };
        // Lock the buffer before reading the flag. Otherwise staging could be turned off and the last flush could run
        // between the two, and this line would be left behind in the buffer.
        let mut batch = buffer.0.lock().unwrap_or_else(PoisonError::into_inner);
        if self.is_enabled.load(Ordering::Relaxed) && batch.bytes.len() + line.len() <= BUFFER_BYTES {
            batch.push(line);
            return 0;
        }

        let lost_staged = queue.append(&mut batch);
        let is_queued = queue.push(line);
        lost_staged + u64::from(!is_queued)
    }

    /// Moves the lines of all threads to the queue. Returns the number of lines that found the queue full.
    pub(super) fn flush(&self, queue: &LineQueue) -> u64 {
        let mut lost = 0;
        for buffer in &self.buffers {
            let mut batch = buffer.0.lock().unwrap_or_else(PoisonError::into_inner);
            lost += queue.append(&mut batch);
        }
        lost
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    fn queued(queue: &LineQueue) -> Vec<u8> {
        let work = queue.take(Duration::ZERO, Some(Instant::now())).unwrap();
        work.batches.into_iter().flat_map(|batch| batch.bytes).collect()
    }

    #[test]
    fn lines_wait_only_while_it_is_enabled_and_keep_their_order() {
        let queue = LineQueue::new(1 << 20);
        let staging = Staging::new();
        staging.push(b"1", &queue);
        staging.set_enabled(true);
        staging.push(b"2", &queue);
        assert_eq!(queued(&queue), b"1");
        staging.flush(&queue);
        staging.push(b"3", &queue);
        assert_eq!(queued(&queue), b"2");
        staging.set_enabled(false);
        staging.push(b"4", &queue);
        assert_eq!(queued(&queue), b"34");
    }

    #[test]
    fn each_line_that_finds_the_queue_full_is_counted() {
        let queue = LineQueue::new(3500);
        let staging = Staging::new();
        staging.set_enabled(true);
        let lost: u64 = (0..20).map(|_| staging.push(&[b'x'; 1000], &queue)).sum();
        assert_eq!(lost + staging.flush(&queue), 17);
        assert_eq!(queued(&queue).len(), 3000);
    }
}
