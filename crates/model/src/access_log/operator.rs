//! The command operators of access log formats.

use std::sync::Arc;

use super::format::FormatError;
use super::start_time::StartTime;

/// A command operator.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operator {
    /// The start time.
    StartTime(StartTime),
    /// The duration, in milliseconds.
    Duration,
    /// The HTTP version.
    Protocol,
    /// The status.
    ResponseCode,
    /// The reason for the response status.
    ResponseCodeDetails,
    /// The same reason as Envoy's short response flags.
    ResponseFlags,
    /// Why a connection ended.
    ConnectionTerminationDetails,
    /// Why the endpoint could not be reached.
    UpstreamTransportFailureReason,
    /// Bytes of the request's body.
    BytesReceived,
    /// Bytes of the response body.
    BytesSent,
    /// A request header.
    Request(Field),
    /// A response header.
    Response(Field),
    /// The client's address and port.
    ClientAddress,
    /// The client's address.
    ClientIp,
    /// The client's port.
    ClientPort,
    /// The endpoint's address and port.
    UpstreamHost,
    /// The backend.
    UpstreamCluster,
    /// The number of upstream attempts.
    UpstreamAttempts,
    /// The rule.
    RouteName,
    /// The SNI of the client's TLS handshake.
    ServerName,
    /// The name of this machine.
    Hostname,
    /// An operator that only Envoy implements.
    EnvoyOnly(&'static str),
}

/// A header, with an optional fallback.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Field {
    /// Its name in lower case, or one of the pseudo-headers `:method`, `:path`, `:authority`, `:scheme` and
    /// `:status`.
    pub name: Arc<str>,
    /// The header to use if this one is absent.
    pub otherwise: Option<Arc<str>>,
}

impl Field {
    fn new(argument: &str) -> Option<Field> {
        let (name, otherwise) = match argument.split_once('?') {
            Some((name, otherwise)) => (name, Some(otherwise)),
            None => (argument, None),
        };
        let read = |name: &str| {
            let plain = name.strip_prefix(':').unwrap_or(name);
            let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
            (!plain.is_empty() && plain.bytes().all(is_name)).then(|| Arc::from(name.to_ascii_lowercase()))
        };
        let otherwise = match otherwise {
            Some(name) => Some(read(name)?),
            None => None,
        };
        Some(Field { name: read(name)?, otherwise })
    }
}

/// Whether an operator has an argument.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Argument {
    No,
    May,
    Must,
}

