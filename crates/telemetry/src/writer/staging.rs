//! A buffer for each thread in front of the queue, so that the workers of a busy proxy do not take one lock for each line.
//!
//! A log that is not busy passes its lines on at once, and so keeps those of different threads in order.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use super::queue::{Batch, LineQueue};

/// Further threads share the buffers.
const BUFFERS: usize = 64;

/// A buffer is passed on when it has this many bytes.
const BUFFER_BYTES: usize = 8 << 10;

static THREADS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static OWN_BUFFER: usize = THREADS.fetch_add(1, Ordering::Relaxed) % BUFFERS;
}

/// Aligned, so that no two share a cache line.
#[derive(Default)]
#[repr(align(128))]
struct Buffer(Mutex<Batch>);

/// Its methods return the number of lines that found the queue full.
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

    /// While this is set, and once afterwards, somebody must call [`Staging::flush`].
    pub(super) fn set_enabled(&self, is_enabled: bool) {
        self.is_enabled.store(is_enabled, Ordering::Relaxed);
    }

    /// Adds a line to the calling thread's buffer, or to the queue.
    pub(super) fn push(&self, line: &[u8], queue: &LineQueue) -> u64 {
        let Some(buffer) = self.buffers.get(OWN_BUFFER.with(|index| *index)) else { return 1 };
        // Locked before the flag is read, so that no line is left behind after the last flush.
        let mut batch = buffer.0.lock().unwrap_or_else(PoisonError::into_inner);
        if self.is_enabled.load(Ordering::Relaxed) && batch.bytes.len() + line.len() <= BUFFER_BYTES {
            batch.push(line);
            return 0;
        }
        queue.append(&mut batch) + u64::from(!queue.push(line))
    }

    /// Moves the lines of all threads to the queue.
    pub(super) fn flush(&self, queue: &LineQueue) -> u64 {
        let batches =
            self.buffers.iter().map(|buffer| buffer.0.lock().unwrap_or_else(PoisonError::into_inner));
        batches.map(|mut batch| queue.append(&mut batch)).sum()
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
