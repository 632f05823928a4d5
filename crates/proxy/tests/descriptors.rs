//! Behaviour and logging when file descriptors run out. A separate test binary, because it lowers the process's
//! limit.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

#[path = "holder/holder.rs"]
mod holder;

use std::fs::File;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use portcullis_proxy::{InheritedFds, Proxy, ProxyOptions};
use portcullis_testkit::eventually;
use rustix::process::{Resource, Rlimit, setrlimit};

use holder::Holder;

/// Descriptors of the proxy's process.
const LIMIT: u64 = 256;

/// Connections that the holder opens while the proxy can accept none.
const CONNECTIONS: usize = 20;

/// What was logged.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl Log {
    /// Captures the log of all threads from now on.
    fn start() -> Log {
        let log = Log::default();
        let writer = log.clone();
        tracing_subscriber::fmt().with_writer(move || writer.clone()).with_ansi(false).init();
        log
    }

    fn lines_with(&self, text: &str) -> usize {
        String::from_utf8_lossy(&self.0.lock().unwrap()).lines().filter(|line| line.contains(text)).count()
    }
}

/// Processor time of this process, in clock ticks of 10 ms.
fn ticks(stat: &File) -> u64 {
    let mut text = [0; 1024];
    let read = stat.read_at(&mut text, 0).unwrap();
    let (_, fields) = std::str::from_utf8(&text[..read]).unwrap().rsplit_once(") ").unwrap();
    // `utime` and `stime` in proc_pid_stat(5).
    fields.split(' ').skip(11).take(2).map(|field| field.parse::<u64>().unwrap()).sum()
}

#[test]
fn accepting_pauses_without_descriptors_and_then_resumes() {
    let mut holder = Holder::start(); // started first, so that it keeps the higher limit
    let stat = File::open("/proc/self/stat").unwrap(); // opened while descriptors are still available
    setrlimit(Resource::Nofile, Rlimit { current: Some(LIMIT / 2), maximum: Some(LIMIT) }).unwrap();
    let log = Log::start();
    let mut options = ProxyOptions { workers: 1, ..ProxyOptions::default() };
    options.limits.accept_pause = Duration::from_millis(20);
    let (proxy, reports) = Proxy::start(options, InheritedFds::default()).unwrap();
    proxy.apply(&holder::model());
    let address = reports.recv_timeout(Duration::from_secs(10)).unwrap().result.unwrap();
    // Connections cannot take the last descriptors, but something else in the process can.
    let files: Vec<File> = std::iter::from_fn(|| stat.try_clone().ok()).collect();
    assert!(files.len() as u64 > LIMIT / 2, "the soft limit was not raised");
    holder.open(address, CONNECTIONS, "silent");
    eventually(|| (log.lines_with("accepting is paused") > 0).then_some(()));
    let (before, since) = (ticks(&stat), Instant::now());
    std::thread::sleep(Duration::from_millis(500)); // checks that the proxy stays idle
    let busy = Duration::from_millis(10 * (ticks(&stat) - before));
    assert!(busy < since.elapsed() / 4, "spins: {busy:?}");
    let logged = || (log.lines_with("accepting is paused"), log.lines_with("accepting has resumed"));
    assert_eq!(logged(), (1, 0), "one line for all pauses");
    drop(files);
    holder.close();
    let mut client = eventually(|| TcpStream::connect(address));
    client.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    client.write_all(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n").unwrap();
    let mut status = [0; 12];
    client.read_exact(&mut status).unwrap();
    assert_eq!(&status, b"HTTP/1.1 404");
    eventually(|| logged() == (1, 1)); // logged only after the condition has lasted a while
}
