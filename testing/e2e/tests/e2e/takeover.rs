//! Hot restart under load, and socket activation.

mod upgrade;

use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use portcullis_e2e::http::Connection;
use portcullis_e2e::{Portcullis, http, manifests, ports, program};

/// How often the process is replaced.
const TAKEOVERS: usize = 20;

fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

/// Clients that send requests continuously, half of them with keep-alive.
struct Load {
    stopped: Arc<AtomicBool>,
    responses: Arc<AtomicUsize>,
    clients: Vec<JoinHandle<Result<(), String>>>,
}

impl Load {
    fn start(address: SocketAddr) -> Load {
        let (stopped, responses) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let clients = (0..6).map(|index| {
            let (stopped, responses) = (Arc::clone(&stopped), Arc::clone(&responses));
            thread::spawn(move || {
                let mut keep_alive: Option<Connection<_>> = None;
                while !stopped.load(Ordering::Relaxed) {
                    let mut connection = match keep_alive.take() {
                        Some(connection) => connection,
                        None => Connection::open(address).map_err(|error| format!("connecting: {error}"))?,
                    };
                    let response =
                        connection.get("web.test", "/").map_err(|error| format!("asking: {error}"))?;
                    if response.status != 200 {
                        return Err(format!("answered {}", response.status));
                    }
                    responses.fetch_add(1, Ordering::Relaxed);
                    let closes = response.header("connection").is_some_and(|value| value == "close");
                    keep_alive = (index % 2 == 0 && !closes).then_some(connection);
                }
                Ok(())
            })
        });
        Load { clients: clients.collect(), stopped, responses }
    }

    fn wait_for_responses(&self, count: usize) {
        let expected = self.responses.load(Ordering::Relaxed) + count;
        while self.responses.load(Ordering::Relaxed) < expected {
            assert!(!self.clients.iter().any(JoinHandle::is_finished), "a client has failed");
            thread::yield_now();
        }
    }

    fn end(self) -> Vec<Result<(), String>> {
        self.stopped.store(true, Ordering::Relaxed);
        self.clients.into_iter().map(|client| client.join().unwrap()).collect()
    }
}

#[test]
fn twenty_takeovers_under_load_fail_no_request() {
    let folder = tempfile::tempdir().unwrap();
    let (port, admin) = (ports::free(), loopback(ports::free()));
    let config = folder.path().join("all.yaml");
    fs::write(&config, manifests::served(port)).unwrap();
    let socket = folder.path().join("takeover.sock");
    // Vary the number of workers: every inherited socket must still have one that accepts on it.
    let start = |workers: usize| {
        let arguments = ["--echo", "--workers", &workers.to_string(), "--takeover", socket.to_str().unwrap()];
        Portcullis::run_at(admin, &config, arguments)
    };
    let mut running = start(2);
    let load = Load::start(loopback(port));
    for round in 0..TAKEOVERS {
        load.wait_for_responses(50);
        let next = start(round % 3 + 1);
        assert_eq!(running.wait(), Some(0), "the old process drains and ends by itself");
        running = next;
        assert_eq!(running.admin_get("/readyz").map(|response| response.status), Some(200));
    }
    load.wait_for_responses(50);
    assert_eq!(load.end(), vec![Ok(()); 6]);
}

/// An echo backend.
pub(crate) fn udp_backend() -> SocketAddr {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = socket.local_addr().unwrap();
    thread::spawn(move || {
        let mut buffer = [0; 4096];
        while let Ok((length, client)) = socket.recv_from(&mut buffer) {
            let _ = socket.send_to(&buffer[..length], client);
        }
    });
    address
}

