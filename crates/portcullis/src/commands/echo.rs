//! `portcullis echo`: an HTTP echo backend.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use clap::Args;
use portcullis_controller::{FatalError, echo, runtime};

use crate::exit::Outcome;
use crate::logs::LogOptions;
use crate::output;

/// Run an HTTP echo server that responds with the request as JSON (HTTP/1.1, or h2c with prior knowledge)
#[derive(Args, Debug)]
#[command(after_help = "Query parameters control the response: ?delay=2s delays it, and \
    ?status=503 sets its status.")]
pub(crate) struct Echo {
    /// Listen address
    #[arg(value_name = "ADDR", default_value_t = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 3000))]
    address: SocketAddr,
    #[command(flatten)]
    logs: LogOptions,
}

impl Echo {
    pub(crate) fn run(&self) -> Result<Outcome, FatalError> {
        self.logs.start()?;
        let announce = |address| output::print(&format!("Listening on http://{address}/\n"));
        runtime()?.block_on(echo::run(self.address, announce))?;
        Ok(Outcome::Clean)
    }
}
