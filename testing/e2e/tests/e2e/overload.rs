//! Near its limit of descriptors, memory or connections, the native proxy refuses the route that holds too much, and serves
//! the others.

mod fail_open;
mod memory;
mod port_limit;
mod udp;

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use portcullis_e2e::files::{replace, wait_for_line};
use portcullis_e2e::http::{self, Connection};
use portcullis_e2e::manifests::{gateway, policy, prefix, service};
use portcullis_e2e::{Backend, Portcullis, ports, program};
use portcullis_testkit::{backend, wait_for};
use tempfile::TempDir;
use tokio::net::TcpSocket;

const DESCRIPTORS: usize = 256;
const FEW_DESCRIPTORS: &str = "--nofile=256";
/// The requests that a route may hold alone. Each takes two descriptors.
const SHARE: Range<usize> = DESCRIPTORS / 4..DESCRIPTORS * 4 / 10;

const COMPRESSION: &str = "compressor: [{type: Brotli, brotli: {}}, {type: Gzip, gzip: {}}]";

/// A backend that never responds.
struct Hanging {
    port: u16,
    open: Arc<AtomicUsize>,
}

impl Hanging {
    fn start() -> Hanging {
        let open = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&open);
        let address = backend::spawn(move |mut stream| {
            stream.set_read_timeout(None).unwrap();
            counted.fetch_add(1, Ordering::SeqCst);
            let _ = std::io::copy(&mut stream, &mut std::io::sink());
            counted.fetch_sub(1, Ordering::SeqCst);
        });
        Hanging { port: address.port(), open }
    }

    fn connections(&self) -> usize {
        self.open.load(Ordering::SeqCst)
    }
}

/// Manifests in another namespace than the Gateway's.
fn in_namespace(namespace: &str, manifests: &str) -> String {
    let moved = manifests.replace("metadata: {", &format!("metadata: {{namespace: {namespace}, "));
    moved.replace("parentRefs: [{name: web", "parentRefs: [{namespace: default, name: web")
}

/// A backend that sends the start of a page, and no more.
fn stalling_pages() -> SocketAddr {
    // Enough that an encoder uses all of its memory.
    let text: String = (0..40_000u64).map(|number| format!("{:x} ", number.pow(3))).collect();
    let start =
        format!("HTTP/1.1 200 OK\r\ncontent-type: text/html\r\ncontent-length: 9000000\r\n\r\n{text}");
    backend::spawn(move |mut stream| {
        stream.set_read_timeout(None).unwrap();
        let _ = stream.read(&mut [0; 1024]).and_then(|_| stream.write_all(start.as_bytes()));
        let _ = std::io::copy(&mut stream, &mut std::io::sink());
    })
}

/// A proxy with the routes `/first` and `/second` of two namespaces, which hang, `/neighbour` in the first of them, and
/// `/quiet` in a third. `/pages` in the second compresses [`stalling_pages`]. Its TCP listener leads to the first backend.
struct Site {
    process: Portcullis,
    address: SocketAddr,
    tcp: SocketAddr,
    first: Hanging,
    second: Hanging,
    app: Backend,
    folder: TempDir,
}

impl Site {
    /// `limit` is an option of prlimit(1).
    fn start(limit: &str, options: &[&str]) -> Site {
        Site::start_with("", limit, options)
    }

