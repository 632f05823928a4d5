//! Well-behaved clients whose latency is measured.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use portcullis_e2e::http::Connection;

/// The number of clients, and each one's pause between a response and the next request.
const CLIENTS: usize = 4;
const THINK_TIME: Duration = Duration::from_millis(2);

/// Clients that send requests and record each latency.
pub(crate) struct Bystanders {
    stopped: Arc<AtomicBool>,
    clients: Vec<JoinHandle<Vec<Duration>>>,
}

impl Bystanders {
    pub(crate) fn start(address: SocketAddr) -> Bystanders {
        let stopped = Arc::new(AtomicBool::new(false));
        let clients = (0..CLIENTS).map(|_| {
            let stopped = Arc::clone(&stopped);
            thread::spawn(move || measure_latencies(address, &stopped))
        });
        Bystanders { clients: clients.collect(), stopped }
    }

    /// Stops the clients and returns the p99 latency.
    pub(crate) fn end(self) -> Duration {
        self.stopped.store(true, Ordering::Relaxed);
        let mut latencies: Vec<Duration> = self
            .clients
            .into_iter()
            .flat_map(|client| client.join().expect("every request is served"))
            .collect();
        latencies.sort();
        latencies[latencies.len() * 99 / 100]
    }
}

fn measure_latencies(address: SocketAddr, stopped: &AtomicBool) -> Vec<Duration> {
    let mut connection = Connection::open(address).expect("there is a place for honest clients");
    let mut latencies = Vec::new();
    while !stopped.load(Ordering::Relaxed) {
        let sent_at = Instant::now();
        let response = connection.get("web.test", "/").expect("legitimate clients are served");
        latencies.push(sent_at.elapsed());
        assert_eq!((response.status, response.text().as_str()), (200, "short"));
        thread::sleep(THINK_TIME);
    }
    latencies
}
