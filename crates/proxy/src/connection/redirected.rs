//! Serves the connections of a client pod in mesh mode.
//!
//! When such a pod connects to a Service, the connection is redirected to the proxy. Its original destination selects the
//! *frontend*: the Service address and port whose routes apply.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_model::BindAddress;
use tokio::net::TcpStream;

use super::tcp_route;
use super::{Connection, ConnectionPolicy, Serving, http1};
use crate::buffers::InBuf;
use crate::exchange::Client;
use crate::stream::Stream;
use crate::timer::ClientWait;
use crate::worker::Worker;

/// Serves a connection that the pod of this worker made to `destination`.
pub(crate) fn serve(
    worker: &Rc<Worker>,
    stream: TcpStream,
    peer: SocketAddr,
    destination: SocketAddr,
) -> Serving {
    let address = BindAddress::tcp(destination.ip(), destination.port());
    let is_trusted_proxy = false;
    let mut connection = Connection {
        worker: Rc::clone(worker),
        client: Client { destination, ..Client::new(peer, is_trusted_proxy) },
        address,
        timer: worker.timer(),
        policy: ConnectionPolicy::default(),
    };
    let stream = Stream::Plaintext(stream);
    let input = InBuf::new(&worker.buffers);
    let Some(frontend) = worker.connect_frontend(address) else {
        // The redirect rules and our configuration are updated at slightly different times, so a connection can arrive
        // for an address that has no frontend. It is relayed to that address, as if it had not been redirected.
        return Box::pin(tcp_route::pass_through(connection, stream, input));
    };

    // A frontend with a TCP listener is proxied at L4. Any other frontend is served as HTTP.
    if let Some(listener) = worker.config().port(&address).and_then(|port| port.l4.catch_all()) {
        return Box::pin(tcp_route::serve(connection, stream, input, Arc::clone(listener)));
    }

    connection.policy = ConnectionPolicy::for_frontend(frontend);
    connection.timer.identify_client(peer.ip(), &address);
    connection.timer.set_for_client(ClientWait::Head, connection.limits().head_timeout);
    let may_be_http2 = true;
    Box::pin(http1::serve(connection, stream, input, may_be_http2))
}
