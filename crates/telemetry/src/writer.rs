//! [`LogWriter`]: a bounded queue of log lines and the thread that writes them.
//!
//! A slow disk or a blocked pipe must not stall requests, so logging never waits for I/O. If the queue is full, lines
//! are dropped and counted instead.
//!
//! While an access log is busy, its lines are first *staged*: each thread collects them in a buffer of its own, so that
//! the threads do not contend for the queue's lock. The *process log* is Portcullis's own log, of warnings and the like.

mod destination;
mod losses;
mod queue;
mod staging;
#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::channel;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use portcullis_io::{Operation, Retry};

pub use self::destination::Destination;
use self::destination::Output;
use self::losses::Losses;
use self::queue::{Batch, LineQueue};
use self::staging::Staging;

/// How long a busy access log collects lines before it writes them. A line after a pause is written at once.
const ACCESS_LOG_DELAY: Duration = Duration::from_millis(20);

/// An access log is busy if its thread finds this many lines at once. At one round per `ACCESS_LOG_DELAY`, that is
/// 5,000 lines a second.
const BUSY_LINES: usize = 100;

const THREAD_NAME: &str = "log-writer";

thread_local! {
    /// The buffer in which this thread formats its lines.
    static LINE: Cell<String> = const { Cell::new(String::new()) };
}

/// The number of lost lines of the process log. There is one such log, however many proxies the process runs.
static PROCESS_LOG_LOST: LazyLock<Arc<AtomicU64>> = LazyLock::new(Arc::default);

/// Writes log lines on a thread of its own. Lines that find the queue full, or cannot be written, are dropped, counted
/// and reported in the process's log.
pub struct LogWriter {
    shared: Arc<WriterState>,
}

/// What the logging threads share with the thread that writes.
struct WriterState {
    output: Output,
    losses: Losses,
    queue: LineQueue,
    staging: Staging,
    /// Set when the `LogWriter` is dropped, so that the thread stops waiting for a stalled output.
    closed: AtomicBool,
}

impl LogWriter {
    /// The queue size of the process log, in bytes: roughly ten thousand lines.
    pub const PROCESS_LOG_BYTES: usize = 4 << 20;

    /// How long an exiting process waits for its queued lines to be written.
    pub const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

    /// A writer for the process's own log. Its lost lines are counted in the metric `portcullis_log_lost_total`.
    ///
    /// Fails if the thread cannot be started.
    pub fn process_log(destination: Destination) -> io::Result<LogWriter> {
        let losses = Losses::for_process_log(&destination, &PROCESS_LOG_LOST);
        LogWriter::start(Output::new(destination), losses, LogWriter::PROCESS_LOG_BYTES, Duration::ZERO)
    }

    /// A writer for an access log at `path`, or on standard output without one. It queues at most `capacity` bytes, and
    /// adds the number of lines that it loses to `lost`. The file is not opened here, but by `reopen` or when the first
    /// line is written.
    ///
    /// Fails if the thread cannot be started.
    pub fn access_log(path: Option<&Path>, capacity: usize, lost: &Arc<AtomicU64>) -> io::Result<LogWriter> {
        let destination = Destination::of(path);
        let losses = Losses::for_access_log(&destination, lost);
        LogWriter::start(Output::new(destination), losses, capacity, ACCESS_LOG_DELAY)
    }

    /// Like [`LogWriter::access_log`], but cannot fail, since a process that is already serving should carry on. If the
    /// thread cannot be started, lines are queued until [`portcullis_io::retry_thread_starts`] has started it.
    #[must_use]
    pub fn retried_access_log(path: &Path, capacity: usize, lost: &Arc<AtomicU64>) -> LogWriter {
        let destination = Destination::of(Some(path));
        let losses = Losses::for_access_log(&destination, lost);
        let retry = Retry::new(Operation::StartLogWriter, &destination);
        let shared = WriterState::new(Output::new(destination), losses, capacity);
        let thread_state = Arc::clone(&shared);
        portcullis_io::start_thread(THREAD_NAME, retry, move || thread_state.write_queued(ACCESS_LOG_DELAY));
        LogWriter { shared }
    }

    /// Starts the thread, which collects lines for up to `delay` before it writes them.
    fn start(output: Output, losses: Losses, capacity: usize, delay: Duration) -> io::Result<LogWriter> {
        let shared = WriterState::new(output, losses, capacity);
        let thread_state = Arc::clone(&shared);
        std::thread::Builder::new()
            .name(THREAD_NAME.into())
            .spawn(move || thread_state.write_queued(delay))?;
        Ok(LogWriter { shared })
    }

    /// Queues a line, which must end in a line break. An empty queue accepts a line of any length.
    #[expect(clippy::needless_pass_by_value, reason = "a released signature")]
    pub fn write(&self, line: Vec<u8>) {
        self.push(&line);
    }

    /// Queues a copy of the line, and counts the lines that find the queue full.
    fn push(&self, line: &[u8]) {
        let lost = self.shared.staging.push(line, &self.shared.queue);
        self.shared.count_lost(lost);
    }

