//! The experimental [`XTelemetryPolicy`]: tracing for a Gateway.

use std::sync::Arc;

use serde_json::json;

use crate::{
    cel::experimental as rules,
    header::HeaderName,
    http_filter::{Fraction, HttpHeader},
    patterns::{ATTRIBUTE_KEY, SPAN_NAME, TELEMETRY_NAME},
    references::{BackendObjectRef, LocalObjectRef},
    resource::resource,
    schema::{RequiredField, object, open_enum},
    status::PolicyStatus,
    text::text,
};

resource! {
    /// Tracing for Gateways.
    pub struct XTelemetryPolicy: XTelemetryPolicy {
        spec: XTelemetryPolicySpec,
        status: PolicyStatus,
    }
}

object! {
    /// The spec of an XTelemetryPolicy.
    #[derive(Eq)]
    pub struct XTelemetryPolicySpec {
        /// The Gateways, in the policy's namespace.
        pub target_refs as "targetRefs": Vec<LocalObjectRef> [.items(1, 16)] = RequiredField => parents,
        /// Tracing settings. Admission requires them.
        pub tracing: Option<TracingConfig>,
    }
    rules &[&rules::SOME_SIGNAL]
}

text! {
    /// The service name in spans.
    pub struct TracedServiceName { min_length: 1, max_length: 253, pattern: &TELEMETRY_NAME }
}

text! {
    /// The name of spans.
    pub struct SpanNameText { min_length: 1, max_length: 256, pattern: &SPAN_NAME }
}

object! {
    /// Tracing settings. All fields but `mode` need the mode `Enabled`.
    #[derive(Eq)]
    pub struct TracingConfig {
        /// Whether requests are traced.
        pub mode: TelemetryMode = json!("ImplementationDefault"),
        /// The OTLP collector.
        pub provider: Option<TraceCollector>,
        /// The fraction of new traces that are sampled.
        pub sampling_rate as "samplingRate": Option<Fraction>,
        /// Whether the caller's sampling decision is followed.
        pub parent_based_sampling as "parentBasedSampling": Option<ParentBasedSampling>,
        /// The service name in spans.
        pub service_name as "serviceName": Option<TracedServiceName>,
        /// The name of spans.
        pub span_name as "spanName": Option<SpanNameText>,
        /// Further span attributes.
        pub attributes: Vec<SpanAttribute> [.unique_by(&["name"])],
    }
    rules rules::TRACING
}

open_enum! {
    /// Whether a feature is on.
    pub enum TelemetryMode {
        /// On.
        Enabled = "Enabled",
        /// Off.
        Disabled = "Disabled",
        /// As it would be without the policy.
        ImplementationDefault = "ImplementationDefault",
    }
}

object! {
    /// An OTLP collector.
    #[derive(Eq)]
    pub struct TraceCollector {
        /// The collector's backend.
        pub backend_ref as "backendRef": BackendObjectRef,
        /// Additional request headers.
        pub headers: Vec<HttpHeader> [.max_items(16).unique_by(&["name"])],
    }
}

object! {
    /// Sampling of requests that carry a trace context.
    #[derive(Eq)]
    pub struct ParentBasedSampling {
        /// Whether the caller's decision is followed.
        pub mode: TelemetryMode = json!("ImplementationDefault"),
        /// The fraction of the caller's sampled traces that are sampled here too.
        pub sampling_rate as "samplingRate": Option<Fraction>,
    }
    rules &[&rules::SAMPLING_RATE_NEEDS_MODE]
}

text! {
    /// The name of a span attribute.
    pub struct AttributeName { min_length: 1, max_length: 256, pattern: &TELEMETRY_NAME }
}

text! {
    /// The key of an OpenTelemetry semantic convention, such as `http.request.method`.
    pub struct AttributeKey { min_length: 1, max_length: 256, pattern: &ATTRIBUTE_KEY }
}

object! {
    /// A span attribute.
    #[derive(Eq)]
    pub struct SpanAttribute {
        /// The name of the attribute.
        pub name: AttributeName,
        /// Which of the fields gives the attribute's value.
        pub source_type as "sourceType": AttributeSource,
        /// A request header.
        pub header_name as "headerName": Option<HeaderName>,
        /// A literal value.
        pub literal_value as "literalValue": Option<Arc<str>> [.lengths(1, 1024)],
        /// A standard attribute.
        pub attribute_key as "attributeKey": Option<AttributeKey>,
    }
    rules rules::SPAN_ATTRIBUTE
}

open_enum! {
    /// The sources of a span attribute.
    pub enum AttributeSource {
        /// A request header.
        Header = "Header",
        /// A literal value.
        Literal = "Literal",
        /// A standard attribute.
        Attribute = "Attribute",
    }
}
