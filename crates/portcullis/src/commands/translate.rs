//! `portcullis translate`: prints the configuration that an engine would receive.

use clap::{Args, ValueEnum};
use portcullis_controller::FatalError;
use portcullis_inspect::translate;

use crate::exit::{self, Outcome};
use crate::options::{PathOptions, ResolutionOptions, values};
use crate::{output, progress};

/// Print the configuration that a data plane would receive, with private keys redacted
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  portcullis translate --to xds examples/quickstart
  portcullis translate --to model examples/quickstart
  portcullis translate --to bootstrap examples/quickstart
  portcullis translate --to xds -o json - < gateway.yaml")]
pub(crate) struct Translate {
    #[command(flatten)]
    paths: PathOptions,
    /// What to print: xds (Envoy's resources by type), model (the engine-neutral configuration) or bootstrap
    /// (Envoy's bootstrap, as an EnvoyProxy)
    #[arg(long, value_name = "FORM")]
    to: Form,
    /// Add this to every listener port in xds output; the model keeps the Gateways' ports
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = values::port_offset)]
    port_offset: u16,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", default_value = "yaml")]
    output: Format,
    #[command(flatten)]
    resolution: ResolutionOptions,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Form {
    Bootstrap,
    Model,
    Xds,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    Yaml,
    Json,
}

impl Translate {
    pub(crate) fn run(&self) -> Result<Outcome, FatalError> {
        let paths = self.paths.all();
        let (json, offline) = progress::show_load(|| match self.to {
            Form::Bootstrap => translate::to_bootstrap(&paths),
            Form::Model => translate::to_model(&paths, self.resolution.settings()),
            Form::Xds => translate::to_xds(&paths, self.port_offset, self.resolution.settings()),
        })?;
        match self.output {
            Format::Yaml => output::print_yaml(&json)?,
            Format::Json => output::print_json(&json)?,
        }
        Ok(exit::report_rejected(offline))
    }
}
