//! The command operators of access log formats: placeholders such as `%DURATION%`, in Envoy's syntax.
//!
//! There are two engines, Envoy and our native proxy. An operator that both implement has its own variant of
//! `Operator`. The other operators are only checked against a table of Envoy's, to catch mistakes in a format early.

use std::sync::Arc;

use super::format::FormatError;
use super::start_time::StartTime;

/// A command operator: the value that a `%NAME%` in a format string stands for.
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
    /// The reason for the response status, as Envoy's short response flags.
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
    /// The address and port of the connection's peer. Behind another proxy, the peer is that proxy, not the client.
    PeerAddress,
    /// The peer's address.
    PeerIp,
    /// The peer's port.
    PeerPort,
    /// The JA3 fingerprint of the client's TLS handshake, if the listener computes it.
    Ja3Fingerprint,
    /// The JA4 fingerprint of the client's TLS handshake, if the listener computes it.
    Ja4Fingerprint,
    /// The endpoint's address and port.
    UpstreamHost,
    /// The name of the backend.
    UpstreamCluster,
    /// The number of upstream attempts.
    UpstreamAttempts,
    /// The name of the rule that matched the request.
    RouteName,
    /// The SNI of the client's TLS handshake.
    ServerName,
    /// The name of this machine.
    Hostname,
    /// An operator that only Envoy implements, by its name.
    EnvoyOnly(&'static str),
}

/// A header, with an optional fallback.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Field {
    /// The header's name in lower case, or one of the pseudo-headers `:method`, `:path`, `:authority`, `:scheme` and
    /// `:status`.
    pub name: Arc<str>,
    /// The header to use if this one is absent.
    pub otherwise: Option<Arc<str>>,
}

impl Field {
    /// Parses an operator's argument, `NAME` or `NAME?FALLBACK`. `None` if either name is invalid.
    fn new(argument: &str) -> Option<Field> {
        let (name, otherwise) = match argument.split_once('?') {
            Some((name, fallback)) => (name, Some(parse_field_name(fallback)?)),
            None => (argument, None),
        };
        Some(Field { name: parse_field_name(name)?, otherwise })
    }
}

/// The name of a header or pseudo-header, in lower case. `None` if it is not a token (RFC 9110 §5.6.2).
fn parse_field_name(name: &str) -> Option<Arc<str>> {
    let token = name.strip_prefix(':').unwrap_or(name);
    let is_token_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    if token.is_empty() || !token.bytes().all(is_token_byte) {
        return None;
    }
    Some(Arc::from(name.to_ascii_lowercase()))
}

/// Whether an operator has an argument.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ArgumentRule {
    Forbidden,
    Optional,
    Required,
}

