//! A local Envoy sheds load within the real limits of its process, and stays observable and configurable meanwhile.

mod cgroup;

use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use portcullis_e2e::{Portcullis, echo, files, http, manifests, ports, program};
use portcullis_testkit::{backend, wait_for};
use tempfile::TempDir;

use self::cgroup::MemoryCgroup;

const MEMORY_BYTES: u64 = 256 << 20;
const BODY_BYTES: usize = 1 << 20;

const HEAP_PRESSURE: &str = "envoy_overload_envoy_resource_monitors_fixed_heap_pressure";
const IS_REFUSING: &str = "envoy_overload_envoy_overload_actions_stop_accepting_requests_active";

/// A backend that reads requests and never responds.
struct HangingBackend {
    port: u16,
    counts: Arc<Counts>,
}

#[derive(Default)]
struct Counts {
    open_connections: AtomicUsize,
    received_bodies: AtomicUsize,
}

impl HangingBackend {
    fn start() -> HangingBackend {
        let counts = Arc::new(Counts::default());
        let shared = Arc::clone(&counts);
        let address = backend::spawn(move |mut stream| {
            shared.open_connections.fetch_add(1, Ordering::SeqCst);
            if stream.read_exact(&mut vec![0; BODY_BYTES]).is_ok() {
                shared.received_bodies.fetch_add(1, Ordering::SeqCst);
            }
            let _ = stream.read_to_end(&mut Vec::new());
            shared.open_connections.fetch_sub(1, Ordering::SeqCst);
        });
        HangingBackend { port: address.port(), counts }
    }
}

/// `portcullis run --envoy`, with the route `/ok` to an echo backend.
struct Gateway {
    process: Portcullis,
    address: SocketAddr,
    folder: TempDir,
}

impl Gateway {
    /// `setup` is a shell command that sets the limits, and `settings` the spec of an EnvoyProxy.
    fn start(setup: &str, settings: &str, routes: &str) -> Option<Gateway> {
        let envoy = portcullis_envoy::for_test()?;
        let folder = tempfile::tempdir().unwrap();
        let port = ports::free();
        let file = folder.path().join("all.yaml");
        let ok = manifests::route("ok", "") + &echo::service("app");
        fs::write(&file, manifests::with_envoy_proxy(port, settings) + &ok + routes).unwrap();
        let script = format!("{setup} && exec \"$0\" \"$@\" --bind 127.0.0.1 --workers 1");
        let arguments: [&Path; 7] = [
            "-c".as_ref(),
            script.as_ref(),
            program::binary(),
            "run".as_ref(),
            &file,
            "--envoy".as_ref(),
            &envoy,
        ];
        let mut process = Portcullis::begin_binary("sh".as_ref(), &folder.path().join("log"), arguments);
        process.wait_until_ready();
        Some(Gateway { process, address: SocketAddr::from((Ipv4Addr::LOCALHOST, port)), folder })
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn status(&self, path: &str) -> Option<u16> {
        http::get(self.address, "a.test", path).ok().map(|response| response.status)
    }

    /// The sum of a metric's series. `None` if it has none.
    fn metric(&self, name: &str) -> Option<u64> {
        let page = self.process.admin_get("/metrics").unwrap().text();
        let series = page.lines().filter(|line| line.split(['{', ' ']).next() == Some(name));
        series
            .map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap())
            .reduce(|sum, value| sum + value)
    }

    #[track_caller]
    fn assert_healthy(&self) {
        for path in ["/readyz", "/livez"] {
            assert_eq!(self.process.admin_get(path).map(|response| response.status), Some(200), "{path}");
        }
        let log = fs::read_to_string(self.file("log")).unwrap();
        assert!(!log.contains("Envoy exited"), "{log}");
    }
}

/// Sends uploads, which Envoy keeps for a retry, until it refuses one. Returns the connections of those that wait.
fn fill_memory(gateway: &Gateway, backend: &HangingBackend) -> Vec<TcpStream> {
    let head = format!("POST /hang HTTP/1.1\r\nHost: a.test\r\nContent-Length: {BODY_BYTES}\r\n\r\n");
    let request = [head.as_bytes(), &vec![0; BODY_BYTES]].concat();
    let mut waiting = Vec::new();
    loop {
        assert!(waiting.len() < 400, "Envoy holds more than its memory limit");
        let mut client = TcpStream::connect(gateway.address).unwrap();
        let _ = client.write_all(&request);
        client.set_nonblocking(true).unwrap();
        let is_forwarded = || backend.counts.received_bodies.load(Ordering::SeqCst) > waiting.len();
        let is_answered =
            || !client.peek(&mut [0]).is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock);
        wait_for("the upload is forwarded or refused", || is_forwarded() || is_answered());
        if !is_forwarded() {
            return waiting;
        }
        waiting.push(client);
    }
}

