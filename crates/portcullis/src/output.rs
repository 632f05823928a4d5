//! Standard output and error, whose readers may go away. No control character from a manifest leaves through here.

use std::io::{ErrorKind, Write};

use clap::ValueEnum;
use portcullis_controller::Failure;
use portcullis_inspect::render::{Paint, yaml};
use portcullis_proxy::escape;
use serde_json::Value;

/// For whom something is printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    Text,
    Json,
}

/// Writes lines of text to standard output. Their renderer has to escape line breaks within values.
pub(crate) fn print(text: &str) -> Result<(), Failure> {
    print_verbatim(&Paint::stdout().sanitize(text))
}

/// Writes lines of text to standard error, as far as it takes them.
pub(crate) fn print_error(text: &str) {
    let _ = std::io::stderr().write_all(Paint::stderr().sanitize(text).as_bytes()); // there is nowhere to report it
}

/// Writes to standard output what is escaped already, or all our own. A reader that has enough (`| head`) is no failure.
pub(crate) fn print_verbatim(text: &str) -> Result<(), Failure> {
    let mut stdout = std::io::stdout().lock();
    match stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(Failure::new(format!("cannot write to standard output: {error}")))
        }
        _ => Ok(()),
    }
}

/// Writes a value as indented JSON and a line end.
pub(crate) fn print_json(value: &Value) -> Result<(), Failure> {
    print_verbatim(&escape::json(&format!("{value:#}\n")))
}

/// Writes a value as YAML.
pub(crate) fn print_yaml(value: &Value) -> Result<(), Failure> {
    print_verbatim(&yaml(value)?)
}
