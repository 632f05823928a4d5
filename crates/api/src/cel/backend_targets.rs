//! CRD validation rules for the targets of BackendTrafficPolicies, which may be backends.
//!
//! Each `CelRule` implements one CEL rule of the CRDs; `expression_hash` identifies the original (see `cel.rs`).

use super::{
    CelRule,
    backend_traffic::{ALL_KINDS, ROUTE_KINDS, TARGET_FIELDS},
    node::Node,
    policy_targets::{TARGET_KIND, kinds_within},
};
use crate::{
    admission::rules::REQUIRED_TOGETHER,
    kind::{ENVOY_GATEWAY, GATEWAY_API},
};

const BACKEND_KINDS: &[&str] = &["Service", "ServiceImport", "Backend"];
const HTTP_KINDS: &[&str] = &["Gateway", "ListenerSet", "HTTPRoute", "GRPCRoute"];

fn is_backend(target: Node<'_>) -> bool {
    BACKEND_KINDS.contains(&target.text_of("kind"))
}

/// Whether `targetRef` or any of `targetRefs` is a backend.
fn targets_backend(spec: Node<'_>) -> bool {
    spec.get("targetRef").is_some_and(is_backend) || spec.items_of("targetRefs").any(is_backend)
}

/// Whether a BackendTrafficPolicy can target this group and kind.
fn is_supported_target(target: Node<'_>) -> bool {
    match (target.text_of("group"), target.text_of("kind")) {
        (GATEWAY_API, kind) => ALL_KINDS.contains(&kind),
        ("", "Service") | ("multicluster.x-k8s.io", "ServiceImport") | (ENVOY_GATEWAY, "Backend") => true,
        _ => false,
    }
}

pub(super) static REF_KIND: CelRule = CelRule {
    rule: &TARGET_KIND,
    message: "targetRef must be a Gateway, ListenerSet or route of gateway.networking.k8s.io, a Service of the core \
              group, a ServiceImport of multicluster.x-k8s.io or a Backend of gateway.envoyproxy.io",
    expression_hash: "8f8849b4",
    holds: |spec| spec.get("targetRef").is_none_or(is_supported_target),
};

pub(super) static REFS_KIND: CelRule = CelRule {
    rule: &TARGET_KIND,
    message: "each of targetRefs must be a Gateway, ListenerSet or route of gateway.networking.k8s.io, a Service of \
              the core group, a ServiceImport of multicluster.x-k8s.io or a Backend of gateway.envoyproxy.io",
    expression_hash: "4c004603",
    holds: |spec| spec.items_of("targetRefs").all(is_supported_target),
};

pub(super) static ROUTES_AND_BACKENDS_MERGE: CelRule = CelRule {
    rule: &TARGET_KIND,
    message: "mergeType needs all targets to be routes or backends",
    expression_hash: "a40a771b",
    holds: |spec| {
        !spec.has("mergeType") || kinds_within(spec, TARGET_FIELDS, &[ROUTE_KINDS, BACKEND_KINDS].concat())
    },
};

pub(super) static BACKENDS_MUST_MERGE: CelRule = CelRule {
    rule: &REQUIRED_TOGETHER,
    message: "a policy that targets a backend needs mergeType",
    expression_hash: "234d8865",
    holds: |spec| !targets_backend(spec) || spec.has("mergeType"),
};

pub(super) static ADMISSION_CONTROL_NEEDS_HTTP: CelRule = CelRule {
    rule: &TARGET_KIND,
    message: "admissionControl needs all targets to be Gateways, ListenerSets, HTTPRoutes, GRPCRoutes or named backends",
    expression_hash: "29841905",
    holds: |spec| {
        if !spec.has("admissionControl") {
            return true;
        }
        kinds_within(spec, &["targetRef", "targetRefs"], &[HTTP_KINDS, BACKEND_KINDS].concat())
            && kinds_within(spec, &["targetSelectors"], HTTP_KINDS)
    },
};

/// Defines the rule that a policy which targets a backend cannot have a field. Arguments: the field, and the rule's name
/// with its `expression_hash`.
macro_rules! not_for_backends {
    ($field:literal, $name:ident $hash:literal) => {
        pub(super) static $name: CelRule = CelRule {
            rule: &TARGET_KIND,
            message: concat!("a policy that targets a backend cannot have ", $field),
            expression_hash: $hash,
            holds: |spec| !(spec.has($field) && targets_backend(spec)),
        };
    };
}

not_for_backends!("rateLimit", NO_RATE_LIMIT "39d158c9");
not_for_backends!("faultInjection", NO_FAULT_INJECTION "55ff400d");
not_for_backends!("compression", NO_COMPRESSION "5832b716");
not_for_backends!("compressor", NO_COMPRESSOR "1dd64504");
not_for_backends!("responseOverride", NO_RESPONSE_OVERRIDE "8c62070d");
not_for_backends!("httpUpgrade", NO_HTTP_UPGRADE "0e782f5f");
not_for_backends!("requestBuffer", NO_REQUEST_BUFFER "e307f000");
not_for_backends!("telemetry", NO_TELEMETRY "758c0a1c");
not_for_backends!("routingType", NO_ROUTING_TYPE "3f443c28");
not_for_backends!("retry", NO_RETRY "4d33b935");
not_for_backends!("bandwidthLimit", NO_BANDWIDTH_LIMIT "04eb0a8e");

pub(super) static NO_CONSISTENT_HASH: CelRule = CelRule {
    rule: &TARGET_KIND,
    message: "a policy that targets a backend cannot have a load balancer of type ConsistentHash",
    expression_hash: "798b692f",
    holds: |spec| {
        let uses_consistent_hash =
            spec.get("loadBalancer").is_some_and(|balancer| balancer.text_of("type") == "ConsistentHash");
        !(uses_consistent_hash && targets_backend(spec))
    },
};

pub(super) static NO_REQUEST_TIMEOUTS: CelRule = CelRule {
    rule: &TARGET_KIND,
    message: "a policy that targets a backend cannot have timeout.http.requestTimeout or streamIdleTimeout",
    expression_hash: "5924acbc",
    holds: |spec| {
        let http = spec.get("timeout").and_then(|timeout| timeout.get("http"));
        let has_request_timeout =
            http.is_some_and(|http| http.has("requestTimeout") || http.has("streamIdleTimeout"));
        !(has_request_timeout && targets_backend(spec))
    },
};

fn is_section_of_backend(target: Node<'_>) -> bool {
    is_backend(target) && target.has("sectionName")
}

pub(super) static NO_REF_SECTION: CelRule = CelRule {
    rule: &TARGET_KIND,
    message: "a backend in targetRef cannot have a sectionName",
    expression_hash: "5af24738",
    holds: |spec| !spec.get("targetRef").is_some_and(is_section_of_backend),
};

pub(super) static NO_REFS_SECTION: CelRule = CelRule {
    rule: &TARGET_KIND,
    message: "a backend in targetRefs cannot have a sectionName",
    expression_hash: "4018e65b",
    holds: |spec| !spec.items_of("targetRefs").any(is_section_of_backend),
};
