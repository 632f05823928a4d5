//! A client that continuously checks, over one connection, which backend a host is routed to.

use std::{
    io::{self, Read, Write},
    net::{SocketAddrV4, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use tokio::sync::mpsc;

/// The request timeout.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The pause between two requests, which adds to the measured times. Without it the client, proxy and backend would
/// keep one core busy, and the benchmark would measure contention for the other.
const PAUSE: Duration = Duration::from_micros(500);

/// The result of one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Observation {
    /// The one-byte body that identifies the backend.
    Letter(u8),
    /// Another response, or an error.
    Wrong(String),
}

/// A result that differs from the previous one.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) observation: Observation,
    pub(super) at: Instant,
}

/// The client. It stops when dropped.
#[derive(Debug)]
pub(super) struct Probe {
    should_stop: Arc<AtomicBool>,
    completed: Arc<AtomicU64>,
    failed: Arc<AtomicU64>,
    thread: Option<JoinHandle<()>>,
    pub(super) changes: mpsc::UnboundedReceiver<Change>,
}

impl Probe {
    pub(super) fn start(address: SocketAddrV4, host: &str) -> Self {
        let (sender, changes) = mpsc::unbounded_channel();
        let (should_stop, completed) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let mut client = ProbeClient {
            address,
            request: format!("GET / HTTP/1.1\r\nhost: {host}\r\n\r\n").into_bytes(),
            connection: None,
        };
        let (stop_flag, counter) = (Arc::clone(&should_stop), Arc::clone(&completed));
        let failed = Arc::new(AtomicU64::new(0));
        let failure_counter = Arc::clone(&failed);
        let thread = thread::spawn(move || {
            let mut last = None;
            while !stop_flag.load(Ordering::Relaxed) {
                let observation = client.send().unwrap_or_else(|error| Observation::Wrong(error.to_string()));
                counter.fetch_add(1, Ordering::Relaxed);
                if matches!(observation, Observation::Wrong(_)) {
                    failure_counter.fetch_add(1, Ordering::Relaxed);
                }
                if last.as_ref() != Some(&observation) {
                    last = Some(observation.clone());
                    // The receiver is gone once the measurement has ended.
                    let _ = sender.send(Change { observation, at: Instant::now() });
                }
                thread::sleep(PAUSE);
            }
        });
        Self { should_stop, completed, failed, thread: Some(thread), changes }
    }

    /// The number of requests completed.
    pub(super) fn completed(&self) -> u64 {
        self.completed.load(Ordering::Relaxed)
    }

    /// The number of them that no backend responded to.
    pub(super) fn failed(&self) -> u64 {
        self.failed.load(Ordering::Relaxed)
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        self.should_stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            // It does not panic.
            let _ = thread.join();
        }
    }
}

struct ProbeClient {
    address: SocketAddrV4,
    request: Vec<u8>,
    connection: Option<TcpStream>,
}

impl ProbeClient {
    fn send(&mut self) -> io::Result<Observation> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect()?,
        };
        connection.write_all(&self.request)?;
        let (mut response, mut buffer) = (Vec::new(), [0; 4096]);
        loop {
            let read = connection.read(&mut buffer)?;
            response.extend_from_slice(buffer.get(..read).unwrap_or_default());
            match response.as_slice() {
                _ if read == 0 => return Ok(Observation::Wrong("the connection ended".to_owned())),
                received if !received.starts_with(b"HTTP/1.1 200 ") => {
                    let line = received.split(|byte| *byte == b'\r').next().unwrap_or_default();
                    return Ok(Observation::Wrong(String::from_utf8_lossy(line).into_owned()));
                }
                [head @ .., letter] if head.ends_with(b"\r\n\r\n") => {
                    let observation = Observation::Letter(*letter);
                    self.connection = Some(connection);
                    return Ok(observation);
                }
                _ => {}
            }
        }
    }

    fn connect(&self) -> io::Result<TcpStream> {
        let connection = TcpStream::connect_timeout(&self.address.into(), TIMEOUT)?;
        connection.set_nodelay(true)?;
        connection.set_read_timeout(Some(TIMEOUT))?;
        Ok(connection)
    }
}
