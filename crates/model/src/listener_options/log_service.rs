//! Services that access logs are sent to.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{ClusterKey, FormatString, HeaderName};

/// A service that an access log is sent to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LogService {
    /// The service's cluster.
    pub cluster: ClusterKey,
    /// The log's name.
    pub name: Arc<str>,
    /// The service's protocol, and what its entries hold.
    pub kind: LogServiceKind,
}

/// The protocol and content of an access log service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum LogServiceKind {
    /// HTTP entries, over Envoy's gRPC access log service (ALS).
    Requests {
        /// Additional request headers to log.
        request_headers: Vec<HeaderName>,
        /// Additional response headers to log.
        response_headers: Vec<HeaderName>,
        /// Additional response trailers to log.
        response_trailers: Vec<HeaderName>,
    },
    /// TCP entries, over Envoy's gRPC access log service.
    Connections,
    /// Formatted entries, over OTLP.
    OpenTelemetry {
        /// Headers of the export requests.
        headers: Vec<(HeaderName, Arc<str>)>,
        /// Resource attributes.
        resource: BTreeMap<Arc<str>, Arc<str>>,
        /// The body of a log record.
        body: Option<FormatString>,
        /// The attributes of a log record.
        attributes: BTreeMap<Arc<str>, FormatString>,
    },
}
