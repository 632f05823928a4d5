//! `portcullis drain`: lets the Envoy of a pod finish before it is ended.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use portcullis_controller::{Failure, runtime};
use portcullis_fleet::host::{Admin, Patience};

use crate::exit::Outcome;
use crate::logs::LogOptions;
use crate::options::values;

/// Let an Envoy finish what it serves, as the hook that runs before its container is ended
#[derive(Args, Debug)]
pub(crate) struct Drain {
    /// The Unix socket of its admin endpoint
    #[arg(long, value_name = "PATH")]
    admin: PathBuf,
    /// How long its health check still succeeds
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = values::duration)]
    delay: Duration,
    /// How long it goes on after that, though it has no connection
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = values::duration)]
    at_least: Duration,
    /// How long its connections may take
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = values::duration)]
    at_most: Duration,
    #[command(flatten)]
    logs: LogOptions,
}

impl Drain {
    pub(crate) fn run(&self) -> Result<Outcome, Failure> {
        self.logs.start()?;
        runtime()?.block_on(async {
            tokio::time::sleep(self.delay).await;
            let patience = Patience { at_least: self.at_least, at_most: self.at_most };
            Admin::new(self.admin.clone()).drain(patience).await;
            Ok(Outcome::Clean)
        })
    }
}