/// The operators that only Envoy implements, as of Envoy 1.40.
const ENVOY_ONLY: &[(&str, Argument)] = {
    use Argument::{May, Must, No};
    &[
        ("ACCESS_LOG_TYPE", No),
        ("BYTES_RETRANSMITTED", No),
        ("CEL", Must),
        ("CLUSTER_METADATA", Must),
        ("COALESCE", Must),
        ("COMMON_DURATION", Must),
        ("CONNECTION_ID", No),
        ("CUSTOM_FLAGS", No),
        ("DOWNSTREAM_CX_RTT", No),
        ("DOWNSTREAM_DECOMPRESSED_HEADER_BYTES_RECEIVED", No),
        ("DOWNSTREAM_DECOMPRESSED_HEADER_BYTES_SENT", No),
        ("DOWNSTREAM_DETECTED_CLOSE_TYPE", No),
        ("DOWNSTREAM_DIRECT_LOCAL_ADDRESS", No),
        ("DOWNSTREAM_DIRECT_LOCAL_ADDRESS_ENDPOINT_ID", No),
        ("DOWNSTREAM_DIRECT_LOCAL_ADDRESS_WITHOUT_PORT", May),
        ("DOWNSTREAM_DIRECT_LOCAL_PORT", No),
        ("DOWNSTREAM_HANDSHAKE_DURATION", No),
        ("DOWNSTREAM_HEADER_BYTES_RECEIVED", No),
        ("DOWNSTREAM_HEADER_BYTES_SENT", No),
        ("DOWNSTREAM_LOCAL_ADDRESS", No),
        ("DOWNSTREAM_LOCAL_ADDRESS_ENDPOINT_ID", No),
        ("DOWNSTREAM_LOCAL_ADDRESS_WITHOUT_PORT", May),
        ("DOWNSTREAM_LOCAL_CLOSE_REASON", No),
        ("DOWNSTREAM_LOCAL_DNS_SAN", No),
        ("DOWNSTREAM_LOCAL_EMAIL_SAN", No),
        ("DOWNSTREAM_LOCAL_IP_SAN", No),
        ("DOWNSTREAM_LOCAL_OTHERNAME_SAN", No),
        ("DOWNSTREAM_LOCAL_PORT", No),
        ("DOWNSTREAM_LOCAL_SUBJECT", No),
        ("DOWNSTREAM_LOCAL_URI_SAN", No),
        ("DOWNSTREAM_PEER_CERT", No),
        ("DOWNSTREAM_PEER_CERT_V_END", May),
        ("DOWNSTREAM_PEER_CERT_V_START", May),
        ("DOWNSTREAM_PEER_CHAIN_FINGERPRINTS_1", No),
        ("DOWNSTREAM_PEER_CHAIN_FINGERPRINTS_256", No),
        ("DOWNSTREAM_PEER_CHAIN_SERIALS", No),
        ("DOWNSTREAM_PEER_DNS_SAN", No),
        ("DOWNSTREAM_PEER_EMAIL_SAN", No),
        ("DOWNSTREAM_PEER_FINGERPRINT_1", No),
        ("DOWNSTREAM_PEER_FINGERPRINT_256", No),
        ("DOWNSTREAM_PEER_IP_SAN", No),
        ("DOWNSTREAM_PEER_ISSUER", No),
        ("DOWNSTREAM_PEER_ISSUER_FINGERPRINT_256", No),
        ("DOWNSTREAM_PEER_ISSUER_SERIAL", No),
        ("DOWNSTREAM_PEER_OTHERNAME_SAN", No),
        ("DOWNSTREAM_PEER_SERIAL", No),
        ("DOWNSTREAM_PEER_SUBJECT", No),
        ("DOWNSTREAM_PEER_URI_SAN", No),
        ("DOWNSTREAM_TLS_CIPHER", No),
        ("DOWNSTREAM_TLS_GROUP", No),
        ("DOWNSTREAM_TLS_SESSION_ID", No),
        ("DOWNSTREAM_TLS_VERSION", No),
        ("DOWNSTREAM_TRANSPORT_FAILURE_REASON", No),
        ("DOWNSTREAM_WIRE_BYTES_RECEIVED", No),
        ("DOWNSTREAM_WIRE_BYTES_SENT", No),
        ("DYNAMIC_METADATA", Must),
        ("EMIT_TIME", May),
        ("EMIT_TIME_LOCAL", May),
        ("ENVIRONMENT", Must),
        ("FILTER_CHAIN_NAME", No),
        ("FILTER_STATE", Must),
        ("GRPC_STATUS", May),
        ("GRPC_STATUS_NUMBER", No),
        ("LOCAL_REPLY_BODY", No),
        ("METADATA", Must),
        ("PATH", May),
        ("QUERY_PARAM", Must),
        ("QUERY_PARAMS", May),
        ("REQUEST_DURATION", No),
        ("REQUEST_HEADERS_BYTES", No),
        ("REQUEST_TX_DURATION", No),
        ("RESPONSE_DURATION", No),
        ("RESPONSE_FLAGS_LONG", No),
        ("RESPONSE_HEADERS_BYTES", No),
        ("RESPONSE_TRAILERS_BYTES", No),
        ("RESPONSE_TX_DURATION", No),
        ("ROUNDTRIP_DURATION", No),
        ("SPAN_ID", No),
        ("START_TIME_LOCAL", May),
        ("STREAM_ID", No),
        ("TLS_JA3_FINGERPRINT", No),
        ("TLS_JA4_FINGERPRINT", No),
        ("TRACE_ID", No),
        ("TRAILER", Must),
        ("UNIQUE_ID", No),
        ("UPSTREAM_CLUSTER_RAW", No),
        ("UPSTREAM_CONNECTION_ID", No),
        ("UPSTREAM_CONNECTION_IDS_ATTEMPTED", No),
        ("UPSTREAM_CONNECTION_POOL_READY_DURATION", No),
        ("UPSTREAM_DECOMPRESSED_HEADER_BYTES_RECEIVED", No),
        ("UPSTREAM_DECOMPRESSED_HEADER_BYTES_SENT", No),
        ("UPSTREAM_DETECTED_CLOSE_TYPE", No),
        ("UPSTREAM_FILTER_STATE", Must),
        ("UPSTREAM_HEADER_BYTES_RECEIVED", No),
        ("UPSTREAM_HEADER_BYTES_SENT", No),
        ("UPSTREAM_HOSTS_ATTEMPTED", No),
        ("UPSTREAM_HOSTS_ATTEMPTED_WITHOUT_PORT", No),
        ("UPSTREAM_HOST_NAME", No),
        ("UPSTREAM_HOST_NAMES_ATTEMPTED", No),
        ("UPSTREAM_HOST_NAMES_ATTEMPTED_WITHOUT_PORT", No),
        ("UPSTREAM_HOST_NAME_WITHOUT_PORT", No),
        ("UPSTREAM_LOCAL_ADDRESS", No),
        ("UPSTREAM_LOCAL_ADDRESS_WITHOUT_PORT", May),
        ("UPSTREAM_LOCAL_CLOSE_REASON", No),
        ("UPSTREAM_LOCAL_DNS_SAN", No),
        ("UPSTREAM_LOCAL_IP_SAN", No),
        ("UPSTREAM_LOCAL_PORT", No),
        ("UPSTREAM_LOCAL_URI_SAN", No),
        ("UPSTREAM_METADATA", Must),
        ("UPSTREAM_PEER_CERT", No),
        ("UPSTREAM_PEER_CERT_V_END", May),
        ("UPSTREAM_PEER_CERT_V_START", May),
        ("UPSTREAM_PEER_DNS_SAN", No),
        ("UPSTREAM_PEER_IP_SAN", No),
        ("UPSTREAM_PEER_ISSUER", No),
        ("UPSTREAM_PEER_SUBJECT", No),
        ("UPSTREAM_PEER_URI_SAN", No),
        ("UPSTREAM_PROTOCOL", No),
        ("UPSTREAM_REMOTE_ADDRESS_ENDPOINT_ID", No),
        ("UPSTREAM_REMOTE_ADDRESS_WITHOUT_PORT", May),
        ("UPSTREAM_REMOTE_PORT", No),
        ("UPSTREAM_SERVER_NAME", No),
        ("UPSTREAM_TLS_CIPHER", No),
        ("UPSTREAM_TLS_GROUP", No),
        ("UPSTREAM_TLS_SESSION_ID", No),
        ("UPSTREAM_TLS_VERSION", No),
        ("UPSTREAM_WIRE_BYTES_RECEIVED", No),
        ("UPSTREAM_WIRE_BYTES_SENT", No),
        ("VIRTUAL_CLUSTER_NAME", No),
    ]
};

