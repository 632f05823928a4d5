//! Clients that repeat a request, each time on a new connection, and count the results.

use std::{
    net::SocketAddr,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use portcullis_testkit::wait_for;

use super::{
    client::get,
    fixture::{CANARY, STABLE},
};

/// The number of requests in flight at most, and so the number that one event may fail.
pub(super) const CLIENTS: usize = 2;

/// Limits the rate.
const PAUSE: Duration = Duration::from_millis(5);

/// How many responses show that a state is steady.
const STEADY: usize = 100;

#[derive(Clone, Debug, Default)]
pub(super) struct Counts {
    /// Responses of the route's backend.
    pub(super) routed: usize,
    /// Responses of the Service's own endpoint, reached through kube-proxy.
    pub(super) unrouted: usize,
    pub(super) failures: Vec<String>,
}

pub(super) struct Load {
    counts: Arc<Mutex<Counts>>,
    should_stop: Arc<AtomicBool>,
    clients: Vec<JoinHandle<()>>,
}

impl Load {
    /// Starts the clients in the network namespace of the calling thread.
    pub(super) fn start(address: SocketAddr) -> Self {
        let mut load = Self { counts: Arc::default(), should_stop: Arc::default(), clients: Vec::new() };
        for _ in 0..CLIENTS {
            let (counts, should_stop) = (Arc::clone(&load.counts), Arc::clone(&load.should_stop));
            load.clients.push(thread::spawn(move || {
                while !should_stop.load(Ordering::Relaxed) {
                    request(address, &counts);
                    thread::sleep(PAUSE);
                }
            }));
        }
        load
    }

    /// Waits until many more requests have been routed.
    pub(super) fn await_routed(&self) {
        self.await_more("requests are routed", |counts| counts.routed);
    }

    /// Waits until many more requests have gone through kube-proxy.
    pub(super) fn await_unrouted(&self) {
        self.await_more("requests use kube-proxy", |counts| counts.unrouted);
    }

    fn await_more(&self, what: &str, count: fn(&Counts) -> usize) {
        let before = count(&self.counts.lock().unwrap());
        wait_for(what, || {
            let counts = self.counts.lock().unwrap();
            if count(&counts) >= before + STEADY { Ok(()) } else { Err(format!("{counts:?}")) }
        });
    }

    /// Waits for the requests in flight, and prints and returns the counts.
    pub(super) fn stop(mut self, event: &str) -> Counts {
        self.should_stop.store(true, Ordering::Relaxed);
        self.clients.drain(..).for_each(|client| client.join().unwrap());
        let counts = self.counts.lock().unwrap().clone();
        eprintln!("{event}: {counts:?}");
        counts
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.should_stop.store(true, Ordering::Relaxed);
    }
}

fn request(address: SocketAddr, counts: &Mutex<Counts>) {
    let response = get(address, "/");
    let mut counts = counts.lock().unwrap();
    match response.as_ref().map(|response| (response.status, response.server())) {
        Ok((200, Some(CANARY))) => counts.routed += 1,
        Ok((200, Some(STABLE))) => counts.unrouted += 1,
        _ => counts.failures.push(format!("{response:?}")),
    }
}
