//! External authorization: the ExternalAuth filter, and `extAuth` of a SecurityPolicy.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::ser::SerializeStruct;
use serde::{Deserialize, Serialize, Serializer};

use crate::{ClusterKey, HeaderName, Origin, Retry, SecretText};

/// The header from which authorization services for Traefik and Caddy read a request's method.
#[doc(hidden)]
pub const X_FORWARDED_METHOD: &str = "x-forwarded-method";
/// The header from which authorization services for Traefik and Caddy read a request's path and query.
#[doc(hidden)]
pub const X_FORWARDED_URI: &str = "x-forwarded-uri";

/// A service that authorizes every request. For each request, the proxy sends the service a *check request*, and
/// forwards the request only if the service allows it.
///
/// Source: HTTPExternalAuthFilter, GEP-1494.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ExternalAuth {
    /// The object that the filter's backend reference names.
    pub origin: Origin,
    /// The port that the backend reference names.
    pub port: Option<u16>,
    /// The authorization service.
    pub cluster: ClusterKey,
    /// The service's protocol.
    pub protocol: AuthProtocol,
    /// The request headers sent to the service. Over HTTP, Host, Content-Length and Authorization are always added;
    /// over gRPC, an empty list means all.
    pub request_headers: Vec<HeaderName>,
    /// The largest body sent to the service, in bytes; requests with a larger one are rejected. With 0, no body is
    /// sent and any size passes.
    pub body_limit: u32,
    /// Additional settings, which the filter has only if it comes from a SecurityPolicy.
    #[serde(default)]
    pub options: Option<Arc<ExtAuthOptions>>,
}

impl ExternalAuth {
    /// Whether check requests have `X-Forwarded-Uri`, which services written for Traefik and Caddy expect.
    #[must_use]
    pub fn gets_forwarded_uri(&self) -> bool {
        self.request_headers.iter().any(|name| name.as_str() == X_FORWARDED_URI)
    }

    /// The headers that are copied from an HTTP service's response to the request. Empty for a gRPC service.
    #[must_use]
    pub fn listed_response_headers(&self) -> &[HeaderName] {
        match &self.protocol {
            AuthProtocol::Http { response_headers, .. } => response_headers,
            AuthProtocol::Grpc => &[],
        }
    }

    /// Whether each header in an HTTP service's response removes the client's header of that name from the request.
    ///
    /// That is so for a route's own ExternalAuth filter (the one without `options`) if it lists no response headers. Before
    /// Gateway API v1.7.1, an empty list meant that all headers of the service's response were copied to the request. Now
    /// none are copied. But a backend may still trust those headers as coming from the service, so a client must not be
    /// able to supply them.
    #[must_use]
    pub fn removes_returned_headers(&self) -> bool {
        let is_http = matches!(self.protocol, AuthProtocol::Http { .. });
        is_http && self.options.is_none() && self.listed_response_headers().is_empty()
    }

    /// Whether rules are matched again after the service has modified the request.
    #[must_use]
    pub fn recomputes_route(&self) -> bool {
        self.options.as_ref().is_some_and(|options| options.recompute_route)
    }
}

/// How `AuthProtocol::Http` is sent to proxies if the filter
/// [removes the returned headers](ExternalAuth::removes_returned_headers).
///
/// Under its usual name `http`, proxies up to 0.2.0 would read the empty list of headers as "copy all headers". They
/// do not know the name `httpCopyingNone`, so they fail to decode the filter, and fail closed. Newer proxies read that
/// name as an alias of `Http`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
enum WireProtocol<'a> {
    HttpCopyingNone { path_prefix: &'a str, response_headers: &'a [HeaderName] },
}

/// Serializes the fields as a derived implementation would, except that proxies may be sent a `WireProtocol`.
impl Serialize for ExternalAuth {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let ExternalAuth { origin, port, cluster, protocol, request_headers, body_limit, options } = self;
        let sends_copying_none = self.removes_returned_headers() && !serializer.is_human_readable();

        // `options` is written only if it is set.
        let field_count = if options.is_some() { 7 } else { 6 };

