//! Clients that repeat requests and note every unexpected response.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use portcullis_testkit::wait_for;

use crate::load_balancer::LoadBalancer;

/// The pause between a client's requests, which leaves processor time for the cluster.
const PAUSE: Duration = Duration::from_millis(20);

/// How many more requests each client makes before a step counts as passed.
const REQUESTS_AFTER_STEP: usize = 50;

/// A request, and the status that it must get.
#[derive(Debug)]
pub(crate) struct Request {
    load_balancer: LoadBalancer,
    host: &'static str,
    path: &'static str,
    status: u16,
}

impl Request {
    pub(crate) fn new(
        load_balancer: &LoadBalancer,
        host: &'static str,
        path: &'static str,
        status: u16,
    ) -> Self {
        Self { load_balancer: load_balancer.clone(), host, path, status }
    }

    /// Repeats it until it gets its status from each node.
    pub(crate) fn await_status(&mut self) {
        wait_for("the expected status", || self.check().and_then(|()| self.check()));
    }

    /// Sends it on a new connection. The error describes what happened instead of the expected status.
    fn check(&mut self) -> Result<(), String> {
        match self.load_balancer.get(self.host, self.path) {
            Ok(response) if response.starts_with(&format!("HTTP/1.1 {} ", self.status)) => Ok(()),
            other => Err(format!("{self:?}: {other:?}")),
        }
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
    pub(crate) fn start(requests: Vec<Request>) -> Self {
        let should_stop = Arc::new(AtomicBool::new(false));
        let start = |request: Request| {
            let outcomes = Arc::new(Mutex::new(Outcomes::default()));
            let shared = (Arc::clone(&outcomes), Arc::clone(&should_stop));
            (thread::spawn(move || repeat(request, &shared.0, &shared.1)), outcomes)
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

fn repeat(mut request: Request, outcomes: &Mutex<Outcomes>, should_stop: &AtomicBool) {
    while !should_stop.load(Ordering::Relaxed) {
        let result = request.check();
        let mut outcomes = outcomes.lock().unwrap();
        outcomes.requests += 1;
        outcomes.failures.extend(result.err());
        drop(outcomes);
        thread::sleep(PAUSE);
    }
}
