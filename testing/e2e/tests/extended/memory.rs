//! Creating and deleting routes leaks no memory, and routes with policies stay within a budget.

use std::fmt::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use portcullis_e2e::files::replace;
use portcullis_e2e::http::Connection;
use portcullis_e2e::{Backend, Portcullis, ports};

/// The number of routes added and removed together.
const ROUTES: usize = 22;
/// The number of rounds before the first and before the last memory reading.
const ROUNDS: (usize, usize) = if cfg!(debug_assertions) { (100, 300) } else { (200, 1_000) };
/// The allowed growth, which comes from the allocator.
const MAX_GROWTH: u64 = 4 << 20;

/// 22 routes are repeatedly created, used and deleted, each time with new names and hosts.
#[test]
fn creating_and_deleting_routes_leaks_nothing() {
    let (backend, port) = (Backend::named("web"), ports::free());
    let folder = tempfile::tempdir().unwrap();
    replace(&folder.path().join("gateway.yaml"), &gateway(port, backend.address.port()));
    let running = Portcullis::run(folder.path(), ["--workers", "2"]);
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let mut rounds = 0..ROUNDS.1;
    rounds.by_ref().take(ROUNDS.0).for_each(|round| add_and_remove_routes(folder.path(), address, round));
    let early = running.resident();
    rounds.for_each(|round| add_and_remove_routes(folder.path(), address, round));
    let late = running.resident();
    println!("{early} bytes after {} rounds, {late} after {}", ROUNDS.0, ROUNDS.1);
    assert!(late < early + MAX_GROWTH, "{early} bytes became {late}");
}

/// The number of routes with policies. `PORTCULLIS_ROUTES` overrides it, for the figure in the manual.
const ROUTES_WITH_POLICIES: usize = 2_000;
/// The memory that a route may take together with its two policies and its cluster, in bytes.
const MAX_BYTES_PER_ROUTE: u64 = 35_000;

#[test]
fn a_route_with_two_policies_of_its_own_stays_within_its_memory_budget() {
    let routes =
        std::env::var("PORTCULLIS_ROUTES").map_or(ROUTES_WITH_POLICIES, |count| count.parse().unwrap());
    let (backend, port) = (Backend::named("web"), ports::free());
    let folder = tempfile::tempdir().unwrap();
    replace(&folder.path().join("gateway.yaml"), &gateway(port, backend.address.port()));
    let running = Portcullis::run(folder.path(), ["--workers", "2"]);
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    // The first policies also pay for the schemas of their kinds.
    add_routes_with_policies(folder.path(), address, 0..1);
    let before = settled_anonymous_memory(&running);
    for first in (1..routes).step_by(100) {
        add_routes_with_policies(folder.path(), address, first..routes.min(first + 100));
    }
    let after = settled_anonymous_memory(&running);
    let per_route = after.saturating_sub(before) / routes as u64;
    println!("{routes} routes: {per_route} bytes each, {after} anonymous, {} resident", running.resident());
    assert!(per_route <= MAX_BYTES_PER_ROUTE, "{per_route} bytes for each route");
}

