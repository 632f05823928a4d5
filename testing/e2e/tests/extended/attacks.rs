//! The cost of HTTP/2 floods and slow clients: memory stays bounded, and the p99 latency of other clients is at most
//! twice what it is under a harmless load with the same connections and rate.
//!
//! The two loads alternate for a fixed number of rounds. The memory limit applies to every round. The latency limit
//! applies to the median ratio, so that neither a lucky nor a disturbed round decides the result.

mod bystanders;
mod floods;
mod frames;
mod load;
mod slow;

use std::fs;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use portcullis_e2e::{Backend, Portcullis, manifests, ports};

use bystanders::Bystanders;
use load::{Client, Load};

/// How long each load lasts.
const LOAD_DURATION: Duration = Duration::from_secs(2);
/// How often each pair of loads is measured. Odd, so that the median is one of the rounds.
const ROUNDS: usize = 5;
/// The limit on other clients' p99 latency during an attack, relative to that under harmless load.
const MAX_LATENCY_RATIO: f64 = 2.0;
/// The floor for the baseline latency. Less than this is scheduling noise: two time slices on a busy core.
const MIN_BASELINE_LATENCY: Duration = Duration::from_millis(4);
/// What an attack may add to the resident memory, in bytes.
const MAX_MEMORY_GROWTH: u64 = 64 << 20;

/// A gateway with one backend for short responses and one for long responses.
struct Fixture {
    running: Portcullis,
    address: SocketAddr,
    _backends: [Backend; 2],
    _folder: tempfile::TempDir,
}

impl Fixture {
    fn start() -> Fixture {
        let backends = [Backend::named("short"), Backend::named(&"long".repeat(1 << 16))];
        let port = ports::free();
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("all.yaml"), resources(port, &backends)).unwrap();
        let running =
            Portcullis::run(folder.path(), ["--workers", "2", "--limit", "upstream-idle-timeout=60s"]);
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        Fixture { running, address, _backends: backends, _folder: folder }
    }

    /// The p99 latency of other clients and the peak resident memory under a load.
    fn measure_under(&self, load: &Load) -> (Duration, u64) {
        let running = load.start(self.address);
        std::thread::sleep(LOAD_DURATION / 2); // warm-up
        let bystanders = Bystanders::start(self.address);
        let mut peak_memory = 0;
        for _ in 0..20 {
            std::thread::sleep(LOAD_DURATION / 20);
            peak_memory = peak_memory.max(self.running.resident());
        }
        let p99 = bystanders.end();
        running.end();
        (p99, peak_memory)
    }
}

fn resources(port: u16, backends: &[Backend; 2]) -> String {
    let mut resources = manifests::gateway(&format!("{{name: http, protocol: HTTP, port: {port}}}"));
    for ((name, path), backend) in [("short", "/"), ("long", "/long")].into_iter().zip(backends) {
        resources += &manifests::prefix(name, path, backend.address.port());
    }
    resources
}

/// Compares an attack with a harmless load of the same connections and rate.
fn compare_with_baseline(
    name: &str,
    attack: fn() -> Client,
    harmless: fn() -> Client,
    connections: usize,
    rate: usize,
) {
    static SERIAL: Mutex<()> = Mutex::new(()); // concurrent attacks would disturb each other's measurements
    let _serial = SERIAL.lock().unwrap_or_else(PoisonError::into_inner);
    let fixture = Fixture::start();
    let loads = [harmless, attack].map(|client| Load { client, connections, rate });
    let mut ratios = Vec::new();
    for _ in 0..ROUNDS {
        let (harmless, before) = fixture.measure_under(&loads[0]);
        let (attacked, peak_memory) = fixture.measure_under(&loads[1]);
        let ratio = attacked.as_secs_f64() / harmless.max(MIN_BASELINE_LATENCY).as_secs_f64();
        println!("{name}: {attacked:?} beside {harmless:?} ({ratio:.2}), {before} and {peak_memory} bytes");
        assert!(
            peak_memory < before + MAX_MEMORY_GROWTH,
            "{name} costs memory: {before} bytes, then {peak_memory}"
        );
        ratios.push(ratio);
    }
    ratios.sort_by(f64::total_cmp);
    assert!(
        ratios[ROUNDS / 2] <= MAX_LATENCY_RATIO,
        "{name} raises the p99 latency of other clients by {ratios:.2?} times"
    );
}
