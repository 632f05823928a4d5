//! The spec of Envoy Gateway's ClientTrafficPolicy: how listeners treat client connections.
//!
//! The larger blocks are in [`client_ip`], [`connection`], [`headers`] and [`tls`].
//!
//! In `object!`, `as "name"` gives a field's name in YAML, and `[...]` its validation. `.security_block()` makes any
//! unknown field below that field an error. `inline` fields appear directly in the spec, and `rules` are the CRD's CEL
//! rules.

pub mod client_ip;
pub mod connection;
pub mod headers;
pub mod tls;

use std::sync::Arc;

use self::{
    client_ip::ClientIpDetection,
    connection::{ClientConnection, ClientProxyProtocol, ClientTimeouts},
    headers::HeaderSettings,
    tls::ClientTls,
};
use crate::{
    cel::client_traffic as rules,
    cluster_settings::connections::{Http2Settings, TcpKeepalive},
    envoy_proxy::telemetry::metrics::StringMatch,
    policy::PolicySpec,
    schema::{object, open_enum},
};

object! {
    /// The spec of a ClientTrafficPolicy.
    pub struct ClientTrafficPolicySpec {
        /// How the client's address is determined behind other proxies.
        pub client_ip_detection as "clientIPDetection": Option<ClientIpDetection>,
        /// Connection and buffer limits.
        pub connection: Option<ClientConnection>,
        /// Whether connections begin with a PROXY protocol header. Deprecated in favour of `proxyProtocol`.
        pub enable_proxy_protocol as "enableProxyProtocol": Option<bool>,
        /// gRPC settings.
        pub grpc: Option<GrpcSettings>,
        /// Header settings.
        pub headers: Option<HeaderSettings>,
        /// A path at which the proxy itself responds to health checks.
        pub health_check as "healthCheck": Option<ListenerHealthCheck>,
        /// HTTP/1 settings.
        pub http1: Option<Http1Settings>,
        /// HTTP/2 settings.
        pub http2: Option<Http2Settings>,
        /// Enables HTTP/3.
        pub http3: Option<Http3Settings>,
        /// Path normalization.
        pub path: Option<PathSettings>,
        /// Expects a PROXY protocol header. Overrides `enableProxyProtocol`.
        pub proxy_protocol as "proxyProtocol": Option<ClientProxyProtocol>,
        /// The `:scheme` that backends see.
        pub scheme: Option<SchemeMode>,
        /// TCP keepalive settings.
        pub tcp_keepalive as "tcpKeepalive": Option<TcpKeepalive>,
        /// Timeouts.
        pub timeout: Option<ClientTimeouts>,
        /// TLS settings.
        pub tls: Option<ClientTls> [.security_block()],
    }
    inline {
        /// What the policy applies to.
        pub targets: PolicySpec,
    }
    rules rules::CLIENT_TRAFFIC_POLICY
}

impl ClientTrafficPolicySpec {
    /// The spec as a JSON object, without the fields that name the policy's targets.
    pub fn settings(&self) -> serde_json::Value {
        PolicySpec::settings_of(self)
    }
}

object! {
    /// gRPC settings.
    #[derive(Eq)]
    pub struct GrpcSettings {
        /// Whether gRPC-Web requests are translated to gRPC.
        pub enable_web as "enableWeb": Option<bool>,
    }
}

object! {
    /// Health checks of the proxy itself.
    #[derive(Eq)]
    pub struct ListenerHealthCheck {
        /// The request path.
        pub path: Arc<str> [.lengths(1, 1024)],
    }
}

object! {
    /// HTTP/1 settings.
    #[derive(Eq)]
    pub struct Http1Settings {
        /// Whether trailers are forwarded.
        pub enable_trailers as "enableTrailers": Option<bool>,
        /// Whether header names keep their case.
        pub preserve_header_case as "preserveHeaderCase": Option<bool>,
        /// Accepts HTTP/1.0 requests.
        pub http10: Option<Http10Settings>,
        /// Whether an HTTP/1 connection is closed as soon as it reaches `maxConnectionDuration`. By default, it stays
        /// open until it has served one more request.
        pub disable_safe_max_connection_duration as "disableSafeMaxConnectionDuration": Option<bool>,
        /// The `Upgrade` values that are removed from requests.
        pub ignored_upgrade_types as "ignoredUpgradeTypes": Vec<StringMatch>,
    }
}

object! {
    /// HTTP/1.0 settings.
    #[derive(Eq)]
    pub struct Http10Settings {
        /// Whether a request without `Host` is given a default: the listener's hostname or, if the listener has none,
        /// the hostname of its only route.
        pub use_default_host as "useDefaultHost": Option<bool>,
    }
}

object! {
    /// HTTP/3 settings.
    #[derive(Eq)]
    pub struct Http3Settings {
        /// The port that the `Alt-Svc` header tells clients to use for HTTP/3. The listener's port if absent.
        pub advertised_port as "advertisedPort": Option<i32> [.rules(&[&rules::PORT_RANGE])],
    }
}

object! {
    /// Path normalization.
    #[derive(Eq)]
    pub struct PathSettings {
        /// What happens to a path with `%2F` or `%5C`.
        pub escaped_slashes_action as "escapedSlashesAction": Option<EscapedSlashesAction>,
        /// Whether adjacent slashes are kept.
        pub disable_merge_slashes as "disableMergeSlashes": Option<bool>,
    }
}

open_enum! {
    /// What happens to a path with `%2F` or `%5C`.
    pub enum EscapedSlashesAction {
        /// The path is forwarded as it is.
        KeepUnchanged = "KeepUnchanged",
        /// The request gets 400.
        RejectRequest = "RejectRequest",
        /// The path is unescaped before matching.
        UnescapeAndForward = "UnescapeAndForward",
        /// The client is redirected to the unescaped path.
        UnescapeAndRedirect = "UnescapeAndRedirect",
    }
}

open_enum! {
    /// The `:scheme` that backends see.
    pub enum SchemeMode {
        /// The scheme that the client used.
        Preserve = "Preserve",
        /// The scheme of the connection to the backend.
        MatchBackend = "MatchBackend",
    }
}
