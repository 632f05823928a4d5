//! `portcullis echo`: an HTTP echo backend.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use clap::Args;
use portcullis_controller::{Failure, echo, runtime};

use crate::exit::Outcome;
use crate::logs::LogOptions;
use crate::output;

/// Run an HTTP echo server that responds with the request as JSON (HTTP/1.1, or h2c with prior knowledge)
#[derive(Args, Debug)]
#[command(after_help = "The query of a request can ask for more: ?delay=2s waits before it answers, \
    ?status=503 answers with that status.")]
pub(crate) struct Echo {
    /// Listen address
    #[arg(value_name = "ADDR", default_value_t = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 3000))]
    address: SocketAddr,
    #[command(flatten)]
    logs: LogOptions,
}

impl Echo {
    pub(crate) fn run(&self) -> Result<Outcome, Failure> {
        self.logs.start()?;
        let announce = |address| output::print(&format!("Answers at http://{address}/\n"));
        runtime()?.block_on(echo::run(self.address, announce))?;
        Ok(Outcome::Clean)
    }
}
