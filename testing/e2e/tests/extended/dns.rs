//! Backends by name, on both engines. Each test runs in its own network and mount namespaces, where it is the
//! system's DNS server and only loopback has a route.

use std::io::Read;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use std::{fs, thread};

use portcullis_e2e::{Portcullis, http, manifests, namespaces, program};
use portcullis_testkit::dns::{DnsServer, Fault};
use portcullis_testkit::{Stopwatch, wait_for};
use tempfile::TempDir;

const RESOLV_CONF: &str =
    "nameserver 127.0.0.1\nsearch default.svc.cluster.test cluster.test\noptions ndots:5\n";
/// The port of all backends.
const PORT: u16 = 8000;
/// Addresses without a route in the namespace.
const UNROUTABLE: [&str; 2] = ["192.0.2.1", "2001:db8::1"];
/// The timeout of a DNS query, and of a connection.
const TIMEOUT: Duration = Duration::from_secs(5);
/// How long a UDP client waits for a reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// In the outer test process, runs the calling test again in new namespaces and returns `None`. Inside the
/// namespaces, starts and returns the DNS server.
fn isolate() -> Option<DnsServer> {
    isolate_with_ttl(1)
}

fn isolate_with_ttl(seconds: u32) -> Option<DnsServer> {
    if namespaces::is_inside() {
        return Some(DnsServer::start((Ipv4Addr::LOCALHOST, 53).into(), seconds));
    }
    if !namespaces::are_available() {
        portcullis_workspace::skip::report("no namespaces, or no iproute2");
        return None;
    }
    drop(portcullis_envoy::for_test()); // downloads it while there is a network
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, RESOLV_CONF).unwrap();
    namespaces::rerun_test(&format!("mount --bind '{}' /etc/resolv.conf", file.path().display()));
    None
}

/// `None` for the native proxy, and then Envoy.
fn engines() -> impl Iterator<Item = Option<PathBuf>> {
    let engines = std::iter::once(None).chain(portcullis_envoy::for_test().map(Some));
    engines.inspect(|envoy| println!("served by {envoy:?}"))
}

/// A Gateway whose HTTP, TCP and UDP listeners all lead to the same backend.
struct Gateway {
    _running: Portcullis,
    _files: TempDir,
}

impl Gateway {
    fn to_backend(envoy: Option<&PathBuf>, name: &str) -> Gateway {
        let backend = format!(
            "---\napiVersion: gateway.envoyproxy.io/v1alpha1\nkind: Backend\nmetadata: {{name: a}}\n\
             spec: {{endpoints: [{{fqdn: {{hostname: {name}, port: {PORT}}}}}]}}\n"
        );
        Gateway::start(envoy, "{group: gateway.envoyproxy.io, kind: Backend, name: a, port: 80}", &backend)
    }

    fn start(envoy: Option<&PathBuf>, reference: &str, backend: &str) -> Gateway {
        let mut all = manifests::gateway(
            "{name: http, protocol: HTTP, port: 80}, {name: tcp, protocol: TCP, port: 81}, {name: udp, protocol: UDP, port: 82}",
        );
        for kind in ["HTTP", "TCP", "UDP"] {
            all += &format!(
                "---\napiVersion: gateway.networking.k8s.io/v1\nkind: {kind}Route\nmetadata: {{name: r}}\n\
                 spec: {{parentRefs: [{{name: web}}], rules: [{{backendRefs: [{reference}]}}]}}\n"
            );
        }
        let files = tempfile::tempdir().unwrap();
        fs::write(files.path().join("all.yaml"), all + backend).unwrap();
        let envoy = envoy.into_iter().flat_map(|envoy| ["--envoy", envoy.to_str().unwrap()]);
        Gateway {
            _running: Portcullis::run(files.path(), ["--workers", "2"].into_iter().chain(envoy)),
            _files: files,
        }
    }

    /// The backend's address, or else the status, for a request on a new connection.
    fn get(&self) -> String {
        let response = http::get((Ipv4Addr::LOCALHOST, 80).into(), "a.test", "/").unwrap();
        if response.status == 200 { response.text() } else { response.status.to_string() }
    }

    /// The same through the TCP listener.
    fn get_over_tcp(&self) -> String {
        http::get((Ipv4Addr::LOCALHOST, 81).into(), "a.test", "/").unwrap().text()
    }

