//! Log destinations, and writing to them without blocking forever.

use std::fmt;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use arc_swap::ArcSwapOption;
use portcullis_io::{Operation, Retry};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, OFlags};
use rustix::io::Errno;
use rustix::pipe::PIPE_BUF;

/// How long an output may stall before the thread checks whether its writer was dropped.
const STALL_POLL_INTERVAL: Timespec = Timespec { tv_sec: 1, tv_nsec: 0 };

/// Where log lines go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
    /// A file, device or FIFO that is appended to.
    File(PathBuf),
}

impl Destination {
    /// The destination for a path; `None` is standard output.
    ///
    /// A path such as `/dev/stdout` selects the stream that the process already has. Opening the path would fail if the
    /// stream is a socket.
    #[must_use]
    pub fn of(path: Option<&Path>) -> Destination {
        let Some(path) = path else { return Destination::Stdout };
        match path.to_str() {
            Some("/dev/stdout" | "/dev/fd/1" | "/proc/self/fd/1") => Destination::Stdout,
            Some("/dev/stderr" | "/dev/fd/2" | "/proc/self/fd/2") => Destination::Stderr,
            _ => Destination::File(path.to_owned()),
        }
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Destination::Stdout => f.write_str("/dev/stdout"),
            Destination::Stderr => f.write_str("/dev/stderr"),
            Destination::File(path) => path.display().fmt(f),
        }
    }
}

/// A destination that is being written to, with its open file and the state of its failures.
pub(super) struct Output {
    destination: Destination,
    /// The file, while it is open.
    file: ArcSwapOption<File>,
    /// Whether the last write went to a regular file.
    is_regular: AtomicBool,
    /// Whether a write failed in the middle of a line.
    is_mid_line: AtomicBool,
    /// Set if the output stalled after its `LogWriter` was dropped. Nothing more is written then, so that the thread can end.
    is_abandoned: AtomicBool,
    /// Reports failures to open the file, and says when to try again.
    opening: Mutex<Retry>,
    /// Reports failures to write. Its retry time is not used, because the next line is simply the next attempt.
    writing: Mutex<Retry>,
}

/// A write that failed.
pub(super) struct WriteError {
    /// The number of bytes that were written before the failure.
    pub(super) written: usize,
    pub(super) error: io::Error,
}

impl Output {
    pub(super) fn new(destination: Destination) -> Output {
        let opening = Mutex::new(Retry::new(Operation::OpenLog, &destination));
        let writing = Mutex::new(Retry::new(Operation::WriteLog, &destination));
        Output {
            destination,
            file: ArcSwapOption::empty(),
            is_regular: AtomicBool::new(false),
            is_mid_line: AtomicBool::new(false),
            is_abandoned: AtomicBool::new(false),
            opening,
            writing,
        }
    }

    /// Like [`Output::try_open`], but a failure is reported and schedules a retry.
    pub(super) fn reopen(&self) -> io::Result<bool> {
        let result = self.try_open();
        lock(&self.opening).record(&result);
        result
    }

    /// When to call [`Output::reopen`] again, if it has failed.
    pub(super) fn retry_due(&self) -> Option<Instant> {
        lock(&self.opening).due()
    }

    /// Opens the file anew. Returns false if the destination is a standard stream. A FIFO without a reader is not an
    /// error: it is opened once it has one.
    pub(super) fn try_open(&self) -> io::Result<bool> {
        let Destination::File(path) = &self.destination else { return Ok(false) };
        match self.open(path) {
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => self.file.store(None),
            Err(error) => return Err(error),
        }
        Ok(true)
    }

    /// Opens the file at `path` for appending, and makes it the current one. Fails with `BrokenPipe` if it is a FIFO
    /// without a reader.
    fn open(&self, path: &Path) -> io::Result<Arc<File>> {
        // `NONBLOCK` keeps the call from waiting for a FIFO's reader: it fails with `ENXIO` instead. `NOCTTY` keeps a
        // terminal from becoming the process's controlling terminal.
        let flags = (OFlags::NONBLOCK | OFlags::NOCTTY).bits().cast_signed();
        let file = match OpenOptions::new().create(true).append(true).custom_flags(flags).open(path) {
            Ok(file) => Arc::new(file),
            Err(error) if Errno::from_io_error(&error) == Some(Errno::NXIO) && is_fifo(path) => {
                return Err(io::Error::new(io::ErrorKind::BrokenPipe, "the FIFO has no reader"));
            }
            Err(error) => return Err(error),
        };
        self.file.store(Some(Arc::clone(&file)));
        Ok(file)
    }

    /// The most bytes to pass to one write. A regular file takes any amount. A write to a pipe is atomic only up to
    /// `PIPE_BUF` bytes, and a longer one could be mixed with another process's output.
    pub(super) fn batch_bytes(&self) -> usize {
        if self.is_regular.load(Ordering::Relaxed) { usize::MAX } else { PIPE_BUF }
    }

