//! Services that access logs are sent to.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{ClusterKey, FormatString, HeaderName};

/// A service that an access log is sent to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LogService {
    /// Where it is.
    pub cluster: ClusterKey,
    /// What the log is called.
    pub name: Arc<str>,
    /// What it is told.
    pub kind: LogServiceKind,
}

/// What a service is told.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum LogServiceKind {
    /// Everything of a request, by Envoy's own protocol.
    Requests {
        /// Headers of the request that are told as well.
        request_headers: Vec<HeaderName>,
        /// Headers of the response.
        response_headers: Vec<HeaderName>,
        /// Headers after the body of the response.
        response_trailers: Vec<HeaderName>,
    },
    /// Everything of a connection, by Envoy's own protocol.
    Connections,
    /// What the format says, by OpenTelemetry's protocol.
    OpenTelemetry {
        /// Headers that are sent along.
        headers: Vec<(HeaderName, Arc<str>)>,
        /// What is said of the proxy.
        resource: BTreeMap<Arc<str>, Arc<str>>,
        /// The line.
        body: Option<FormatString>,
        /// Its attributes.
        attributes: BTreeMap<Arc<str>, FormatString>,
    },
}
