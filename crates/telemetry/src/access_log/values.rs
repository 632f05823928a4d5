//! The values of format operators, such as `%RESPONSE_CODE%`.
//!
//! Every function here that returns `bool` appends an operator's value to `into`, and returns whether the operator has
//! a value.

use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::LazyLock;
use std::time::Instant;

use jiff::Timestamp;
use portcullis_model::{Operator, Reason};

use super::line::{self, LogValue};
use crate::capture::CapturedValues;
use crate::entry::{RequestEntry, SessionEntry, TlsFingerprints};
use crate::in_flight::InFlightRequest;

/// Where operators get their values from: the request or session that a log line, a span, or a configured header or body is
/// about.
pub(crate) enum Values<'r> {
    /// A finished request, with the headers that were copied from it.
    Request(&'r RequestEntry<'r>, CapturedValues<'r>),
    /// A request in progress, whose headers are read directly.
    InFlight(&'r InFlightRequest<'r>),
    /// A finished L4 connection or UDP flow.
    Session(&'r SessionEntry<'r>),
}

/// The name of this machine.
pub(crate) static HOSTNAME: LazyLock<String> =
    LazyLock::new(|| rustix::system::uname().nodename().to_string_lossy().into_owned());

impl Values<'_> {
    /// Appends an operator's value, unescaped. Returns false if the operator has no value.
    pub(crate) fn write(&self, operator: &Operator, into: &mut String) -> bool {
        self.write_up_to(operator, usize::MAX, into)
    }

    /// Like [`write`](Values::write), for a caller that keeps only `limit` bytes. The rest of a header is not copied.
    pub(crate) fn write_up_to(&self, operator: &Operator, limit: usize, into: &mut String) -> bool {
        match operator {
            Operator::Hostname => text(into, &HOSTNAME),
            // The model keeps the operators that only Envoy supports. They have no value here.
            Operator::EnvoyOnly(_) => false,
            operator => match self {
                Values::Request(entry, captured) => captured_value(entry, captured, operator, limit, into),
                Values::InFlight(request) => in_flight_value(request, operator, limit, into),
                Values::Session(entry) => session_value(entry, operator, into),
            },
        }
    }
}

/// Appends an operator's value for a finished request. The value comes from `captured`, which holds the headers and other
/// details that were copied while the request was in progress, or else from the request's log entry.
fn captured_value(
    entry: &RequestEntry<'_>,
    captured: &CapturedValues<'_>,
    operator: &Operator,
    limit: usize,
    into: &mut String,
) -> bool {
    match operator {
        Operator::Request(field) => match captured.request_header(field) {
            Some(value) => header(into, value, limit),
            None => route_part(entry, &field.name).is_some_and(|part| text(into, part)),
        },
        Operator::Response(field) => {
            captured.response_header(field).is_some_and(|value| header(into, value, limit))
        }
        Operator::ServerName => captured.server_name.is_some_and(|name| text(into, name)),
        Operator::PeerAddress | Operator::PeerIp | Operator::PeerPort => {
            address_part(into, captured.peer.unwrap_or(entry.client), operator)
        }
        Operator::Ja3Fingerprint | Operator::Ja4Fingerprint => {
            fingerprint(into, captured.fingerprints, operator)
        }
        _ => request_value(entry, operator, into),
    }
}

/// The namespace or name of the request's route, for the two pseudo-headers that Portcullis defines for them. They stand
/// for the variables `$namespace` and `$ingress_name` in the log formats of ingress-nginx. `None` for any other name.
fn route_part<'e>(entry: &RequestEntry<'e>, name: &str) -> Option<&'e str> {
    match name {
        ":route-namespace" => Some(&entry.rule?.route.namespace),
        ":route-name" => Some(&entry.rule?.route.name),
        _ => None,
    }
}

