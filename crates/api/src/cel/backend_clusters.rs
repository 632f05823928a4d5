//! CRD validation rules for the services that filters call.
//!
//! Each `CelRule` implements one CEL rule of the CRDs; `expression_hash` identifies the original (see `cel.rs`).

use super::{CelRule, backend_traffic::NOT_ALLOWED_HERE, node::Node};
use crate::admission::rules::REQUIRED_TOGETHER;

/// Whether `field` has one of the `allowed` values in each of the service's `backendRefs`.
fn all_backend_refs_have(service: Node<'_>, field: &str, allowed: [&str; 3]) -> bool {
    service.items_of("backendRefs").all(|backend| allowed.contains(&backend.text_of(field)))
}

/// Whether the service sets `backendSettings.retry.<block>.<field>`.
fn retry_has(service: Node<'_>, block: &str, field: &str) -> bool {
    let retry = service.get("backendSettings").and_then(|settings| settings.get("retry"));
    let block = retry.and_then(|retry| retry.get(block));
    block.is_some_and(|block| block.has(field))
}

pub(super) static SOME_BACKEND: CelRule = CelRule {
    rule: &REQUIRED_TOGETHER,
    message: "backendRefs must name at least one backend",
    expression_hash: "4438d06f",
    holds: |service| service.has("backendRef") || service.size_of("backendRefs") > 0,
};

pub(super) static NO_SINGLE_BACKEND_REF: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "backendRef is not supported; use backendRefs",
    expression_hash: "fa38b29e",
    holds: |service| !service.has("backendRef"),
};

pub(super) static BACKEND_KINDS: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "backendRefs must name objects of kind Service, ServiceImport or Backend",
    expression_hash: "60395136",
    holds: |service| all_backend_refs_have(service, "kind", ["Service", "ServiceImport", "Backend"]),
};

pub(super) static BACKEND_GROUPS: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "backendRefs must name objects of the core group, multicluster.x-k8s.io or gateway.envoyproxy.io",
    expression_hash: "dcea0050",
    holds: |service| {
        all_backend_refs_have(service, "group", ["", "multicluster.x-k8s.io", "gateway.envoyproxy.io"])
    },
};

pub(super) static NO_RETRY_TIMEOUT: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "backendSettings.retry.perRetry.timeout is not supported",
    expression_hash: "3606cc08",
    holds: |service| !retry_has(service, "perRetry", "timeout"),
};

pub(super) static NO_RETRY_STATUSES: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "backendSettings.retry.retryOn.httpStatusCodes is not supported",
    expression_hash: "baf7de6e",
    holds: |service| !retry_has(service, "retryOn", "httpStatusCodes"),
};

pub(super) static NO_HTTP3: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "backendSettings.http3 is supported only for the backends of routes",
    expression_hash: "28ffd69b",
    holds: |service| !service.get("backendSettings").is_some_and(|settings| settings.has("http3")),
};

pub(super) static NO_HTTP1: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "backendSettings.http1 is not supported for a gRPC service",
    expression_hash: "5f851785",
    holds: |service| !service.get("backendSettings").is_some_and(|settings| settings.has("http1")),
};
