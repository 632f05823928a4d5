//! [`LogWriter`]: a bounded queue of log lines and the thread that writes them. Logging never blocks.

mod destination;
mod losses;
#[cfg(test)]
mod tests;

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

pub use self::destination::Destination;
use self::destination::Output;
use self::losses::Losses;

/// The memory cost of a queued line in addition to its bytes: its slot in the channel and the allocator's rounding.
const LINE_OVERHEAD: usize = 64;

/// Lost lines of the process log. There is one such log, however many proxies the process runs.
static PROCESS_LOG_LOST: LazyLock<Arc<AtomicU64>> = LazyLock::new(Arc::default);

/// Writes log lines on a thread of its own. Lines that find the queue full, or cannot be written, are dropped, counted
/// and reported in the process's log.
pub struct LogWriter {
    shared: Arc<WriterState>,
    queue: Sender<Message>,
    /// In bytes.
    capacity: usize,
}

struct WriterState {
    output: Output,
    losses: Losses,
    /// The cost of the lines that are queued or being written, in bytes.
    queued: AtomicUsize,
    /// The writer was dropped, so the thread stops waiting for a stalled output.
    closed: AtomicBool,
}

enum Message {
    Line(Vec<u8>),
    /// Acknowledged when all lines before it are written or dropped.
    Flush(Sender<()>),
}

impl LogWriter {
    /// The queue size of the process log, in bytes: roughly ten thousand lines.
    pub const PROCESS_LOG_BYTES: usize = 4 << 20;

    /// How long an exiting process waits for its queued lines to be written.
    pub const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

    /// A writer for the process's own log. Its losses are `portcullis_log_lost_total`.
    ///
    /// Fails if the thread cannot be started.
    pub fn process_log(destination: Destination) -> io::Result<LogWriter> {
        let losses = Losses::for_process_log(&destination, &PROCESS_LOG_LOST);
        LogWriter::start(Output::new(destination), losses, LogWriter::PROCESS_LOG_BYTES)
    }

    /// A writer for an access log, which queues at most `capacity` bytes and adds its losses to `lost`. A file is
    /// opened by `reopen`, or else for the first line.
    ///
    /// Fails if the thread cannot be started.
    pub fn access_log(path: Option<&Path>, capacity: usize, lost: &Arc<AtomicU64>) -> io::Result<LogWriter> {
        let destination = Destination::of(path);
        let losses = Losses::for_access_log(&destination, lost);
        LogWriter::start(Output::new(destination), losses, capacity)
    }

    fn start(output: Output, losses: Losses, capacity: usize) -> io::Result<LogWriter> {
        let shared = Arc::new(WriterState {
            output,
            losses,
            queued: AtomicUsize::new(0),
            closed: AtomicBool::new(false),
        });
        let (queue, messages) = channel();
        let thread = Arc::clone(&shared);
        std::thread::Builder::new()
            .name("log-writer".into())
            .spawn(move || thread.write_queued(&messages))?;
        Ok(LogWriter { shared, queue, capacity })
    }

    /// Queues a line, which must end in a line break. An empty queue accepts a line of any length.
    pub fn write(&self, line: Vec<u8>) {
        let cost = cost(&line);
        let before = self.shared.queued.fetch_add(cost, Ordering::Relaxed);
        let has_capacity = before == 0 || before.saturating_add(cost) <= self.capacity;
        if !has_capacity || self.queue.send(Message::Line(line)).is_err() {
            self.shared.queued.fetch_sub(cost, Ordering::Relaxed);
            self.shared.losses.add(1, None);
        }
    }

    /// Waits until the lines queued so far are written, but not past the deadline.
    pub fn flush(&self, deadline: Instant) {
        let (done, is_done) = channel();
        if self.queue.send(Message::Flush(done)).is_ok() {
            let _ = is_done.recv_timeout(deadline.saturating_duration_since(Instant::now()));
        }
    }

    /// Reopens the file after rotation. Returns false for a standard stream. On error the previous file stays in
    /// use.
    pub fn reopen(&self) -> io::Result<bool> {
        self.shared.output.reopen()
    }
}

impl Drop for LogWriter {
    fn drop(&mut self) {
        self.shared.closed.store(true, Ordering::Relaxed);
    }
}

/// Lines of the process's own log that were lost so far.
pub(crate) fn process_log_lost() -> u64 {
    PROCESS_LOG_LOST.load(Ordering::Relaxed)
}

fn cost(line: &Vec<u8>) -> usize {
    line.capacity() + LINE_OVERHEAD
}

/// Lines that are written together.
#[derive(Default)]
struct Batch {
    bytes: Vec<u8>,
    /// Where each line ends in `bytes`.
    ends: Vec<usize>,
    cost: usize,
}

impl WriterState {
    /// Writes what is queued, until the writer is dropped.
    fn write_queued(&self, messages: &Receiver<Message>) {
        let mut batch = Batch::default();
        while let Ok(first) = messages.recv() {
            for message in std::iter::once(first).chain(messages.try_iter()) {
                match message {
                    Message::Line(line) => {
                        if batch.bytes.len() + line.len() > self.output.batch_bytes() {
                            self.write(&mut batch);
                        }
                        batch.bytes.extend_from_slice(&line);
                        batch.ends.push(batch.bytes.len());
                        batch.cost += cost(&line);
                    }
                    Message::Flush(done) => {
                        self.write(&mut batch);
                        let _ = done.send(()); // its deadline may have passed
                    }
                }
            }
            self.write(&mut batch);
            batch.bytes.shrink_to(self.output.batch_bytes());
            self.losses.report_after_recovery();
        }
    }

    fn write(&self, batch: &mut Batch) {
        if batch.ends.is_empty() {
            return;
        }
        let written = self.output.write(&batch.bytes, &self.closed);
        self.queued.fetch_sub(std::mem::take(&mut batch.cost), Ordering::Relaxed);
        match written {
            Ok(()) => self.losses.note_success(),
            Err(failure) => {
                let lost = batch.ends.iter().filter(|end| **end > failure.written).count();
                self.losses.add(lost as u64, Some(&failure.error));
            }
        }
        batch.bytes.clear();
        batch.ends.clear();
    }
}
