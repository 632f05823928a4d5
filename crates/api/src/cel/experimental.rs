//! CRD validation rules for XBackends, XBackendTrafficPolicies and XTelemetryPolicies.
//!
//! Each `CelRule` implements one CEL rule of the CRDs; `expression_hash` identifies the original (see `cel.rs`).

use super::{
    CelRule,
    backend_traffic::NOT_ALLOWED_HERE,
    cluster_settings::{DURATIONS, TYPE_AND_FIELD, duration, field_iff_type},
    filters::FIELD_OF_OTHER_TYPE,
    node::Node,
};
use crate::admission::{
    is_qualified_name,
    rules::{PATTERN, REQUIRED_TOGETHER},
};

field_iff_type!("externalHostname", "ExternalHostname", EXTERNAL_HOSTNAME "05b73fcd");
field_iff_type!("endpointSelector", "EndpointSelector", ENDPOINT_SELECTOR "2ef2f889");

fn has_tls(spec: Node<'_>) -> bool {
    spec.get("tls").is_some_and(|tls| tls.text_of("mode") != "None")
}

static H2C_WITHOUT_TLS: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "protocol H2C is plaintext; with TLS it is HTTP2",
    expression_hash: "ebef1fd9",
    holds: |spec| spec.text_of("protocol") != "H2C" || !has_tls(spec),
};

static HTTP2_WITH_TLS: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "protocol HTTP2 needs TLS; in plaintext it is H2C",
    expression_hash: "1a2558c2",
    holds: |spec| spec.text_of("protocol") != "HTTP2" || has_tls(spec),
};

static WSS_WITH_TLS: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "protocol WSS needs TLS",
    expression_hash: "19c14360",
    holds: |spec| spec.text_of("protocol") != "WSS" || has_tls(spec),
};

static SESSIONS_NEED_SELECTOR: CelRule = CelRule {
    rule: &FIELD_OF_OTHER_TYPE,
    message: "sessionPersistence needs type EndpointSelector",
    expression_hash: "d7aaa4e3",
    holds: |spec| !spec.has("sessionPersistence") || spec.text_of("type") == "EndpointSelector",
};

/// The rules of an XBackend.
pub(crate) static XBACKEND: &[&CelRule] = &[
    &EXTERNAL_HOSTNAME,
    &ENDPOINT_SELECTOR,
    &H2C_WITHOUT_TLS,
    &HTTP2_WITH_TLS,
    &WSS_WITH_TLS,
    &SESSIONS_NEED_SELECTOR,
];

/// An external hostname is outside the cluster.
pub(crate) static NOT_CLUSTER_LOCAL: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "must not end in .cluster.local: refer to the Service instead",
    expression_hash: "d5703499",
    holds: |hostname| !hostname.text().ends_with(".cluster.local"),
};

/// The keys of a selector are label keys.
pub(crate) static QUALIFIED_LABEL_KEYS: CelRule = CelRule {
    rule: &PATTERN,
    message: "each key must be a name of at most 63 characters, optionally after a DNS name and /",
    expression_hash: "2cb28443",
    holds: |labels| labels.keys().all(is_qualified_name),
};

static CLIENT_CERTIFICATE: CelRule = CelRule {
    rule: &TYPE_AND_FIELD,
    message: "clientCertificateRef must be set if and only if the mode is ClientAndServer",
    expression_hash: "217c2b8d",
    holds: |tls| tls.has("clientCertificateRef") == (tls.text_of("mode") == "ClientAndServer"),
};

static SERVER_VALIDATION: CelRule = CelRule {
    rule: &TYPE_AND_FIELD,
    message: "validation must be set if and only if the mode is ServerOnly or ClientAndServer",
    expression_hash: "cc86976f",
    holds: |tls| tls.has("validation") == (tls.text_of("mode") != "None"),
};

/// The rules of an XBackend's TLS.
pub(crate) static XBACKEND_TLS: &[&CelRule] = &[&CLIENT_CERTIFICATE, &SERVER_VALIDATION];

const SECONDS_PER_HOUR: f64 = 3600.0;

