//! Why a proxy did not start.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use portcullis_telemetry::OpenLogError;

/// Why a proxy did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The admin address cannot be bound.
    #[error("the admin address {0} cannot be bound: {1}")]
    Admin(SocketAddr, io::Error),
    /// The access log cannot be opened.
    #[error("the access log {0} cannot be opened: {1}")]
    AccessLog(PathBuf, io::Error),
    /// A thread or its runtime cannot be started.
    #[error("a thread cannot be started: {0}")]
    Thread(#[from] io::Error),
}

impl From<OpenLogError> for StartError {
    fn from(error: OpenLogError) -> StartError {
        match error {
            OpenLogError::File(path, error) => StartError::AccessLog(path, error),
            OpenLogError::Thread(error) => StartError::Thread(error),
        }
    }
}
