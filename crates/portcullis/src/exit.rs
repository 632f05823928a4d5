//! Exit codes, and the printing of fatal errors.

use std::process::ExitCode;

use portcullis_api::Diagnostic;
use portcullis_controller::FatalError;
use portcullis_inspect::Offline;
use portcullis_inspect::render::{Paint, diagnostics_text};
use portcullis_telemetry::escape;

use crate::{logs, output};

/// The result of a command that ran to completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// No errors were found.
    Clean,
    /// The input has errors.
    Errors,
    /// `portcullis diff` found that some request loses a protection, such as authentication.
    LostProtection,
    /// `portcullis diff` found a change in a group that `--fail-on` names.
    SelectedChange,
}

/// The exit code for errors in the input, and for runtime failures.
const FAILURE: u8 = 1;
/// The exit code for usage errors, the same as clap's.
const USAGE: u8 = 2;
/// The exit code for `Outcome::LostProtection`.
const LOST_PROTECTION: u8 = 3;
/// The exit code for `Outcome::SelectedChange`.
const SELECTED_CHANGE: u8 = 4;

/// Turns a command's result into the exit code. Before that, it prints any fatal error to standard error, and flushes
/// the log.
pub(crate) fn code(result: Result<Outcome, FatalError>) -> ExitCode {
    let code = match result {
        Ok(Outcome::Clean) => ExitCode::SUCCESS,
        Ok(Outcome::Errors) => ExitCode::from(FAILURE),
        Ok(Outcome::LostProtection) => ExitCode::from(LOST_PROTECTION),
        Ok(Outcome::SelectedChange) => ExitCode::from(SELECTED_CHANGE),
        Err(failure) => {
            let paint = Paint::stderr();
            logs::print_error(&format!("{}: {}\n", paint.error("error"), escape::line(&failure.to_string())));
            if let Some(hint) = failure.hint_text() {
                logs::print_error(&format!("  {}: {}\n", paint.hint("hint"), escape::line(hint)));
            }
            ExitCode::from(if failure.is_usage() { USAGE } else { FAILURE })
        }
    };
    logs::flush();
    code
}

/// Prints the errors of objects that were rejected, and so are missing from the output. They go to standard error,
/// which keeps standard output parseable. The outcome tells whether there were any.
pub(crate) fn report_rejected(offline: Offline) -> Outcome {
    report_errors(offline.admission)
}

/// Like [`report_rejected`], for a caller that has only the diagnostics from parsing and validating the manifests.
pub(crate) fn report_errors(admission: Vec<Diagnostic>) -> Outcome {
    let errors: Vec<Diagnostic> = admission.into_iter().filter(Diagnostic::is_error).collect();
    output::print_error(&diagnostics_text(&errors, Paint::stderr()));
    if errors.is_empty() { Outcome::Clean } else { Outcome::Errors }
}
