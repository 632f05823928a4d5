//! Ordinary traffic that comes close to the limits of HTTP/2, with real clients and servers on either side of both engines:
//! grpc-go, grpcio, Node's `http2`, Chromium and nginx.

mod backends;
mod clients;
mod deadlines;
mod peers;

use std::fmt::Debug;
use std::io;
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use portcullis_e2e::{Engine, Engines, manifests};
use portcullis_testkit::backend;

const GRPC_ROUTE: &str = "---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {name: calls}
spec:
  parentRefs: [{name: web}]
  rules: [{backendRefs: [{name: app, port: 80}]}]
";

/// A GRPCRoute `calls` to the server at this port.
fn grpc_route(port: u16) -> String {
    manifests::service("app", port) + GRPC_ROUTE
}

/// An HTTPRoute `app` to the plaintext HTTP/2 server at this port.
fn http_route(port: u16) -> String {
    let with_protocol = "spec: {ports: [{port: 80, appProtocol: kubernetes.io/h2c}]}";
    manifests::prefix("app", "/", port).replace("spec: {ports: [{port: 80}]}", with_protocol)
}

/// Serves routes on a plaintext listener of each engine. There is one worker, so clients share its backend connections.
fn serve(routes: &str) -> Option<Engines> {
    Engines::start_each(&Engine::ALL, |_| Vec::new(), |_, port| manifests::http_gateway(port) + routes)
}

/// Checks the outcome on both engines, and shows both if either is wrong.
#[track_caller]
fn assert_on_both<T: PartialEq + Debug>(case: &str, expected: &T, mut outcome: impl FnMut(Engine) -> T) {
    let outcomes = Engine::ALL.map(|engine| (engine, outcome(engine)));
    let is_right = outcomes.iter().all(|(_, outcome)| outcome == expected);
    assert!(is_right, "{case}: expected {expected:?}, got {outcomes:?}");
}

/// A TCP relay that counts its connections. Clients reconnect without saying so.
struct CountingRelay {
    address: SocketAddr,
    connections: Arc<AtomicUsize>,
}

impl CountingRelay {
    fn to(target: SocketAddr) -> CountingRelay {
        let connections = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&connections);
        let address = backend::spawn(move |client| {
            counter.fetch_add(1, Ordering::Relaxed);
            let server = TcpStream::connect(target).unwrap();
            thread::scope(|scope| {
                scope.spawn(|| forward(&client, &server));
                forward(&server, &client);
            });
        });
        CountingRelay { address, connections }
    }

    fn connections(&self) -> usize {
        self.connections.load(Ordering::Relaxed)
    }
}

fn forward(mut from: &TcpStream, mut to: &TcpStream) {
    let _ = to.set_nodelay(true);
    let _ = io::copy(&mut from, &mut to);
    let _ = to.shutdown(Shutdown::Write);
}