    fn start_with(further_manifests: &str, limit: &str, options: &[&str]) -> Site {
        let first = Hanging::start();
        let second = Hanging::start();
        let app = Backend::named("app");
        let port = ports::free();
        let tcp_port = ports::free();
        let everyone = "allowedRoutes: {namespaces: {from: All}}";
        let listeners = format!(
            "{{name: http, protocol: HTTP, port: {port}, {everyone}}}, {{name: tcp, protocol: TCP, port: {tcp_port}}}"
        );
        let tcp_route = "---\napiVersion: gateway.networking.k8s.io/v1\nkind: TCPRoute\nmetadata: {name: tcp}\n\
            spec: {parentRefs: [{name: web}], rules: [{backendRefs: [{name: tcp, port: 80}]}]}\n";
        let manifests = [
            gateway(&listeners) + tcp_route + &service("tcp", first.port),
            in_namespace("one", &prefix("first", "/first", first.port)),
            in_namespace("one", &prefix("neighbour", "/neighbour", app.address.port())),
            in_namespace("two", &prefix("second", "/second", second.port)),
            in_namespace("two", &prefix("pages", "/pages", stalling_pages().port())),
            in_namespace("two", &policy("BackendTrafficPolicy", "HTTPRoute", "pages", COMPRESSION)),
            in_namespace("three", &prefix("quiet", "/quiet", app.address.port())),
            further_manifests.to_owned(),
        ];
        let folder = tempfile::tempdir().unwrap();
        let served = folder.path().join("served");
        std::fs::create_dir(&served).unwrap();
        replace(&served.join("site.yaml"), &manifests.concat());
        let run = [limit, program::binary().to_str().unwrap(), "run", served.to_str().unwrap()];
        let mut arguments = [&run[..], &["--bind=127.0.0.1"], options].concat();
        if !options.iter().any(|option| option.starts_with("--workers=")) {
            arguments.push("--workers=2");
        }
        let mut process =
            Portcullis::begin_binary(Path::new("prlimit"), &folder.path().join("log"), arguments);
        process.wait_until_ready();
        let local = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        Site { process, address: local(port), tcp: local(tcp_port), first, second, app, folder }
    }

    fn log(&self) -> PathBuf {
        self.folder.path().join("log")
    }

    /// Connections that have each sent a GET.
    fn send(&self, count: usize, path: &str) -> Vec<TcpStream> {
        let request = format!("GET {path} HTTP/1.1\r\nHost: a.test\r\n\r\n");
        (0..count).map(|_| sent(TcpStream::connect(self.address).unwrap(), &request)).collect()
    }

    /// Connections from another address than that of the other clients, which have each sent this text.
    async fn send_from_elsewhere(&self, count: usize, text: &str) -> Vec<TcpStream> {
        let mut clients = Vec::new();
        for _ in 0..count {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind(([127, 0, 0, 2], 0).into()).unwrap();
            // A rejected connection may be closed before it is established here.
            let Ok(stream) = socket.connect(self.address).await else { continue };
            let stream = stream.into_std().unwrap();
            stream.set_nonblocking(false).unwrap();
            clients.push(sent(stream, text));
        }
        clients
    }

    fn metric(&self, series: &str) -> usize {
        let metrics = self.process.admin_get("/metrics").unwrap().text();
        let value = metrics.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        value.map_or(0, |value| value.parse().unwrap())
    }

    fn actions(&self, resource: &str, action: &str) -> usize {
        self.metric(&format!(
            "portcullis_overload_actions_total{{resource=\"{resource}\",action=\"{action}\"}}"
        ))
    }

    /// Other routes, the probe and a change of the configuration all work.
    #[track_caller]
    fn assert_others_are_served(&self) {
        for path in ["/quiet", "/neighbour"].repeat(10) {
            assert_eq!(http::get(self.address, "a.test", path).unwrap().status, 200, "{path}");
        }
        assert_eq!(self.process.admin_get("/readyz").unwrap().status, 200);
        replace(&self.folder.path().join("served/new.yaml"), &prefix("new", "/new", self.app.address.port()));
        wait_for("the edit is served", || http::get(self.address, "a.test", "/new").unwrap().status == 200);
    }
}

fn sent(mut stream: TcpStream, text: &str) -> TcpStream {
    let _ = stream.write_all(text.as_bytes()); // it may have been rejected already
    stream
}

