//! Tests with one connection that the redirect works in a pod. The connection goes to a *frontend*, which is the address
//! and port of a Service, and must arrive at a listener of ours.
//!
//! The redirect does not work if the CNI uses socket-level load balancing. That replaces a ClusterIP with a pod's address
//! during `connect`, before any nftables rule sees the connection.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, retry_on_intr};
use socket2::Socket;

use super::listeners::listen;
use super::rules::{self, PROBE_MARK};
use super::table::Table;
use super::{EnrolError, Namespace};
use crate::Frontends;
use crate::limits::PROBE_TIMEOUT;

/// Makes a test connection to a frontend. Returns `true` if it was redirected, and fails with `NotRedirected` if it was
/// not. Returns `false` if the pod can reach no frontend, so that nothing is known.
///
/// The connection has a listener of its own, so the proxy never sees it.
pub(super) fn verify(
    namespace: &Namespace,
    table: &Table,
    frontends: &Frontends,
) -> Result<bool, EnrolError> {
    // Try one frontend of each family. IPv4 addresses sort first.
    let ipv4 = frontends.first().filter(|frontend| frontend.is_ipv4());
    let ipv6 = frontends.last().filter(|frontend| frontend.is_ipv6());
    for &frontend in ipv4.into_iter().chain(ipv6) {
        let loopback: IpAddr =
            if frontend.is_ipv6() { Ipv6Addr::LOCALHOST.into() } else { Ipv4Addr::LOCALHOST.into() };
        let (listener, listener_address) = match listen(namespace, (loopback, 0).into()) {
            Err(error) if is_unreachable(&error) => continue,
            result => result.map_err(EnrolError::Probe)?,
        };

        table.set_probe_rule(Some(rules::probe(frontend, listener_address))).map_err(EnrolError::Table)?;
        let outcome = arrives_at_listener(namespace, frontend, &listener);
        table.set_probe_rule(None).map_err(EnrolError::Table)?;

        match outcome {
            Ok(true) => return Ok(true),
            Ok(false) => return Err(EnrolError::NotRedirected(frontend)),
            Err(error) if is_unreachable(&error) => {}
            Err(error) => return Err(EnrolError::Probe(error)),
        }
    }
    Ok(false)
}

/// Connects to `frontend` with the test connection's mark, and returns whether `listener` gets a connection in time.
fn arrives_at_listener(namespace: &Namespace, frontend: SocketAddr, listener: &Socket) -> io::Result<bool> {
    let client = namespace.tcp_socket(frontend.is_ipv6())?;
    client.set_mark(PROBE_MARK)?;

    // With a linger time of zero, closing the socket resets the test connection.
    client.set_linger(Some(Duration::ZERO))?;
    if let Err(error) = client.connect(&frontend.into()) {
        match Errno::from_io_error(&error) {
            Some(Errno::INPROGRESS) => {}
            // A socket-level load balancer refuses a Service without endpoints.
            Some(Errno::PERM | Errno::CONNREFUSED) => return Ok(false),
            _ => return Err(error),
        }
    }

    let timeout = Timespec::try_from(PROBE_TIMEOUT).map_err(io::Error::other)?;
    let ready_count = retry_on_intr(|| poll(&mut [PollFd::new(listener, PollFlags::IN)], Some(&timeout)))?;
    Ok(ready_count > 0)
}

/// Whether the error means that the pod lacks an address or a route of the frontend's family.
fn is_unreachable(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::AFNOSUPPORT | Errno::ADDRNOTAVAIL | Errno::NETUNREACH))
}