/// Appends an operator's value for a request in progress, from the request itself or else from its entry.
fn in_flight_value(
    request: &InFlightRequest<'_>,
    operator: &Operator,
    limit: usize,
    into: &mut String,
) -> bool {
    match operator {
        Operator::Request(field) => {
            request.request_header(field).is_some_and(|value| header(into, &value, limit))
        }
        Operator::Response(field) => {
            request.response_header(field).is_some_and(|value| header(into, value, limit))
        }
        Operator::ResponseCode => request.response.is_some_and(|head| number(into, head.status().into())),
        Operator::ServerName => request.server_name.is_some_and(|name| text(into, name)),
        Operator::PeerAddress | Operator::PeerIp | Operator::PeerPort => {
            address_part(into, request.peer, operator)
        }
        Operator::Ja3Fingerprint | Operator::Ja4Fingerprint => {
            fingerprint(into, request.fingerprints, operator)
        }
        _ => request_value(&request.entry, operator, into),
    }
}

/// Appends the value of an operator that needs only the request's entry.
fn request_value(entry: &RequestEntry<'_>, operator: &Operator, into: &mut String) -> bool {
    use Operator::*;
    match operator {
        StartTime(form) => form.write(start_time(entry.started), into).is_ok(),
        Duration => number(into, elapsed_millis(entry.started)),
        Protocol => text(into, entry.protocol()),
        ResponseCode => number(into, entry.status.into()),
        ResponseCodeDetails => text(into, response_code_details(entry.reason)),
        ResponseFlags => text(into, response_flags(entry.reason)),
        UpstreamTransportFailureReason => transport_failure(into, entry.reason),
        BytesReceived => number(into, entry.received),
        BytesSent => number(into, entry.sent),
        ClientAddress | ClientIp | ClientPort => address_part(into, entry.client, operator),
        UpstreamHost => entry.endpoint.is_some_and(|endpoint| text(into, endpoint)),
        UpstreamCluster => entry.cluster.is_some_and(|cluster| display(into, cluster)),
        UpstreamAttempts => number(into, entry.attempts.into()),
        RouteName => entry.rule.is_some_and(|id| write!(into, "{}/{}", id.route, id.index).is_ok()),
        // These are not in the entry. The callers take them from the request itself, or from what was captured of it.
        Request(_) | Response(_) | ServerName | PeerAddress | PeerIp | PeerPort | Ja3Fingerprint
        | Ja4Fingerprint => false,
        // `write_up_to` handles `Hostname`. The other two have no value for a request.
        ConnectionTerminationDetails | Hostname | EnvoyOnly(_) => false,
    }
}

/// Appends an operator's value for an L4 connection or UDP flow.
fn session_value(entry: &SessionEntry<'_>, operator: &Operator, into: &mut String) -> bool {
    use Operator::*;
    match operator {
        StartTime(form) => form.write(start_time(entry.started), into).is_ok(),
        Duration => number(into, elapsed_millis(entry.started)),
        // A session has no HTTP status. As in Envoy, it is logged as 0.
        ResponseCode => number(into, 0),
        ResponseFlags => text(into, response_flags(entry.reason)),
        ConnectionTerminationDetails => entry.reason != Reason::Ok && text(into, entry.reason.as_str()),
        UpstreamTransportFailureReason => transport_failure(into, entry.reason),
        BytesReceived => number(into, entry.received),
        BytesSent => number(into, entry.sent),
        ClientAddress | ClientIp | ClientPort => address_part(into, entry.client, operator),
        PeerAddress | PeerIp | PeerPort => address_part(into, entry.peer, operator),
        Ja3Fingerprint | Ja4Fingerprint => fingerprint(into, entry.fingerprints, operator),
        UpstreamHost => entry.endpoint.is_some_and(|endpoint| text(into, endpoint)),
        UpstreamCluster => entry.cluster.is_some_and(|cluster| display(into, cluster)),
        UpstreamAttempts => number(into, entry.attempts.into()),
        RouteName => entry.route.is_some_and(|route| display(into, route)),
        ServerName => entry.server_name.is_some_and(|name| lossy(into, name.as_bytes())),
        Protocol | ResponseCodeDetails | Request(_) | Response(_) | Hostname | EnvoyOnly(_) => false,
    }
}