    /// Writes whole lines, and waits while the output has no room.
    ///
    /// `closed` is set when the `LogWriter` is dropped. A wait then ends with an error, and all later writes fail at once.
    pub(super) fn write(&self, lines: &[u8], closed: &AtomicBool) -> Result<(), WriteError> {
        if self.is_abandoned.load(Ordering::Relaxed) {
            return Err(WriteError { written: 0, error: Errno::TIMEDOUT.into() });
        }

        let result = self.write_to_destination(lines, closed);
        if let Err(failure) = &result {
            let has_stalled = failure.error.kind() == io::ErrorKind::TimedOut;
            self.is_abandoned.store(has_stalled && closed.load(Ordering::Relaxed), Ordering::Relaxed);
        }
        result
    }

    /// Writes lines to the standard stream or the file. The file is opened first if it is not open.
    fn write_to_destination(&self, lines: &[u8], closed: &AtomicBool) -> Result<(), WriteError> {
        // The locks of the standard streams keep the lines of several writers apart.
        let path = match &self.destination {
            Destination::Stdout => return self.write_to(io::stdout().lock().as_fd(), lines, closed),
            Destination::Stderr => return self.write_to(io::stderr().lock().as_fd(), lines, closed),
            Destination::File(path) => path,
        };

        let file = if let Some(file) = self.file.load_full() {
            file
        } else {
            let opened = self.open(path);
            record_attempt(&self.opening, opened.as_ref().err());
            opened.map_err(|error| WriteError { written: 0, error })?
        };

        let result = self.write_to(file.as_fd(), lines, closed);
        let error = result.as_ref().err().map(|failure| &failure.error);
        record_attempt(&self.writing, error);
        if error.is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe) {
            // The FIFO's reader has gone. The next reader may create a new FIFO at this path, so the next write opens the
            // path again. That reader has not seen any partial line, so there is no line to end.
            self.file.store(None);
            self.is_mid_line.store(false, Ordering::Relaxed);
        }
        result
    }

    /// Writes lines to a descriptor. A line that the previous write left incomplete is ended first.
    fn write_to(&self, fd: BorrowedFd<'_>, lines: &[u8], closed: &AtomicBool) -> Result<(), WriteError> {
        let is_regular =
            rustix::fs::fstat(fd).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_file());
        self.is_regular.store(is_regular, Ordering::Relaxed);
        if self.is_mid_line.load(Ordering::Relaxed) {
            write_all(fd, b"\n", is_regular, closed)?;
        }

        let result = write_all(fd, lines, is_regular, closed);
        let is_mid_line = match &result {
            Ok(()) => false,
            Err(failure) => {
                let written = lines.get(..failure.written).unwrap_or_default();
                written.last().is_some_and(|last| *last != b'\n')
            }
        };
        self.is_mid_line.store(is_mid_line, Ordering::Relaxed);
        result
    }
}

fn is_fifo(path: &Path) -> bool {
    path.metadata().is_ok_and(|metadata| metadata.file_type().is_fifo())
}

fn lock(retry: &Mutex<Retry>) -> MutexGuard<'_, Retry> {
    retry.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Records an attempt that failed with `error`, or succeeded if there is none.
///
/// `BrokenPipe` and `TimedOut` mean that the log's reader is absent or has stalled. That is not a failure of this
/// process, so such an attempt is not recorded.
fn record_attempt(retry: &Mutex<Retry>, error: Option<&io::Error>) {
    match error {
        None => lock(retry).succeeded(),
        Some(error) if matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::TimedOut) => {}
        Some(error) => lock(retry).failed_with(error),
    }
}

/// Writes all bytes. Unless `fd` is a regular file, it waits for room before each write, until `closed` is set.
fn write_all(
    fd: BorrowedFd<'_>,
    bytes: &[u8],
    is_regular: bool,
    closed: &AtomicBool,
) -> Result<(), WriteError> {
    let mut written = 0;
    while let Some(rest) = bytes.get(written..).filter(|rest| !rest.is_empty()) {
        let result =
            if is_regular { rustix::io::write(fd, rest) } else { write_when_ready(fd, rest, closed) };
        match result {
            Ok(0) => return Err(WriteError { written, error: io::ErrorKind::WriteZero.into() }),
            Ok(count) => written += count,
            Err(Errno::INTR | Errno::AGAIN) => {}
            Err(errno) => return Err(WriteError { written, error: errno.into() }),
        }
    }
    Ok(())
}

/// Waits until `fd` has room, and writes at most `PIPE_BUF` bytes, which a pipe that is ready takes without blocking.
/// Fails with `TIMEDOUT` if `closed` is set while there is no room.
///
/// Non-blocking I/O would be simpler. But the standard streams are shared with other processes, which would be affected
/// if we made the streams non-blocking.
fn write_when_ready(fd: BorrowedFd<'_>, bytes: &[u8], closed: &AtomicBool) -> Result<usize, Errno> {
    while poll(&mut [PollFd::new(&fd, PollFlags::OUT)], Some(&STALL_POLL_INTERVAL))? == 0 {
        if closed.load(Ordering::Relaxed) {
            return Err(Errno::TIMEDOUT);
        }
    }
    rustix::io::write(fd, bytes.get(..PIPE_BUF).unwrap_or(bytes))
}
