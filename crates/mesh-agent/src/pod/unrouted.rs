//! *Unrouted* connections: those that a pod opened to a Service's address (a *frontend*) before we set up its redirect.
//! They bypass the proxy for as long as they last.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};

use netlink_bindings::consts::NETLINK_SOCK_DIAG;
use netlink_bindings::inet_diag::{Msg, ReqV2, Request, Sockid};
use rustix::io::Errno;

use super::netlink::{Messages, Netlink};
use super::{Interception, Namespace};
use crate::Frontends;

const SOCK_DESTROY: u16 = 21;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const IPPROTO_TCP: u8 = 6;
/// The TCP states `ESTABLISHED`, `SYN_SENT` and `SYN_RECV`, as a bit mask.
const OPEN_STATES: u32 = (1 << 1) | (1 << 2) | (1 << 3);

/// A TCP socket in the pod, as the kernel's `sock_diag` interface lists it.
struct Connection {
    local: SocketAddr,
    peer: SocketAddr,
    /// The request that identifies this socket, and no later one with the same addresses.
    request: ReqV2,
}

/// Deals with the connections to `frontends` that the pod opened before its enrolment.
///
/// If the pod has just started, they are aborted, so that a long-lived one, such as a gRPC channel, is opened again
/// through the proxy. In an older pod they may carry real work, and are only counted in the log.
pub(crate) fn handle_unrouted(
    pod: &str,
    has_just_started: bool,
    namespace: &Namespace,
    interception: &Interception,
    frontends: &Frontends,
) -> io::Result<()> {
    if frontends.is_empty() {
        return Ok(());
    }

    let netlink = Netlink::open(namespace, NETLINK_SOCK_DIAG)?;
    let unrouted = find_unrouted(&netlink, frontends, &interception.listeners().addresses())?;
    if unrouted.is_empty() {
        return Ok(());
    }

    if !has_just_started {
        tracing::info!(
            pod,
            connections = unrouted.len(),
            "connections opened before enrolment bypass the proxy"
        );
        return Ok(());
    }
    for connection in &unrouted {
        abort(&netlink, connection)?;
    }
    tracing::info!(pod, connections = unrouted.len(), "aborted connections opened before enrolment");
    Ok(())
}

/// The pod's connections to `frontends` that were not redirected to one of the `listeners`.
fn find_unrouted(
    netlink: &Netlink,
    frontends: &Frontends,
    listeners: &[SocketAddr],
) -> io::Result<Vec<Connection>> {
    let mut unrouted = dump(netlink, |connection| frontends.contains(&connection.peer))?;
    if !unrouted.is_empty() {
        // The client's socket of a redirected connection also names the frontend as its peer. We recognize such a
        // connection by its other end, which is a socket at one of our listeners. A dump is not atomic, so the first
        // one may have missed that end. A second dump is sure to have it.
        let accepted = dump(netlink, |connection| listeners.contains(&connection.local))?;
        let redirected: BTreeSet<SocketAddr> = accepted.iter().map(|connection| connection.peer).collect();
        unrouted.retain(|connection| !redirected.contains(&connection.local));
    }
    Ok(unrouted)
}

/// Lists the pod's open TCP connections of both families for which `is_wanted` holds.
fn dump(netlink: &Netlink, is_wanted: impl Fn(&Connection) -> bool) -> io::Result<Vec<Connection>> {
    let mut connections = Vec::new();
    for family in [AF_INET, AF_INET6] {
        let mut messages = Messages::default();
        messages.push(&Request::new().op_tcp_diag_dump(&request(family, Sockid::new())));
        netlink.request(&messages, |reply| {
            if let Some(connection) = parse_connection(reply)
                && is_wanted(&connection)
            {
                connections.push(connection);
            }
        })?;
    }
    Ok(connections)
}

/// Has the kernel destroy the connection's socket.
fn abort(netlink: &Netlink, connection: &Connection) -> io::Result<()> {
    let mut messages = Messages::default();
    messages.push_raw(SOCK_DESTROY, 0, connection.request.as_slice());

    // The request has no reply to read, only an error.
    match netlink.request(&messages, |_| {}) {
        // The connection has been closed since the dump.
        Err(error) if matches!(Errno::from_io_error(&error), Some(Errno::NOENT | Errno::STALE)) => Ok(()),
        result => result,
    }
}

/// A `sock_diag` request for the open TCP socket `sockid`, or for all of them in a dump.
fn request(family: u8, sockid: Sockid) -> ReqV2 {
    ReqV2 { family, protocol: IPPROTO_TCP, states: OPEN_STATES, sockid, ..ReqV2::new() }
}

/// Parses one reply of a dump. `None` if it is too short.
fn parse_connection(reply: &[u8]) -> Option<Connection> {
    let Msg { family, sockid, .. } = Msg::new_from_slice(reply.get(..Msg::len())?)?;
    let ip = |bytes: [u8; 16]| match (family, bytes) {
        (AF_INET, [a, b, c, d, ..]) => IpAddr::from([a, b, c, d]),
        // Java, for one, reaches IPv4 addresses through IPv6 sockets.
        _ => IpAddr::from(bytes).to_canonical(),
    };
    let local = SocketAddr::new(ip(sockid.src), sockid.sport());
    let peer = SocketAddr::new(ip(sockid.dst), sockid.dport());
    Some(Connection { local, peer, request: request(family, sockid) })
}
