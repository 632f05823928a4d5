//! The attributes that a condition can read.
//!
//! Source: Envoy's documentation, "Attributes".

use std::sync::Arc;
use std::time::Duration;

use crate::compiler::Phase;

/// The map of the request's dynamic metadata, by namespace.
pub(crate) const METADATA: &str = "metadata.filter_metadata";

/// A property of a request or connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attribute {
    /// A request header or pseudo-header, by its name in lower case. Also `request.path`, `request.host` and others.
    RequestHeader(Arc<str>),
    /// `request.url_path`: the path without the query.
    UrlPath,
    /// `request.query`, without the `?`.
    Query,
    /// `request.protocol`, such as `HTTP/2`.
    Protocol,
    /// `request.duration`.
    Duration,
    /// `request.size`: body bytes.
    RequestSize,
    /// A response header, by its name in lower case.
    ResponseHeader(Arc<str>),
    /// `response.code`.
    ResponseCode,
    /// `response.code_details`.
    ResponseCodeDetails,
    /// `response.size`: body bytes.
    ResponseSize,
    /// `source.address`, with the port.
    SourceAddress,
    /// `source.port`.
    SourcePort,
    /// `destination.address`, with the port.
    DestinationAddress,
    /// `destination.port`.
    DestinationPort,
    /// `connection.requested_server_name`: the SNI name.
    ServerName,
    /// `connection.mtls`: whether the client presented a certificate.
    MutualTls,
    /// `connection.termination_details`.
    TerminationDetails,
    /// `upstream.address`, with the port.
    UpstreamAddress,
    /// `upstream.port`.
    UpstreamPort,
    /// `upstream.transport_failure_reason`.
    UpstreamFailureReason,
    /// `upstream.request_attempt_count`.
    UpstreamAttempts,
    /// `xds.cluster_name`.
    ClusterName,
    /// `xds.route_name`.
    RouteName,
    /// An entry of `metadata.filter_metadata`: this namespace of the request's dynamic metadata.
    Metadata(Arc<str>),
}

impl Attribute {
    /// The attribute with this name, such as `response.code`.
    #[must_use]
    pub fn named(name: &str) -> Option<Attribute> {
        let header = |name: &str| Attribute::RequestHeader(name.into());
        Some(match name {
            "request.path" => header(":path"),
            "request.host" => header(":authority"),
            "request.scheme" => header(":scheme"),
            "request.method" => header(":method"),
            "request.referer" => header("referer"),
            "request.useragent" => header("user-agent"),
            "request.id" => header("x-request-id"),
            "request.url_path" => Attribute::UrlPath,
            "request.query" => Attribute::Query,
            "request.protocol" => Attribute::Protocol,
            "request.duration" => Attribute::Duration,
            "request.size" => Attribute::RequestSize,
            "response.code" => Attribute::ResponseCode,
            "response.code_details" => Attribute::ResponseCodeDetails,
            "response.size" => Attribute::ResponseSize,
            "source.address" => Attribute::SourceAddress,
            "source.port" => Attribute::SourcePort,
            "destination.address" => Attribute::DestinationAddress,
            "destination.port" => Attribute::DestinationPort,
            "connection.requested_server_name" => Attribute::ServerName,
            "connection.mtls" => Attribute::MutualTls,
            "connection.termination_details" => Attribute::TerminationDetails,
            "upstream.address" => Attribute::UpstreamAddress,
            "upstream.port" => Attribute::UpstreamPort,
            "upstream.transport_failure_reason" => Attribute::UpstreamFailureReason,
            "upstream.request_attempt_count" => Attribute::UpstreamAttempts,
            "xds.cluster_name" => Attribute::ClusterName,
            "xds.route_name" => Attribute::RouteName,
            _ => return None,
        })
    }

    /// An entry of `request.headers`, `response.headers` or `metadata.filter_metadata`. `None` for any other `map`.
    pub(crate) fn entry(map: &str, key: &str) -> Option<Attribute> {
        match map {
            "request.headers" => Some(Attribute::RequestHeader(key.to_ascii_lowercase().into())),
            "response.headers" => Some(Attribute::ResponseHeader(key.to_ascii_lowercase().into())),
            METADATA => Some(Attribute::Metadata(key.into())),
            _ => None,
        }
    }

    /// Whether Portcullis's own proxy supplies this attribute in a phase: before the request is forwarded, or when it is
    /// logged. An expression that reads an unavailable attribute does not compile.
    pub(crate) fn is_available(&self, phase: Phase) -> bool {
        match self {
            Attribute::RequestHeader(_)
            | Attribute::UrlPath
            | Attribute::Query
            | Attribute::Protocol
            | Attribute::SourceAddress
            | Attribute::SourcePort
            | Attribute::DestinationPort
            | Attribute::ServerName => true,
            Attribute::MutualTls | Attribute::Metadata(_) => phase == Phase::Request,
            _ => phase == Phase::Log,
        }
    }
}

/// The value of an [`Attribute`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AttributeValue {
    /// A string.
    Text(String),
    /// An integer.
    Number(i64),
    /// A duration.
    Duration(Duration),
    /// A boolean, or structured metadata.
    Json(serde_json::Value),
}