    /// Like [`LogWriter::write`], for a line that `format` writes into an empty, reused buffer.
    pub(crate) fn write_with(&self, format: impl FnOnce(&mut String)) {
        let mut line = LINE.take();
        format(&mut line);
        self.push(line.as_bytes());
        line.clear();
        LINE.set(line);
    }

    /// Waits until the lines queued so far are written, but not past the deadline.
    pub fn flush(&self, deadline: Instant) {
        let (done, done_receiver) = channel();
        self.shared.flush_staged();
        self.shared.queue.request_flush(done);
        let _ = done_receiver.recv_timeout(deadline.saturating_duration_since(Instant::now()));
    }

    /// Reopens the file after rotation. Returns false for a standard stream. On error the previous file stays in
    /// use, until a retry succeeds.
    pub fn reopen(&self) -> io::Result<bool> {
        let result = self.shared.output.reopen();
        if result.is_err() {
            // The writing thread does the retry. It may be asleep without a deadline, so wake it to pick up the retry's time.
            self.shared.queue.wake();
        }
        result
    }

    /// Opens the file, without a retry if that fails. Returns false for a standard stream.
    pub(crate) fn open_once(&self) -> io::Result<bool> {
        self.shared.output.try_open()
    }
}

impl Drop for LogWriter {
    fn drop(&mut self) {
        self.shared.flush_staged();
        self.shared.closed.store(true, Ordering::Relaxed);
        self.shared.queue.close();
    }
}

/// The number of lines of the process's own log that were lost so far.
pub(crate) fn process_log_lost() -> u64 {
    PROCESS_LOG_LOST.load(Ordering::Relaxed)
}

impl WriterState {
    fn new(output: Output, losses: Losses, capacity: usize) -> Arc<WriterState> {
        Arc::new(WriterState {
            output,
            losses,
            queue: LineQueue::new(capacity),
            staging: Staging::new(),
            closed: AtomicBool::new(false),
        })
    }

    /// Counts lines that were lost because the queue was full.
    fn count_lost(&self, lines: u64) {
        if lines > 0 {
            self.losses.add(lines, None);
        }
    }

    /// Moves the lines in the threads' staging buffers to the queue.
    fn flush_staged(&self) {
        self.count_lost(self.staging.flush(&self.queue));
    }

    /// The thread's loop: writes what is queued, until the writer is dropped. It collects lines for up to `delay`.
    fn write_queued(&self, delay: Duration) {
        let mut was_busy = false;
        loop {
            // Normally this thread sleeps until a line is queued or a retry is due. But a busy log stages its lines, and
            // staged lines wake nobody. So after a busy round the deadline is now, and `take` returns after `delay`.
            let deadline = if was_busy { Some(Instant::now()) } else { self.output.retry_due() };
            let Some(work) = self.queue.take(delay, deadline) else { return };

            // Stage lines only while the log is busy. A log without a `delay`, which is the process log, never counts as
            // busy. If staging was on during this round, move the staged lines to the queue, so that the next round
            // writes them.
            let line_count: usize = work.batches.iter().map(|batch| batch.ends.len()).sum();
            let is_busy = line_count >= BUSY_LINES && !delay.is_zero();
            self.staging.set_enabled(is_busy);
            if was_busy {
                self.flush_staged();
            }
            was_busy = is_busy;

            if self.output.retry_due().is_some_and(|due| due <= Instant::now()) {
                let _ = self.output.reopen(); // it reports its own failure
            }
            for batch in work.batches {
                self.write_batch(&batch);
                self.queue.release(batch);
            }
            for done in work.flushes {
                let _ = done.send(()); // its deadline may have passed
            }
            self.losses.report_after_recovery();
        }
    }

    /// Writes a batch in pieces. Each piece has as many whole lines as the output can take in one atomic write, so that
    /// they are not mixed with another writer's. Lines that a failed write leaves incomplete are counted as lost.
    fn write_batch(&self, batch: &Batch) {
        // `start` and the `ends` are offsets in `batch.bytes`.
        let mut start = 0;
        let mut unwritten_ends = batch.ends.as_slice();
        loop {
            // A line that is too long for one piece is written alone.
            let fitting_lines =
                unwritten_ends.partition_point(|end| end - start <= self.output.batch_bytes());

            // The split fails when no lines are left, which ends the loop.
            let Some((piece_ends, later_ends)) = unwritten_ends.split_at_checked(fitting_lines.max(1)) else {
                return;
            };
            let Some(&piece_end) = piece_ends.last() else { return };

            let piece = batch.bytes.get(start..piece_end).unwrap_or_default();
            match self.output.write(piece, &self.closed) {
                Ok(()) => self.losses.note_success(),
                Err(failure) => {
                    let lost_lines = piece_ends.iter().filter(|end| **end - start > failure.written).count();
                    self.losses.add(lost_lines as u64, Some(&failure.error));
                }
            }

            start = piece_end;
            unwritten_ends = later_ends;
        }
    }
}