fn text(into: &mut String, text: &str) -> bool {
    into.push_str(text);
    true
}

fn display(into: &mut String, value: &impl std::fmt::Display) -> bool {
    write!(into, "{value}").is_ok()
}

fn number(into: &mut String, value: u64) -> bool {
    value.append_to(into);
    true
}

/// Appends bytes from a client or backend, which may be invalid UTF-8.
fn lossy(into: &mut String, value: &[u8]) -> bool {
    text(into, &line::lossy(value))
}

/// Appends the start of a header's value, for a caller that keeps only `limit` bytes and makes the exact cut itself. Four
/// more bytes are copied, so that a character which spans the limit is not mistaken for invalid UTF-8.
fn header(into: &mut String, value: &[u8], limit: usize) -> bool {
    let end = limit.saturating_add(size_of::<char>());
    lossy(into, value.get(..end).unwrap_or(value))
}

/// Appends the IP address, the port or both, as `operator` asks. An IPv4-mapped address is written as IPv4.
fn address_part(into: &mut String, address: SocketAddr, operator: &Operator) -> bool {
    let address = SocketAddr::new(address.ip().to_canonical(), address.port());
    match operator {
        Operator::ClientIp | Operator::PeerIp => address.ip().append_to(into),
        Operator::ClientPort | Operator::PeerPort => u64::from(address.port()).append_to(into),
        _ => address.append_to(into),
    }
    true
}

/// Appends the JA3 or the JA4 fingerprint, as `operator` asks.
fn fingerprint(into: &mut String, fingerprints: Option<&TlsFingerprints>, operator: &Operator) -> bool {
    let Some(TlsFingerprints { ja3, ja4 }) = fingerprints else { return false };
    let value = match operator {
        Operator::Ja3Fingerprint => ja3.as_deref(),
        _ => ja4.as_deref(),
    };
    value.is_some_and(|value| text(into, value))
}

fn elapsed_millis(started: Instant) -> u64 {
    u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX)
}

/// The wall-clock time of the instant `started`.
fn start_time(started: Instant) -> Timestamp {
    let now = Timestamp::now();
    now.checked_sub(started.elapsed()).unwrap_or(now)
}

/// The value of `%RESPONSE_CODE_DETAILS%`: Envoy's `via_upstream` for a response from the backend, otherwise our reason code.
fn response_code_details(reason: Reason) -> &'static str {
    match reason {
        Reason::Ok => "via_upstream",
        reason => reason.as_str(),
    }
}

/// Appends the reason code, if it means that the connection to the backend failed.
fn transport_failure(into: &mut String, reason: Reason) -> bool {
    use Reason::*;
    let is_transport = matches!(
        reason,
        ConnectRefused | ConnectTimeout | ConnectFailed | UpstreamTls | UpstreamCertificate | UpstreamReset
    );
    is_transport && text(into, reason.as_str())
}

/// Envoy's response flags for a reason.
///
/// Source: Envoy's documentation, "Access log command operators", `%RESPONSE_FLAGS%`.
fn response_flags(reason: Reason) -> &'static str {
    use Reason::*;
    match reason {
        NoListener | NoRule => "NR",
        BackendInvalid | BackendGuarded | NoBackends | ZeroWeight => "NC",
        NoEndpoint | ResolveFailed => "UH",
        ConnectRefused | ConnectTimeout | ConnectFailed | UpstreamTls | UpstreamCertificate => "UF",
        UpstreamOverflow => "UO",
        UpstreamReset => "UC",
        UpstreamRefused => "UR",
        UpstreamProtocol => "UPE",
        RequestTimeout | BackendTimeout | SendTimeout => "UT",
        ClientClosed => "DC",
        BadRequest | HeadTooLarge | BodyTooLarge | Unsupported | Http2Protocol | Http3Protocol => "DPE",
        AuthDenied | AuthFailed => "UAEX",
        RateLimited => "RL",
        RateLimitFailed => "RLSE",
        FaultAbort => "FI",
        ClientTimeout | Idle => "SI",
        _ => "-",
    }
}
