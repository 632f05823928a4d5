//! `failOpen` passes a request whose service fails, but not one whose call the proxy itself has no descriptor for.

use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr};

use bytes::Bytes;
use h2::client::{ResponseFuture, SendRequest};
use portcullis_e2e::files::replace;
use portcullis_e2e::http::Connection;
use portcullis_e2e::manifests::{http_gateway, policy, route, route_with_rules, service};
use portcullis_e2e::{Backend, Portcullis, ports, program};
use portcullis_testkit::{backend, wait_for, wait_for_async};
use tempfile::TempDir;

use super::Hanging;
use crate::io_retries::Exhaustion;

/// The routes that call a service, with the kind and the settings of their policy.
const GUARDED: [(&str, &str, &str); 5] = [
    ("http", "SecurityPolicy", "extAuth: {failOpen: true, timeout: TIMEOUT, http: {SERVICE}}"),
    ("grpc", "SecurityPolicy", "extAuth: {failOpen: true, timeout: TIMEOUT, grpc: {SERVICE}}"),
    (
        "headers",
        "EnvoyExtensionPolicy",
        "extProc: [{failOpen: true, messageTimeout: TIMEOUT, SERVICE, processingMode: {request: {}}}]",
    ),
    (
        "streamed",
        "EnvoyExtensionPolicy",
        "extProc: [{failOpen: true, messageTimeout: TIMEOUT, SERVICE, processingMode: {request: {body: Streamed}}}]",
    ),
    ("limited", "BackendTrafficPolicy", "rateLimit: {global: {rules: [{limit: {requests: 1, unit: Hour}}]}}"),
];

/// The status of a request that has passed. It must need no descriptor, so it is a redirect. Rate limits do not apply to
/// those, so that route has a backend that does not exist.
fn passed(route: &str) -> u16 {
    if route == "limited" { 500 } else { 302 }
}

/// A proxy whose services refuse connections. `/open` has no policy, `/hang` hangs, and so does the mirror of `/mirrored`.
struct Site {
    process: Portcullis,
    address: SocketAddr,
    hanging: Hanging,
    _app: Backend,
    _folder: TempDir,
}

impl Site {
    /// `timeout` is that of the calls to services.
    fn start(timeout: &str) -> Site {
        let app = Backend::named("app");
        let hanging = Hanging::start();
        let port = ports::free();
        let closed_port = ports::free();
        let mirror =
            "filters: [{type: RequestMirror, requestMirror: {backendRef: {name: hanging, port: 80}}}]";
        let mut manifests = vec![
            http_gateway(port),
            service("app", app.address.port()) + &service("hanging", hanging.port),
            local_route("open")
                + &route("mirrored", mirror)
                + &route("hang", "").replace("name: app", "name: hanging"),
        ];
        for (name, kind, settings) in GUARDED {
            let reference = format!("backendRefs: [{{name: {name}, port: 80}}]");
            let settings = settings.replace("SERVICE", &reference).replace("TIMEOUT", timeout);
            manifests.push(
                local_route(name) + &service(name, closed_port) + &policy(kind, "HTTPRoute", name, &settings),
            );
        }
        let folder = tempfile::tempdir().unwrap();
        replace(&folder.path().join("site.yaml"), &manifests.concat());
        let rate_limit_service = format!("--rate-limit-service=127.0.0.1:{closed_port}");
        let rate_limit_timeout = format!("--rate-limit-timeout={timeout}");
        let options = ["--workers=1", "--limit=mirror-timeout=10m", &rate_limit_service, &rate_limit_timeout];
        let process = Portcullis::run(folder.path(), options);
        Site { process, address: (Ipv4Addr::LOCALHOST, port).into(), hanging, _app: app, _folder: folder }
    }
}

/// A route that responds with [`passed`].
fn local_route(name: &str) -> String {
    if passed(name) == 500 {
        return route(name, "").replace("name: app", "name: missing");
    }
    let filter = "{type: RequestRedirect, requestRedirect: {hostname: b.test}}";
    route_with_rules(name, &format!("{{matches: [{{path: {{value: /{name}}}}}], filters: [{filter}]}}"))
}

