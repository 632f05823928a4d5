//! Holds the requests of a case, and compares the proxy's real bytes with its permits.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{env, fmt, thread};

use portcullis_testkit::TestCa;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustls::ClientConfig;
use tokio::runtime::Runtime;

use crate::case::{Body, Case, HOST, HeldAt, Protocol};
use crate::clients::Clients;
use crate::process::{Addresses, ProxyProcess, Setup, Usage, run_if_child};
use crate::servers::ServerPort;
use crate::support::model::origin;
use crate::transfer::Progress;

/// What a worker may keep without permits, in its pools of spare buffers: one bulk buffer, and a few small ones.
const SPARE_BUFFER_BYTES: usize = 256 << 10;
/// Permits beyond this multiple of the real bytes would refuse requests long before memory is short.
const MAX_GRANT_FACTOR: usize = 8;

/// A case mostly waits, so many more run at once than there are cores.
const CONCURRENT_CASES: usize = 24;
/// A worker returns its unused permits, and frees spare buffers, once a second.
const SETTLING_TIME: Duration = Duration::from_millis(1200);
/// Less than one batch of a worker's permits under the cases' memory limit, and more than any case holds.
const BATCH_BYTES: usize = 108 << 20;
/// By how much the allocated bytes of a settled proxy vary: its timers and the scrape of its metrics allocate too.
const JITTER_BYTES: usize = 16 << 10;
const POLL_INTERVAL: Duration = Duration::from_millis(400);
/// How long each step of a case may take on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(40);

/// A worker frees all spare buffers every ten seconds.
const FULL_CLEANUP_TIME: Duration = Duration::from_secs(11);

/// Whether to measure after the worker has freed all spare buffers, and to allow for none. That takes minutes.
fn is_exact() -> bool {
    env::var_os("PORTCULLIS_TEST_EXACT").is_some()
}

/// Checks all cases, and fails with those that do not pass.
pub(crate) fn check_all(cases: &[Case]) {
    run_if_child(cases);

    // The clients and servers of all running cases have thousands of sockets.
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).unwrap();

    let test = thread::current().name().unwrap().to_owned();
    let selection = env::var("PORTCULLIS_TEST_CASES").unwrap_or_default();
    let cases: Vec<&Case> = cases.iter().filter(|case| case.name.contains(&selection)).collect();
    let next = AtomicUsize::new(0);
    let failures = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..CONCURRENT_CASES {
            scope.spawn(|| {
                while let Some(case) = cases.get(next.fetch_add(1, Ordering::Relaxed)) {
                    if let Err(reason) = check(&test, case) {
                        failures.lock().unwrap().push(format!("{}: {reason}", case.name));
                    }
                }
            });
        }
    });

    let mut failures = failures.into_inner().unwrap();
    failures.sort();
    assert!(
        failures.is_empty(),
        "{} of {} cases fail:\n{}",
        failures.len(),
        cases.len(),
        failures.join("\n")
    );
}

fn check(test: &str, case: &Case) -> Result<(), String> {
    let mut fixture = Fixture::start(test, case);
    let granted_at_start = fixture.addresses.granted();
    (case.prepare)(&mut fixture.case, fixture.addresses.listener);

    // What the first request allocates for all later ones does not count.
    fixture.open(&warm_up(&fixture.case))?.close();
    if !case.outlives_clients {
        fixture.await_release(granted_at_start)?;
    }
    if is_exact() {
        // No event shows the cleanup.
        thread::sleep(FULL_CLEANUP_TIME);
    }
    let before = fixture.proxy.usage();

    let requests = fixture.open(&fixture.case)?;
    let held = fixture.await_settled(&requests)?;
    let growth = Growth {
        requests: case.requests,
        allocated: held.usage.allocated.saturating_sub(before.allocated),
        resident: held.usage.resident.saturating_sub(before.resident),
        granted: held.granted.saturating_sub(granted_at_start),
    };
    println!("{:<72} {growth}", case.name);

    requests.close();
    if case.outlives_clients {
        fixture.proxy.remove_configuration();
    }
    let released = fixture.await_release(granted_at_start);
    growth.check(case).and(released)
}

/// One request like those of a case.
fn warm_up(case: &Case) -> Case {
    let mut case = Case { requests: 1, ..case.clone() };
    // In the middle of an upload, quinn's congestion control can withhold the client's CONNECTION_CLOSE for good.
    if case.client == Protocol::Http3 {
        case.request.body = Body::None;
    }
    case
}

/// What the held requests of a case have added together, in bytes.
struct Growth {
    requests: usize,
    allocated: usize,
    resident: usize,
    granted: usize,
}

impl Growth {
    fn check(&self, case: &Case) -> Result<(), String> {
        let real = if case.uses_malloc { self.allocated.max(self.resident) } else { self.allocated };
        let allowance = if is_exact() { JITTER_BYTES } else { SPARE_BUFFER_BYTES };
        if real > self.granted + allowance {
            return Err(format!("the real bytes exceed the permits: {self}"));
        }
        if !case.is_granted_in_advance && self.granted > MAX_GRANT_FACTOR * real {
            return Err(format!("the permits are far above the real bytes: {self}"));
        }
        Ok(())
    }
}