/// The operators that only Envoy implements, as of Envoy 1.40.
const ENVOY_ONLY: &[(&str, ArgumentRule)] = {
    use ArgumentRule::{Forbidden, Optional, Required};
    &[
        ("ACCESS_LOG_TYPE", Forbidden),
        ("BYTES_RETRANSMITTED", Forbidden),
        ("CEL", Required),
        ("CLUSTER_METADATA", Required),
        ("COALESCE", Required),
        ("COMMON_DURATION", Required),
        ("CONNECTION_ID", Forbidden),
        ("CUSTOM_FLAGS", Forbidden),
        ("DOWNSTREAM_CX_RTT", Forbidden),
        ("DOWNSTREAM_DECOMPRESSED_HEADER_BYTES_RECEIVED", Forbidden),
        ("DOWNSTREAM_DECOMPRESSED_HEADER_BYTES_SENT", Forbidden),
        ("DOWNSTREAM_DETECTED_CLOSE_TYPE", Forbidden),
        ("DOWNSTREAM_DIRECT_LOCAL_ADDRESS", Forbidden),
        ("DOWNSTREAM_DIRECT_LOCAL_ADDRESS_ENDPOINT_ID", Forbidden),
        ("DOWNSTREAM_DIRECT_LOCAL_ADDRESS_WITHOUT_PORT", Optional),
        ("DOWNSTREAM_DIRECT_LOCAL_PORT", Forbidden),
        ("DOWNSTREAM_HANDSHAKE_DURATION", Forbidden),
        ("DOWNSTREAM_HEADER_BYTES_RECEIVED", Forbidden),
        ("DOWNSTREAM_HEADER_BYTES_SENT", Forbidden),
        ("DOWNSTREAM_LOCAL_ADDRESS", Forbidden),
        ("DOWNSTREAM_LOCAL_ADDRESS_ENDPOINT_ID", Forbidden),
        ("DOWNSTREAM_LOCAL_ADDRESS_WITHOUT_PORT", Optional),
        ("DOWNSTREAM_LOCAL_CLOSE_REASON", Forbidden),
        ("DOWNSTREAM_LOCAL_DNS_SAN", Forbidden),
        ("DOWNSTREAM_LOCAL_EMAIL_SAN", Forbidden),
        ("DOWNSTREAM_LOCAL_IP_SAN", Forbidden),
        ("DOWNSTREAM_LOCAL_OTHERNAME_SAN", Forbidden),
        ("DOWNSTREAM_LOCAL_PORT", Forbidden),
        ("DOWNSTREAM_LOCAL_SUBJECT", Forbidden),
        ("DOWNSTREAM_LOCAL_URI_SAN", Forbidden),
        ("DOWNSTREAM_PEER_CERT", Forbidden),
        ("DOWNSTREAM_PEER_CERT_V_END", Optional),
        ("DOWNSTREAM_PEER_CERT_V_START", Optional),
        ("DOWNSTREAM_PEER_CHAIN_FINGERPRINTS_1", Forbidden),
        ("DOWNSTREAM_PEER_CHAIN_FINGERPRINTS_256", Forbidden),
        ("DOWNSTREAM_PEER_CHAIN_SERIALS", Forbidden),
        ("DOWNSTREAM_PEER_DNS_SAN", Forbidden),
        ("DOWNSTREAM_PEER_EMAIL_SAN", Forbidden),
        ("DOWNSTREAM_PEER_FINGERPRINT_1", Forbidden),
        ("DOWNSTREAM_PEER_FINGERPRINT_256", Forbidden),
        ("DOWNSTREAM_PEER_IP_SAN", Forbidden),
        ("DOWNSTREAM_PEER_ISSUER", Forbidden),
        ("DOWNSTREAM_PEER_ISSUER_FINGERPRINT_256", Forbidden),
        ("DOWNSTREAM_PEER_ISSUER_SERIAL", Forbidden),
        ("DOWNSTREAM_PEER_OTHERNAME_SAN", Forbidden),
        ("DOWNSTREAM_PEER_SERIAL", Forbidden),
        ("DOWNSTREAM_PEER_SUBJECT", Forbidden),
        ("DOWNSTREAM_PEER_URI_SAN", Forbidden),
        ("DOWNSTREAM_TLS_CIPHER", Forbidden),
        ("DOWNSTREAM_TLS_GROUP", Forbidden),
        ("DOWNSTREAM_TLS_SESSION_ID", Forbidden),
        ("DOWNSTREAM_TLS_VERSION", Forbidden),
        ("DOWNSTREAM_TRANSPORT_FAILURE_REASON", Forbidden),
        ("DOWNSTREAM_WIRE_BYTES_RECEIVED", Forbidden),
        ("DOWNSTREAM_WIRE_BYTES_SENT", Forbidden),
        ("DYNAMIC_METADATA", Required),
        ("EMIT_TIME", Optional),
        ("EMIT_TIME_LOCAL", Optional),
        ("ENVIRONMENT", Required),
        ("FILTER_CHAIN_NAME", Forbidden),
        ("FILTER_STATE", Required),
        ("GRPC_STATUS", Optional),
        ("GRPC_STATUS_NUMBER", Forbidden),
        ("LOCAL_REPLY_BODY", Forbidden),
        ("METADATA", Required),
        ("PATH", Optional),
        ("QUERY_PARAM", Required),
        ("QUERY_PARAMS", Optional),
        ("REQUEST_DURATION", Forbidden),
        ("REQUEST_HEADERS_BYTES", Forbidden),
        ("REQUEST_TX_DURATION", Forbidden),
        ("RESPONSE_DURATION", Forbidden),
        ("RESPONSE_FLAGS_LONG", Forbidden),
        ("RESPONSE_HEADERS_BYTES", Forbidden),
        ("RESPONSE_TRAILERS_BYTES", Forbidden),
        ("RESPONSE_TX_DURATION", Forbidden),
        ("ROUNDTRIP_DURATION", Forbidden),
        ("SPAN_ID", Forbidden),
        ("START_TIME_LOCAL", Optional),
        ("STREAM_ID", Forbidden),
        ("TRACE_ID", Forbidden),
        ("TRAILER", Required),
        ("UNIQUE_ID", Forbidden),
        ("UPSTREAM_CLUSTER_RAW", Forbidden),
        ("UPSTREAM_CONNECTION_ID", Forbidden),
        ("UPSTREAM_CONNECTION_IDS_ATTEMPTED", Forbidden),
        ("UPSTREAM_CONNECTION_POOL_READY_DURATION", Forbidden),
        ("UPSTREAM_DECOMPRESSED_HEADER_BYTES_RECEIVED", Forbidden),
        ("UPSTREAM_DECOMPRESSED_HEADER_BYTES_SENT", Forbidden),
        ("UPSTREAM_DETECTED_CLOSE_TYPE", Forbidden),
        ("UPSTREAM_FILTER_STATE", Required),
        ("UPSTREAM_HEADER_BYTES_RECEIVED", Forbidden),
        ("UPSTREAM_HEADER_BYTES_SENT", Forbidden),
        ("UPSTREAM_HOSTS_ATTEMPTED", Forbidden),
        ("UPSTREAM_HOSTS_ATTEMPTED_WITHOUT_PORT", Forbidden),
        ("UPSTREAM_HOST_NAME", Forbidden),
        ("UPSTREAM_HOST_NAMES_ATTEMPTED", Forbidden),
        ("UPSTREAM_HOST_NAMES_ATTEMPTED_WITHOUT_PORT", Forbidden),
        ("UPSTREAM_HOST_NAME_WITHOUT_PORT", Forbidden),
        ("UPSTREAM_LOCAL_ADDRESS", Forbidden),
        ("UPSTREAM_LOCAL_ADDRESS_WITHOUT_PORT", Optional),
        ("UPSTREAM_LOCAL_CLOSE_REASON", Forbidden),
        ("UPSTREAM_LOCAL_DNS_SAN", Forbidden),
        ("UPSTREAM_LOCAL_IP_SAN", Forbidden),
        ("UPSTREAM_LOCAL_PORT", Forbidden),
        ("UPSTREAM_LOCAL_URI_SAN", Forbidden),
        ("UPSTREAM_METADATA", Required),
        ("UPSTREAM_PEER_CERT", Forbidden),
        ("UPSTREAM_PEER_CERT_V_END", Optional),
        ("UPSTREAM_PEER_CERT_V_START", Optional),
        ("UPSTREAM_PEER_DNS_SAN", Forbidden),
        ("UPSTREAM_PEER_IP_SAN", Forbidden),
        ("UPSTREAM_PEER_ISSUER", Forbidden),
        ("UPSTREAM_PEER_SUBJECT", Forbidden),
        ("UPSTREAM_PEER_URI_SAN", Forbidden),
        ("UPSTREAM_PROTOCOL", Forbidden),
        ("UPSTREAM_REMOTE_ADDRESS_ENDPOINT_ID", Forbidden),
        ("UPSTREAM_REMOTE_ADDRESS_WITHOUT_PORT", Optional),
        ("UPSTREAM_REMOTE_PORT", Forbidden),
        ("UPSTREAM_SERVER_NAME", Forbidden),
        ("UPSTREAM_TLS_CIPHER", Forbidden),
        ("UPSTREAM_TLS_GROUP", Forbidden),
        ("UPSTREAM_TLS_SESSION_ID", Forbidden),
        ("UPSTREAM_TLS_VERSION", Forbidden),
        ("UPSTREAM_WIRE_BYTES_RECEIVED", Forbidden),
        ("UPSTREAM_WIRE_BYTES_SENT", Forbidden),
        ("VIRTUAL_CLUSTER_NAME", Forbidden),
    ]
};