    /// The client's socket of a new UDP flow.
    fn flow(&self) -> UdpSocket {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        socket.connect((Ipv4Addr::LOCALHOST, 82)).unwrap();
        socket.set_read_timeout(Some(REPLY_TIMEOUT)).unwrap();
        socket
    }
}

/// Sends one datagram and returns the reply.
fn exchange(socket: &UdpSocket) -> Option<String> {
    let mut reply = [0; 64];
    socket.send(b"ping").unwrap();
    socket.recv(&mut reply).ok().map(|length| String::from_utf8_lossy(&reply[..length]).into_owned())
}

/// Responds to HTTP requests and datagrams with the address. Connections are closed, so each request needs a new one.
fn serve(address: &'static str) {
    let (listener, socket) =
        (TcpListener::bind((address, PORT)).unwrap(), UdpSocket::bind((address, PORT)).unwrap());
    let response =
        format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{address}", address.len());
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let _ = stream.read(&mut [0; 4096]);
            let _ = std::io::Write::write_all(&mut stream, response.as_bytes());
        }
    });
    thread::spawn(move || {
        while let Ok((_, client)) = socket.recv_from(&mut [0; 64]) {
            socket.send_to(address.as_bytes(), client).unwrap();
        }
    });
}

/// Sockets that never respond: a listener whose accept queue is full, and an unread UDP socket.
fn silent(address: &str) -> (TcpListener, TcpStream, UdpSocket) {
    let address = SocketAddr::new(address.parse().unwrap(), PORT);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
    let _entered = runtime.enter();
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(address).unwrap();
    let listener = socket.listen(0).unwrap().into_std().unwrap();
    (listener, TcpStream::connect(address).unwrap(), UdpSocket::bind(address).unwrap())
}

fn assert_prompt<T>(action: impl FnOnce() -> T) -> T {
    let stopwatch = Stopwatch::start();
    let result = action();
    stopwatch.assert_sooner_than(TIMEOUT);
    result
}

#[test]
fn search_domains_apply_unless_the_name_ends_with_a_dot() {
    let Some(dns) = isolate() else { return };
    ["127.0.0.2", "127.0.0.3"].into_iter().for_each(serve);
    dns.set("cart.shop.svc.cluster.test", &["127.0.0.2"]);
    dns.set("cart.shop.svc", &["127.0.0.3"]);
    for envoy in engines() {
        for (name, address) in [("cart.shop.svc", "127.0.0.2"), ("cart.shop.svc.", "127.0.0.3")] {
            let gateway = Gateway::to_backend(envoy.as_ref(), name);
            assert_eq!(
                [gateway.get(), gateway.get_over_tcp(), exchange(&gateway.flow()).unwrap()],
                [address; 3]
            );
        }
    }
}

#[test]
fn the_last_answer_is_used_at_once_while_dns_fails() {
    let Some(dns) = isolate() else { return };
    ["127.0.0.2", "127.0.0.3"].into_iter().for_each(serve);
    for envoy in engines() {
        dns.set("a.test", &["127.0.0.2"]);
        let gateway = Gateway::to_backend(envoy.as_ref(), "a.test.");
        assert_eq!(gateway.get(), "127.0.0.2");
        for fault in [Fault::ServerFailure, Fault::Silent] {
            dns.fail("", Some(fault));
            let before = dns.queries().len();
            wait_for("a refresh after the TTL", || dns.queries().len() > before);
            for _ in 0..8 {
                assert_eq!(assert_prompt(|| gateway.get()), "127.0.0.2", "{fault:?}");
            }
        }
        dns.set("a.test", &["127.0.0.3"]);
        dns.fail("", None);
        wait_for("the new address", || gateway.get() == "127.0.0.3");
    }
}

#[test]
fn connections_are_spread_over_the_addresses_that_work() {
    let Some(dns) = isolate() else { return };
    ["127.0.0.2", "127.0.0.3"].into_iter().for_each(serve);
    dns.set("a.test", &[UNROUTABLE[0], UNROUTABLE[1], "127.0.0.2", "127.0.0.3"]);
    for envoy in engines() {
        let gateway = Gateway::to_backend(envoy.as_ref(), "a.test.");
        let mut served: Vec<String> = (0..20).flat_map(|_| [gateway.get(), gateway.get_over_tcp()]).collect();
        served.sort();
        served.dedup();
        assert_eq!(served, ["127.0.0.2", "127.0.0.3"]);
    }
}

