//! Warns about BackendTrafficPolicy fields that cannot apply to the policy's target: HTTP settings on an L4 route,
//! connection settings on a UDPRoute, and endpoint settings on a route whose backends are all dynamic resolvers.
//!
//! A policy on a Gateway or listener gets a warning only if none of its listeners can carry a route that uses the
//! field.

use portcullis_api::{FieldPath, Kind, ObjectKey};
use serde_json::{Map, Value};

use crate::finding::Finding;
use crate::json_paths::matching_values;
use crate::memo::Query;
use crate::policies::{Target, Validator, l4_route_kind, settings};
use crate::routes;
use crate::view::View;

/// The fields that only apply to requests.
const HTTP_FIELDS: &[&str] = &[
    "admissionControl",
    "bandwidthLimit",
    "circuitBreaker.maxRequestsPerConnection",
    "compression",
    "compressor",
    "faultInjection",
    "http2",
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

/// The fields that need a known set of endpoints.
const ENDPOINT_FIELDS: &[&str] = &["healthCheck.active", "loadBalancer"];

/// The fields that mean nothing for a kind of L4 route, and why.
fn unused_by(kind: Kind) -> Option<(&'static [&'static [&'static str]], &'static str)> {
    match kind {
        Kind::TlsRoute | Kind::TcpRoute => Some((&[HTTP_FIELDS], "TLS and TCP routes carry no requests")),
        Kind::UdpRoute => {
            Some((&[HTTP_FIELDS, TCP_FIELDS], "UDP routes carry neither requests nor connections"))
        }
        _ => None,
    }
}

/// Removes the settings that mean nothing for a kind of route.
pub(super) fn remove_unused_fields(settings: &mut Value, kind: Kind) {
    let lists = unused_by(kind).map_or(&[][..], |(lists, _)| lists);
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

pub(super) fn findings(view: &View<'_>, policy: &ObjectKey, target: &Target) -> Vec<Finding> {
    let unused = match target.object.kind {
        Kind::HttpRoute | Kind::GrpcRoute => view
            .get(&OnlyResolvesDynamically { route: target.object.clone() })
            .then_some((&[ENDPOINT_FIELDS][..], "a dynamic resolver has no endpoints of its own")),
        Kind::Gateway | Kind::ListenerSet => l4_route_kind(view, target).and_then(unused_by),
        kind => unused_by(kind),
    };
    let Some((lists, reason)) = unused else { return Vec::new() };
    let (settings, mut validator) = (settings(view, policy), Validator::new(view));
    for field in lists.iter().copied().flatten() {
        for (path, _) in matching_values(&settings, &FieldPath::of("spec"), field) {
            validator.ignored(&path, reason);
        }
    }
    validator.finish()
}

/// Query: whether all backends of a route are dynamic resolvers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OnlyResolvesDynamically {
    route: ObjectKey,
}

impl Query for OnlyResolvesDynamically {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        let clusters = routes::clusters(view, &self.route);
        !clusters.is_empty() && clusters.iter().all(|cluster| cluster.is_dynamic_resolver)
    }
}
