//! The echo backend: an HTTP server that responds with a description of the request, as JSON. It is for demos and tests.
//!
//! It either runs on its own ([`run`]), or acts as the backend of each Service that has no endpoints.

mod backends;
mod handler;
mod query;
mod udp;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use portcullis_http_server::Config;
use tokio::net::TcpListener;

use crate::FatalError;
use crate::signals::Signals;
pub(crate) use backends::EchoBackends;
use handler::EchoHandler;

const CONFIG: Config = Config {
    max_head_bytes: 64 * 1024,
    max_headers: 256,
    buffered_body_bytes: Some(64 * 1024),
    // Longer than a proxy keeps an idle connection in its pool, so that we never close a connection that the proxy is about to reuse.
    idle_timeout: Duration::from_secs(75),
    max_connection_duration: None,
    keep_alive: true,
    // For backends with appProtocol kubernetes.io/h2c.
    http2: true,
    accept_backoff: Duration::from_millis(100),
};

/// Serves on `address` until SIGTERM or SIGINT. Calls `on_listening` with the bound address first.
///
/// # Errors
/// If the address cannot be bound, or `on_listening` fails.
pub async fn run(
    address: SocketAddr,
    on_listening: impl FnOnce(SocketAddr) -> Result<(), FatalError>,
) -> Result<(), FatalError> {
    let listener = bind(address).await?;
    on_listening(listener.local_addr().unwrap_or(address))?;
    let mut signals = Signals::listen()?;
    tokio::select! {
        () = serve(listener, EchoHandler::default()) => {}
        () = signals.shutdown() => {}
    }
    Ok(())
}

async fn bind(address: SocketAddr) -> Result<TcpListener, FatalError> {
    TcpListener::bind(address).await.map_err(|error| {
        let hint = match error.kind() {
            io::ErrorKind::AddrInUse => {
                "another process is using the port (see `ss -ltnp`); choose another port"
            }
            io::ErrorKind::AddrNotAvailable => "choose an address of this machine",
            io::ErrorKind::PermissionDenied => "ports under 1024 need privileges; choose a higher one",
            _ => "choose another address",
        };
        FatalError::new(format!("cannot listen on {address}: {error}")).hint(hint)
    })
}

/// Serves until dropped.
async fn serve(listener: TcpListener, handler: EchoHandler) {
    portcullis_http_server::serve(listener, CONFIG, handler, std::future::pending::<()>()).await;
}
