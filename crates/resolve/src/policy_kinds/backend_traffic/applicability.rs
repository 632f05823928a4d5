//! The BackendTrafficPolicy fields that cannot apply to a kind of route: HTTP settings on an L4 route, and connection
//! settings on a UDPRoute.

use portcullis_api::Kind;
use serde_json::{Map, Value};

use crate::base::route_kinds::RouteProtocol;

/// The fields that only apply to requests.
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

/// The further fields that only apply to connections.
const TCP_FIELDS: &[&str] =
    &["circuitBreaker", "connection", "healthCheck", "proxyProtocol", "tcpKeepalive", "timeout.tcp"];

/// The fields that mean nothing for a protocol, and why.
pub(crate) fn unused_by(
    protocol: RouteProtocol,
) -> Option<(&'static [&'static [&'static str]], &'static str)> {
    match protocol {
        RouteProtocol::Stream | RouteProtocol::Passthrough => {
            Some((&[HTTP_FIELDS], "TLS and TCP routes carry no requests"))
        }
        RouteProtocol::Datagrams => {
            Some((&[HTTP_FIELDS, TCP_FIELDS], "UDP routes carry neither requests nor connections"))
        }
        RouteProtocol::Grpc => Some((&[&["http1"]], "gRPC uses HTTP/2")),
        RouteProtocol::Http => None,
    }
}

/// Removes the settings that mean nothing for a kind of route.
pub(super) fn remove_unused_fields(settings: &mut Value, kind: Kind) {
    let lists = unused_by(RouteProtocol::for_kind(kind)).map_or(&[][..], |(lists, _)| lists);
    lists.iter().copied().flatten().for_each(|field| remove_field(settings, field));
}

/// Removes a field by its dotted path, and the blocks that this leaves empty.
fn remove_field(block: &mut Value, path: &str) {
    let Some(fields) = block.as_object_mut() else { return };
    let Some((name, rest)) = path.split_once('.') else { return drop(fields.remove(path)) };
    let Some(inner) = fields.get_mut(name).filter(|inner| inner.get(rest).is_some()) else { return };
    remove_field(inner, rest);
    if inner.as_object().is_some_and(Map::is_empty) {
        fields.remove(name);
    }
}