/// How many of the clients have got 503. Any other response fails the test.
fn rejected(clients: &[TcpStream]) -> usize {
    let has_response = |client: &&TcpStream| {
        client.set_nonblocking(true).unwrap();
        let mut status = [0; 12];
        let has_response = client.peek(&mut status).is_ok();
        assert!(!has_response || &status == b"HTTP/1.1 503", "{status:?}");
        has_response
    };
    clients.iter().filter(has_response).count()
}

/// Waits until each client has got 503 or waits at the backend. Returns the number of the latter.
#[track_caller]
fn wait_for_outcomes(clients: &[TcpStream], backend: &Hanging) -> usize {
    wait_for("every request is rejected or forwarded", || {
        let rejected = rejected(clients);
        let forwarded = backend.connections();
        if rejected + forwarded == clients.len() {
            Ok(forwarded)
        } else {
            Err(format!("{rejected} and {forwarded}"))
        }
    })
}

/// Waits until a route holds its [`SHARE`], and the rest of `total` has been shed.
#[track_caller]
fn wait_for_share(backend: &Hanging, total: usize, count_shed: impl Fn() -> Vec<usize>) -> usize {
    wait_for("the route holds its share, and the rest is shed", || {
        let shed = count_shed();
        let forwarded = backend.connections();
        if SHARE.contains(&forwarded) && shed.iter().all(|shed| shed + forwarded == total) {
            Ok(forwarded)
        } else {
            Err(format!("{shed:?} shed and {forwarded} forwarded"))
        }
    })
}

#[test]
fn a_hanging_route_cuts_no_tunnel_of_a_namespace_that_holds_more() {
    let site = Site::start(FEW_DESCRIPTORS, &[]);
    let tunnels: Vec<_> = (0..DESCRIPTORS / 5).map(|_| TcpStream::connect(site.tcp).unwrap()).collect();
    wait_for("the tunnels are open", || site.first.connections() == tunnels.len());

    let clients = site.send(DESCRIPTORS, "/second");
    let waiting = wait_for_outcomes(&clients, &site.second);
    assert!(waiting < tunnels.len(), "{waiting}");
    assert_eq!(site.first.connections(), tunnels.len());
}

#[test]
fn a_large_namespace_still_grows_beside_a_smaller_one_that_hangs() {
    let site = Site::start(FEW_DESCRIPTORS, &[]);
    let mut tunnels: Vec<_> = (0..DESCRIPTORS / 6).map(|_| TcpStream::connect(site.tcp).unwrap()).collect();
    let clients = site.send(DESCRIPTORS / 8, "/second");
    assert_eq!(wait_for_outcomes(&clients, &site.second), clients.len());

    tunnels.extend((0..4).map(|_| TcpStream::connect(site.tcp).unwrap()));
    wait_for("all tunnels are open", || site.first.connections() == tunnels.len());
}

/// As behind NAT or a CDN.
#[test]
fn a_client_is_served_although_it_shares_its_address_with_heads_that_never_end() {
    let site = Site::start(FEW_DESCRIPTORS, &["--limit=head-timeout=10m"]);
    let unfinished = |_| sent(TcpStream::connect(site.address).unwrap(), "GET /first HTTP/1.1\r\n");
    let _clients: Vec<_> = (0..DESCRIPTORS * 2).map(unfinished).collect();
    site.assert_others_are_served();
    assert_eq!(site.actions("descriptors", "reject_connection"), 0);
}