#[test]
fn envoy_sheds_load_at_its_memory_limit_and_recovers_when_the_clients_leave() {
    let Some(cgroup) = MemoryCgroup::create(MEMORY_BYTES) else { return };
    let backend = HangingBackend::start();
    let route = manifests::prefix("hang", "/hang", backend.port);
    let Some(gateway) = Gateway::start(&cgroup.join_command(), "", &route) else { return };
    assert_eq!(gateway.metric(IS_REFUSING), Some(0));

    let waiting = fill_memory(&gateway, &backend);
    gateway.assert_healthy();
    assert_eq!(gateway.metric(IS_REFUSING), Some(1));
    assert_eq!(gateway.status("/ok"), Some(503));
    assert_eq!(backend.counts.open_connections.load(Ordering::SeqCst), waiting.len());

    let new_port = ports::free();
    let listener = format!("listeners: [{{name: new, protocol: HTTP, port: {new_port}}}, ");
    let file = gateway.file("all.yaml");
    files::replace(&file, &fs::read_to_string(&file).unwrap().replace("listeners: [", &listener));
    wait_for("a new listener opens", || TcpStream::connect((Ipv4Addr::LOCALHOST, new_port)));

    drop(waiting);
    wait_for("the backend's connections close", || {
        backend.counts.open_connections.load(Ordering::SeqCst) == 0
    });
    wait_for("requests are served again", || gateway.status("/ok") == Some(200));
    assert_eq!(gateway.metric(IS_REFUSING), Some(0));
    gateway.assert_healthy();
}

#[test]
fn envoy_refuses_connections_before_its_descriptors_run_out() {
    let Some(gateway) = Gateway::start("ulimit -S -n 128 && ulimit -H -n 512", "", "") else { return };
    let connect = |_| {
        let mut connection = http::Connection::open(gateway.address).ok()?;
        assert_eq!(connection.get("a.test", "/ok").ok()?.status, 200);
        Some(connection)
    };
    let served: Vec<_> = (0..600).filter_map(connect).collect();
    // Half of the hard limit after 128 reserved ones. Envoy's count is off by the connections of recent probes.
    assert!((190..=194).contains(&served.len()), "{} connections", served.len());
    gateway.assert_healthy();
    let refused = u64::try_from(600 - served.len()).unwrap();
    assert_eq!(gateway.metric("envoy_listener_downstream_global_cx_overflow"), Some(refused));
}

#[test]
fn a_users_bootstrap_keeps_the_shedding_unless_it_has_its_own_overload_manager() {
    const OWN_MONITOR: &str = "{overload_manager: {resource_monitors: [{name: envoy.resource_monitors.fixed_heap, \
        typed_config: {'@type': type.googleapis.com/envoy.extensions.resource_monitors.fixed_heap.v3.FixedHeapConfig, \
        max_heap_size_bytes: 1000000000}}]}}";
    let merge = |value: &str| format!("bootstrap: {{type: Merge, value: {value:?}}}");
    let cases = [
        (merge("{stats_flush_interval: 7s}"), Some(0)),
        ("telemetry: {metrics: {matches: [{type: Prefix, value: http.}]}}".to_owned(), Some(0)),
        (merge(OWN_MONITOR), None),
    ];
    let Some(cgroup) = MemoryCgroup::create(MEMORY_BYTES) else { return };
    for (settings, is_refusing) in cases {
        let Some(gateway) = Gateway::start(&cgroup.join_command(), &settings, "") else { return };
        wait_for("the heap is measured", || gateway.metric(HEAP_PRESSURE).is_some());
        assert_eq!(gateway.metric(IS_REFUSING), is_refusing, "{settings}");
        assert_eq!(gateway.status("/ok"), Some(200), "{settings}");
    }
}
