//! The errors of an attempt to download a file or an image.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;

use crate::limits::{MAX_NAMESPACE_BYTES, MAX_REDIRECTS};

/// Why an attempt failed. The message goes into a policy's status, which tenants can read. So it never quotes a
/// response body, a token or the target of a redirect.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
#[non_exhaustive]
pub enum DownloadError {
    #[error("the URL is not a valid http or https URL")]
    InvalidUrl,
    #[error("cannot resolve the host: {0}")]
    Dns(io::Error),
    #[error("{0} is blocked, unless --allow-backend allows it")]
    Blocked(IpAddr),
    #[error("cannot connect: {0}")]
    Connect(io::Error),
    #[error("the TLS handshake failed: {}", portcullis_io::error_text(.0))]
    Handshake(io::Error),
    #[error("the request failed: {0}")]
    Http(#[from] hyper::Error),
    #[error("the server responded with {0}")]
    Status(StatusCode),
    #[error("the server responded with {0}")]
    RetryAfter(StatusCode, Duration),
    #[error("more than {MAX_REDIRECTS} redirects")]
    TooManyRedirects,
    #[error("an https server refers to an http URL")]
    Downgrade,
    #[error("timed out after {} s", .0.as_secs())]
    TimedOut(Duration),
    #[error("it is larger than {} MiB", .0 >> 20)]
    TooLarge(usize),
    #[error("the namespace's downloads would exceed {} MiB", MAX_NAMESPACE_BYTES >> 20)]
    OverQuota,
    #[error("its SHA-256 digest is {actual}, not {expected}")]
    DigestMismatch { expected: Arc<str>, actual: Arc<str> },
    #[error("{0}")]
    Malformed(&'static str),
    #[error("the controller is shutting down")]
    Cancelled,
}
