//! Hot restart: a new process takes over HTTP/3 listeners, while the old one keeps its existing connections.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};

use portcullis_e2e::{Portcullis, TestCa, manifests, ports, program};

use crate::http3_client::{Client, HOST};

/// The number of times that the process is replaced.
const TAKEOVERS: usize = 10;
/// Larger than all flow control windows on the path together, in bytes.
const LARGE: usize = 16 << 20;
/// The size of each write.
static PART: [u8; 1 << 16] = [b'p'; 1 << 16];

/// A configuration with an HTTP/3 listener, for successive processes.
struct Fixture {
    folder: tempfile::TempDir,
    ca: TestCa,
    server: SocketAddr,
    admin: SocketAddr,
}

impl Fixture {
    fn new() -> Fixture {
        let folder = tempfile::tempdir().unwrap();
        let ca = TestCa::default();
        let listener = format!(
            "{{name: h3, protocol: microgateway.airlock.com/http3, port: 443, hostname: {HOST}, \
             tls: {{certificateRefs: [{{name: edge}}]}}}}"
        );
        let resources = [
            manifests::gateway(&listener),
            manifests::ROUTE.to_owned(),
            manifests::service("a", backend().port()),
            ca.issue(&[HOST]).secret("edge"),
        ];
        fs::write(folder.path().join("all.yaml"), resources.join("\n---\n")).unwrap();
        let server = SocketAddr::from((Ipv4Addr::LOCALHOST, 443 + ports::free_offset(&[443])));
        let admin = SocketAddr::from((Ipv4Addr::LOCALHOST, ports::free()));
        Fixture { folder, ca, server, admin }
    }

    fn socket(&self) -> PathBuf {
        self.folder.path().join("takeover.sock")
    }

    fn arguments(&self, workers: usize) -> Vec<String> {
        let offset = (self.server.port() - 443).to_string();
        let socket = self.socket().to_str().unwrap().to_owned();
        let words = ["--port-offset", &offset, "--workers", &workers.to_string(), "--takeover", &socket];
        words.map(str::to_owned).to_vec()
    }

    fn start(&self, workers: usize) -> Portcullis {
        Portcullis::run_at(self.admin, &self.folder.path().join("all.yaml"), self.arguments(workers))
    }

    /// Starts a process that takes over from a draining one, and waits until it can be taken over in turn.
    fn start_successor(&self, workers: usize) -> Portcullis {
        let socket_identity = || fs::metadata(self.socket()).ok().map(|file| (file.ino(), file.ctime_nsec()));
        let before = socket_identity();
        let next = self.start(workers);
        while socket_identity().is_none_or(|now| Some(now) == before)
            || UnixStream::connect(self.socket()).is_err()
        {
            thread::yield_now();
        }
        next
    }

    fn client(&self) -> Client {
        Client::new(self.server, &self.ca)
    }
}

/// An HTTP/1.1 backend that responds with the size of the request body, or with a large body for `/large`.
fn backend() -> SocketAddr {
    portcullis_testkit::backend::spawn(|stream| {
        serve(&stream);
    })
}

fn serve(mut stream: &TcpStream) -> Option<()> {
    let mut input = BufReader::new(stream);
    loop {
        let (mut head, mut line) = (String::new(), String::new());
        while input.read_line(&mut line).ok()? > 2 {
            head.push_str(&line.to_ascii_lowercase());
            line.clear();
        }
        let length =
            if head.contains("transfer-encoding: chunked") { chunked_length(&mut input)? } else { 0 };
        let body =
            if head.starts_with("get /large ") { vec![b'l'; LARGE] } else { length.to_string().into() };
        let response = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len());
        stream.write_all(&[response.as_bytes(), &body].concat()).ok()?;
    }
}

/// The length of a chunked body.
fn chunked_length(input: &mut impl BufRead) -> Option<usize> {
    let mut total = 0;
    loop {
        let mut line = String::new();
        input.read_line(&mut line).ok()?;
        let size = usize::from_str_radix(line.trim(), 16).ok()?;
        let mut chunk = vec![0; size + 2];
        input.read_exact(&mut chunk).ok()?;
        total += size;
        if size == 0 {
            return Some(total);
        }
    }
}

/// Clients that send requests continuously. Half of them keep their connections for as long as they can.
struct Load {
    stopped: Arc<AtomicBool>,
    responses: Arc<AtomicUsize>,
    clients: Vec<JoinHandle<Result<usize, String>>>,
}

impl Load {
    fn start(fixture: &Fixture) -> Load {
        let (stopped, responses) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let clients = (0..6).map(|index| {
            let (mut client, stopped, responses) =
                (fixture.client(), Arc::clone(&stopped), Arc::clone(&responses));
            thread::spawn(move || {
                while !stopped.load(Ordering::Relaxed) {
                    let response = client.get("/")?;
                    if response != (200, b"0".to_vec()) {
                        return Err(format!("answered {response:?}"));
                    }
                    responses.fetch_add(1, Ordering::Relaxed);
                    if index % 2 == 1 {
                        client.close();
                    }
                }
                Ok(client.goaways)
            })
        });
        Load { clients: clients.collect(), stopped, responses }
    }

    fn wait_for_responses(&self, count: usize) {
        let expected = self.responses.load(Ordering::Relaxed) + count;
        while self.responses.load(Ordering::Relaxed) < expected
            && !self.clients.iter().any(JoinHandle::is_finished)
        {
            thread::yield_now();
        }
    }

