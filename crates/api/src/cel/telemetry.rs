//! CRD validation rules for the telemetry of EnvoyProxies.
//!
//! Each `CelRule` implements one CEL rule of the CRDs; `expression_hash` identifies the original (see `cel.rs`).

use super::{
    CelRule,
    backend_clusters::{NO_HTTP1, NO_HTTP3},
    cluster_settings::field_iff_type,
    envoy_proxies::not_both,
    filters::{FIELD_OF_OTHER_TYPE, FIELD_OF_TYPE_MISSING},
    node::Node,
};
use crate::{
    admission::rules::{PATTERN, REQUIRED_TOGETHER, TOO_SHORT},
    diagnostic::{Rule, Severity},
    patterns::CLUSTER_STAT_NAME,
};

pub(crate) static SINK_BACKENDS: Rule = Rule {
    code: "PC0252",
    severity: Severity::Error,
    summary: "backends that telemetry cannot be sent to",
    hint: "list Services and Backends in backendRefs",
};

/// Defines two rules for a type of access log format: it needs its own field, and must not have the other type's.
/// Each field is followed by its rule's name and `expression_hash`.
macro_rules! format_field {
    ($type:literal, $field:literal $missing:ident $missing_hash:literal,
     $other_field:literal $other:ident $other_hash:literal) => {
        static $missing: CelRule = CelRule {
            rule: &FIELD_OF_TYPE_MISSING,
            message: concat!("type ", $type, " needs ", $field),
            expression_hash: $missing_hash,
            holds: |format| format.text_of("type") != $type || format.has($field),
        };
        static $other: CelRule = CelRule {
            rule: &FIELD_OF_OTHER_TYPE,
            message: concat!("type ", $type, " has no ", $other_field),
            expression_hash: $other_hash,
            holds: |format| format.text_of("type") != $type || !format.has($other_field),
        };
    };
}

format_field!("Text", "text" TEXT_NEEDED "a2bc9ca8", "json" NO_JSON "901db622");
format_field!("JSON", "json" JSON_NEEDED "34c2dcf1", "text" NO_TEXT "f345449f");

static SOME_FORMAT: CelRule = CelRule {
    rule: &REQUIRED_TOGETHER,
    message: "without type, at least one of text and json must be given",
    expression_hash: "b77e4350",
    holds: |format| format.has("type") || format.has("text") || format.has("json"),
};

/// The rules of an access log's format.
pub(crate) static FORMAT: &[&CelRule] = &[&TEXT_NEEDED, &NO_JSON, &JSON_NEEDED, &NO_TEXT, &SOME_FORMAT];

// Each field is set if and only if the sink has the type beside it.
field_iff_type!("als", "ALS", ALS_SINK "73b29dab");
field_iff_type!("file", "File", FILE_SINK "611aea3d");
field_iff_type!("openTelemetry", "OpenTelemetry", OPEN_TELEMETRY_SINK "f392815b");

/// The rules of an access log sink.
pub(crate) static ACCESS_LOG_SINK: &[&CelRule] = &[&ALS_SINK, &FILE_SINK, &OPEN_TELEMETRY_SINK];

/// The rules of a metric sink.
pub(crate) static METRIC_SINK: &[&CelRule] = &[&OPEN_TELEMETRY_SINK];

static ALS_HTTP_NEEDS_TYPE: CelRule = CelRule {
    rule: &FIELD_OF_OTHER_TYPE,
    message: "http needs type HTTP",
    expression_hash: "adead852",
    holds: |als| als.text_of("type") == "HTTP" || !als.has("http"),
};

static NO_SINGLE_BACKEND_REF: CelRule = CelRule {
    rule: &SINK_BACKENDS,
    message: "backendRef is not supported; use backendRefs",
    expression_hash: "fa38b29e",
    holds: |sink| !sink.has("backendRef"),
};

static SOME_BACKEND: CelRule = CelRule {
    rule: &SINK_BACKENDS,
    message: "backendRefs must name at least one backend",
    expression_hash: "20ef1537",
    holds: |als| als.size_of("backendRefs") > 0,
};

/// Whether this field of each of a sink's `backendRefs` has an allowed value.
fn all_backends_have(sink: Node<'_>, field: &str, allowed: [&str; 2]) -> bool {
    sink.items_of("backendRefs").all(|backend| allowed.contains(&backend.text_of(field)))
}

static BACKEND_KINDS: CelRule = CelRule {
    rule: &SINK_BACKENDS,
    message: "backendRefs must name objects of kind Service or Backend",
    expression_hash: "23dbd48f",
    holds: |sink| all_backends_have(sink, "kind", ["Service", "Backend"]),
};

