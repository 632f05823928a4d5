//! A client of one engine.

use std::collections::HashMap;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::time::{Duration, Instant};

use portcullis_e2e::http::{Connection, Response};
use rustls::{ClientConnection, StreamOwned};

use crate::differential::expected::Expected;
use crate::differential::outcome::Outcome;
use crate::differential::requests::Request;
use crate::differential::resources::{Site, marker};

/// A generous timeout.
const TIMEOUT: Duration = Duration::from_secs(30);

trait Stream: Read + Write {}
impl<S: Read + Write> Stream for S {}

/// A client that keeps one plaintext connection, and one TLS connection per server name.
pub(crate) struct Client<'s> {
    ip: Ipv4Addr,
    site: &'s Site,
    kept: HashMap<Option<String>, Connection<Box<dyn Stream>>>,
}

impl<'s> Client<'s> {
    /// Returns once the resources of a round are served at both ports.
    pub(crate) fn of_round(ip: Ipv4Addr, site: &'s Site, round: usize) -> Client<'s> {
        let mut client = Client { ip, site, kept: HashMap::new() };
        let end = Instant::now() + TIMEOUT;
        for request in [false, true].map(|over_tls| Request::of(&marker(round), over_tls)) {
            let served = Expected::Rule { name: "marker/0".to_owned(), may_fail: false };
            while let Some(other) = Some(client.ask(&request)).filter(|outcome| !outcome.is(&served)) {
                assert!(Instant::now() < end, "{ip} does not serve round {round}: {other:?}");
                client.kept.clear();
                std::thread::sleep(Duration::from_millis(5)); // a reload has no event that a client could await
            }
        }
        client
    }

    /// Sends a request, and sends it again if the keep-alive connection was closed meanwhile.
    pub(crate) fn ask(&mut self, request: &Request) -> Outcome {
        let kept = self.kept.remove(&request.server_name);
        let answer = kept.and_then(|kept| self.ask_over(kept, request));
        let answer = answer.or_else(|| self.ask_over(self.connect(request), request));
        answer.map_or_else(Outcome::default, |answer| Outcome::of(request, &answer))
    }

    fn connect(&self, request: &Request) -> Connection<Box<dyn Stream>> {
        let port = if request.server_name.is_some() { self.site.tls_port } else { self.site.plaintext_port };
        let stream = TcpStream::connect((self.ip, port)).expect("it listens");
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.set_nodelay(true).unwrap();
        let Some(name) = request.server_name.clone() else { return Connection::over(Box::new(stream)) };
        let tls = ClientConnection::new(self.site.authority.client(&[]), name.try_into().unwrap());
        Connection::over(Box::new(StreamOwned::new(tls.unwrap(), stream)))
    }

    fn ask_over(
        &mut self,
        mut connection: Connection<Box<dyn Stream>>,
        request: &Request,
    ) -> Option<Response> {
        connection.send(request.text().as_bytes()).ok()?;
        let answer = connection.receive(request.method).ok()?;
        if !answer.header("connection").is_some_and(|value| value.eq_ignore_ascii_case("close")) {
            self.kept.insert(request.server_name.clone(), connection);
        }
        Some(answer)
    }
}
