//! `portcullis check`: validates manifests.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use portcullis_api::Diagnostic;
use portcullis_controller::Failure;
use portcullis_inspect::check::Report;
use portcullis_inspect::render::{Paint, diagnostics_json, sarif};

use crate::exit::Outcome;
use crate::output;

/// Say what is wrong with resources: what an API server would refuse, what they would not do, and lint
#[derive(Args, Debug)]
#[command(after_help = "Exit code 0: nothing wrong, or warnings. 1: errors. 2: wrong usage.

Examples:
  portcullis check /etc/portcullis
  kubectl kustomize overlays/prod | portcullis check --for cluster -
  portcullis check -o sarif deploy > portcullis.sarif")]
pub(crate) struct Check {
    /// Files and folders (*.yaml, *.yml, *.json, recursively); - is standard input
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<PathBuf>,
    /// For whom to print it: a person, a program, or a code host
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Format,
    /// Show notes as text too: what is worth knowing though nothing needs to change
    #[arg(long)]
    notes: bool,
    /// Judge them for `run --envoy`, as is done anyway where a class names portcullis.dev/envoy-gateway-controller
    #[arg(long)]
    envoy: bool,
    /// Where the resources will be used
    #[arg(long = "for", value_name = "TARGET", default_value = "files")]
    target: Target,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Target {
    /// By `portcullis run`: Gateways share this machine's addresses, and the files are complete
    Files,
    /// In a cluster: each Gateway has its own address, and something else may create Secrets, Services and the like
    Cluster,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    Text,
    Json,
    Sarif,
}

impl Check {
    pub(crate) fn run(&self) -> Result<Outcome, Failure> {
        let report = match self.target {
            Target::Files => Report::for_files(&self.paths, self.envoy),
            Target::Cluster => Report::for_cluster(&self.paths, self.envoy)?,
        };
        match self.output {
            Format::Text => output::print(&report.text(self.notes, Paint::stdout()))?,
            Format::Json => output::print_json(&diagnostics_json(&report.diagnostics))?,
            Format::Sarif => output::print_json(&sarif(&report.diagnostics))?,
        }
        Ok(if report.diagnostics.iter().any(Diagnostic::is_error) {
            Outcome::Refused
        } else {
            Outcome::Clean
        })
    }
}