/// The window of a retry budget.
pub(crate) static BUDGET_INTERVAL: CelRule = CelRule {
    rule: &DURATIONS,
    message: "must be between 1s and 1h",
    expression_hash: "6f07595e",
    holds: |interval| duration(interval).is_some_and(|seconds| (1.0..=SECONDS_PER_HOUR).contains(&seconds)),
};

/// The interval of a minimum retry rate.
pub(crate) static RATE_INTERVAL: CelRule = CelRule {
    rule: &DURATIONS,
    message: "must be above 0s and at most 1h",
    expression_hash: "e95bafc3",
    holds: |interval| duration(interval).is_some_and(|seconds| seconds != 0.0 && seconds <= SECONDS_PER_HOUR),
};

/// An XTelemetryPolicy must configure a kind of telemetry, and tracing is the only one.
pub(crate) static SOME_SIGNAL: CelRule = CelRule {
    rule: &REQUIRED_TOGETHER,
    message: "tracing is required",
    expression_hash: "b105fa7d",
    holds: |spec| spec.has("tracing"),
};

fn is_enabled(settings: Node<'_>) -> bool {
    settings.text_of("mode") == "Enabled"
}

static PROVIDER: CelRule = CelRule {
    rule: &TYPE_AND_FIELD,
    message: "provider must be set if and only if the mode is Enabled",
    expression_hash: "f4964977",
    holds: |tracing| tracing.has("provider") == is_enabled(tracing),
};

/// A sampling rate is allowed only if tracing is enabled.
pub(crate) static SAMPLING_RATE_NEEDS_MODE: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "samplingRate needs mode Enabled",
    expression_hash: "1564d86a",
    holds: |tracing| !tracing.has("samplingRate") || is_enabled(tracing),
};

static PARENT_BASED_NEEDS_MODE: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "parentBasedSampling needs mode Enabled",
    expression_hash: "a16dceda",
    holds: |tracing| !tracing.has("parentBasedSampling") || is_enabled(tracing),
};

static SERVICE_NAME_NEEDS_MODE: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "serviceName needs mode Enabled",
    expression_hash: "3f6be77b",
    holds: |tracing| !tracing.has("serviceName") || is_enabled(tracing),
};

static SPAN_NAME_NEEDS_MODE: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "spanName needs mode Enabled",
    expression_hash: "a7ff9fe8",
    holds: |tracing| !tracing.has("spanName") || is_enabled(tracing),
};

static ATTRIBUTES_NEED_MODE: CelRule = CelRule {
    rule: &NOT_ALLOWED_HERE,
    message: "attributes needs mode Enabled",
    expression_hash: "46092402",
    holds: |tracing| !tracing.has("attributes") || is_enabled(tracing),
};

/// The rules of tracing settings.
pub(crate) static TRACING: &[&CelRule] = &[
    &PROVIDER,
    &SAMPLING_RATE_NEEDS_MODE,
    &PARENT_BASED_NEEDS_MODE,
    &SERVICE_NAME_NEEDS_MODE,
    &SPAN_NAME_NEEDS_MODE,
    &ATTRIBUTES_NEED_MODE,
];

static HEADER_SOURCE: CelRule = CelRule {
    rule: &TYPE_AND_FIELD,
    message: "headerName must be set if and only if sourceType is Header",
    expression_hash: "33606a03",
    holds: |attribute| attribute.has("headerName") == (attribute.text_of("sourceType") == "Header"),
};

static LITERAL_SOURCE: CelRule = CelRule {
    rule: &TYPE_AND_FIELD,
    message: "literalValue must be set if and only if sourceType is Literal",
    expression_hash: "d57ce6fc",
    holds: |attribute| attribute.has("literalValue") == (attribute.text_of("sourceType") == "Literal"),
};

static ATTRIBUTE_SOURCE: CelRule = CelRule {
    rule: &TYPE_AND_FIELD,
    message: "attributeKey must be set if and only if sourceType is Attribute",
    expression_hash: "14da47b9",
    holds: |attribute| attribute.has("attributeKey") == (attribute.text_of("sourceType") == "Attribute"),
};

/// The rules of a span attribute.
pub(crate) static SPAN_ATTRIBUTE: &[&CelRule] = &[&HEADER_SOURCE, &LITERAL_SOURCE, &ATTRIBUTE_SOURCE];
