//! What operators come to.

use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::LazyLock;
use std::time::Instant;

use jiff::Timestamp;
use portcullis_model::Operator;

use super::Seen;
use crate::reason::Reason;
use crate::telemetry::access_log::protocol;
use crate::telemetry::record::Record;
use crate::telemetry::session::SessionRecord;

/// What a line is about.
pub(crate) enum Values<'r> {
    Request(&'r Record, &'r Seen),
    Session(&'r SessionRecord),
}

/// The name of this machine.
pub(crate) static HOSTNAME: LazyLock<String> =
    LazyLock::new(|| rustix::system::uname().nodename().to_string_lossy().into_owned());

impl Values<'_> {
    /// Writes an operator's value, unescaped; false if there is none.
    pub(crate) fn write(&self, operator: &Operator, into: &mut String) -> bool {
        match operator {
            Operator::Hostname => text(into, &HOSTNAME),
            Operator::EnvoyOnly(_) => false,
            operator => match self {
                Values::Request(record, seen) => of_request(record, seen, operator, into),
                Values::Session(record) => of_session(record, operator, into),
            },
        }
    }
}

fn of_request(record: &Record, seen: &Seen, operator: &Operator, into: &mut String) -> bool {
    use Operator::*;
    match operator {
        StartTime(form) => form.write(begun(record.started), into).is_ok(),
        Duration => number(into, millis(record.started)),
        Protocol => text(into, protocol(record)),
        ResponseCode => number(into, record.status.into()),
        ResponseCodeDetails => text(into, details(record.reason)),
        ResponseFlags => text(into, flags(record.reason)),
        UpstreamTransportFailureReason => failed(into, record.reason),
        BytesReceived => number(into, record.received),
        BytesSent => number(into, record.sent),
        Request(field) => seen.of_request(field).is_some_and(|value| chosen(into, value)),
        Response(field) => seen.of_response(field).is_some_and(|value| chosen(into, value)),
        ClientAddress | ClientIp | ClientPort => client(into, record.client, operator),
        UpstreamHost => record.endpoint.is_some() && text(into, record.endpoint()),
        UpstreamCluster => seen.cluster.as_ref().is_some_and(|cluster| shown(into, &cluster.key)),
        UpstreamAttempts => number(into, record.attempts.into()),
        RouteName => record.rule.as_ref().is_some_and(|entry| {
            let id = &entry.rule().id;
            write!(into, "{}/{}", id.route, id.index).is_ok()
        }),
        ServerName => seen.server_name.as_ref().is_some_and(|name| chosen(into, name.as_bytes())),
        ConnectionTerminationDetails | Hostname | EnvoyOnly(_) => false,
    }
}

fn of_session(record: &SessionRecord, operator: &Operator, into: &mut String) -> bool {
    use Operator::*;
    match operator {
        StartTime(form) => form.write(begun(record.started), into).is_ok(),
        Duration => number(into, millis(record.started)),
        ResponseCode => number(into, 0),
        ResponseFlags => text(into, flags(record.reason)),
        ConnectionTerminationDetails => record.reason != Reason::Ok && text(into, record.reason.as_str()),
        UpstreamTransportFailureReason => failed(into, record.reason),
        BytesReceived => number(into, record.received),
        BytesSent => number(into, record.sent),
        ClientAddress | ClientIp | ClientPort => client(into, record.client, operator),
        UpstreamHost => record.endpoint().is_some_and(|endpoint| text(into, endpoint)),
        UpstreamCluster => record.cluster.as_ref().is_some_and(|cluster| shown(into, &cluster.key)),
        UpstreamAttempts => number(into, record.attempts.into()),
        RouteName => record.route.as_ref().is_some_and(|route| shown(into, &route.origin)),
        ServerName => record.server_name.as_ref().is_some_and(|name| chosen(into, name.as_bytes())),
        Protocol | ResponseCodeDetails | Request(_) | Response(_) | Hostname | EnvoyOnly(_) => false,
    }
}

fn text(into: &mut String, text: &str) -> bool {
    into.push_str(text);
    true
}

fn shown(into: &mut String, value: &impl std::fmt::Display) -> bool {
    write!(into, "{value}").is_ok()
}

fn number(into: &mut String, value: u64) -> bool {
    write!(into, "{value}").is_ok()
}

/// What a client or backend chooses, which need not be UTF-8.
fn chosen(into: &mut String, value: &[u8]) -> bool {
    text(into, &String::from_utf8_lossy(value))
}

fn client(into: &mut String, client: SocketAddr, operator: &Operator) -> bool {
    let address = SocketAddr::new(client.ip().to_canonical(), client.port());
    match operator {
        Operator::ClientIp => shown(into, &address.ip()),
        Operator::ClientPort => shown(into, &address.port()),
        _ => shown(into, &address),
    }
}

fn millis(started: Instant) -> u64 {
    u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX)
}

fn begun(started: Instant) -> Timestamp {
    let now = Timestamp::now();
    now.checked_sub(started.elapsed()).unwrap_or(now)
}

/// Envoy's own word for an answer that came from the backend; else our reason.
fn details(reason: Reason) -> &'static str {
    match reason {
        Reason::Ok => "via_upstream",
        reason => reason.as_str(),
    }
}

fn failed(into: &mut String, reason: Reason) -> bool {
    use Reason::*;
    let is_transport = matches!(
        reason,
        ConnectRefused | ConnectTimeout | ConnectFailed | UpstreamTls | UpstreamCertificate | UpstreamReset
    );
    is_transport && text(into, reason.as_str())
}

/// Envoy's letters for a reason.
///
/// Source: Envoy's documentation, "Access log command operators", `%RESPONSE_FLAGS%`.
fn flags(reason: Reason) -> &'static str {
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
        ClientTimeout | Idle => "SI",
        _ => "-",
    }
}
