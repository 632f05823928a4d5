//! The BackendTrafficPolicy fields that cannot apply to a kind of route: HTTP settings on an L4 route, connection
//! settings on a UDPRoute, and `http1` on a GRPCRoute.

use portcullis_api::Kind;
use serde_json::{Map, Value};

use crate::base::route_kinds::RouteProtocol;

/// The fields that only apply to HTTP requests.
const HTTP_FIELDS: &[&str] = &[
    "admissionControl",
    "bandwidthLimit",
    "circuitBreaker.maxRequestsPerConnection",
    "compression",
    "compressor",
    "faultInjection",
    "http1",
    "http2",
    "http3",
    "httpUpgrade",
    "loadBalancer.endpointOverride",
    "rateLimit",
    "requestBuffer",
    "responseOverride",
    "retry",
    "telemetry",
    "timeout.http",
    "useClientProtocol",
];

/// The fields that need a connection, and so apply to TCP but not to UDP.
const TCP_FIELDS: &[&str] =
    &["circuitBreaker", "connection", "healthCheck", "proxyProtocol", "tcpKeepalive", "timeout.tcp"];

/// The fields that mean nothing for a protocol.
pub(crate) struct UnusedFields {
    /// Lists of dotted paths below `spec`.
    pub(crate) lists: &'static [&'static [&'static str]],
    /// Why they mean nothing, for a warning.
    pub(crate) reason: &'static str,
}

/// The fields that mean nothing for routes of this protocol. `None` if all fields apply.
pub(crate) fn unused_by(protocol: RouteProtocol) -> Option<UnusedFields> {
    match protocol {
        RouteProtocol::Stream | RouteProtocol::Passthrough => {
            Some(UnusedFields { lists: &[HTTP_FIELDS], reason: "TLS and TCP routes carry no requests" })
        }
        RouteProtocol::Datagrams => Some(UnusedFields {
            lists: &[HTTP_FIELDS, TCP_FIELDS],
            reason: "UDP routes carry neither requests nor connections",
        }),
        RouteProtocol::Grpc => Some(UnusedFields { lists: &[&["http1"]], reason: "gRPC uses HTTP/2" }),
        RouteProtocol::Http => None,
    }
}

/// Removes the settings that mean nothing for a kind of route.
pub(super) fn remove_unused_fields(settings: &mut Value, kind: Kind) {
    let Some(unused) = unused_by(RouteProtocol::for_kind(kind)) else { return };
    for field in unused.lists.iter().copied().flatten() {
        remove_field(settings, field);
    }
}

/// Removes a field by its path, `name` or `block.name`. If that was the block's last field, the block is removed too.
fn remove_field(block: &mut Value, path: &str) {
    let Some(fields) = block.as_object_mut() else { return };
    let Some((name, rest)) = path.split_once('.') else {
        fields.remove(path);
        return;
    };

    let Some(inner) = fields.get_mut(name) else { return };
    // If there is nothing to remove, stop here, so that a block that the user wrote as `{}` is not removed below.
    if inner.get(rest).is_none() {
        return;
    }
    remove_field(inner, rest);
    if inner.as_object().is_some_and(Map::is_empty) {
        fields.remove(name);
    }
}
