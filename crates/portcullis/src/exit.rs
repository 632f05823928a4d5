//! How a command ends: its exit code, or what went wrong and what to do about it.

use std::process::ExitCode;

use portcullis_api::Diagnostic;
use portcullis_controller::Failure;
use portcullis_inspect::Offline;
use portcullis_inspect::render::{Paint, diagnostics_text};
use portcullis_proxy::escape;

use crate::{logs, output};

/// How a command ends where nothing prevented it from doing its work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// All is well.
    Clean,
    /// The work was done and its result is bad news.
    Refused,
}

/// The exit code of a command whose result is bad news, or whose work could not be done.
const REFUSED: u8 = 1;
/// The exit code of a command line that makes no sense; clap uses the same.
const USAGE: u8 = 2;

/// The exit code of the process; a failure is printed to standard error, and the log is flushed.
pub(crate) fn code(result: Result<Outcome, Failure>) -> ExitCode {
    let code = match result {
        Ok(Outcome::Clean) => ExitCode::SUCCESS,
        Ok(Outcome::Refused) => ExitCode::from(REFUSED),
        Err(failure) => {
            let paint = Paint::stderr();
            logs::print_error(&format!("{}: {}\n", paint.error("error"), escape::line(&failure.to_string())));
            if let Some(hint) = failure.remedy() {
                logs::print_error(&format!("  {}: {}\n", paint.hint("hint"), escape::line(hint)));
            }
            ExitCode::from(if failure.is_usage() { USAGE } else { REFUSED })
        }
    };
    logs::flush();
    code
}

/// Prints the errors of objects that were rejected, and so are missing from the output. They go to standard error, which keeps
/// standard output parseable.
pub(crate) fn report_rejected(offline: Offline) -> Outcome {
    let errors: Vec<Diagnostic> = offline.refusals.into_iter().filter(Diagnostic::is_error).collect();
    output::print_error(&diagnostics_text(&errors, Paint::stderr()));
    if errors.is_empty() { Outcome::Clean } else { Outcome::Refused }
}
