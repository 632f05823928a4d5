//! The crate's error type.

use std::{io, path::PathBuf};

/// Why a cluster cannot be started, reached or removed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The required privileges are missing.
    #[error("a test cluster needs Linux, root and network namespaces: {0}")]
    Privilege(String),
    /// A Go program is not available.
    #[error(transparent)]
    Golang(#[from] portcullis_golang::Error),
    /// A cluster with this name is already running.
    #[error("a cluster named {0} is already running")]
    Taken(String),
    /// No cluster with this name is running.
    #[error("no cluster named {0} is running; `cargo xtask cluster up` starts one")]
    Absent(String),
    /// All address ranges are in use.
    #[error("{0} clusters are already running, which is the maximum")]
    Full(u8),
    /// Something that nodes need is not installed.
    #[error("cannot find {0}")]
    Missing(&'static str),
    /// A pod or one of its containers has no process.
    #[error("pod {0} is not running")]
    NotRunning(String),
    /// A program could not be started.
    #[error("cannot start `{program}`: {cause}")]
    Start {
        /// Its name.
        program: String,
        /// The I/O error.
        #[source]
        cause: io::Error,
    },
    /// A command failed.
    #[error("`{command}` failed: {said}")]
    Exit {
        /// The command as it was run.
        command: String,
        /// What it printed on standard error.
        said: String,
    },
    /// A component exited or did not become ready in time.
    #[error("{component} {what}; last lines of {}:\n{last_words}", log.display())]
    Unready {
        /// The component's name.
        component: String,
        /// What happened.
        what: String,
        /// Its log file.
        log: PathBuf,
        /// The last lines of the log.
        last_words: String,
    },
    /// A file could not be read or written.
    #[error("{}: {cause}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        #[source]
        cause: io::Error,
    },
    /// A request to the API server failed.
    #[error("the API server: {0}")]
    Api(#[source] Box<kube::Error>),
    /// A benchmark could not take its measurement.
    #[error("the measurement failed: {0}")]
    Measurement(String),
    /// The tests of Envoy Gateway's suite cannot be selected.
    #[error(transparent)]
    Selection(#[from] crate::conformance::envoy_gateway::SelectionError),
    /// The kubeconfig is invalid.
    #[error("the kubeconfig: {0}")]
    Kubeconfig(#[source] Box<kube::config::KubeconfigError>),
}

impl Error {
    pub(crate) fn file(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |cause| Self::File { path, cause }
    }
}

impl From<kube::Error> for Error {
    fn from(error: kube::Error) -> Self {
        Self::Api(Box::new(error))
    }
}
