//! Selects the route, backend and endpoint of an L4 *session*: a TCP connection, a TLS connection or a UDP flow.
//!
//! To protect against overload, a session must first be *admitted*: it takes permits for the memory and the file
//! descriptors that it needs, from the account of its route.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_model::{BindAddress, Origin};

use super::L4Listener;
use crate::error::ProxyError;
use crate::exchange::Client;
use crate::overload::{Admission, Amount, ClientConnection, Priority, ReceiveBuffer, RequestCost, costs};
use crate::reason::Reason;
use crate::tables::rule::CompiledTarget;
use crate::telemetry::SessionRecord;
use crate::timer::Timer;
use crate::upstream::{
    BalancerInput, Cluster, DatagramSocket, EndpointPicker, LocalTarget, ProtocolRequirement, UpstreamStream,
};
use crate::worker::Worker;

/// How a client has reached an L4 listener.
#[derive(Clone, Copy)]
pub(crate) enum L4Client<'a> {
    /// Over TCP, to the port at `address`. `is_tls` is set if the proxy terminates TLS.
    Tcp {
        address: &'a BindAddress,
        is_tls: bool,
    },
    Udp,
}

/// Takes the permits for a session and its sockets.
fn admit(worker: &Worker, route: &Origin, client: L4Client<'_>) -> Result<Admission, ProxyError> {
    let account = worker.overload.account(route);
    let cost = |is_tls, port| RequestCost {
        bytes: costs::SESSION_BYTES,
        body_bytes: 0,
        is_tunnel: matches!(client, L4Client::Tcp { .. }),
        client: ClientConnection::Own { is_tls },
        port,
    };

    match client {
        // A UDP flow has a socket only to its endpoint, and none to its client. It is charged for that one socket as if
        // it were the client's (`ClientConnection::Own`). The proxy never stops reading that socket, so nothing is
        // charged for its receive buffer.
        L4Client::Udp => {
            let (is_tls, limited_port) = (false, None);
            Admission::new(account, &cost(is_tls, limited_port), Priority::Required)
        }
        L4Client::Tcp { address, is_tls } => {
            let port = worker.limited_port(address);
            let mut admission = Admission::new(account, &cost(is_tls, port.as_ref()), Priority::Required)?;
            let is_endpoint_tls = false; // `connect` adds that cost once the endpoint is known
            admission.use_own_endpoint(is_endpoint_tls, || ReceiveBuffer::Default)?;
            Ok(admission)
        }
    }
}

/// Whether [`backend`] would refuse a client's UDP flow only because its route has no room for another flow. If so, the
/// caller can make room by ending an idle flow.
pub(crate) fn lacks_room_for_flow(listener: &L4Listener, client: SocketAddr, worker: &Worker) -> bool {
    // UDP has no server name to select a route by, hence `None`.
    let Some(entry) = listener.route(None) else { return false };
    // The same cost as in `admit`: one plain socket, and the session's memory.
    let is_tls = false;
    let cost = costs::tcp_connection(is_tls) + Amount::memory(costs::SESSION_BYTES);
    !worker.overload.account(&entry.route.origin).can_admit(cost) && entry.route.allows(client.ip())
}

/// Selects the route by server name, checks that the route allows the client, admits the session, and selects one of the
/// route's backends by weight. The route, the permits and the backend are stored in `record`.
pub(crate) fn backend(
    listener: &L4Listener,
    server_name: Option<&str>,
    worker: &Worker,
    client: L4Client<'_>,
    record: &mut SessionRecord,
) -> Result<Arc<Cluster>, Reason> {
    let entry = listener.route(server_name).ok_or(Reason::NoRule)?;
    record.route = Some(Arc::clone(&entry.route));
    if !entry.route.allows(record.client.ip()) {
        return Err(Reason::AccessDenied);
    }

    record.admission = Some(admit(worker, &entry.route.origin, client).map_err(|error| error.reason)?);

    let Some(backend) = entry.compiled.next(worker.index) else {
        return Err(if entry.route.backends.is_empty() { Reason::NoBackends } else { Reason::ZeroWeight });
    };
    match &backend.target {
        CompiledTarget::Cluster(cluster) => {
            record.cluster = Some(Arc::clone(cluster));
            Ok(Arc::clone(cluster))
        }
        CompiledTarget::Fail(response) => Err(response.reason),
    }
}