#[test]
fn a_hanging_route_gets_503_beyond_its_share_of_the_descriptors_and_the_others_are_served() {
    let site = Site::start(FEW_DESCRIPTORS, &[]);
    let clients = site.send(DESCRIPTORS * 2, "/first");
    let count_shed = || {
        vec![
            rejected(&clients),
            site.actions("descriptors", "reject_request"),
            site.metric("portcullis_requests_total{reason=\"overloaded\"}"),
        ]
    };
    wait_for_share(&site.first, clients.len(), count_shed);
    site.assert_others_are_served();
    wait_for_share(&site.first, clients.len(), count_shed);
    assert_eq!(site.metric("portcullis_descriptors_limit"), DESCRIPTORS);
    wait_for_line(&site.log(), &["WARN", "shedding load", "resource=\"descriptors\""]);

    drop(clients);
    wait_for("all permits have returned", || site.metric("portcullis_descriptors_granted") == 0);
    assert_eq!(site.metric("portcullis_memory_granted_bytes"), 0);
    wait_for("the backend has noticed", || site.first.connections() == 0);
    assert_eq!(wait_for_outcomes(&site.send(10, "/first"), &site.first), 10);
    wait_for_line(&site.log(), &["load shedding has ended"]);
}

#[test]
fn a_second_hanging_namespace_gets_a_share_of_the_rest_and_the_first_keeps_its_requests() {
    let site = Site::start(FEW_DESCRIPTORS, &[]);
    let first = site.send(DESCRIPTORS, "/first");
    let alone = wait_for_share(&site.first, first.len(), || vec![rejected(&first)]);
    let mut second = Vec::new();
    for _ in 0..DESCRIPTORS / 8 {
        second.extend(site.send(4, "/second"));
        wait_for_outcomes(&second, &site.second);
    }
    assert_eq!(wait_for_outcomes(&first, &site.first), alone);
    let later = wait_for_outcomes(&second, &site.second);
    assert!((alone / 10..alone / 6).contains(&later), "{later} after {alone}");
    site.assert_others_are_served();
}

/// As browsers do, each client has a connection of its own. Half of the descriptors are those of clients.
#[tokio::test]
async fn the_connections_of_http2_clients_count_against_their_route() {
    let site = Site::start(FEW_DESCRIPTORS, &[]);
    let mut clients = Vec::new();
    for _ in 0..DESCRIPTORS {
        let stream = tokio::net::TcpStream::connect(site.address).await.unwrap();
        let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        let request = ::http::Request::get("http://a.test/first").body(()).unwrap();
        clients.push((client.send_request(request, true).unwrap(), client));
    }
    let checks = tokio::task::spawn_blocking(move || {
        let count_shed = || vec![site.metric("portcullis_requests_total{reason=\"overloaded\"}")];
        wait_for_share(&site.first, DESCRIPTORS, count_shed);
        site.assert_others_are_served();
    });
    checks.await.unwrap();
}

#[test]
fn a_tcp_route_is_kept_to_its_share_of_the_descriptors() {
    let site = Site::start(FEW_DESCRIPTORS, &[]);
    let clients: Vec<_> = (0..DESCRIPTORS * 2).map(|_| TcpStream::connect(site.tcp).unwrap()).collect();
    let count_closed =
        || vec![site.metric("portcullis_sessions_total{protocol=\"tcp\",reason=\"overloaded\"}")];
    wait_for_share(&site.first, clients.len(), count_closed);
    site.assert_others_are_served();
}

#[tokio::test]
async fn an_address_whose_heads_never_end_loses_its_own_connections_first() {
    let site = Site::start(FEW_DESCRIPTORS, &["--limit=head-timeout=10m"]);
    let mut kept_alive = Connection::open(site.address).unwrap();
    assert_eq!(kept_alive.get("a.test", "/quiet").unwrap().status, 200);
    let _clients = site.send_from_elsewhere(DESCRIPTORS * 2, "GET /first HTTP/1.1\r\n").await;
    site.assert_others_are_served();
    wait_for("connections are closed", || site.actions("descriptors", "close_idle_connection") > 0);
    assert_eq!(kept_alive.get("a.test", "/quiet").unwrap().status, 200);
}

