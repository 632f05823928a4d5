//! The ExternalAuth filter.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{ClusterKey, HeaderName, Origin};

/// A service that authorizes every request. No request passes unless the service allows it.
///
/// Source: HTTPExternalAuthFilter, GEP-1494.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ExternalAuth {
    /// The object that the reference names.
    pub origin: Origin,
    /// The port that the reference names.
    pub port: Option<u16>,
    /// The authorization service.
    pub cluster: ClusterKey,
    /// Its protocol.
    pub protocol: AuthProtocol,
    /// The request headers sent to the service. Over HTTP, Host, Content-Length and Authorization are always added;
    /// over gRPC, an empty list means all.
    pub request_headers: Vec<HeaderName>,
    /// The largest body sent to the service, in bytes; requests with a larger one are rejected. With 0, no body is
    /// sent and any size passes.
    pub body_limit: u32,
}

/// The protocol of an authorization service.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum AuthProtocol {
    /// The check request resembles the client's. Status 200 allows the request.
    Http {
        /// Prepended to the request's path: empty, or a path without a trailing slash.
        path_prefix: Arc<str>,
        /// The headers of the service's response that are copied to the request. Empty means all, except those that
        /// describe that response itself.
        response_headers: Vec<HeaderName>,
    },
    /// `envoy.service.auth.v3.Authorization/Check`.
    Grpc,
}