/// Looks up an operator that takes no argument and that both engines implement. Also returns its canonical name, as a
/// `'static` string for errors and for `Operator::EnvoyOnly`.
fn lookup_argumentless(name: &str) -> Option<(&'static str, Operator)> {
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
        "DOWNSTREAM_REMOTE_ADDRESS" => ("DOWNSTREAM_REMOTE_ADDRESS", Operator::ClientAddress),
        "DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT" => {
            ("DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT", Operator::ClientIp)
        }
        "DOWNSTREAM_REMOTE_PORT" => ("DOWNSTREAM_REMOTE_PORT", Operator::ClientPort),
        "DOWNSTREAM_DIRECT_REMOTE_ADDRESS" => ("DOWNSTREAM_DIRECT_REMOTE_ADDRESS", Operator::PeerAddress),
        "DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT" => {
            ("DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT", Operator::PeerIp)
        }
        "DOWNSTREAM_DIRECT_REMOTE_PORT" => ("DOWNSTREAM_DIRECT_REMOTE_PORT", Operator::PeerPort),
        "TLS_JA3_FINGERPRINT" => ("TLS_JA3_FINGERPRINT", Operator::Ja3Fingerprint),
        "TLS_JA4_FINGERPRINT" => ("TLS_JA4_FINGERPRINT", Operator::Ja4Fingerprint),
        "UPSTREAM_HOST" | "UPSTREAM_REMOTE_ADDRESS" => ("UPSTREAM_HOST", Operator::UpstreamHost),
        "UPSTREAM_CLUSTER" => ("UPSTREAM_CLUSTER", Operator::UpstreamCluster),
        "UPSTREAM_REQUEST_ATTEMPT_COUNT" => ("UPSTREAM_REQUEST_ATTEMPT_COUNT", Operator::UpstreamAttempts),
        "ROUTE_NAME" => ("ROUTE_NAME", Operator::RouteName),
        "REQUESTED_SERVER_NAME" => ("REQUESTED_SERVER_NAME", Operator::ServerName),
        "HOSTNAME" => ("HOSTNAME", Operator::Hostname),
        _ => return None,
    })
}