        let mut fields = serializer.serialize_struct("ExternalAuth", field_count)?;
        fields.serialize_field("origin", origin)?;
        fields.serialize_field("port", port)?;
        fields.serialize_field("cluster", cluster)?;
        match protocol {
            AuthProtocol::Http { path_prefix, response_headers } if sends_copying_none => {
                let protocol = WireProtocol::HttpCopyingNone { path_prefix, response_headers };
                fields.serialize_field("protocol", &protocol)?;
            }
            _ => fields.serialize_field("protocol", protocol)?,
        }
        fields.serialize_field("requestHeaders", request_headers)?;
        fields.serialize_field("bodyLimit", body_limit)?;
        if let Some(options) = options {
            fields.serialize_field("options", options)?;
        }
        fields.end()
    }
}

/// The settings of external authorization that only a SecurityPolicy has.
///
/// Source: `SecurityPolicy.spec.extAuth`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ExtAuthOptions {
    /// The time allowed for the check, including retries. Never zero.
    #[serde(with = "crate::serial::time")]
    pub timeout: Duration,
    /// Whether a request passes if the check fails. A check fails if the service is unreachable or late, responds with
    /// 5xx over HTTP, or fails the gRPC call.
    pub fail_open: bool,
    /// The status of a request whose check fails, unless `fail_open` is set.
    pub status_on_error: u16,
    /// Whether rules are matched again after the service has modified the request.
    pub recompute_route: bool,
    /// Over HTTP: the path and query of every check request, in place of the client's.
    pub path_override: Option<Arc<str>>,
    /// Over gRPC: the `:authority` of the call.
    pub authority: Arc<str>,
    /// Over gRPC: the check request's `context_extensions`, which are extra key-value pairs for the service.
    pub context_extensions: BTreeMap<Arc<str>, ContextValue>,
    /// Over gRPC: the check request's `route_metadata_context`.
    pub route_metadata: Option<RouteMetadata>,
    /// Over gRPC: whether the body is sent only in `raw_body`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pack_as_bytes: bool,
    /// Which failed checks are sent again.
    pub retry: Option<Retry>,
}

/// The value of a context extension.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum ContextValue {
    /// From the policy or a ConfigMap.
    Text(Arc<str>),
    /// From a Secret. Output redacts the value, so the Secret's name and the key are kept to show which value is meant.
    Secret {
        /// The Secret.
        secret: Origin,
        /// The key within it.
        key: Arc<str>,
        /// The value.
        value: SecretText,
    },
}

impl ContextValue {
    /// The text. Never log or print it.
    #[must_use]
    pub fn expose(&self) -> &str {
        match self {
            ContextValue::Text(text) => text,
            ContextValue::Secret { value, .. } => value.expose(),
        }
    }
}

/// A description of the route and rule, as Envoy Gateway puts it in Envoy's route metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RouteMetadata {
    /// The route's `kind`, `namespace` and `name`, and the rule's name as `sectionName`.
    pub fields: BTreeMap<Arc<str>, Arc<str>>,
    /// The route's annotations under `gateway.envoyproxy.io/`, without that prefix.
    pub annotations: BTreeMap<Arc<str>, Arc<str>>,
}

impl RouteMetadata {
    /// The namespace of these fields in Envoy's metadata.
    pub const NAMESPACE: &str = "envoy-gateway";
}

/// The protocol of an authorization service.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum AuthProtocol {
    /// The check request is an HTTP request. By default it has the client's method and path, and only status 200 allows the
    /// request. `ExtAuthOptions::path_override` and `RuleExtras::checks_as_forward_auth` change that.
    #[serde(alias = "httpCopyingNone")]
    Http {
        /// The prefix of the check request's path. It is prepended as it is, so `/check/` gives `/check//page`. It may
        /// be empty.
        path_prefix: Arc<str>,
        /// The headers of the service's response that are copied to the request. For an empty list, see
        /// [`ExternalAuth::removes_returned_headers`].
        response_headers: Vec<HeaderName>,
    },
    /// `envoy.service.auth.v3.Authorization/Check`.
    Grpc,
}
