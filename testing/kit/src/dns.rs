//! A DNS server over UDP, with A and AAAA records and fault injection. [`ScriptedServer`] sends anything else.

mod scripted;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex};
use std::thread;

pub use scripted::{Query, Record, ScriptedServer, Transport};

/// The record type of an IPv4 address (RFC 1035 §3.2.2).
pub const A: u16 = 1;
/// The record type of a zone's nameserver.
pub const NS: u16 = 2;
/// The record type of an alias.
pub const CNAME: u16 = 5;
/// The record type of text.
pub const TXT: u16 = 16;
/// The record type of an IPv6 address (RFC 3596 §2.1).
pub const AAAA: u16 = 28;

/// The response code of success (RFC 1035 §4.1.1).
pub const NOERROR: u8 = 0;
/// The response code of a server that cannot find out.
pub const SERVFAIL: u8 = 2;
/// The response code for a name that does not exist.
pub const NXDOMAIN: u8 = 3;
/// The response code of a server that does not serve the client or the name.
pub const REFUSED: u8 = 5;

const HEADER_BYTES: usize = 12;

/// How queries fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// No response.
    Silent,
    /// No response to AAAA queries.
    SilentForIpv6,
    /// SERVFAIL.
    ServerFailure,
    /// NXDOMAIN.
    NameError,
}

/// The server. It runs until the process exits. Names are written without a trailing dot.
pub struct DnsServer {
    /// The address that it listens on.
    pub address: SocketAddr,
    zone: Arc<Mutex<Zone>>,
}

#[derive(Default)]
struct Zone {
    records: BTreeMap<String, Vec<IpAddr>>,
    fault: Option<(String, Fault)>,
    queries: Vec<String>,
}

impl DnsServer {
    /// Starts a server whose records have this TTL, in seconds.
    #[must_use]
    pub fn start(address: SocketAddr, ttl: u32) -> DnsServer {
        let socket = UdpSocket::bind(address).unwrap();
        let server = DnsServer { address: socket.local_addr().unwrap(), zone: Arc::default() };
        let zone = Arc::clone(&server.zone);
        thread::spawn(move || {
            let mut query = [0; 1500];
            while let Ok((length, client)) = socket.recv_from(&mut query) {
                if let Some(response) = zone.lock().unwrap().respond(&query[..length], ttl) {
                    let _ = socket.send_to(&response, client); // the client may be gone
                }
            }
        });
        server
    }

    /// Sets the addresses of a name.
    pub fn set(&self, name: &str, addresses: &[&str]) {
        let addresses = addresses.iter().map(|address| address.parse().unwrap()).collect();
        self.zone.lock().unwrap().records.insert(name.to_owned(), addresses);
    }

    /// Makes queries fail for the names with this suffix, replacing any earlier fault.
    pub fn fail(&self, suffix: &str, fault: Option<Fault>) {
        self.zone.lock().unwrap().fault = fault.map(|fault| (suffix.to_owned(), fault));
    }

    /// The names of all A queries so far.
    #[must_use]
    pub fn queries(&self) -> Vec<String> {
        self.zone.lock().unwrap().queries.clone()
    }
}

impl Zone {
    fn respond(&mut self, query: &[u8], ttl: u32) -> Option<Vec<u8>> {
        let (name, kind, question_end) = question(query);
        if kind == A {
            self.queries.push(name.clone());
        }
        let fault = self.fault.as_ref().filter(|(suffix, _)| name.ends_with(suffix)).map(|(_, fault)| *fault);
        let (code, addresses) = match (fault, self.records.get(&name)) {
            (Some(Fault::Silent), _) => return None,
            (Some(Fault::SilentForIpv6), _) if kind == AAAA => return None,
            (Some(Fault::ServerFailure), _) => (SERVFAIL, &[][..]),
            (Some(Fault::NameError), _) | (_, None) => (NXDOMAIN, &[][..]),
            (_, Some(addresses)) => (0, &addresses[..]),
        };
        let data = addresses.iter().filter_map(|address| match (address, kind) {
            (IpAddr::V4(address), A) => Some(address.octets().to_vec()),
            (IpAddr::V6(address), AAAA) => Some(address.octets().to_vec()),
            _ => None,
        });
        let data: Vec<Vec<u8>> = data.collect();
        let mut response = query[..2].to_vec();
        // The header after the ID: flags (QR, RD, RA) with the response code, one question, and the number of answers.
        response.extend([0x81, 0x80 | code, 0, 1, 0, u8::try_from(data.len()).unwrap(), 0, 0, 0, 0]);
        response.extend(&query[HEADER_BYTES..question_end]);
        for octets in data {
            response.extend([0xc0, 12]); // a pointer to the question's name
            response.extend(&query[question_end - 4..question_end]); // its type and class
            response.extend(ttl.to_be_bytes());
            response.extend([0, u8::try_from(octets.len()).unwrap()]);
            response.extend(octets);
        }
        Some(response)
    }
}

/// The name and type of a query's question, and the offset of its end.
fn question(query: &[u8]) -> (String, u16, usize) {
    let (mut labels, mut at) = (Vec::new(), HEADER_BYTES);
    while query[at] != 0 {
        let end = at + 1 + usize::from(query[at]);
        labels.push(String::from_utf8_lossy(&query[at + 1..end]).to_lowercase());
        at = end;
    }
    (labels.join("."), u16::from_be_bytes([query[at + 1], query[at + 2]]), at + 5)
}
