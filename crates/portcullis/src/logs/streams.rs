//! Standard output and error of a serving process.
//!
//! A write to a pipe blocks if its reader has stalled, and that must not stop a thread that serves traffic. So lines
//! are queued, and a separate thread writes them.

use std::io;
use std::sync::OnceLock;
use std::time::Instant;

use portcullis_inspect::render::Paint;
use portcullis_telemetry::{Destination, LogWriter, escape};

use crate::output;

static STDERR: OnceLock<LogWriter> = OnceLock::new();
static STDOUT: OnceLock<LogWriter> = OnceLock::new();

/// Starts the thread that writes to standard error.
pub(super) fn start() -> io::Result<()> {
    let _ = STDERR.set(LogWriter::process_log(Destination::Stderr)?); // set once, like the subscriber
    Ok(())
}

/// Queues lines of text for standard output. The first call starts the writing thread, and fails if it cannot.
pub(crate) fn print(text: &str) -> io::Result<()> {
    let stdout = match STDOUT.get() {
        Some(stdout) => stdout,
        None => {
            let writer = LogWriter::process_log(Destination::Stdout)?;
            STDOUT.get_or_init(|| writer)
        }
    };
    stdout.write(Paint::stdout().sanitize(text).into_bytes());
    Ok(())
}

/// Writes lines to standard error, after any queued log lines. If the log has not been started, they are written
/// directly.
pub(crate) fn print_error(text: &str) {
    match STDERR.get() {
        Some(stderr) => stderr.write(Paint::stderr().sanitize(text).into_bytes()),
        None => output::print_error(text),
    }
}

/// Waits for the queued lines to be written, for [`LogWriter::FLUSH_TIMEOUT`] at most.
pub(crate) fn flush() {
    let deadline = Instant::now() + LogWriter::FLUSH_TIMEOUT;
    for stream in [STDOUT.get(), STDERR.get()].into_iter().flatten() {
        stream.flush(deadline);
    }
}

/// Queues formatted log events for standard error. Each write is one whole event.
pub(super) enum EventWriter {
    /// Events are text whose fields are escaped already, and are passed on as they are.
    Text,
    /// Events are JSON, in which unsafe characters are escaped here.
    Json,
}

impl io::Write for EventWriter {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let line = match self {
            EventWriter::Text => event.to_vec(),
            EventWriter::Json => escape::json(&String::from_utf8_lossy(event)).into_owned().into_bytes(),
        };
        if let Some(stderr) = STDERR.get() {
            stderr.write(line);
        }
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
