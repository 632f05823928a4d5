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
    /// The destination for a path; `None` is standard output. Paths of the standard streams are not opened, because
    /// the streams may be sockets.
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

/// A destination in use.
pub(super) struct Output {
    destination: Destination,
    /// The file, while it is open.
    file: ArcSwapOption<File>,
    /// Whether the last write went to a regular file.
    is_regular: AtomicBool,
    /// Whether a write failed in the middle of a line.
    is_mid_line: AtomicBool,
    /// The output stalled after its writer was dropped: nothing more is written.
    is_abandoned: AtomicBool,
    opening: Mutex<Retry>,
    /// Only reports: the next line is the retry.
    writing: Mutex<Retry>,
}

/// A write that failed.
pub(super) struct WriteError {
    /// Bytes that were written before.
    pub(super) written: usize,
    pub(super) error: io::Error,
}

impl Output {
    pub(super) fn new(destination: Destination) -> Output {
        let (is_regular, is_mid_line, is_abandoned) = Default::default();
        let opening = Mutex::new(Retry::new(Operation::OpenLog, &destination));
        let writing = Mutex::new(Retry::new(Operation::WriteLog, &destination));
        Output {
            destination,
            file: ArcSwapOption::empty(),
            is_regular,
            is_mid_line,
            is_abandoned,
            opening,
            writing,
        }
    }

    /// Like [`Output::try_open`], and a failure is to be retried.
    pub(super) fn reopen(&self) -> io::Result<bool> {
        let result = self.try_open();
        lock(&self.opening).record(&result);
        result
    }

    /// When to call [`Output::reopen`] again, if it has failed.
    pub(super) fn retry_due(&self) -> Option<Instant> {
        lock(&self.opening).due()
    }

    /// Opens the file anew. Returns false if there is none. A FIFO without a reader is not an error: it is opened once
    /// it has one.
    pub(super) fn try_open(&self) -> io::Result<bool> {
        let Destination::File(path) = &self.destination else { return Ok(false) };
        match self.open(path) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => self.file.store(None),
            opened => drop(opened?),
        }
        Ok(true)
    }

    fn open(&self, path: &Path) -> io::Result<Arc<File>> {
        let flags = (OFlags::NONBLOCK | OFlags::NOCTTY).bits().cast_signed();
        let file = OpenOptions::new().create(true).append(true).custom_flags(flags).open(path);
        let file = Arc::new(file.map_err(|error| {
            let is_fifo = || path.metadata().is_ok_and(|metadata| metadata.file_type().is_fifo());
            match Errno::from_io_error(&error) {
                Some(Errno::NXIO) if is_fifo() => {
                    io::Error::new(io::ErrorKind::BrokenPipe, "the FIFO has no reader")
                }
                _ => error,
            }
        })?);
        self.file.store(Some(Arc::clone(&file)));
        Ok(file)
    }

    /// The most bytes for one write. Writes to a pipe are atomic only up to `PIPE_BUF`.
    pub(super) fn batch_bytes(&self) -> usize {
        if self.is_regular.load(Ordering::Relaxed) { usize::MAX } else { PIPE_BUF }
    }

    /// Writes lines. Waits while the output has no room, until `closed` is set.
    pub(super) fn write(&self, lines: &[u8], closed: &AtomicBool) -> Result<(), WriteError> {
        if self.is_abandoned.load(Ordering::Relaxed) {
            return Err(WriteError { written: 0, error: Errno::TIMEDOUT.into() });
        }
        self.write_locked(lines, closed).inspect_err(|failure| {
            let has_stalled = failure.error.kind() == io::ErrorKind::TimedOut;
            self.is_abandoned.store(has_stalled && closed.load(Ordering::Relaxed), Ordering::Relaxed);
        })
    }

    fn write_locked(&self, lines: &[u8], closed: &AtomicBool) -> Result<(), WriteError> {
        // The locks keep the lines of several writers apart.
        let path = match &self.destination {
            Destination::Stdout => return self.write_to(io::stdout().lock().as_fd(), lines, closed),
            Destination::Stderr => return self.write_to(io::stderr().lock().as_fd(), lines, closed),
            Destination::File(path) => path,
        };
        let file =
            self.file.load_full().map_or_else(|| record(&self.opening, self.open(path), |error| error), Ok);
        let file = file.map_err(|error| WriteError { written: 0, error })?;
        let written = self.write_to(file.as_fd(), lines, closed);
        record(&self.writing, written, |failure| &failure.error).inspect_err(|failure| {
            if failure.error.kind() == io::ErrorKind::BrokenPipe {
                // The next reader may recreate the FIFO, and has not seen the partial line.
                self.file.store(None);
                self.is_mid_line.store(false, Ordering::Relaxed);
            }
        })
    }

    fn write_to(&self, fd: BorrowedFd<'_>, lines: &[u8], closed: &AtomicBool) -> Result<(), WriteError> {
        let is_regular =
            rustix::fs::fstat(fd).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_file());
        self.is_regular.store(is_regular, Ordering::Relaxed);
        if self.is_mid_line.load(Ordering::Relaxed) {
            write_all(fd, b"\n", is_regular, closed)?;
        }
        let result = write_all(fd, lines, is_regular, closed);
        let written = result.as_ref().err().and_then(|failure| lines.get(..failure.written));
        let is_mid_line = written.and_then(<[u8]>::last).is_some_and(|last| *last != b'\n');
        self.is_mid_line.store(is_mid_line, Ordering::Relaxed);
        result
    }
}

fn lock(retry: &Mutex<Retry>) -> MutexGuard<'_, Retry> {
    retry.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Records an attempt and returns its result. A reader that is absent or has stalled is no failure of ours.
fn record<T, E>(retry: &Mutex<Retry>, result: Result<T, E>, cause: fn(&E) -> &io::Error) -> Result<T, E> {
    match result.as_ref().map_err(cause) {
        Ok(_) => lock(retry).succeeded(),
        Err(error) if matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::TimedOut) => {}
        Err(error) => lock(retry).failed_with(error),
    }
    result
}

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

/// The standard streams are shared with other processes and so cannot be made non-blocking. A pipe that is ready takes
/// `PIPE_BUF` bytes without blocking.
fn write_when_ready(fd: BorrowedFd<'_>, bytes: &[u8], closed: &AtomicBool) -> Result<usize, Errno> {
    while poll(&mut [PollFd::new(&fd, PollFlags::OUT)], Some(&STALL_POLL_INTERVAL))? == 0 {
        if closed.load(Ordering::Relaxed) {
            return Err(Errno::TIMEDOUT);
        }
    }
    rustix::io::write(fd, bytes.get(..PIPE_BUF).unwrap_or(bytes))
}
