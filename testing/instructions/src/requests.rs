//! Counts the instructions of complete requests through the proxy, under callgrind.
//!
//! Unlike the other scenarios, these run with `--collect-atstart=yes`, so all of the proxy's threads are
//! counted and `toggled` turns counting *off*. That excludes the client and the backend, which run on this thread.

use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use portcullis_api::Object;
use portcullis_proxy::{AccessLogFormat, AccessLogOptions, ProxyOptions};
use portcullis_testkit::jwt::{Algorithm, SigningKey, jwks};
use serde_json::{Value, json};

use crate::counter::{self, report, toggled};
use crate::product::{Product, listen};
use crate::wire::Http2Client;
use crate::{Outcome, objects, wire};

/// The median round is used, which excludes warm-up and occasional timer work.
const ROUNDS: usize = 15;
const TIMES: usize = 100;
/// A compressed response costs as much as a hundred others.
const COMPRESSED_TIMES: usize = 4;
const TOKENS: usize = 1_000;
const ISSUER: &str = "https://idp.example.com";

/// A proxy, with its client's connection and that to its backend.
struct Connections {
    product: Product,
    backend: TcpStream,
}

/// Requests without an access log or policies.
pub(crate) fn run() -> Outcome {
    let rules = [rule("/plain", &json!([])), rule("/filtered", &filters())];
    let mut connections = Connections::open(vec![route("app", &rules)?], ProxyOptions::default())?;
    counter::begin()?;
    for (name, path) in [("whole request", "/plain/17"), ("whole request with filters", "/filtered/17")] {
        let request = wire::request(path);
        count(name, TIMES, || connections.exchange(&request, b"GET /plain/17 "))?;
    }
    let mut client = Http2Client::connect(connections.product.client.peer_addr()?, "/plain/17")?;
    count("whole request over HTTP/2", TIMES, || {
        client.send()?;
        respond(&mut connections.backend, b"GET /plain/17 ", wire::RESPONSE)?;
        client.receive(wire::BODY)
    })
}

/// Requests through an Ingress with default settings.
pub(crate) fn run_ingress() -> Outcome {
    let mut connections = Connections::open(objects::ingress(wire::HOST)?.into(), ProxyOptions::default())?;
    counter::begin()?;
    let request = wire::request("/plain/17");
    count("whole request through an Ingress", TIMES, || connections.exchange(&request, b"GET /plain/17 "))
}

/// Requests with an access log, without policies and with them.
pub(crate) fn run_logged() -> Outcome {
    let key = SigningKey::generate(Algorithm::Rs256, "key");
    let mut objects = vec![prefix_route("plain")?, prefix_route("guard")?];
    objects.extend(protections("guard", &key)?);
    let access_log = Some(AccessLogOptions { format: AccessLogFormat::Text, path: Some("/dev/null".into()) });
    let with_tokens: Vec<_> = (0..TOKENS).map(|user| request_with_token("/guard/17", &key, user)).collect();
    let mut connections = Connections::open(objects, ProxyOptions { access_log, ..ProxyOptions::default() })?;

    connections.product.client.write_all(&wire::request("/guard/17"))?;
    wire::receive(&mut connections.product.client, b"HTTP/1.1 401", b"Jwt is missing")?;
    // Only the first use of a token verifies its signature.
    with_tokens.iter().try_for_each(|request| connections.exchange(request, b"GET /guard/17 "))?;

    counter::begin()?;
    let plain = wire::request("/plain/17");
    count("whole request with an access log", TIMES, || connections.exchange(&plain, b"GET /plain/17 "))?;
    let mut in_turn = with_tokens.iter().cycle();
    count("whole request with an access log and policies", TIMES, || {
        connections.exchange(in_turn.next().ok_or("there are no tokens")?, b"GET /guard/17 ")
    })
}

/// Requests whose responses are compressed.
pub(crate) fn run_compressed() -> Outcome {
    let codings = [("Gzip", "gzip"), ("Brotli", "brotli"), ("Zstd", "zstd")];
    let mut objects = vec![prefix_route("plain")?];
    for (kind, name) in codings {
        let spec = json!({"compressor": [{"type": kind, name: {}}]});
        objects.extend([prefix_route(name)?, route_policy("BackendTrafficPolicy", name, spec)?]);
    }
    let response = wire::html_response();
    let Connections { mut product, mut backend } = Connections::open(objects, ProxyOptions::default())?;
    counter::begin()?;
    for (_, name) in codings {
        let request = wire::request_with(&format!("/{name}"), "Accept-Encoding: zstd\r\n");
        count(&format!("whole request, compressed with {name}"), COMPRESSED_TIMES, || {
            product.client.write_all(&request)?;
            respond(&mut backend, b"GET /", &response)?;
            wire::receive(&mut product.client, b"HTTP/1.1 200", wire::LAST_CHUNK)
        })?;
    }
    Ok(())
}