/// Parses the required argument of an operator that logs a header. Errors name the `operator`.
fn header_argument(operator: &'static str, argument: Option<&str>) -> Result<Field, FormatError> {
    let argument = argument.ok_or(FormatError::Lacking(operator))?;
    Field::new(argument).ok_or_else(|| FormatError::Argument(operator, argument.to_owned()))
}

impl Operator {
    /// The operator for `%NAME%` or `%NAME(ARGUMENT)%`. If both engines implement the operator, but only Envoy supports
    /// this argument, the result is `EnvoyOnly`.
    pub(super) fn new(name: &str, argument: Option<&str>) -> Result<Operator, FormatError> {
        if let Some((canonical_name, operator)) = lookup_argumentless(name) {
            return match (argument, &operator) {
                (None, _) => Ok(operator),
                // Envoy lets these two take a prefix length, to log only the network. The native proxy does not.
                (Some(_), Operator::ClientIp | Operator::PeerIp) => Ok(Operator::EnvoyOnly(canonical_name)),
                (Some(_), _) => Err(FormatError::Excess(canonical_name)),
            };
        }

        match name {
            "REQ" | "REQUEST_HEADER" => header_argument("REQ", argument).map(Operator::Request),
            "RESP" | "RESPONSE_HEADER" => header_argument("RESP", argument).map(Operator::Response),
            "START_TIME" => match StartTime::new(argument.unwrap_or_default()) {
                Some(format) => Ok(Operator::StartTime(format)),
                // The time pattern has a conversion that the native proxy does not implement.
                None => Ok(Operator::EnvoyOnly("START_TIME")),
            },
            _ => Operator::envoy_only(name, argument),
        }
    }

    /// Looks up an operator in `ENVOY_ONLY`, and checks that it has an argument where it needs one, and only there.
    fn envoy_only(name: &str, argument: Option<&str>) -> Result<Operator, FormatError> {
        let Some(&(name, rule)) = ENVOY_ONLY.iter().find(|(listed, _)| *listed == name) else {
            return Err(FormatError::Unknown(name.to_owned()));
        };
        match (rule, argument) {
            (ArgumentRule::Forbidden, Some(_)) => Err(FormatError::Excess(name)),
            (ArgumentRule::Required, None | Some("")) => Err(FormatError::Lacking(name)),
            _ => Ok(Operator::EnvoyOnly(name)),
        }
    }

    /// Whether the operator's value is a number, which a JSON log writes without quotes.
    #[must_use]
    pub const fn is_number(&self) -> bool {
        use Operator::*;
        matches!(
            self,
            Duration | ResponseCode | BytesReceived | BytesSent | ClientPort | PeerPort | UpstreamAttempts
        )
    }
}
