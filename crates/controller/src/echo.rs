//! The echo backend, which responds with the request as JSON: on its own ([`run`]), or in place of Services without endpoints.

mod backends;
mod handler;
mod query;
mod udp;

use std::net::SocketAddr;

use crate::signals::Signals;
use crate::{Failure, server};
pub(crate) use backends::StandIns;
use handler::EchoAnswers;

/// Serves on `address` until SIGTERM or SIGINT. Calls `on_listening` with the bound address first.
///
/// # Errors
/// If the address cannot be bound, or `on_listening` fails.
pub async fn run(
    address: SocketAddr,
    on_listening: impl FnOnce(SocketAddr) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let listener = server::bind(address).await?;
    on_listening(listener.local_addr().unwrap_or(address))?;
    let mut signals = Signals::listen()?;
    tokio::select! {
        () = server::serve(listener, EchoAnswers::default()) => {}
        () = signals.end() => {}
    }
    Ok(())
}
