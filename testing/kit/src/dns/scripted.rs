//! A DNS server over UDP and TCP whose responses a test writes, so they may break the rules.

use std::io::{Read, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::{Arc, Mutex};
use std::thread;

use super::{A, AAAA, CNAME, HEADER_BYTES, NS, TXT, question};

const CLASS_IN: u16 = 1;

/// How a query arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Transport {
    /// In a datagram.
    Udp,
    /// On a connection.
    Tcp,
}

/// A query that the server has received.
#[derive(Clone, Debug)]
pub struct Query {
    /// The name, in lower case and without a trailing dot.
    pub name: String,
    /// The record type.
    pub kind: u16,
    /// How the query arrived.
    pub transport: Transport,
    /// Whether the query has an additional record, as with EDNS.
    pub has_edns: bool,
    /// The header and the question.
    head: Vec<u8>,
}

/// A record of an answer section.
#[derive(Clone, Debug)]
pub struct Record {
    /// The owner's name, without a trailing dot.
    pub name: String,
    /// The record type.
    pub kind: u16,
    /// In seconds.
    pub ttl: u32,
    data: Vec<u8>,
}

impl Record {
    /// An A or AAAA record.
    #[must_use]
    pub fn address(name: &str, address: &str) -> Record {
        match address.parse().unwrap() {
            IpAddr::V4(address) => Record::new(name, A, address.octets().to_vec()),
            IpAddr::V6(address) => Record::new(name, AAAA, address.octets().to_vec()),
        }
    }

    /// A CNAME record.
    #[must_use]
    pub fn cname(name: &str, target: &str) -> Record {
        Record::new(name, CNAME, encode_name(target))
    }

    /// An NS record.
    #[must_use]
    pub fn ns(zone: &str, server: &str) -> Record {
        Record::new(zone, NS, encode_name(server))
    }

    /// A TXT record with one string.
    #[must_use]
    pub fn txt(name: &str, text: &str) -> Record {
        Record::new(name, TXT, with_length(text))
    }

    fn new(name: &str, kind: u16, data: Vec<u8>) -> Record {
        Record { name: name.to_owned(), kind, ttl: 60, data }
    }
}

fn with_length(text: &str) -> Vec<u8> {
    [&[u8::try_from(text.len()).unwrap()], text.as_bytes()].concat()
}

fn encode_name(name: &str) -> Vec<u8> {
    name.split('.').flat_map(with_length).chain([0]).collect()
}

impl Query {
    fn parse(message: &[u8], transport: Transport) -> Query {
        let (name, kind, question_end) = question(message);
        let has_edns = message[HEADER_BYTES - 1] > 0;
        Query { name, kind, transport, has_edns, head: message[..question_end].to_vec() }
    }

    /// A recursive resolver's response with this code and answer section, however long it is.
    #[must_use]
    pub fn response(&self, code: u8, answers: &[Record]) -> Vec<u8> {
        let mut response = self.head[..2].to_vec();
        // The flags QR, RD and RA, and then the sizes of the four sections.
        response.extend([0x81, 0x80 | code]);
        for count in [1, u16::try_from(answers.len()).unwrap(), 0, 0] {
            response.extend(count.to_be_bytes());
        }
        response.extend(&self.head[HEADER_BYTES..]);

        for record in answers {
            response.extend(encode_name(&record.name));
            response.extend(record.kind.to_be_bytes());
            response.extend(CLASS_IN.to_be_bytes());
            response.extend(record.ttl.to_be_bytes());
            response.extend(u16::try_from(record.data.len()).unwrap().to_be_bytes());
            response.extend(&record.data);
        }
        response
    }

    /// An empty response with the TC bit.
    #[must_use]
    pub fn truncated_response(&self) -> Vec<u8> {
        let mut response = self.response(0, &[]);
        response[2] |= 0x02;
        response
    }

    /// The empty response of a server that neither recurses nor has the zone.
    #[must_use]
    pub fn lame_response(&self) -> Vec<u8> {
        let mut response = self.response(0, &[]);
        response[3] = 0;
        response
    }
}

type Script = dyn Fn(&Query) -> Vec<Vec<u8>> + Send + Sync;

/// The server. It runs until the process exits.
#[derive(Clone)]
pub struct ScriptedServer {
    /// The address that the server listens on.
    pub address: SocketAddr,
    script: Arc<Script>,
    queries: Arc<Mutex<Vec<Query>>>,
}

impl ScriptedServer {
    /// Starts a server that sends the messages which `script` returns for each query.
    #[must_use]
    pub fn start(
        address: SocketAddr,
        script: impl Fn(&Query) -> Vec<Vec<u8>> + Send + Sync + 'static,
    ) -> ScriptedServer {
        let (socket, listener) = bind(address);
        let address = socket.local_addr().unwrap();
        let server = ScriptedServer { address, script: Arc::new(script), queries: Arc::default() };

        let udp_server = server.clone();
        thread::spawn(move || udp_server.serve_datagrams(&socket));
        let tcp_server = server.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let server = tcp_server.clone();
                thread::spawn(move || server.serve_connection(stream));
            }
        });
        server
    }

    /// The queries since the last call.
    #[must_use]
    pub fn take_queries(&self) -> Vec<Query> {
        std::mem::take(&mut self.queries.lock().unwrap())
    }

    fn respond(&self, message: &[u8], transport: Transport) -> Vec<Vec<u8>> {
        let query = Query::parse(message, transport);
        self.queries.lock().unwrap().push(query.clone());
        (self.script)(&query)
    }

    fn serve_datagrams(&self, socket: &UdpSocket) {
        let mut message = [0; 1500];
        while let Ok((length, client)) = socket.recv_from(&mut message) {
            for response in self.respond(&message[..length], Transport::Udp) {
                let _ = socket.send_to(&response, client); // the client may be gone
            }
        }
    }

    fn serve_connection(&self, mut stream: TcpStream) -> std::io::Result<()> {
        stream.set_nodelay(true)?;
        loop {
            let mut length = [0; 2];
            stream.read_exact(&mut length)?;
            let mut message = vec![0; u16::from_be_bytes(length).into()];
            stream.read_exact(&mut message)?;

            for response in self.respond(&message, Transport::Tcp) {
                let length = u16::try_from(response.len()).unwrap().to_be_bytes();
                stream.write_all(&[length.as_slice(), &response].concat())?;
            }
        }
    }
}

/// A port that the kernel chooses for UDP may be taken for TCP.
fn bind(address: SocketAddr) -> (UdpSocket, TcpListener) {
    loop {
        let socket = UdpSocket::bind(address).unwrap();
        match TcpListener::bind(socket.local_addr().unwrap()) {
            Ok(listener) => return (socket, listener),
            Err(error) => assert_eq!(address.port(), 0, "{error}"),
        }
    }
}
