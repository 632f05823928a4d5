//! `portcullis version`: prints the versions of Portcullis and of the Gateway API that it implements.

use clap::Args;
use portcullis_controller::FatalError;
use serde_json::json;

use crate::exit::Outcome;
use crate::output::{self, Output};

/// The Gateway API release that is implemented.
const GATEWAY_API: &str = "v1.7.1";

/// Print the version
#[derive(Args, Debug)]
pub(crate) struct Version {
    /// Output format
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Output,
}

impl Version {
    pub(crate) fn run(&self) -> Result<Outcome, FatalError> {
        let version = env!("CARGO_PKG_VERSION");
        match self.output {
            Output::Text => output::print(&format!("portcullis {version} (Gateway API {GATEWAY_API})\n"))?,
            Output::Json => output::print_json(&json!({ "version": version, "gatewayApi": GATEWAY_API }))?,
        }
        Ok(Outcome::Clean)
    }
}
