//! The fallback for systems without `splice(2)`: tunnels copy through their buffers, as they do for TLS.

use tokio::net::TcpStream;

use super::BrokenEnd;
use crate::buffers::InBuf;

#[derive(Default)]
pub(super) struct Splicer(());

impl Splicer {
    /// Moves nothing, so the tunnel continues with an ordinary read.
    pub(super) fn transfer(&self, _: &TcpStream, _: &TcpStream, _: &mut InBuf) -> Result<usize, BrokenEnd> {
        Ok(0)
    }
}