/// The operators without an argument that both engines implement.
fn plain(name: &str) -> Option<(&'static str, Operator)> {
    Some(match name {
        "DURATION" => ("DURATION", Operator::Duration),
        "PROTOCOL" => ("PROTOCOL", Operator::Protocol),
        "RESPONSE_CODE" => ("RESPONSE_CODE", Operator::ResponseCode),
        "RESPONSE_CODE_DETAILS" => ("RESPONSE_CODE_DETAILS", Operator::ResponseCodeDetails),
        "RESPONSE_FLAGS" => ("RESPONSE_FLAGS", Operator::ResponseFlags),
        "CONNECTION_TERMINATION_DETAILS" => {
            ("CONNECTION_TERMINATION_DETAILS", Operator::ConnectionTerminationDetails)
        }
        "UPSTREAM_TRANSPORT_FAILURE_REASON" => {
            ("UPSTREAM_TRANSPORT_FAILURE_REASON", Operator::UpstreamTransportFailureReason)
        }
        "BYTES_RECEIVED" => ("BYTES_RECEIVED", Operator::BytesReceived),
        "BYTES_SENT" => ("BYTES_SENT", Operator::BytesSent),
        "DOWNSTREAM_REMOTE_ADDRESS" | "DOWNSTREAM_DIRECT_REMOTE_ADDRESS" => {
            ("DOWNSTREAM_REMOTE_ADDRESS", Operator::ClientAddress)
        }
        "DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT" | "DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT" => {
            ("DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT", Operator::ClientIp)
        }
        "DOWNSTREAM_REMOTE_PORT" | "DOWNSTREAM_DIRECT_REMOTE_PORT" => {
            ("DOWNSTREAM_REMOTE_PORT", Operator::ClientPort)
        }
        "UPSTREAM_HOST" | "UPSTREAM_REMOTE_ADDRESS" => ("UPSTREAM_HOST", Operator::UpstreamHost),
        "UPSTREAM_CLUSTER" => ("UPSTREAM_CLUSTER", Operator::UpstreamCluster),
        "UPSTREAM_REQUEST_ATTEMPT_COUNT" => ("UPSTREAM_REQUEST_ATTEMPT_COUNT", Operator::UpstreamAttempts),
        "ROUTE_NAME" => ("ROUTE_NAME", Operator::RouteName),
        "REQUESTED_SERVER_NAME" => ("REQUESTED_SERVER_NAME", Operator::ServerName),
        "HOSTNAME" => ("HOSTNAME", Operator::Hostname),
        _ => return None,
    })
}