fn count(name: &str, times: usize, mut exchange: impl FnMut() -> Outcome) -> Outcome {
    (0..ROUNDS).try_for_each(|_| {
        toggled(&mut || (0..times).try_for_each(|_| exchange()))?;
        report(name, times);
        Ok(())
    })
}

impl Connections {
    /// `objects` must have a route for `/plain`.
    fn open(mut objects: Vec<Object>, options: ProxyOptions) -> Outcome<Connections> {
        let (socket, port) = listen()?;
        objects.extend([objects::service(0)?, objects::slice(0, port.into())?]);
        let mut product = Product::start_with(options, objects, None)?;
        product.client.write_all(&wire::request("/plain/17"))?;
        let mut connections = Connections { product, backend: accept(&socket)? };
        connections.complete(b"GET /plain/17 ")?;
        Ok(connections)
    }

    /// `forwarded` is how the request must begin at the backend.
    fn exchange(&mut self, request: &[u8], forwarded: &[u8]) -> Outcome {
        self.product.client.write_all(request)?;
        self.complete(forwarded)
    }

    fn complete(&mut self, forwarded: &[u8]) -> Outcome {
        respond(&mut self.backend, forwarded, wire::RESPONSE)?;
        wire::receive(&mut self.product.client, b"HTTP/1.1 200", wire::BODY)
    }
}

fn accept(socket: &TcpListener) -> Outcome<TcpStream> {
    socket.set_nonblocking(true)?;
    let began = Instant::now();
    while began.elapsed() < wire::TIMEOUT {
        if let Ok((stream, _)) = socket.accept() {
            return Ok(stream);
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    Err("no request has reached the backend".into())
}

fn respond(backend: &mut TcpStream, beginning: &[u8], response: &[u8]) -> Outcome {
    wire::receive(backend, beginning, wire::HEAD_END)?;
    Ok(backend.write_all(response)?)
}

fn route(name: &str, rules: &[Value]) -> Outcome<Object> {
    objects::object("HTTPRoute", name, 1, &json!({"parentRefs": [{"name": "gw"}], "rules": rules}))
}

/// A route for the prefix `/name`.
fn prefix_route(name: &str) -> Outcome<Object> {
    route(name, &[rule(&format!("/{name}"), &json!([]))])
}

fn rule(path: &str, filters: &Value) -> Value {
    let backend = json!({"name": objects::name(0), "port": 80});
    json!({"matches": [{"path": {"value": path}}], "filters": filters, "backendRefs": [backend]})
}

fn filters() -> Value {
    let set: Vec<Value> =
        (0..10).map(|number| json!({"name": format!("x-set-{number}"), "value": "yes"})).collect();
    json!([
        {"type": "RequestHeaderModifier", "requestHeaderModifier": {"set": set}},
        {"type": "URLRewrite", "urlRewrite": {"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": "/plain"}}},
        {"type": "CORS", "cors": {"allowOrigins": ["https://app.example.com"]}},
    ])
}

/// A policy of Envoy Gateway's API for the route of the same name.
fn route_policy(kind: &str, name: &str, mut spec: Value) -> Outcome<Object> {
    let targets = json!([{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": name}]);
    spec.as_object_mut().ok_or("a spec is an object")?.insert("targetRefs".into(), targets);
    objects::admitted(
        json!({"apiVersion": "gateway.envoyproxy.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec}),
    )
}

/// JWT authentication, an allow list of addresses, and a rate limit that is never reached.
fn protections(route: &str, key: &SigningKey) -> Outcome<[Object; 2]> {
    let provider =
        json!({"name": "idp", "issuer": ISSUER, "audiences": ["api"], "localJWKS": {"inline": jwks(&[key])}});
    let allowed = json!({"action": "Allow", "principal": {"clientCIDRs": ["10.0.0.0/8", "127.0.0.0/8"]}});
    let security = json!({"jwt": {"providers": [provider]}, "authorization": {"defaultAction": "Deny", "rules": [allowed]}});
    let traffic =
        json!({"rateLimit": {"local": {"rules": [{"limit": {"requests": 900_000, "unit": "Second"}}]}}});
    Ok([
        route_policy("SecurityPolicy", route, security)?,
        route_policy("BackendTrafficPolicy", route, traffic)?,
    ])
}

fn request_with_token(path: &str, key: &SigningKey, user: usize) -> Vec<u8> {
    let claims = json!({
        "iss": ISSUER, "aud": "api", "sub": format!("user-{user:05}"), "exp": 4_000_000_000_u64, "scope": "read write",
    });
    wire::request_with(path, &format!("Authorization: Bearer {}\r\n", key.sign(&claims)))
}
