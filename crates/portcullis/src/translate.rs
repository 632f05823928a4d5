//! `portcullis translate`: what a data plane would get.

use std::path::PathBuf;
use std::sync::Arc;

use clap::{Args, ValueEnum};
use portcullis_api::Diagnostic;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_fleet::bootstrap::MetricSink;
use portcullis_resolve::{Engine, process_metric_collectors, process_settings};
use portcullis_xds::{JsonError, ResourceType, Settings, Snapshot, Translator};
use serde_json::{Map, Value, json};

use crate::envoy::{bootstrap, metric_sinks};
use crate::exit::{Failure, Outcome};
use crate::offline::Offline;
use crate::output;
use crate::render::{Paint, diagnostics_text};
use crate::values;

/// Show what a data plane would get, without keys
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  portcullis translate --to xds examples/quickstart
  portcullis translate --to model examples/quickstart
  portcullis translate --to bootstrap examples/quickstart
  portcullis translate --to xds -o json - < gateway.yaml")]
pub(crate) struct Translate {
    /// Files and folders (*.yaml, *.yml, *.json, recursively); - is standard input
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<PathBuf>,
    /// What to show: xds is Envoy's resources by type, model what every engine reads, bootstrap what an Envoy is started with,
    /// as an EnvoyProxy that says so
    #[arg(long, value_name = "FORM")]
    to: Form,
    /// Added to every listener's port in xds; the model has the ports that Gateways name
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = values::port_offset)]
    port_offset: u16,
    /// How to write it
    #[arg(short, long, value_name = "FORMAT", default_value = "yaml")]
    output: Format,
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
    pub(crate) fn run(&self) -> Result<Outcome, Failure> {
        let engine = match self.to {
            Form::Bootstrap | Form::Xds => bootstrap::engine(),
            Form::Model => Engine::native_from_files(),
        };
        let offline = Offline::read_for(engine, &self.paths);
        let model = Arc::clone(&offline.resolver.resolved().model);
        let json = match self.to {
            Form::Bootstrap => {
                let engine = bootstrap::engine();
                let collectors = process_metric_collectors(&offline.store, &engine);
                let sinks = metric_sinks::of(&collectors, &Settings::default());
                started_with(process_settings(&offline.store, &engine).as_deref(), sinks)?
            }
            Form::Xds => {
                let settings = Settings { port_offset: self.port_offset, ..Settings::default() };
                let mut translator = Translator::new(settings);
                xds(translator.update(&model)).map_err(|error| Failure::new(error.to_string()))?
            }
            Form::Model => serde_json::to_value(&*model).map_err(|error| Failure::new(error.to_string()))?,
        };
        match self.output {
            Format::Yaml => output::print_yaml(&json)?,
            Format::Json => output::print_json(&json)?,
        }
        let refused: Vec<Diagnostic> = offline.refusals.into_iter().filter(Diagnostic::is_error).collect();
        output::print_error(&diagnostics_text(&refused, Paint::stderr()));
        Ok(if refused.is_empty() { Outcome::Clean } else { Outcome::Refused })
    }
}

/// What an Envoy is started with, as an EnvoyProxy. Its sockets stand for those that it gets.
fn started_with(settings: Option<&EnvoyProxySpec>, sinks: Vec<MetricSink>) -> Result<Value, Failure> {
    let written = output::yaml(&bootstrap::started_with(settings, sinks).map_err(Failure::new)?)?;
    Ok(json!({
        "apiVersion": "gateway.envoyproxy.io/v1alpha1",
        "kind": "EnvoyProxy",
        "metadata": { "name": "bootstrap" },
        "spec": { "bootstrap": { "type": "Replace", "value": written } },
    }))
}

/// What the types of Envoy's resources are called, in their order.
const TITLES: [&str; 5] = ["secrets", "clusters", "endpoints", "listeners", "routes"];

/// Envoy's resources by type, each type sorted by name.
fn xds(snapshot: &Snapshot) -> Result<Value, JsonError> {
    let mut types = Map::new();
    for (kind, title) in ResourceType::ENVOY.into_iter().zip(TITLES) {
        let resources = snapshot.of(kind).map(|resource| resource.json());
        types.insert(title.to_owned(), Value::Array(resources.collect::<Result<_, _>>()?));
    }
    Ok(Value::Object(types))
}

#[cfg(test)]
#[path = "translate/tests.rs"]
mod tests;