/// Envoy moves on only after its connect timeout.
#[test]
fn a_silent_address_fails_no_request() {
    let Some(dns) = isolate() else { return };
    let _silent = silent("127.0.0.2");
    serve("127.0.0.3");
    dns.set("a.test", &["127.0.0.2", "127.0.0.3"]);
    for envoy in engines() {
        let gateway = Gateway::to_backend(envoy.as_ref(), "a.test.");
        let get = || if envoy.is_some() { gateway.get() } else { assert_prompt(|| gateway.get()) };
        let served: Vec<String> = thread::scope(|scope| {
            let requests: Vec<_> = (0..16).map(|_| scope.spawn(get)).collect();
            requests.into_iter().map(|request| request.join().unwrap()).collect()
        });
        assert_eq!(served, ["127.0.0.3"; 16]);
    }
}

#[test]
fn the_native_proxy_falls_back_to_ipv6() {
    let Some(dns) = isolate() else { return };
    let _silent = silent("127.0.0.2");
    serve("::1");
    dns.set("a.test", &["127.0.0.2", UNROUTABLE[0], UNROUTABLE[1], "::1"]);
    let gateway = Gateway::to_backend(None, "a.test.");
    assert_eq!(assert_prompt(|| [gateway.get(), gateway.get_over_tcp()]), ["::1"; 2]);
}

#[test]
fn a_udp_flow_skips_unroutable_and_closed_addresses_without_losing_its_datagram() {
    let Some(dns) = isolate() else { return };
    serve("127.0.0.3");
    dns.set("a.test", &[UNROUTABLE[0], UNROUTABLE[1], "127.0.0.2", "127.0.0.3"]);
    let gateway = Gateway::to_backend(None, "a.test.");
    for _ in 0..4 {
        let flow = gateway.flow();
        assert_eq!([exchange(&flow).unwrap(), exchange(&flow).unwrap()], ["127.0.0.3"; 2]);
    }
}

#[test]
fn a_udp_flow_leaves_a_silent_address() {
    let Some(dns) = isolate() else { return };
    let sockets = [silent("127.0.0.2"), silent("127.0.0.4")];
    serve("::1");
    dns.set("a.test", &["127.0.0.2", "::1"]);
    let gateway = Gateway::to_backend(None, "a.test.");
    let flow = gateway.flow();
    assert_eq!(
        [exchange(&flow), exchange(&flow)],
        [None, Some("::1".to_owned())],
        "the client's retry moves on"
    );

    // Now that the endpoint is known to reply, the proxy resends the datagram itself.
    dns.set("a.test", &["127.0.0.4", "::1"]);
    let received = &sockets[1].2;
    received.set_nonblocking(true).unwrap();
    wait_for("a flow to the new address", || {
        assert_eq!(exchange(&gateway.flow()).unwrap(), "::1");
        received.recv(&mut [0; 64])
    });
}

#[test]
fn a_one_way_udp_flow_gets_no_duplicates_and_returns_to_its_first_address() {
    let Some(dns) = isolate() else { return };
    let receivers = ["127.0.0.2", "127.0.0.3"].map(|address| UdpSocket::bind((address, PORT)).unwrap());
    dns.set("a.test", &["127.0.0.2", "127.0.0.3"]);
    let gateway = Gateway::to_backend(None, "a.test.");
    let flow = gateway.flow();
    flow.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
    assert_eq!([0; 4].map(|_| exchange(&flow)), [const { None }; 4]);
    let counts = receivers.map(|receiver| {
        receiver.set_nonblocking(true).unwrap();
        std::iter::from_fn(|| receiver.recv(&mut [0; 64]).ok()).count()
    });
    assert_eq!(counts, [3, 1]);
}

