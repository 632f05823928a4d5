//! `portcullis drain`: a hidden command that lets the Envoy of a pod finish its open connections before the pod is
//! terminated.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use portcullis_controller::{FatalError, runtime};
use portcullis_fleet::host::{Admin, ShutdownTimeouts};

use crate::exit::Outcome;
use crate::logs::LogOptions;
use crate::options::values;

/// Drain an Envoy; used as the preStop hook of its container
#[derive(Args, Debug)]
pub(crate) struct Drain {
    /// The Unix socket of Envoy's admin interface
    #[arg(long, value_name = "PATH")]
    admin: PathBuf,
    /// How long to wait before failing the health check
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = values::duration)]
    delay: Duration,
    /// Minimum drain time after that, even without open connections
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = values::duration)]
    at_least: Duration,
    /// Maximum drain time for open connections
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = values::duration)]
    at_most: Duration,
    #[command(flatten)]
    logs: LogOptions,
}

impl Drain {
    pub(crate) fn run(&self) -> Result<Outcome, FatalError> {
        self.logs.start()?;
        runtime()?.block_on(async {
            tokio::time::sleep(self.delay).await;
            let timeouts = ShutdownTimeouts { at_least: self.at_least, at_most: self.at_most };
            Admin::new(self.admin.clone()).drain(timeouts).await;
            Ok(Outcome::Clean)
        })
    }
}