impl fmt::Display for Growth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [allocated, resident, granted] =
            [self.allocated, self.resident, self.granted].map(|bytes| bytes / self.requests);
        write!(
            f,
            "{:>3} x {allocated:>8} allocated {resident:>8} resident {granted:>8} granted",
            self.requests
        )
    }
}

/// The proxy and the server ports of a case.
struct Fixture {
    case: Case,
    proxy: ProxyProcess,
    addresses: Addresses,
    servers: [ServerPort; 2],
    client_tls: Arc<ClientConfig>,
}

/// Clients and servers with open requests. They make progress only while the runtime runs.
struct OpenRequests {
    runtime: Runtime,
    clients: Arc<Clients>,
    progress: Arc<Progress>,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    usage: Usage,
    granted: usize,
    sent_parts: usize,
}

impl Sample {
    fn is_like(&self, other: &Sample) -> bool {
        self.granted == other.granted
            && self.sent_parts == other.sent_parts
            && self.usage.allocated.abs_diff(other.usage.allocated) <= JITTER_BYTES
    }
}

impl Fixture {
    fn start(test: &str, case: &Case) -> Fixture {
        let ca = TestCa::default();
        let issued = ca.issue(&[HOST]);
        let certificate = issued.to_model(origin("Secret", "tls"));
        let backend = ServerPort::bind(&case.backend, HeldAt::Backend, &certificate);
        let service = ServerPort::bind(&case.service, HeldAt::Service, &certificate);

        let setup = Setup {
            case: case.name.clone(),
            backend: backend.address,
            service: service.address,
            ca: ca.pem(),
            certificate: issued.certificate,
            key: issued.key,
        };
        let mut proxy = ProxyProcess::start(test, &setup);
        let addresses = proxy.addresses();

        Fixture {
            case: case.clone(),
            proxy,
            addresses,
            servers: [backend, service],
            client_tls: ca.client(&[]),
        }
    }

    /// Opens requests one after the other, so that the worker needs few spare buffers.
    fn open(&self, case: &Case) -> Result<OpenRequests, String> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let progress = Arc::new(Progress::default());
        for server in &self.servers {
            runtime.spawn(server.serve(&progress));
        }

        let held_at = case.held_at;
        let clients = runtime.block_on(async {
            let clients =
                Clients::new(case.clone(), self.addresses.listener, &self.client_tls, Arc::clone(&progress));
            let clients = Arc::new(clients);
            for number in 1..=case.requests {
                tokio::spawn(Arc::clone(&clients).request());
                let reached = tokio::time::timeout(TIMEOUT, progress.reached(held_at, number)).await;
                reached.map_err(|_| format!("request {number} did not reach {held_at:?}"))??;
            }
            Ok::<_, String>(clients)
        })?;
        Ok(OpenRequests { runtime, clients, progress })
    }

    /// Waits until neither the transfers nor the memory have changed across a return of unused permits.
    fn await_settled(&mut self, requests: &OpenRequests) -> Result<Sample, String> {
        let deadline = Instant::now() + TIMEOUT;
        let settling_time = if is_exact() { FULL_CLEANUP_TIME } else { SETTLING_TIME };
        let mut earlier = self.sample(requests);
        let mut unchanged_since = Instant::now();
        loop {
            requests.runtime.block_on(async { tokio::time::sleep(POLL_INTERVAL).await });
            requests.progress.check()?;

            let now = Instant::now();
            let sample = self.sample(requests);
            // On a busy machine, the return can come later than the settling time.
            let may_have_batch = sample.granted >= BATCH_BYTES;
            if may_have_batch || !sample.is_like(&earlier) {
                earlier = sample;
                unchanged_since = Instant::now();
            } else if now - unchanged_since >= settling_time {
                return Ok(sample);
            }
            if now > deadline {
                return Err(format!("the memory does not settle: {sample:?}"));
            }
        }
    }

    fn sample(&mut self, requests: &OpenRequests) -> Sample {
        // The scrape allocates, so it comes last.
        let usage = self.proxy.usage();
        Sample { usage, granted: self.addresses.granted(), sent_parts: requests.progress.sent_parts() }
    }

    /// Waits until the proxy has no connections, and has returned all permits for requests.
    fn await_release(&mut self, granted_at_start: usize) -> Result<(), String> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let connections = self.proxy.usage().connections;
            let granted = self.addresses.granted().saturating_sub(granted_at_start);
            if connections == 0 && granted == 0 {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(format!(
                    "{granted} granted bytes and {connections} connections outlive the clients"
                ));
            }
            thread::sleep(POLL_INTERVAL);
        }
    }
}

impl OpenRequests {
    /// Closes the connections of clients and servers. A proxy does not read from a client whose upload has stalled, so it
    /// may only notice that the server has left.
    fn close(self) {
        self.runtime.block_on(self.clients.close());
    }
}
