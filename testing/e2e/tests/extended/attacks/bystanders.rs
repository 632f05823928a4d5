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
    over: Arc<AtomicBool>,
    clients: Vec<JoinHandle<Vec<Duration>>>,
}

impl Bystanders {
    pub(crate) fn start(address: SocketAddr) -> Bystanders {
        let over = Arc::new(AtomicBool::new(false));
        let clients = (0..CLIENTS).map(|_| {
            let over = Arc::clone(&over);
            thread::spawn(move || ask(address, &over))
        });
        Bystanders { clients: clients.collect(), over }
    }

    /// Stops the clients and returns the p99 latency.
    pub(crate) fn end(self) -> Duration {
        self.over.store(true, Ordering::Relaxed);
        let mut waits: Vec<Duration> = self
            .clients
            .into_iter()
            .flat_map(|client| client.join().expect("every request is served"))
            .collect();
        waits.sort();
        waits[waits.len() * 99 / 100]
    }
}

fn ask(address: SocketAddr, over: &AtomicBool) -> Vec<Duration> {
    let mut connection = Connection::open(address).expect("there is a place for honest clients");
    let mut waits = Vec::new();
    while !over.load(Ordering::Relaxed) {
        let requested = Instant::now();
        let response = connection.get("web.test", "/").expect("legitimate clients are served");
        waits.push(requested.elapsed());
        assert_eq!((response.status, response.text().as_str()), (200, "short"));
        thread::sleep(THINK_TIME);
    }
    waits
}