/// The resident memory without the program's code, in bytes, once freed memory has been returned to the system.
fn settled_anonymous_memory(running: &Portcullis) -> u64 {
    // That happens once a second, and nothing announces it.
    std::thread::sleep(Duration::from_secs(3));
    let status = std::fs::read_to_string(format!("/proc/{}/status", running.pid())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<u64>().unwrap() * 1024
}

/// Adds a file of routes, and waits until the last one is served.
fn add_routes_with_policies(folder: &Path, address: SocketAddr, numbers: Range<usize>) {
    let (path, host) = (folder.join(format!("{}.yaml", numbers.start)), format!("{}.test", numbers.end - 1));
    replace(&path, &numbers.map(route_with_policies).collect::<String>());
    wait_for_status(address, &host, 200);
}

/// No two routes have equal policies, and the circuit breaker gives each a cluster of its own.
fn route_with_policies(number: usize) -> String {
    let policy = |kind| {
        format!(
            "---\napiVersion: gateway.envoyproxy.io/v1alpha1\nkind: {kind}\nmetadata: {{name: r{number}}}\nspec:\n  \
             targetRefs: [{{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r{number}}}]\n"
        )
    };
    let (security, traffic) = (policy("SecurityPolicy"), policy("BackendTrafficPolicy"));
    let (network, limit) = (format!("10.{}.{}.0/24", number / 256, number % 256), number + 100);
    format!(
        "---\napiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {{name: r{number}}}\nspec:\n  \
         parentRefs: [{{name: gateway}}]\n  hostnames: [{number}.test]\n  \
         rules: [{{backendRefs: [{{name: web, port: 80}}]}}]\n\
         {security}  cors: {{allowOrigins: ['https://{number}.test'], allowMethods: [GET]}}\n  \
         authorization:\n    defaultAction: Deny\n    \
         rules: [{{action: Allow, principal: {{clientCIDRs: [127.0.0.0/8, {network}]}}}}]\n\
         {traffic}  rateLimit: {{local: {{rules: [{{limit: {{requests: {limit}, unit: Second}}}}]}}}}\n  \
         retry: {{numRetries: 2}}\n  timeout: {{http: {{requestTimeout: 10s}}}}\n  \
         loadBalancer: {{type: LeastRequest}}\n  circuitBreaker: {{maxParallelRequests: {limit}}}\n"
    )
}

/// One round: create the routes, request the last one, delete them.
fn add_and_remove_routes(folder: &Path, address: SocketAddr, round: usize) {
    let path = folder.join("routes.yaml");
    let host = format!("{}.{round}.test", ROUTES - 1);
    replace(&path, &(0..ROUTES).map(|number| route(number, round)).collect::<String>());
    wait_for_status(address, &host, 200);
    std::fs::remove_file(&path).unwrap();
    wait_for_status(address, &host, 404);
}

fn wait_for_status(address: SocketAddr, host: &str, status: u16) {
    let end = Instant::now() + Duration::from_secs(10);
    let mut connection = Connection::open(address).unwrap();
    while connection.get(host, "/a/1").unwrap().status != status {
        assert!(Instant::now() < end, "{host} does not respond with {status}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

fn gateway(port: u16, backend: u16) -> String {
    let mut text = format!(
        "apiVersion: gateway.networking.k8s.io/v1\nkind: GatewayClass\nmetadata: {{name: class}}\n\
         spec: {{controllerName: portcullis.dev/gateway-controller}}\n---\n\
         apiVersion: gateway.networking.k8s.io/v1\nkind: Gateway\nmetadata: {{name: gateway}}\nspec:\n  \
         gatewayClassName: class\n  listeners: [{{name: http, port: {port}, protocol: HTTP}}]\n"
    );
    for name in ["web", "copy"] {
        let _ = write!(
            text,
            "---\napiVersion: v1\nkind: Service\nmetadata: {{name: {name}}}\nspec: {{ports: [{{name: http, port: 80}}]}}\n\
             ---\napiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\nmetadata:\n  name: {name}-1\n  \
             labels: {{kubernetes.io/service-name: {name}}}\naddressType: IPv4\n\
             endpoints: [{{addresses: [127.0.0.1]}}]\nports: [{{name: http, port: {backend}}}]\n"
        );
    }
    text
}

/// A route that uses every kind of compiled feature.
fn route(number: usize, round: usize) -> String {
    format!(
        "---\napiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {{name: r{number}-{round}}}\nspec:\n  \
         parentRefs: [{{name: gateway}}]\n  hostnames: [{number}.{round}.test]\n  rules:\n  \
         - matches: [{{path: {{type: RegularExpression, value: '/a/[0-9]+'}}}}, {{headers: [{{name: x-{round}, value: a}}]}}]\n    \
         filters:\n    \
         - {{type: RequestHeaderModifier, requestHeaderModifier: {{set: [{{name: x-round, value: '{round}'}}]}}}}\n    \
         - {{type: RequestMirror, requestMirror: {{backendRef: {{name: copy, port: 80}}}}}}\n    \
         - {{type: CORS, cors: {{allowOrigins: ['https://*.{round}.test']}}}}\n    \
         backendRefs: [{{name: web, port: 80, weight: {}}}, {{name: copy, port: 80, weight: 1}}]\n",
        number + 1
    )
}
