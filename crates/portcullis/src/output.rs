//! Printing to standard output and standard error.
//!
//! Commands use these functions instead of `println!` for two reasons. `println!` panics if the pipe is closed, as
//! after `| head`. And the output quotes manifests, whose control characters must not reach the terminal unescaped.

use std::io::{ErrorKind, Write};

use clap::ValueEnum;
use portcullis_controller::FatalError;
use portcullis_inspect::render::{Paint, yaml};
use portcullis_telemetry::escape;
use serde_json::Value;

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    Text,
    Json,
}

/// Writes lines of text to standard output, with control characters escaped.
///
/// Line breaks are kept, because this function cannot tell a break inside a quoted value from the end of a line. The
/// code that renders `text` has to escape the breaks inside values.
pub(crate) fn print(text: &str) -> Result<(), FatalError> {
    print_verbatim(&Paint::stdout().sanitize(text))
}

/// Writes lines of text to standard error, ignoring errors.
pub(crate) fn print_error(text: &str) {
    let _ = std::io::stderr().write_all(Paint::stderr().sanitize(text).as_bytes()); // there is nowhere to report it
}

/// Writes text that is already escaped, or trusted, to standard output. A closed pipe (`| head`) is not an error.
pub(crate) fn print_verbatim(text: &str) -> Result<(), FatalError> {
    print_if_open(text).map(drop)
}

/// Like [`print_verbatim`], but returns `false` if the pipe is closed. A command with endless output then knows to stop.
pub(crate) fn print_if_open(text: &str) -> Result<bool, FatalError> {
    let mut stdout = std::io::stdout().lock();
    match stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(FatalError::new(format!("cannot write to standard output: {error}"))),
    }
}

/// Writes a value as indented JSON with a final newline.
pub(crate) fn print_json(value: &Value) -> Result<(), FatalError> {
    print_verbatim(&escape::json(&format!("{value:#}\n")))
}

/// Writes a value as YAML.
pub(crate) fn print_yaml(value: &Value) -> Result<(), FatalError> {
    print_verbatim(&yaml(value)?)
}
