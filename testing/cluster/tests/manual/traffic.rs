//! Clients that repeat requests and note every unexpected response.

use std::{
    io::{self, Read, Write},
    net::{SocketAddr, TcpStream},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use portcullis_testkit::wait_for;

const TIMEOUT: Duration = Duration::from_secs(10);

/// The pause between a client's requests, which leaves processor time for the cluster.
const PAUSE: Duration = Duration::from_millis(20);

/// How many more requests each client makes before a step counts as passed.
const REQUESTS_AFTER_STEP: usize = 50;

/// A request to port 80, and the status that it must get.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    address: SocketAddr,
    host: &'static str,
    path: &'static str,
    status: u16,
}

impl Request {
    pub(crate) fn new(address: &str, host: &'static str, path: &'static str, status: u16) -> Self {
        Self { address: SocketAddr::new(address.parse().unwrap(), 80), host, path, status }
    }

    /// Sends it on a new connection. The error describes what happened instead of the expected status.
    pub(crate) fn check(&self) -> Result<(), String> {
        match self.send() {
            Ok(response) if response.starts_with(&format!("HTTP/1.1 {} ", self.status)) => Ok(()),
            other => Err(format!("{self:?}: {other:?}")),
        }
    }

    fn send(&self) -> io::Result<String> {
        let mut stream = TcpStream::connect_timeout(&self.address, TIMEOUT)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let head = format!("GET {} HTTP/1.1\r\nHost: {}\r\nConnection: close\r\n\r\n", self.path, self.host);
        stream.write_all(head.as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        Ok(response)
    }
}

/// What one client has seen.
#[derive(Default)]
struct Outcomes {
    requests: usize,
    failures: Vec<String>,
}

/// One client for each request. They stop when it is dropped.
pub(crate) struct Traffic {
    should_stop: Arc<AtomicBool>,
    clients: Vec<(JoinHandle<()>, Arc<Mutex<Outcomes>>)>,
}

impl Traffic {
    /// Starts the clients in the calling thread's network namespace.
    pub(crate) fn start(requests: Vec<Request>) -> Self {
        let should_stop = Arc::new(AtomicBool::new(false));
        let start = |request: Request| {
            let outcomes = Arc::new(Mutex::new(Outcomes::default()));
            let shared = (Arc::clone(&outcomes), Arc::clone(&should_stop));
            (thread::spawn(move || repeat(&request, &shared.0, &shared.1)), outcomes)
        };
        let clients = requests.into_iter().map(start).collect();
        Self { should_stop, clients }
    }

    /// Lets each client make some more requests, and asserts that none has ever failed.
    pub(crate) fn assert_no_failure(&self, step: &str) {
        let counts: Vec<usize> =
            self.clients.iter().map(|(_, outcomes)| outcomes.lock().unwrap().requests).collect();
        for ((_, outcomes), count) in self.clients.iter().zip(&counts) {
            wait_for("the client goes on", || {
                let outcomes = outcomes.lock().unwrap();
                outcomes.requests >= count + REQUESTS_AFTER_STEP || !outcomes.failures.is_empty()
            });
            let failures = outcomes.lock().unwrap().failures.clone();
            assert_eq!(failures, [""; 0], "after {step}");
        }
        eprintln!("after {step}: none of {} requests has failed", counts.iter().sum::<usize>());
    }
}

impl Drop for Traffic {
    fn drop(&mut self) {
        self.should_stop.store(true, Ordering::Relaxed);
        self.clients.drain(..).for_each(|(client, _)| client.join().unwrap());
    }
}

fn repeat(request: &Request, outcomes: &Mutex<Outcomes>, should_stop: &AtomicBool) {
    while !should_stop.load(Ordering::Relaxed) {
        let result = request.check();
        let mut outcomes = outcomes.lock().unwrap();
        outcomes.requests += 1;
        outcomes.failures.extend(result.err());
        drop(outcomes);
        thread::sleep(PAUSE);
    }
}