fn get(client: &mut SendRequest<Bytes>, route: &str) -> ResponseFuture {
    let request = http::Request::get(format!("http://a.test/{route}")).body(()).unwrap();
    client.send_request(request, true).unwrap().0
}

#[test]
fn a_call_whose_socket_cannot_be_opened_sheds_its_request() {
    let site = Site::start("10s");
    // A shed request closes its connection.
    let clients = GUARDED.map(|(route, ..)| {
        let mut client = Connection::open(site.address).unwrap();
        let path = format!("/{route}");
        assert_eq!(client.get("a.test", &path).unwrap().status, passed(route), "{path}");
        (client, path)
    });
    let _exhaustion = Exhaustion::unnoticed(&site.process);
    for (mut client, path) in clients {
        assert_eq!(client.get("a.test", "/open").unwrap().status, passed("open"));
        assert_eq!(client.get("a.test", &path).unwrap().status, 503, "{path}");
    }
}

/// A call waits half a second for a descriptor, so one of the timeouts comes first.
#[tokio::test]
async fn a_call_that_waits_for_a_descriptor_sheds_its_request_whatever_its_timeout() {
    // Mirrors belong to no route's account, so nothing frees their descriptors.
    const MIRRORS: usize = 200;
    // Less than the 4 % that are kept for the admin address.
    const SPARE: usize = 4;
    for timeout in ["20ms", "10s"] {
        let site = Site::start(timeout);
        let stream = tokio::net::TcpStream::connect(site.address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        let _never_idle = get(&mut client, "hang");
        for (route, ..) in GUARDED {
            assert_eq!(get(&mut client, route).await.unwrap().status(), passed(route), "{route}, {timeout}");
        }
        for _ in 0..MIRRORS {
            assert_eq!(get(&mut client, "mirrored").await.unwrap().status(), 200);
        }
        wait_for_async("the mirrors hang", async || site.hanging.connections() == MIRRORS + 1).await;
        let open = std::fs::read_dir(format!("/proc/{}/fd", site.process.pid())).unwrap().count();
        let _exhaustion = Exhaustion::noticed_beyond(&site.process, open + SPARE);
        for (route, ..) in GUARDED {
            assert_eq!(get(&mut client, "open").await.unwrap().status(), passed("open"));
            assert_eq!(get(&mut client, route).await.unwrap().status(), 503, "{route}, {timeout}");
        }
    }
}

#[test]
fn on_envoy_a_hanging_mirror_leaves_descriptors_for_a_check() {
    const DESCRIPTORS: usize = 256;
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let app = Backend::named("app");
    let hanging = Hanging::start();
    let denying = backend::spawn(|mut stream| {
        BufReader::new(&stream).lines().map(Result::unwrap).find(String::is_empty);
        stream.write_all(b"HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n").unwrap();
    });
    let port = ports::free();
    let manifests = [
        http_gateway(port),
        service("app", app.address.port())
            + &service("hanging", hanging.port)
            + &service("auth", denying.port()),
        route(
            "mirrored",
            "filters: [{type: RequestMirror, requestMirror: {backendRef: {name: hanging, port: 80}}}]",
        ),
        local_route("checked"),
        policy(
            "SecurityPolicy",
            "HTTPRoute",
            "checked",
            "extAuth: {failOpen: true, http: {backendRefs: [{name: auth, port: 80}]}}",
        ),
    ];
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("site.yaml");
    replace(&file, &manifests.concat());
    let limit = format!("--nofile={DESCRIPTORS}");
    let [program, file, envoy] = [program::binary(), &file, &envoy].map(|path| path.to_str().unwrap());
    let arguments = [&limit, program, "run", file, "--bind=127.0.0.1", "--workers=1", "--envoy", envoy];
    let mut process = Portcullis::begin_binary("prlimit".as_ref(), &folder.path().join("log"), arguments);
    process.wait_until_ready();

    let mut client = Connection::open((Ipv4Addr::LOCALHOST, port).into()).unwrap();
    for _ in 0..2 * DESCRIPTORS {
        assert_eq!(client.get("a.test", "/mirrored").unwrap().status, 200);
    }
    assert_eq!(client.get("a.test", "/checked").unwrap().status, 403);
    wait_for("the mirror has its share", || hanging.connections() == DESCRIPTORS / 16);
}