    /// Stops the clients and returns how often each got a GOAWAY.
    fn end(self) -> Vec<Result<usize, String>> {
        self.stopped.store(true, Ordering::Relaxed);
        self.clients.into_iter().map(|client| client.join().unwrap()).collect()
    }
}

#[test]
fn ten_takeovers_under_load_fail_no_request() {
    let fixture = Fixture::new();
    let mut running = fixture.start(2);
    let load = Load::start(&fixture);
    for round in 0..TAKEOVERS {
        load.wait_for_responses(50);
        // Vary the number of workers: every socket must still have one that reads it.
        let next = fixture.start(round % 3 + 1);
        assert_eq!(running.wait(), Some(0), "the old process drains and ends by itself");
        running = next;
    }
    load.wait_for_responses(50);
    for (index, goaways) in load.end().into_iter().enumerate() {
        assert!(
            goaways.as_ref().is_ok_and(|goaways| index % 2 == 1 || *goaways >= TAKEOVERS),
            "client {index}: {goaways:?}"
        );
    }
}

/// The old process keeps its requests in flight, even if the client's address changes.
#[test]
fn an_upload_and_a_download_outlive_two_takeovers() {
    let fixture = Fixture::new();
    let mut first = fixture.start(2);
    let (mut uploading, mut downloading) = (fixture.client(), fixture.client());
    let mut upload = uploading.start_request("POST", "/upload").unwrap();
    let half = LARGE / PART.len() / 2;
    (0..half).for_each(|_| uploading.send(&mut upload, &PART));
    let mut download = downloading.start_request("GET", "/large").unwrap();
    assert_eq!(downloading.finish(&mut download).ok(), Some(200));
    let mut received = downloading.receive(&mut download).unwrap().unwrap();
    let mut second = fixture.start_successor(1);
    let third = fixture.start_successor(3);
    assert_eq!(second.wait(), Some(0), "it has no connections");
    for part in 0..half {
        if part % 32 == 0 {
            uploading.rebind();
            downloading.rebind();
        }
        uploading.send(&mut upload, &PART);
        received.extend(downloading.receive(&mut download).unwrap().unwrap_or_default());
    }
    assert_eq!(uploading.finish(&mut upload).ok(), Some(200));
    assert_eq!(uploading.rest(&mut upload).unwrap(), LARGE.to_string().as_bytes());
    received.extend(downloading.rest(&mut download).unwrap());
    assert!(received.len() == LARGE && received.iter().all(|byte| *byte == b'l'), "{} bytes", received.len());
    assert_eq!(first.wait(), Some(0), "it exits when its requests have finished");
    let page = third.admin_get("/metrics").unwrap().text();
    let handed =
        page.lines().find_map(|line| line.strip_prefix("portcullis_quic_handed_over_datagrams_total "));
    assert!(handed.unwrap().parse::<u64>().unwrap() > 1000, "{handed:?}");
    assert_eq!(uploading.get("/").unwrap().0, 200, "the next request reaches the new process");
}

/// systemd's `ListenDatagram=` passes one socket, whatever the number of workers.
#[test]
fn socket_activation_works_for_http3() {
    let fixture = Fixture::new();
    let inherited = UdpSocket::bind(fixture.server).unwrap();
    // A shell moves the socket to where sd_listen_fds(3) expects it, and execs the service.
    let script = format!(
        "exec 3<&0 </dev/null; LISTEN_FDS=1 LISTEN_PID=$$ exec '{}' run '{}' --bind 127.0.0.1 --admin {} {}",
        program::binary().display(),
        fixture.folder.path().join("all.yaml").display(),
        fixture.admin,
        fixture.arguments(3).join(" "),
    );
    let socket = std::os::fd::OwnedFd::from(inherited.try_clone().unwrap());
    let mut service =
        Command::new("sh").args(["-c", &script]).stdin(socket).stdout(Stdio::null()).spawn().unwrap();
    let mut clients: Vec<Client> = (0..8).map(|_| fixture.client()).collect();
    for client in &mut clients {
        assert_eq!(client.get("/").unwrap().0, 200);
    }
    let mut next = fixture.start(2);
    assert_eq!(service.wait().unwrap().code(), Some(0), "it hands the socket on");
    for client in &mut clients {
        assert_eq!(client.get("/").unwrap().0, 200);
        client.close();
    }
    next.terminate();
    assert_eq!(next.wait(), Some(0));
}

/// RFC 9000 §10.3. Without the reset, the client would wait for its idle timeout.
#[test]
fn a_process_that_restarts_with_the_state_directory_resets_the_connections_of_a_killed_one() {
    let fixture = Fixture::new();
    let state = fixture.folder.path().join("state");
    let start = |workers| {
        let mut arguments = fixture.arguments(workers);
        arguments.push(format!("--state-dir={}", state.display()));
        Portcullis::run_at(fixture.admin, &fixture.folder.path().join("all.yaml"), arguments)
    };
    let killed = start(4);
    let mut client = fixture.client();
    assert_eq!(client.get("/").unwrap().0, 200);
    drop(killed);

    let _restarted = start(1);
    let error = client.get("/").unwrap_err();
    assert!(error.to_lowercase().contains("reset"), "{error}");
}
