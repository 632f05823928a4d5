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
    /// Its `--version` output is not Envoy's.
    #[error("{} is not Envoy: --version printed `{answer}`", program.display())]
    NoEnvoy {
        /// The program.
        program: PathBuf,
        /// Its output.
        answer: String,
    },
    /// It lacks features that the generated resources use.
    #[error("{} is Envoy {found}, and {MIN_VERSION} or later is needed", program.display())]
    TooOld {
        /// The program.
        program: PathBuf,
        /// Its version.
        found: Version,
    },
    /// A file that it needs could not be written.
    #[error("{}: {cause}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        cause: io::Error,
    },
    /// It exited unexpectedly.
    #[error("Envoy exited: {reason}")]
    Died {
        /// Its exit status and last error messages.
        reason: String,
    },
    /// Its admin endpoint did not respond.
    #[error("Envoy's admin endpoint did not respond to {path}: {cause}")]
    Admin {
        /// The request path.
        path: String,
        /// The cause.
        #[source]
        cause: Box<dyn std::error::Error + Send + Sync>,
    },
}