#[test]
fn an_endpoint_slice_may_hold_names_beside_another_with_addresses() {
    let Some(dns) = isolate() else { return };
    ["127.0.0.2", "127.0.0.3"].into_iter().for_each(serve);
    dns.set("cart.shop.svc.cluster.test", &["127.0.0.2"]);
    let slice = |name: &str, kind: &str, address: &str| {
        format!(
            "---\napiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\n\
             metadata: {{name: {name}, labels: {{kubernetes.io/service-name: a}}}}\naddressType: {kind}\n\
             ports: [{{name: t, port: {PORT}}}, {{name: u, port: {PORT}, protocol: UDP}}]\n\
             endpoints: [{{addresses: [{address}]}}]\n"
        )
    };
    let service = "---\napiVersion: v1\nkind: Service\nmetadata: {name: a}\n\
                   spec: {ports: [{name: t, port: 80}, {name: u, port: 80, protocol: UDP}]}\n";
    let backend =
        [service, &slice("names", "FQDN", "cart.shop.svc"), &slice("ips", "IPv4", "127.0.0.3")].concat();
    for envoy in engines() {
        let gateway = Gateway::start(envoy.as_ref(), "{name: a, port: 80}", &backend);
        for address in ["127.0.0.2", "127.0.0.3"] {
            wait_for(address, || gateway.get() == address);
            wait_for(address, || exchange(&gateway.flow()).unwrap() == address);
        }
    }
}

/// Responds to HTTP requests with the address, and keeps its connections open.
fn serve_with_keepalive(address: &'static str) {
    let listener = TcpListener::bind((address, PORT)).unwrap();
    let respond = move |mut stream: TcpStream| {
        let response = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{address}", address.len());
        while stream.read(&mut [0; 4096]).is_ok_and(|read| read > 0) {
            let _ = std::io::Write::write_all(&mut stream, response.as_bytes());
        }
    };
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            thread::spawn(move || respond(stream));
        }
    });
}

#[test]
fn steady_traffic_follows_a_changed_address_although_the_old_one_still_responds() {
    let Some(dns) = isolate() else { return };
    ["127.0.0.2", "127.0.0.3"].into_iter().for_each(serve_with_keepalive);
    for envoy in engines() {
        dns.set("app.test", &["127.0.0.2"]);
        let gateway = Gateway::to_backend(envoy.as_ref(), "app.test.");
        let is_served_by = |address| (0..20).all(|_| gateway.get() == address);
        wait_for("the first address", || is_served_by("127.0.0.2"));
        dns.set("app.test", &["127.0.0.3"]);
        wait_for("the second address", || is_served_by("127.0.0.3"));
    }
}

#[test]
fn the_native_proxy_looks_a_name_up_again_when_its_address_fails() {
    let Some(dns) = isolate_with_ttl(600) else { return };
    serve("127.0.0.3");
    let _silent = silent("127.0.0.4");
    for (gone, status) in [("127.0.0.2", "503"), ("127.0.0.4", "504")] {
        dns.set("app.test", &[gone]);
        let gateway = Gateway::to_backend(None, "app.test.");
        assert_eq!(gateway.get(), status);
        dns.set("app.test", &["127.0.0.3"]);
        assert_prompt(|| wait_for("the new address", || gateway.get() == "127.0.0.3"));
    }
}

/// A statically linked binary crashes in the modules that `nsswitch.conf` may name. Here that file is a FIFO, so whatever
/// opens it never returns.
#[test]
fn backends_and_acme_servers_are_found_without_nss() {
    let Some(dns) = isolate() else { return };
    let folder = tempfile::tempdir().unwrap();
    let setup = r#"mkfifo fifo; mount --bind fifo /etc/nsswitch.conf
        "$0" init site --host site.example.com --to app.test:8000 --acme --acme-directory https://ca.test:8443/"#;
    let output =
        Command::new("sh").args(["-ec", setup]).arg(program::binary()).current_dir(&folder).output().unwrap();
    assert!(output.status.success(), "{output:?}");

    serve("127.0.0.2");
    dns.set("app.test", &["127.0.0.2"]);
    assert_eq!(Gateway::to_backend(None, "app.test").get(), "127.0.0.2");

    dns.set("ca.test", &["127.0.0.3"]);
    let acme_server = TcpListener::bind("127.0.0.3:8443").unwrap();
    acme_server.set_nonblocking(true).unwrap();
    let state = folder.path().join("state");
    let _running = Portcullis::run(&folder.path().join("site"), ["--state-dir", state.to_str().unwrap()]);
    wait_for("the ACME server gets a connection", || acme_server.accept().is_ok());
}
