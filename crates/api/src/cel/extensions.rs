//! CRD validation rules for EnvoyExtensionPolicies.
//!
//! Each `CelRule` implements one CEL rule of the CRDs; `expression_hash` identifies the original (see `cel.rs`).

use super::{
    CelRule,
    backend_clusters::{BACKEND_GROUPS, BACKEND_KINDS, NO_HTTP1, NO_HTTP3, NO_SINGLE_BACKEND_REF},
    backend_traffic::{NOT_ALLOWED_HERE, ONLY_ROUTES_MERGE, REF_KIND, REFS_KIND},
    cluster_settings::field_iff_type,
    filters::MUTUALLY_EXCLUSIVE,
    node::Node,
    policy_targets::{BACKEND_REFS_GROUP, CLIENT_REF_GROUP, SOME_TARGET},
};
use crate::{admission::rules::REQUIRED_TOGETHER, cluster_settings::load_balancer::ModuleName};

/// The rules of the whole spec.
pub(crate) static EXTENSION_POLICY: &[&CelRule] =
    &[&SOME_TARGET, &CLIENT_REF_GROUP, &REF_KIND, &BACKEND_REFS_GROUP, &REFS_KIND, &ONLY_ROUTES_MERGE];

/// The body modes that an external processor sets, for the request and the response.
fn body_modes(processor: Node<'_>) -> impl Iterator<Item = &str> {
    ["request", "response"].into_iter().filter_map(move |direction| body_mode(processor, direction))
}

/// The value of `processingMode.<direction>.body`.
fn body_mode<'a>(processor: Node<'a>, direction: &str) -> Option<&'a str> {
    let body = processor.get("processingMode")?.get(direction)?.get("body")?;
    Some(body.text())
}

static FULL_DUPLEX_FAILS_CLOSED: CelRule = CelRule {
    rule: &MUTUALLY_EXCLUSIVE,
    message: "failOpen cannot be used with the body mode FullDuplexStreamed",
    expression_hash: "285d51de",
    holds: |processor| {
        !processor.is_set("failOpen") || body_modes(processor).all(|mode| mode != "FullDuplexStreamed")
    },
};

static SHADOW_MODE_STREAMS: CelRule = CelRule {
    rule: &MUTUALLY_EXCLUSIVE,
    message: "shadowMode allows only the body mode Streamed",
    expression_hash: "1eb2a82b",
    holds: |processor| {
        !processor.is_set("shadowMode") || body_modes(processor).all(|mode| mode == "Streamed")
    },
};

/// The rules of an external processor.
pub(crate) static EXT_PROC: &[&CelRule] = &[
    &NO_SINGLE_BACKEND_REF,
    &BACKEND_KINDS,
    &BACKEND_GROUPS,
    &FULL_DUPLEX_FAILS_CLOSED,
    &SHADOW_MODE_STREAMS,
    &NO_HTTP1,
    &NO_HTTP3,
];

/// An external processor cannot write the metadata of Envoy's own filters.
pub(crate) static NO_FILTER_NAMESPACES: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "no namespace may begin with envoy.filters.http",
    expression_hash: "c20c13df",
    holds: |namespaces| {
        !namespaces.items().any(|namespace| namespace.text().starts_with("envoy.filters.http"))
    },
};

/// A script refers to a ConfigMap.
pub(crate) static SCRIPT_IN_CONFIG_MAP: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "must refer to a ConfigMap",
    expression_hash: "32ca88d1",
    holds: |reference| {
        reference.text_of("kind") == "ConfigMap" && matches!(reference.text_of("group"), "" | "v1")
    },
};

/// A Wasm extension needs either `code`, or a `name` that is valid for a module in an EnvoyProxy's `wasmModules`.
pub(crate) static CODE_OR_MODULE_NAME: CelRule = CelRule {
    rule: &REQUIRED_TOGETHER,
    message: "code is required, or else the name of a module in the EnvoyProxy's wasmModules",
    expression_hash: "c715aaa1",
    holds: |wasm| wasm.has("code") || ModuleName::new(wasm.text_of("name")).is_ok(),
};

field_iff_type!("http", "HTTP", HTTP_CODE "2f60d7c9");
field_iff_type!("image", "Image", IMAGE_CODE "4df128cb");

/// The rules of the source of a WebAssembly module.
pub(crate) static WASM_CODE: &[&CelRule] = &[&HTTP_CODE, &IMAGE_CODE];

/// Registry credentials are in a Secret.
pub(crate) static PULL_SECRET_KIND: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "must refer to a Secret",
    expression_hash: "9943585d",
    holds: |reference| reference.text_of("kind") == "Secret",
};

static NO_CALLOUT_TIMEOUTS: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "requestTimeout and streamIdleTimeout are up to the extension",
    expression_hash: "09abecc7",
    holds: |settings| {
        let timeouts = settings.get("timeout").and_then(|timeout| timeout.get("http"));
        !timeouts.is_some_and(|http| http.has("requestTimeout") || http.has("streamIdleTimeout"))
    },
};

static NO_BALANCING_MODULE: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "the load balancer DynamicModule is not supported here",
    expression_hash: "21531855",
    holds: |settings| {
        settings.get("loadBalancer").is_none_or(|balancer| balancer.text_of("type") != "DynamicModule")
    },
};

static NO_HTTP3_CALLOUTS: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "http3 is supported only for the backends of routes",
    expression_hash: "0fc5f191",
    holds: |settings| !settings.has("http3"),
};

/// The additional rules for the `backendSettings` of a *callout*, which is a backend that extensions call.
pub(crate) static CALLOUT_SETTINGS: &[&CelRule] =
    &[&NO_CALLOUT_TIMEOUTS, &NO_BALANCING_MODULE, &NO_HTTP3_CALLOUTS];
