//! A kubelet substitute for test clusters that runs pods as local processes.
#![forbid(unsafe_code)]

use std::process::ExitCode;

use clap::Parser;
use portcullis_cluster_testing::node::{self, Options};
use tracing_subscriber::EnvFilter;

fn main() -> ExitCode {
    let options = Options::parse();
    let filter = EnvFilter::try_from_env("PORTCULLIS_LOG").unwrap_or_else(|_| EnvFilter::new("info"));
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).init();
    // Single-threaded, because the parent-death signal is sent when the spawning thread exits.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let result = match runtime {
        Ok(runtime) => runtime.block_on(node::run(options)).map_err(|error| error.to_string()),
        Err(error) => Err(error.to_string()),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("portcullis-test-node: {error}");
            ExitCode::FAILURE
        }
    }
}
