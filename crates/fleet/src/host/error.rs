//! Errors in running a local Envoy.

use std::io;
use std::path::PathBuf;

use super::version::{MIN_VERSION, Version};

/// Why a local Envoy cannot be started or does not respond.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    /// The program could not be run.
    #[error("cannot run {}: {cause}", program.display())]
    Run {
        /// The program.
        program: PathBuf,
        /// The cause.
        #[source]
        cause: io::Error,
    },
    /// The program's `--version` output is not Envoy's.
    #[error("{} is not Envoy: --version printed `{answer}`", program.display())]
    NoEnvoy {
        /// The program.
        program: PathBuf,
        /// What the program printed.
        answer: String,
    },
    /// This Envoy lacks features that the generated resources use.
    #[error("{} is Envoy {found}, and {MIN_VERSION} or later is needed", program.display())]
    TooOld {
        /// The program.
        program: PathBuf,
        /// The version that the program reported.
        found: Version,
    },
    /// A file that Envoy needs could not be written.
    #[error("{}: {cause}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        cause: io::Error,
    },
    /// Envoy exited unexpectedly.
    #[error("Envoy exited: {reason}")]
    Died {
        /// Envoy's exit status and last error messages.
        reason: String,
    },
    /// Envoy's admin endpoint did not respond.
    #[error("Envoy's admin endpoint did not respond to {path}: {cause}")]
    Admin {
        /// The request path.
        path: String,
        /// The cause.
        #[source]
        cause: Box<dyn std::error::Error + Send + Sync>,
    },
}
