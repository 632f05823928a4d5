//! Sends the differential test's requests to one engine. Each round serves a new set of generated resources.

use std::collections::HashMap;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::time::Duration;

use http::Version;
use portcullis_e2e::http::{Connection, Response};
use portcullis_testkit::wait_within;
use rustls::{ClientConnection, StreamOwned};

use crate::differential::expected::Expected;
use crate::differential::http2::Http2Connection;
use crate::differential::outcome::Outcome;
use crate::differential::policies::Policies;
use crate::differential::requests::Request;
use crate::differential::resources::{Fixture, marker};

/// A generous timeout.
const TIMEOUT: Duration = Duration::from_secs(30);

trait Stream: Read + Write {}
impl<S: Read + Write> Stream for S {}

enum AnyConnection {
    Http1(Connection<Box<dyn Stream>>),
    Http2(Http2Connection),
}

/// A connection's TLS server name, and whether it uses HTTP/2.
type ConnectionKey = (Option<String>, bool);

/// A client that keeps its connections open.
pub(crate) struct Client<'s> {
    ip: Ipv4Addr,
    fixture: &'s Fixture,
    connections: HashMap<ConnectionKey, AnyConnection>,
    /// The head of the last response. Unlike an [`Outcome`], it says why a request failed.
    pub(crate) last_head: String,
}

impl<'s> Client<'s> {
    /// Returns once the resources of a round are served at both ports.
    pub(crate) fn for_round(
        ip: Ipv4Addr,
        fixture: &'s Fixture,
        round: usize,
        policies: &Policies,
    ) -> Client<'s> {
        let mut client = Client { ip, fixture, connections: HashMap::new(), last_head: String::new() };
        for request in [false, true].map(|uses_tls| Request::of(&marker(round), uses_tls)) {
            // Envoy gets a ClientTrafficPolicy with its listeners, which may change later than its routes.
            let client_policy = policies.gateway_client_policy().map(|policy| policy.marker.clone());
            let served = Expected::Rule { name: "marker/0".to_owned(), client_policy, may_fail: false };
            wait_within(TIMEOUT, &format!("{ip} serves round {round}"), || {
                let outcome = client.send(&request);
                if outcome.is(&served) {
                    return Ok(());
                }
                client.connections.clear();
                Err(format!("{outcome:?}\n{}", client.last_head))
            });
        }
        client
    }

    /// Sends a request, and sends it again if the open connection was closed meanwhile.
    pub(crate) fn send(&mut self, request: &Request) -> Outcome {
        let open = self.connections.remove(&key(request));
        let response = open.and_then(|open| self.send_on(open, request));
        let response = response.or_else(|| self.send_on(self.connect(request)?, request));
        self.last_head = response.as_ref().map_or_default(|response| response.head.clone());
        response.map_or_else(Outcome::default, |response| Outcome::of(request, &response))
    }

    /// `None` if the handshake fails.
    fn connect(&self, request: &Request) -> Option<AnyConnection> {
        let Fixture { tls_port, plaintext_port, ca, .. } = self.fixture;
        let port = if request.server_name.is_some() { *tls_port } else { *plaintext_port };
        if request.version == Version::HTTP_2 {
            let tls = request.server_name.as_deref().map(|name| (ca, name));
            return Http2Connection::open((self.ip, port).into(), tls).map(AnyConnection::Http2);
        }
        let stream = TcpStream::connect((self.ip, port)).expect("it listens");
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.set_nodelay(true).unwrap();
        let stream: Box<dyn Stream> = match request.server_name.clone() {
            None => Box::new(stream),
            Some(name) => {
                let tls = ClientConnection::new(ca.client(&[]), name.try_into().unwrap());
                Box::new(StreamOwned::new(tls.unwrap(), stream))
            }
        };
        Some(AnyConnection::Http1(Connection::over(stream)))
    }

    fn send_on(&mut self, mut connection: AnyConnection, request: &Request) -> Option<Response> {
        let response = match &mut connection {
            AnyConnection::Http1(http1) => {
                http1.send(request.text().as_bytes()).ok()?;
                http1.receive(request.method).ok()?
            }
            AnyConnection::Http2(http2) => http2.send(request.for_http2())?,
        };
        if !response.header("connection").is_some_and(|value| value.eq_ignore_ascii_case("close")) {
            self.connections.insert(key(request), connection);
        }
        Some(response)
    }
}

fn key(request: &Request) -> ConnectionKey {
    (request.server_name.clone(), request.version == Version::HTTP_2)
}
