//! Reports the fields that mean nothing for a route that a policy targets, because of its kind or its backends.
//!
//! A policy on a Gateway or listener is not reported: other routes may use those fields.

use portcullis_api::{FieldPath, Kind, ObjectKey};

use crate::finding::Finding;
use crate::json_paths::matching_values;
use crate::memo::Query;
use crate::policies::{Validator, settings};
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

pub(super) fn findings(view: &View<'_>, policy: &ObjectKey, target: &ObjectKey) -> Vec<Finding> {
    let (lists, reason): (&[&[&str]], _) = match target.kind {
        Kind::TlsRoute | Kind::TcpRoute => (&[HTTP_FIELDS], "TLS and TCP routes carry no requests"),
        Kind::UdpRoute => (&[HTTP_FIELDS, TCP_FIELDS], "UDP routes carry neither requests nor connections"),
        Kind::HttpRoute | Kind::GrpcRoute
            if *view.get(&OnlyResolvesDynamically { route: target.clone() }) =>
        {
            (&[ENDPOINT_FIELDS], "a dynamic resolver has no endpoints of its own")
        }
        _ => return Vec::new(),
    };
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
