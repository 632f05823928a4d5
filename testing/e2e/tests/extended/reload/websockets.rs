//! Idle WebSockets survive unrelated changes.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;

use rustls::pki_types::ServerName;
use rustls::{ClientConnection, StreamOwned};
use tungstenite::{Message, WebSocket};

use crate::reload::versions::History;
use crate::reload::world::{self, Change, Fixture, HOST};

const WEBSOCKETS: usize = 100;
const CHANGES: usize = 2000;

/// An echo backend.
fn backend() -> SocketAddr {
    portcullis_testkit::backend::spawn(|stream| {
        let Ok(mut socket) = tungstenite::accept(stream) else { return };
        while let Ok(message) = socket.read() {
            if socket.send(message).is_err() {
                return;
            }
        }
    })
}

/// A route of the host under load to the backend, by its path.
fn resources(backend: SocketAddr) -> String {
    let port = backend.port();
    format!(
        "apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {{name: websockets}}\nspec:\n  \
         parentRefs: [{{name: load}}]\n  hostnames: [{HOST}]\n  rules:\n  - matches: [{{path: {{value: /websocket}}}}]\n    \
         backendRefs: [{{name: websockets, port: 80}}]\n---\n\
         apiVersion: v1\nkind: Service\nmetadata: {{name: websockets}}\nspec: {{ports: [{{port: 80}}]}}\n---\n\
         apiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\nmetadata:\n  name: websockets-1\n  \
         labels: {{kubernetes.io/service-name: websockets}}\naddressType: IPv4\n\
         endpoints: [{{addresses: [127.0.0.1]}}]\nports: [{{port: {port}}}]\n"
    )
}

/// A plaintext or TLS connection.
trait Stream: Read + Write {}
impl<S: Read + Write> Stream for S {}

/// Opens the nth WebSocket. Every second one uses TLS.
fn open(fixture: &Fixture, number: usize) -> WebSocket<Box<dyn Stream>> {
    let stream: Box<dyn Stream> = if number.is_multiple_of(2) {
        Box::new(connect(fixture.http()))
    } else {
        let config = fixture.ca().client(&[b"http/1.1"]);
        let client = ClientConnection::new(config, ServerName::try_from(HOST).unwrap()).unwrap();
        Box::new(StreamOwned::new(client, connect(fixture.https())))
    };
    tungstenite::client(format!("ws://{HOST}/websocket"), stream).map(|(socket, _)| socket).unwrap()
}

fn connect(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(std::time::Duration::from_secs(10))).unwrap();
    stream
}

fn echoes(socket: &mut WebSocket<Box<dyn Stream>>, text: String) -> bool {
    let message = Message::from(text);
    socket.send(message.clone()).is_ok() && socket.read().is_ok_and(|response| response == message)
}

#[test]
fn idle_websockets_survive_unrelated_changes() {
    let _serial = world::lock_serial();
    let mut fixture = Fixture::start(Arc::new(History::default()));
    fixture.write("websockets.yaml", &resources(backend()));
    fixture.apply(Change::Bystander); // ensures that the previous file is served too
    let mut sockets: Vec<_> = (0..WEBSOCKETS).map(|number| open(&fixture, number)).collect();
    for (number, socket) in sockets.iter_mut().enumerate() {
        assert!(echoes(socket, format!("{number} before")), "{number}");
    }
    for number in 0..CHANGES {
        fixture.apply(Change::nth(number));
    }
    let dropped: Vec<usize> = (sockets.iter_mut().enumerate())
        .filter_map(|(number, socket)| (!echoes(socket, format!("{number} after"))).then_some(number))
        .collect();
    assert_eq!(dropped, Vec::<usize>::new(), "dropped");
}
