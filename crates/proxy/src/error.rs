//! Errors of an exchange (one request and its response): whose fault it is, where it happened, and whether a retry is safe.

use std::fmt;

use portcullis_http2::ErrorCode;

use crate::reason::Reason;

/// A failed exchange.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("{source_of_fault} {stage}: {}", reason.as_str())]
pub(crate) struct ProxyError {
    pub(crate) source_of_fault: Source,
    pub(crate) stage: Stage,
    pub(crate) replay: Replay,
    pub(crate) reason: Reason,
    /// The error code with which the endpoint reset its HTTP/2 stream, if it did.
    pub(crate) code: Option<ErrorCode>,
}

/// Whose fault an error is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Downstream,
    Upstream,
    Configuration,
    Internal,
}

/// The stage of the exchange at which an error happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    ReceiveHead,
    ReceiveBody,
    Route,
    Connect,
    SendRequest,
    ReceiveResponse,
    RelayResponse,
}

/// Whether the request may be sent again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Replay {
    /// Nothing of the request reached a backend.
    NothingSent,
    /// The backend said that it did not process the request (RFC 9113 §8.7).
    Unprocessed,
    /// Like `Unprocessed`, but only because the connection had reached the backend's limit on concurrent or total
    /// requests. Another connection will do.
    ConnectionLimit,
    /// The request was sent on a reused connection, which closed before any response byte. A bodiless idempotent
    /// request may be sent once more (RFC 9112 §9.3.1).
    ReusedClosed,
    /// The request may have been processed.
    Never,
}

impl ProxyError {
    /// Regular expressions took too long for this request.
    pub(crate) const CPU_LIMIT: ProxyError = ProxyError::configuration(Reason::CpuLimit);

    /// The namespace's share of the memory for bodies is used up.
    pub(crate) const BUFFER_OVERFLOW: ProxyError = ProxyError::configuration(Reason::BufferOverflow);

    /// Overload protection has refused the request, because its route may take no more memory, file descriptors or
    /// connections of the port.
    pub(crate) const OVERLOADED: ProxyError = ProxyError::configuration(Reason::Overloaded);

    pub(crate) const fn downstream(stage: Stage, reason: Reason) -> ProxyError {
        ProxyError { source_of_fault: Source::Downstream, stage, replay: Replay::Never, reason, code: None }
    }

    pub(crate) const fn upstream(stage: Stage, replay: Replay, reason: Reason) -> ProxyError {
        ProxyError { source_of_fault: Source::Upstream, stage, replay, reason, code: None }
    }

    pub(crate) const fn configuration(reason: Reason) -> ProxyError {
        ProxyError {
            source_of_fault: Source::Configuration,
            stage: Stage::Route,
            replay: Replay::Never,
            reason,
            code: None,
        }
    }

    pub(crate) const fn internal(stage: Stage) -> ProxyError {
        ProxyError {
            source_of_fault: Source::Internal,
            stage,
            replay: Replay::Never,
            reason: Reason::Internal,
            code: None,
        }
    }

    /// Whether the client is at fault: it violated the protocol, was too slow, or cancelled its request.
    pub(crate) const fn is_client_fault(&self) -> bool {
        matches!(self.source_of_fault, Source::Downstream)
    }

    /// Whether the client is at fault, other than by cancelling its request or by being slow.
    pub(crate) const fn is_client_violation(&self) -> bool {
        self.is_client_fault() && !matches!(self.reason, Reason::ClientClosed | Reason::ClientTimeout)
    }

    /// Whether the error counts against the endpoint's health: connecting failed, or the connection ended without a
    /// response.
    ///
    /// Any response, even an HTTP/2 stream reset, shows that the endpoint is alive. A timeout after connecting does not
    /// count, because the request may just be slow. The close of a reused connection does not count, because an endpoint may
    /// close an idle connection at any time.
    pub(crate) const fn is_endpoint_failure(&self) -> bool {
        match self.stage {
            Stage::Connect => matches!(
                self.reason,
                Reason::ResolveFailed
                    | Reason::ConnectRefused
                    | Reason::ConnectTimeout
                    | Reason::ConnectFailed
                    | Reason::UpstreamTls
                    | Reason::UpstreamCertificate
                    | Reason::UpstreamProtocol
            ),
            Stage::ReceiveResponse => {
                // Any other `replay` means that the endpoint has declined the request, or has closed a reused
                // connection. A `code` means that the endpoint has reset the stream.
                let no_response = matches!(self.replay, Replay::Never) && self.code.is_none();
                no_response && matches!(self.reason, Reason::UpstreamReset)
            }
            _ => false,
        }
    }

    /// Whether the error is a reset, timeout or protocol error after connecting, which Envoy calls a locally originated
    /// error. Unless `is_endpoint_failure` holds too, such an error counts against an endpoint only if a policy
    /// configures outlier detection.
    pub(crate) const fn is_local_origin(&self) -> bool {
        use Reason::{BackendTimeout, RequestTimeout, SendTimeout, UpstreamProtocol, UpstreamReset};
        matches!((self.source_of_fault, self.replay), (Source::Upstream, Replay::Never))
            && matches!(
                self.reason,
                UpstreamReset | UpstreamProtocol | SendTimeout | RequestTimeout | BackendTimeout
            )
    }

    /// The status of the error response, if no other response has started.
    pub(crate) const fn status(&self) -> u16 {
        match self.reason {
            Reason::BadRequest | Reason::AmbiguousPath | Reason::CpuLimit | Reason::ProxyHeader => 400,
            Reason::HealthCheck => 200,
            Reason::NoListener | Reason::NoRule => 404,
            Reason::ClientTimeout | Reason::ClientClosed => 408,
            Reason::BodyTooLarge => 413,
            Reason::Unsupported => 501,
            Reason::Misdirected => 421,
            Reason::HeadTooLarge => 431,
            Reason::UpstreamReset
            | Reason::UpstreamProtocol
            | Reason::AnswerTooLarge
            | Reason::AccelRedirect => 502,
            Reason::NoEndpoint
            | Reason::PickerNoEndpoint
            | Reason::EndpointForbidden
            | Reason::ZeroWeight
            | Reason::ResolveFailed
            | Reason::ConnectRefused
            | Reason::ConnectFailed
            | Reason::UpstreamTls
            | Reason::UpstreamCertificate
            | Reason::UpstreamOverflow
            | Reason::BufferOverflow
            | Reason::Overloaded
            | Reason::AdmissionRejected
            | Reason::RetryLimit
            | Reason::UpstreamRefused => 503,
            Reason::ConnectTimeout
            | Reason::SendTimeout
            | Reason::Idle
            | Reason::MaxDuration
            | Reason::PickerTimeout
            | Reason::DeadlineExceeded
            | Reason::RequestTimeout
            | Reason::BackendTimeout => 504,
            _ => 500,
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Source::Downstream => "client",
            Source::Upstream => "backend",
            Source::Configuration => "configuration",
            Source::Internal => "proxy",
        })
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Stage::ReceiveHead => "while reading the request head",
            Stage::ReceiveBody => "while reading the request body",
            Stage::Route => "while routing",
            Stage::Connect => "while connecting",
            Stage::SendRequest => "while sending the request",
            Stage::ReceiveResponse => "while waiting for the response",
            Stage::RelayResponse => "while relaying the response",
        })
    }
}