impl Operator {
    pub(super) fn new(name: &str, argument: Option<&str>) -> Result<Operator, FormatError> {
        if let Some((known, operator)) = plain(name) {
            return match (argument, &operator) {
                (None, _) => Ok(operator),
                // The argument is a network prefix length.
                (Some(_), Operator::ClientIp) => Ok(Operator::EnvoyOnly(known)),
                (Some(_), _) => Err(FormatError::Excess(known)),
            };
        }
        let field = |name: &'static str| {
            let argument = argument.ok_or(FormatError::Lacking(name))?;
            Field::new(argument).ok_or_else(|| FormatError::Argument(name, argument.to_owned()))
        };
        match name {
            "REQ" => field("REQ").map(Operator::Request),
            "RESP" => field("RESP").map(Operator::Response),
            "START_TIME" => Ok(StartTime::new(argument.unwrap_or_default())
                .map_or(Operator::EnvoyOnly("START_TIME"), Operator::StartTime)),
            _ => {
                let known = ENVOY_ONLY.iter().find(|(known, _)| *known == name);
                let (name, wanted) = *known.ok_or_else(|| FormatError::Unknown(name.to_owned()))?;
                match (wanted, argument) {
                    (Argument::No, Some(_)) => Err(FormatError::Excess(name)),
                    (Argument::Must, None | Some("")) => Err(FormatError::Lacking(name)),
                    _ => Ok(Operator::EnvoyOnly(name)),
                }
            }
        }
    }

    /// Whether its value is a number.
    #[must_use]
    pub const fn is_number(&self) -> bool {
        use Operator::*;
        matches!(self, Duration | ResponseCode | BytesReceived | BytesSent | ClientPort | UpstreamAttempts)
    }
}
