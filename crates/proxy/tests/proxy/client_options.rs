//! A listener's client options, which come from a ClientTrafficPolicy.

mod certificates;
mod client_ip;
mod connections;
mod http2;
mod log_conditions;
mod requests;
mod tls;

use std::path::PathBuf;
use std::time::Duration;

use portcullis_model::ClientOptions;
use tempfile::TempDir;

use crate::support::{Backend, Gateway, TestProxy, eventually};

/// A timeout that tests wait for. Every default that it overrides is longer than a test may take.
const SHORT: Duration = Duration::from_millis(100);

/// A proxy with one HTTP listener that has these options, and its backend.
fn start(edit: impl FnOnce(&mut ClientOptions)) -> (TestProxy, Backend) {
    let backend = Backend::named("web");
    (TestProxy::start(&Gateway::to(backend.address).client_options(edit)), backend)
}

/// The head that the backend receives for a request with these header lines.
fn forwarded(running: &TestProxy, backend: &Backend, headers: &str) -> String {
    assert_eq!(running.send(&format!("GET / HTTP/1.1\r\nHost: a\r\n{headers}\r\n")).status, 200);
    backend.head()
}

/// An access log in a temporary folder.
struct LogFile(TempDir);

impl LogFile {
    fn new() -> LogFile {
        LogFile(tempfile::tempdir().unwrap())
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("access.log")
    }

    /// Waits for the line with this index.
    fn line(&self, index: usize) -> String {
        eventually(|| {
            let text = std::fs::read_to_string(self.path()).ok()?;
            text.split_inclusive('\n').nth(index)?.strip_suffix('\n').map(str::to_owned)
        })
    }
}