/// A Gateway with a UDP listener, and the route from there to a backend.
pub(crate) fn udp(port: u16, backend: SocketAddr) -> String {
    let route = format!(
        "---
apiVersion: gateway.networking.k8s.io/v1
kind: UDPRoute
metadata: {{name: u}}
spec:
  parentRefs: [{{name: web}}]
  rules: [{{backendRefs: [{{name: u, port: 53}}]}}]
---
apiVersion: v1
kind: Service
metadata: {{name: u}}
spec: {{ports: [{{port: 53, protocol: UDP}}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {{name: u-1, labels: {{kubernetes.io/service-name: u}}}}
addressType: IPv4
ports: [{{port: {}, protocol: UDP}}]
endpoints: [{{addresses: [127.0.0.1]}}]
",
        backend.port()
    );
    manifests::gateway(&format!("{{name: udp, protocol: UDP, port: {port}}}")) + &route
}

/// UDP has no retransmission: every datagram gets its reply, whichever process receives it.
#[test]
fn takeovers_lose_no_datagram() {
    // The bursts of all clients together fit into the backend's socket buffer.
    const BURST: u32 = 32;
    let folder = tempfile::tempdir().unwrap();
    let (port, admin) = (ports::free(), loopback(ports::free()));
    let config = folder.path().join("all.yaml");
    fs::write(&config, udp(port, udp_backend())).unwrap();
    let socket = folder.path().join("takeover.sock");
    let start = |workers: usize| {
        let arguments = ["--workers", &workers.to_string(), "--takeover", socket.to_str().unwrap()];
        Portcullis::run_at(admin, &config, arguments)
    };
    let mut running = start(2);
    let stopped = Arc::new(AtomicBool::new(false));
    let clients = (0..6).map(|_| {
        let stopped = Arc::clone(&stopped);
        thread::spawn(move || {
            let client = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
            client.connect(loopback(port)).unwrap();
            client.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
            let mut sequence = 0_u32;
            while !stopped.load(Ordering::Relaxed) {
                let burst = sequence..sequence + BURST;
                for number in burst.clone() {
                    client.send(&number.to_be_bytes()).unwrap();
                }
                // A burst that is split between two processes has two flows, whose replies may overtake each other.
                let mut replies = Vec::new();
                for number in burst.clone() {
                    let mut reply = [0; 4];
                    assert_eq!(
                        client.recv(&mut reply).unwrap_or_else(|error| panic!("{number}: {error}")),
                        4
                    );
                    replies.push(u32::from_be_bytes(reply));
                }
                replies.sort_unstable();
                assert_eq!(replies, Vec::from_iter(burst));
                sequence += BURST;
            }
            sequence
        })
    });
    let clients: Vec<_> = clients.collect();
    for round in 0..5 {
        let next = start(round % 3 + 1);
        assert_eq!(running.wait(), Some(0), "the old process drains and ends by itself");
        running = next;
    }
    stopped.store(true, Ordering::Relaxed);
    for client in clients {
        assert!(client.join().unwrap() > 100, "there was no load");
    }
}

/// A successor that takes the sockets and then exits does not affect the running process.
#[test]
fn a_failed_takeover_changes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let port = ports::free();
    let (good, bad) = (folder.path().join("good.yaml"), folder.path().join("bad.yaml"));
    fs::write(&good, manifests::served(port)).unwrap();
    fs::write(&bad, "kind: [").unwrap();
    let socket = folder.path().join("takeover.sock");
    let arguments = ["--echo", "--takeover", socket.to_str().unwrap()];
    let running = Portcullis::run(&good, arguments);
    let run = |path: &Path, log: &str| {
        program::output(["run", path.to_str().unwrap(), arguments[1], arguments[2], "--access-log", log])
    };
    assert_eq!(run(&bad, "text").status.code(), Some(1));
    let no_log = run(&good, "text=/nowhere/log");
    let stderr = String::from_utf8_lossy(&no_log.stderr);
    assert!(
        stderr.contains("taking over") && stderr.contains("the access log /nowhere/log cannot be opened"),
        "{stderr}"
    );
    let mut untrusted = UnixStream::connect(&socket).unwrap();
    untrusted.write_all(b"?").unwrap();
    assert_eq!(untrusted.read(&mut [0]).unwrap(), 0, "what speaks another protocol gets nothing");
    assert_eq!(http::get(loopback(port), "web.test", "/").unwrap().status, 200);
    let next = Portcullis::run(&good, arguments);
    assert_eq!(http::get(loopback(port), "web.test", "/").unwrap().status, 200);
    drop(running);
    assert_eq!(http::get(loopback(port), "web.test", "/").unwrap().status, 200);
    drop(next);
}

/// Sockets from a service manager are used unchanged, and the manager is notified of readiness and shutdown.
#[test]
fn socket_activation_and_notifications_work() {
    let folder = tempfile::tempdir().unwrap();
    let inherited = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = inherited.local_addr().unwrap().port();
    let config = folder.path().join("all.yaml");
    fs::write(&config, manifests::served(port)).unwrap();
    let manager = folder.path().join("notify.sock");
    let notifications = UnixDatagram::bind(&manager).unwrap();
    // A shell moves the socket to where sd_listen_fds(3) expects it, and execs the service.
    let script = format!(
        "exec 3<&0 </dev/null; LISTEN_FDS=1 LISTEN_PID=$$ exec '{}' run '{}' --echo --admin off --bind 127.0.0.1 \
         --drain-timeout 1s",
        program::binary().display(),
        config.display()
    );
    let socket = std::os::fd::OwnedFd::from(inherited.try_clone().unwrap());
    let mut service = Command::new("sh")
        .args(["-c", &script])
        .env("NOTIFY_SOCKET", &manager)
        .stdin(socket)
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let wait_for_event = || {
        let mut text = [0; 256];
        let length = notifications.recv(&mut text).unwrap();
        String::from_utf8_lossy(&text[..length]).into_owned()
    };
    assert_eq!(wait_for_event(), format!("MAINPID={}\nREADY=1\n", service.id()));
    assert_eq!(http::get(loopback(port), "web.test", "/").unwrap().status, 200);
    assert!(Command::new("kill").args(["-TERM", &service.id().to_string()]).status().unwrap().success());
    assert_eq!(wait_for_event(), "STOPPING=1\n");
    assert_eq!(service.wait().unwrap().code(), Some(0));
}