/// Records that the session tries this endpoint. For least-request balancing, the session counts as active on the
/// endpoint until the session ends.
fn start_attempt(picker: &EndpointPicker, endpoint: &Rc<LocalTarget>, record: &mut SessionRecord) {
    record.endpoint = Some(Rc::clone(endpoint));
    record.attempts += 1;
    record.active = picker.start_attempt(endpoint);
}

/// A UDP socket connected to an endpoint of the backend, and the endpoint's ID.
pub(crate) async fn datagrams(
    worker: &Worker,
    cluster: &Cluster,
    record: &mut SessionRecord,
) -> Result<(DatagramSocket, u64), Reason> {
    let picker =
        worker.pools.new_picker(cluster, BalancerInput::l4(&record.client)).map_err(|error| error.reason)?;
    let endpoint = &picker.endpoint().ok_or(Reason::NoEndpoint)?;
    start_attempt(&picker, endpoint, record);

    let timer = worker.timer();
    let timeout = worker.pools.connect_timeout(&picker);
    match worker.pools.datagrams(endpoint, &timer, timeout).await {
        Ok(socket) => Ok((socket, endpoint.target.id)),
        Err(error) => {
            endpoint.target.health.note_failure(&error);
            Err(error.reason)
        }
    }
}

/// Connects to an endpoint of the backend. As for HTTP, other endpoints are tried after a failure.
///
/// A backend may be a *dynamic resolver*, which has no fixed endpoints and connects to the host that the client has asked
/// for. That host is `server_name`, the SNI of TLS that is passed through. Without it, such a backend fails.
pub(crate) async fn connect(
    worker: &Rc<Worker>,
    cluster: &Cluster,
    server_name: Option<&str>,
    (client, timer): (&Client, &Timer),
    record: &mut SessionRecord,
) -> Result<UpstreamStream, Reason> {
    let picker =
        worker.pools.new_picker(cluster, BalancerInput::l4(&record.client)).map_err(|error| error.reason);
    let mut picker = picker.inspect_err(|reason| record.log_failure(*reason, worker))?;

    let mut last_failure = Reason::NoEndpoint;
    for _ in 0..picker.connect_tries() {
        let Some(endpoint) = &picker.endpoint() else { break };
        let host_pool = if endpoint.target.is_dynamic_resolver() {
            let pool = worker.pools.pool_for_server_name(endpoint, server_name);
            Some(pool.inspect_err(|reason| record.log_failure(*reason, worker))?)
        } else {
            None
        };
        let endpoint = host_pool.as_ref().unwrap_or(endpoint);

        start_attempt(&picker, endpoint, record);

        // TLS to the endpoint takes more memory than `admit` has charged.
        if endpoint.target.is_secure()
            && let Some(admission) = &mut record.admission
        {
            let is_endpoint_tls = true;
            admission
                .use_own_endpoint(is_endpoint_tls, || ReceiveBuffer::Default)
                .map_err(|error| error.reason)?;
        }

        worker.metrics.upstream_connects.add(1);
        match worker.pools.dial(&picker, endpoint, (client.address, client.destination), timer).await {
            Ok(stream) => {
                endpoint.target.health.connected();

                // Opens spare connections for later sessions, if the backend's policy asks for that.
                if host_pool.is_none() {
                    worker.preconnect(&picker, endpoint, ProtocolRequirement::Any);
                }
                return Ok(stream);
            }
            Err(error) => {
                endpoint.target.health.note_failure(&error);
                last_failure = error.reason;
                record.log_failure(last_failure, worker);
            }
        }

        worker.metrics.upstream_connect_failures.add(1);
        let was_unreachable = true;
        picker.next(was_unreachable);
    }
    Err(last_failure)
}
