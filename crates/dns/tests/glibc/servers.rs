//! The nameservers of the cases.

use std::net::UdpSocket;
use std::sync::{Arc, Mutex};

use portcullis_testkit::dns::{
    A, AAAA, NOERROR, NXDOMAIN, Query, REFUSED, Record, SERVFAIL, ScriptedServer, Transport,
};

use crate::case::{Case, Entry, Fault};

/// The interface with the index 1 is loopback.
const ADDRESSES: [&str; 5] = ["127.0.0.1:53", "127.0.0.2:53", "127.0.0.3:53", "[::1]:53", "[fe80::53%1]:53"];

/// The server that has the case's [`Fault`].
const FAULTY: &str = "127.0.0.3:53";

/// An A query for the name `end`, which every server responds to and none records.
const END_QUERY: &[u8] = b"\0\0\0\0\0\x01\0\0\0\0\0\0\x03end\0\0\x01\0\x01";

#[derive(Default)]
struct State {
    case: Case,
    /// The queries of all servers, in the order of their arrival.
    queries: Vec<(&'static str, Query)>,
}

pub(crate) struct Servers(Arc<Mutex<State>>);

impl Servers {
    pub(crate) fn start() -> Servers {
        let shared: Arc<Mutex<State>> = Arc::default();
        for address in ADDRESSES {
            let shared = Arc::clone(&shared);
            let _ = ScriptedServer::start(address.parse().unwrap(), move |query| {
                if query.name == "end" {
                    return vec![query.response(NXDOMAIN, &[])];
                }
                let mut state = shared.lock().unwrap();
                state.queries.push((address, query.clone()));
                match state.case.fault {
                    Some(fault) if address == FAULTY => respond_with_fault(fault, query),
                    _ => respond(&state.case, query),
                }
            });
        }
        Servers(shared)
    }

    pub(crate) fn serve(&self, case: &Case) {
        self.0.lock().unwrap().case = case.clone();
    }

    pub(crate) fn take_queries(&self) -> Vec<(&'static str, Query)> {
        // A lookup may end before a server has read all its datagrams. Each server reads them in order.
        for address in ADDRESSES {
            let socket =
                UdpSocket::bind(if address.starts_with('[') { "[::]:0" } else { "0.0.0.0:0" }).unwrap();
            socket.send_to(END_QUERY, address).unwrap();
            socket.recv(&mut [0; 512]).unwrap();
        }
        std::mem::take(&mut self.0.lock().unwrap().queries)
    }
}

fn respond_with_fault(fault: Fault, query: &Query) -> Vec<Vec<u8>> {
    match fault {
        Fault::ServerFailure => vec![query.response(SERVFAIL, &[])],
        Fault::Refused => vec![query.response(REFUSED, &[])],
        Fault::Lame => vec![query.lame_response()],
        Fault::Silent => Vec::new(),
    }
}

fn respond(case: &Case, query: &Query) -> Vec<Vec<u8>> {
    let Some(entry) = case.zone.get(&query.name) else { return vec![query.response(NXDOMAIN, &[])] };
    let is_datagram = query.transport == Transport::Udp;
    let response = query.response(NOERROR, &answers(*entry, query));
    match entry {
        Entry::Silent => Vec::new(),
        Entry::ServerFailure => vec![query.response(SERVFAIL, &[])],
        Entry::Truncated if is_datagram => vec![query.truncated_response()],
        Entry::AfterForgery if is_datagram => {
            let mut forged = query.response(NOERROR, &[Record::address(&query.name, "127.66.0.1")]);
            forged[0] ^= 0x80;
            vec![forged, response]
        }
        Entry::TrailingBytes => vec![[response.as_slice(), &[0xff; 7]].concat()],
        _ => vec![response],
    }
}

fn answers(entry: Entry, query: &Query) -> Vec<Record> {
    let name = query.name.as_str();
    // The addresses show which name was found.
    let id = name.bytes().fold(0_u8, |id, byte| id.wrapping_mul(31).wrapping_add(byte));
    let address = |owner: &str, host: u8| {
        let address =
            if query.kind == A { format!("127.1.{id}.{host}") } else { format!("fd00::{id}:{host}") };
        Record::address(owner, &address)
    };

    match entry {
        Entry::NoData => Vec::new(),
        Entry::Ipv4Only if query.kind == AAAA => Vec::new(),
        Entry::Ipv6Only if query.kind == A => Vec::new(),
        Entry::Many(count) => (1..=count).map(|host| address(name, host)).collect(),
        Entry::UpperCase => vec![address(&name.to_uppercase(), 1)],
        Entry::WithOtherNames => vec![address("other.test", 66), address(name, 1), address("ns.test", 67)],
        Entry::Chain => vec![
            Record::cname(name, "one.test"),
            address("other.test", 66),
            Record::cname("one.test", "two.test"),
            Record::txt("two.test", "text"),
            address("two.test", 1),
            address("two.test", 2),
        ],
        _ => vec![address(name, 1)],
    }
}
