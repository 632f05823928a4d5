//! `portcullis translate`: prints the configuration that an engine would receive.

use clap::{Args, ValueEnum};
use portcullis_controller::FatalError;
use portcullis_inspect::translate::{self, Syntax};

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
        let (json, offline) = match self.to {
            Form::Bootstrap => progress::show_load(|| translate::loaded_to_bootstrap(self.paths.load()))?,
            Form::Model => progress::show_load(|| {
                translate::loaded_to_model(self.paths.load(), self.resolution.settings())
            })?,
            Form::Xds => return self.print_xds(),
        };

        match self.output {
            Format::Yaml => output::print_yaml(&json)?,
            Format::Json => output::print_json(&json)?,
        }
        Ok(exit::report_rejected(offline))
    }

    /// Prints the xDS resources one by one. They can be many times larger than the manifests, so building the whole
    /// text first would take much memory.
    fn print_xds(&self) -> Result<Outcome, FatalError> {
        let (snapshot, admission) = progress::show_load(|| {
            translate::loaded_to_xds_snapshot(self.paths.load(), self.port_offset, self.resolution.settings())
        });

        let syntax = match self.output {
            Format::Yaml => Syntax::Yaml,
            Format::Json => Syntax::Json,
        };
        translate::write_xds(&snapshot, syntax, &mut output::print_if_open)?;
        Ok(exit::report_errors(admission))
    }
}
