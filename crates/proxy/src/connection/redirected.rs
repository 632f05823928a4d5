//! The connections of a client pod in mesh mode, which are redirected to the proxy. Their original destination selects
//! the frontend: the Service address and port whose routes apply.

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
    let mut connection = Connection {
        worker: Rc::clone(worker),
        client: Client { destination, ..Client::new(peer, false) },
        address,
        timer: worker.timer(),
        policy: ConnectionPolicy::default(),
    };
    let stream = Stream::Plaintext(stream);
    let input = InBuf::new(&worker.buffers);
    let Some(frontend) = worker.connect_frontend(address) else {
        // The redirect and the configuration change at slightly different times.
        return Box::pin(tcp_route::pass_through(connection, stream, input));
    };
    if let Some(listener) = worker.config().port(&address).and_then(|served| served.l4.catch_all()) {
        return Box::pin(tcp_route::serve(connection, stream, input, Arc::clone(listener)));
    }

    connection.policy = ConnectionPolicy::for_frontend(frontend);
    connection.timer.identify_client(peer.ip(), &address);
    connection.timer.set_for_client(ClientWait::Head, connection.limits().head_timeout);
    let may_be_http2 = true;
    Box::pin(http1::serve(connection, stream, input, may_be_http2))
}