static BACKEND_GROUPS: CelRule = CelRule {
    rule: &SINK_BACKENDS,
    message: "backendRefs must name objects of the core group or of gateway.envoyproxy.io",
    expression_hash: "103ac3de",
    holds: |sink| all_backends_have(sink, "group", ["", "gateway.envoyproxy.io"]),
};

static SOME_DESTINATION: CelRule = CelRule {
    rule: &SINK_BACKENDS,
    message: "host or backendRefs must be given",
    expression_hash: "5518eab2",
    holds: |sink| sink.has("host") || sink.size_of("backendRefs") > 0,
};

static NO_HTTP1_FOR_OPEN_TELEMETRY: CelRule = CelRule {
    rule: NO_HTTP1.rule,
    message: "backendSettings.http1 is not supported with type OpenTelemetry, which uses gRPC",
    expression_hash: "46b042d4",
    holds: |provider| provider.text_of("type") != "OpenTelemetry" || (NO_HTTP1.holds)(provider),
};

not_both!(ONE_LIST_OF_ATTRIBUTES "7b88660f", "resources", "resourceAttributes");

/// The rules of Envoy's access log service (ALS).
pub(crate) static ALS: &[&CelRule] = &[
    &ALS_HTTP_NEEDS_TYPE,
    &NO_SINGLE_BACKEND_REF,
    &SOME_BACKEND,
    &BACKEND_KINDS,
    &BACKEND_GROUPS,
    &NO_HTTP1,
    &NO_HTTP3,
];

/// The rules of OpenTelemetry for access logs.
pub(crate) static OPEN_TELEMETRY_LOG: &[&CelRule] = &[
    &SOME_DESTINATION,
    &NO_SINGLE_BACKEND_REF,
    &BACKEND_KINDS,
    &BACKEND_GROUPS,
    &ONE_LIST_OF_ATTRIBUTES,
    &NO_HTTP1,
    &NO_HTTP3,
];

/// The rules of OpenTelemetry for metrics.
pub(crate) static OPEN_TELEMETRY_METRICS: &[&CelRule] =
    &[&SOME_DESTINATION, &NO_SINGLE_BACKEND_REF, &BACKEND_KINDS, &BACKEND_GROUPS, &NO_HTTP1, &NO_HTTP3];

static OPEN_TELEMETRY_TRACES: CelRule = CelRule {
    rule: &FIELD_OF_OTHER_TYPE,
    message: "openTelemetry needs type OpenTelemetry",
    expression_hash: "b6f28d2c",
    holds: |provider| !provider.has("openTelemetry") || provider.text_of("type") == "OpenTelemetry",
};

/// The rules of a tracing provider.
pub(crate) static TRACING_PROVIDER: &[&CelRule] = &[
    &SOME_DESTINATION,
    &NO_SINGLE_BACKEND_REF,
    &BACKEND_KINDS,
    &BACKEND_GROUPS,
    &OPEN_TELEMETRY_TRACES,
    &NO_HTTP1_FOR_OPEN_TELEMETRY,
    &NO_HTTP3,
];

not_both!(ONE_SAMPLING "4334b218", "samplingRate", "samplingFraction");

/// The rules of tracing.
pub(crate) static TRACING: &[&CelRule] = &[&ONE_SAMPLING];

static PERCENTAGE_NEEDS_RATIO_SAMPLER: CelRule = CelRule {
    rule: &FIELD_OF_OTHER_TYPE,
    message: "samplingPercentage needs type TraceIdRatio or ParentBasedTraceIdRatio",
    expression_hash: "c86ffd0d",
    holds: |sampler| {
        !sampler.has("samplingPercentage")
            || matches!(sampler.text_of("type"), "TraceIdRatio" | "ParentBasedTraceIdRatio")
    },
};

/// The rules of a sampler.
pub(crate) static SAMPLER: &[&CelRule] = &[&PERCENTAGE_NEEDS_RATIO_SAMPLER];

/// The service name is not empty.
pub(crate) static SERVICE_NAME: CelRule = CelRule {
    rule: &TOO_SHORT,
    message: "must not be empty",
    expression_hash: "1556eb3e",
    holds: |name| !name.text().is_empty(),
};

/// The pattern for the name of a cluster's statistics has only known operators: placeholders such as `%ROUTE_NAME%`.
pub(crate) static CLUSTER_STAT_OPERATORS: CelRule = CelRule {
    rule: &PATTERN,
    message: "the operators are %ROUTE_NAME%, %ROUTE_NAMESPACE%, %ROUTE_KIND%, %ROUTE_RULE_NAME%, %ROUTE_RULE_NUMBER% \
              and %BACKEND_REFS%",
    expression_hash: "293a9d54",
    holds: |name| CLUSTER_STAT_NAME.matches(name.text()),
};