#[test]
fn the_longest_idle_connections_make_room_for_new_ones() {
    let site = Site::start(FEW_DESCRIPTORS, &[]);
    let mut oldest = site.send(1, "/quiet").remove(0);
    let mut idle = Vec::new();
    // Responses close their connections from 88 % on, and idle ones are closed from 80 %.
    for _ in 0..DESCRIPTORS * 2 {
        let mut connection = Connection::open(site.address).unwrap();
        assert_eq!(connection.get("a.test", "/quiet").unwrap().status, 200);
        idle.push(connection);
    }
    let mut response = String::new();
    oldest.set_read_timeout(Some(std::time::Duration::from_secs(30))).unwrap();
    oldest.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    assert!(site.actions("descriptors", "close_idle_connection") > 0);
    assert_eq!(site.metric("portcullis_requests_total{reason=\"overloaded\"}"), 0);
}

#[tokio::test]
async fn waiting_requests_with_large_headers_stay_within_each_kind_of_memory_limit() {
    let large = format!("GET /first HTTP/1.1\r\nHost: a.test\r\nCookie: {}\r\n\r\n", "c".repeat(60_000));
    // `--core` limits nothing that matters here.
    for (limit, options) in [("--core=0", &["--limit=memory-bytes=64Mi"][..]), ("--data=268435456", &[])] {
        let site = Site::start(limit, options);
        let clients = site.send_from_elsewhere(900, &large).await;
        wait_for("requests are rejected", || site.actions("memory", "reject_request") > 0);
        site.assert_others_are_served();
        // The clients still wait. Without shedding, their requests would hold more than the limit.
        let allowed = site.metric("portcullis_memory_limit_bytes");
        wait_for("the rejected requests are freed", || site.metric("portcullis_memory_used_bytes") < allowed);
        assert_eq!(site.actions("memory", "cancel_request"), 0);
        drop(clients);
        wait_for("the requests are released", || site.first.connections() == 0);
        wait_for("the memory is freed", || site.metric("portcullis_memory_used_bytes") < allowed / 2);
    }
}

#[test]
fn a_process_beyond_its_memory_limit_says_so_and_keeps_serving() {
    let site = Site::start("--core=0", &["--limit=memory-bytes=4Mi"]);
    wait_for_line(&site.log(), &["WARN", "cannot stay within the memory limit", "of 4 MiB"]);
    assert_eq!(site.metric("portcullis_io_failures{operation=\"limit_memory\"}"), 1);
    let metrics = site.process.admin_get("/metrics").unwrap().text();
    assert!(
        metrics.contains("\nportcullis_memory_reserved_bytes 0\n"),
        "only a cgroup counts socket buffers"
    );
    wait_for("it is a problem", || {
        let mut status = Command::new(program::binary());
        let output = status.args(["status", "--admin", &site.process.admin.to_string()]).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap().contains("PC0128")
    });
    assert_eq!(http::get(site.address, "a.test", "/quiet").unwrap().status, 200);
}

/// The estimate that decides whether evicting connections is worth it. The proxy's tests of permits cover requests.
#[tokio::test]
async fn unfinished_heads_take_about_their_estimated_memory() {
    // So many that a megabyte freed after startup does not decide.
    const CLIENTS: usize = 900;
    const ESTIMATE: usize = 80 << 10;
    let head = format!("GET /first HTTP/1.1\r\nHost: a.test\r\nCookie: {}\r\n", "c".repeat(60_000));
    let site = Site::start("--core=0", &["--limit=memory-bytes=1Gi", "--limit=head-timeout=10m"]);
    site.assert_others_are_served();
    let before = site.metric("portcullis_memory_used_bytes");
    let _clients = site.send_from_elsewhere(CLIENTS, &head).await;
    // Connections are accepted in order, so the heads have been read after this.
    site.assert_others_are_served();
    wait_for("what the burst has freed is released", || {
        let each = site.metric("portcullis_memory_used_bytes").saturating_sub(before) / CLIENTS;
        println!("{each} bytes for an estimate of {ESTIMATE}");
        (ESTIMATE / 4..ESTIMATE * 3 / 2).contains(&each)
    });
}
