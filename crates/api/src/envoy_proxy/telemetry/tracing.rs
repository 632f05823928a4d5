//! Tracing settings.
//!
//! *Command operators* are Envoy's placeholders, such as `%RESPONSE_CODE%`.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::json;

use super::sinks::{SinkBackend, SinkBackendRef, SinkHeader};
use crate::{
    cel::telemetry as rules,
    cluster_settings::ClusterSettings,
    http_filter::Fraction,
    schema::{object, open_enum},
};

object! {
    /// Tracing settings.
    pub struct Tracing {
        /// The tracing provider.
        pub provider: TracingProvider,
        /// The percentage of requests that are sampled; 100 if absent.
        pub sampling_rate as "samplingRate": Option<u32> [.range(0, 100)],
        /// The share of requests that are sampled, as a fraction.
        pub sampling_fraction as "samplingFraction": Option<Fraction>,
        /// The fraction of client-forced traces that are sampled.
        pub client_sampling_fraction as "clientSamplingFraction": Option<Fraction>,
        /// The upper bound on the fraction sampled, after all other checks.
        pub overall_sampling_fraction as "overallSamplingFraction": Option<Fraction>,
        /// Custom tags, each with its own source.
        pub custom_tags as "customTags": BTreeMap<Arc<str>, CustomTag>,
        /// Tags, with command operators.
        pub tags: BTreeMap<Arc<str>, Arc<str>>,
        /// Span names.
        pub span_name as "spanName": Option<SpanName>,
    }
    rules rules::TRACING
}

object! {
    /// Span names, with command operators.
    #[derive(Eq)]
    pub struct SpanName {
        /// The name of client spans, for upstream requests.
        pub client: Arc<str>,
        /// The name of server spans, for downstream requests.
        pub server: Arc<str>,
    }
}

object! {
    /// A span tag, and where its value comes from.
    #[derive(Eq)]
    pub struct CustomTag {
        /// Which of the fields applies.
        pub tag_type as "type": CustomTagType = json!("Literal"),
        /// A literal value.
        pub literal: Option<LiteralTag>,
        /// An environment variable.
        pub environment: Option<NamedTag>,
        /// A request header.
        pub request_header as "requestHeader": Option<NamedTag>,
    }
}

open_enum! {
    /// Sources of tags.
    pub enum CustomTagType {
        /// A literal value.
        Literal = "Literal",
        /// An environment variable.
        Environment = "Environment",
        /// A request header.
        RequestHeader = "RequestHeader",
    }
}

object! {
    /// A tag with a literal value.
    #[derive(Eq)]
    pub struct LiteralTag {
        /// The value of the tag.
        pub value: Arc<str>,
    }
}

object! {
    /// A tag read from a named header or environment variable.
    #[derive(Eq)]
    pub struct NamedTag {
        /// The name of the header or environment variable.
        pub name: Arc<str>,
        /// The value of the tag if the header or variable is absent.
        pub default_value as "defaultValue": Option<Arc<str>>,
    }
}

object! {
    /// A tracing provider.
    pub struct TracingProvider {
        /// The provider's protocol.
        pub provider_type as "type": TracingProviderType = json!("OpenTelemetry"),
        /// The deprecated single backend, which is no longer accepted.
        pub backend_ref as "backendRef": Option<SinkBackendRef> => unindexed,
        /// The collector's backends.
        pub backend_refs as "backendRefs": Vec<SinkBackend> [.max_items(16)],
        /// The settings for connections to the collector.
        pub backend_settings as "backendSettings": Option<ClusterSettings>,
        /// The collector's host. Deprecated in favour of `backendRefs`.
        pub host: Option<Arc<str>>,
        /// The collector's port. Deprecated in favour of `backendRefs`.
        pub port: Option<i32> [.min(0)] = json!(4317),
        /// The service name in spans.
        pub service_name as "serviceName": Option<Arc<str>> [.rules(&[&rules::SERVICE_NAME])],
        /// Settings of OpenTelemetry.
        pub open_telemetry as "openTelemetry": Option<OpenTelemetryTraces>,
        /// Settings of Zipkin.
        pub zipkin: Option<Zipkin>,
    }
    rules rules::TRACING_PROVIDER
}

open_enum! {
    /// Tracing protocols.
    pub enum TracingProviderType {
        /// OpenTelemetry.
        OpenTelemetry = "OpenTelemetry",
        /// Zipkin.
        Zipkin = "Zipkin",
        /// Datadog.
        Datadog = "Datadog",
    }
}

object! {
    /// OpenTelemetry tracing settings.
    #[derive(Eq)]
    pub struct OpenTelemetryTraces {
        /// Additional request headers.
        pub headers: Vec<SinkHeader> [.items(1, 32)],
        /// Resource attributes that describe this proxy.
        pub resource_attributes as "resourceAttributes": BTreeMap<Arc<str>, Arc<str>>,
        /// The sampler.
        pub sampler: Option<Sampler>,
    }
}

object! {
    /// An OpenTelemetry sampler.
    #[derive(Eq)]
    pub struct Sampler {
        /// The type of the sampler.
        pub sampler_type as "type": SamplerType = json!("AlwaysOn"),
        /// The fraction of traces that are sampled.
        pub sampling_percentage as "samplingPercentage": Option<Fraction>,
    }
    rules rules::SAMPLER
}

open_enum! {
    /// The types of samplers.
    pub enum SamplerType {
        /// Samples everything.
        AlwaysOn = "AlwaysOn",
        /// Samples nothing.
        AlwaysOff = "AlwaysOff",
        /// Samples a fraction, by trace ID.
        TraceIdRatio = "TraceIdRatio",
        /// Follows the parent span, and samples everything without one.
        ParentBasedAlwaysOn = "ParentBasedAlwaysOn",
        /// Follows the parent span, and samples nothing without one.
        ParentBasedAlwaysOff = "ParentBasedAlwaysOff",
        /// Follows the parent span, and samples a fraction without one.
        ParentBasedTraceIdRatio = "ParentBasedTraceIdRatio",
    }
}

object! {
    /// Zipkin tracing settings.
    #[derive(Eq)]
    pub struct Zipkin {
        /// Whether trace IDs have 128 bits.
        pub enable_128_bit_trace_id as "enable128BitTraceId": Option<bool>,
        /// Whether client and server have separate spans.
        pub disable_shared_span_context as "disableSharedSpanContext": Option<bool>,
    }
}
