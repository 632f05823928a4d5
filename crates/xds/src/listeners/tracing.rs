//! Request tracing.

use std::collections::BTreeMap;
use std::sync::Arc;

use envoy_types::pb::envoy::config::core::v3::TypedExtensionConfig;
use envoy_types::pb::envoy::config::trace::v3::tracing::{Http, http};
use envoy_types::pb::envoy::config::trace::v3::zipkin_config::CollectorEndpointVersion;
use envoy_types::pb::envoy::config::trace::v3::{DatadogConfig, OpenTelemetryConfig, ZipkinConfig};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::Tracing as EnvoyTracing;
use envoy_types::pb::envoy::extensions::tracers::opentelemetry::samplers::v3::{
    AlwaysOnSamplerConfig, ParentBasedSamplerConfig, TraceIdRatioBasedSamplerConfig,
};
use envoy_types::pb::envoy::r#type::tracing::v3::{CustomTag, custom_tag};
use envoy_types::pb::envoy::r#type::v3::fractional_percent::DenominatorType;
use envoy_types::pb::envoy::r#type::v3::{FractionalPercent, Percent};
use portcullis_model::{Listener, Sampler, SamplingFraction, Tag, Tracer, Tracing};
use prost::{Message, Name};

use crate::filters::credential::{redacting_header, redacting_log};
use crate::filters::secret_parameters;
use crate::routes::UpstreamRecorder;
use crate::telemetry::{collector, grpc};
use crate::values::{any, boolean, encoded_as};

/// The path of Zipkin's span API.
const ZIPKIN_PATH: &str = "/api/v2/spans";

/// The tracing settings of a connection manager. Listeners that share a connection manager have the same tracing settings,
/// so those of the first are used. `None` if tracing is off.
pub(super) fn for_listeners(
    listeners: &[&Arc<Listener>],
    upstreams: &UpstreamRecorder<'_>,
) -> Option<EnvoyTracing> {
    let listener = listeners.first()?;
    let tracing = listener.tuning.tracing.as_ref()?;
    let span_names = tracing.span_names.as_ref();

    // Our own `http.url` tag hides credentials in the query. Of two tags with one name, Envoy uses the first, so ours goes
    // last, and a user's `http.url` takes precedence.
    let tags = tracing.tags.iter().map(|(name, tag)| custom_tag(name, tag));
    let custom_tags = tags.chain([secret_parameters::url_tag()]).collect();
    Some(EnvoyTracing {
        client_sampling: Some(percent(tracing.client_share)),
        random_sampling: Some(percent(tracing.random_share)),
        overall_sampling: Some(percent(tracing.overall_share)),
        custom_tags,
        provider: Some(provider(tracing, listener, upstreams)),
        // Each upstream attempt gets its own span.
        spawn_upstream_span: Some(boolean(true)),
        operation: span_names.map_or_default(|names| redacting_log(&names.request)),
        upstream_operation: span_names.map_or_default(|names| redacting_log(&names.attempt)),
        ..EnvoyTracing::default()
    })
}

fn percent(share: SamplingFraction) -> Percent {
    Percent { value: share.percent() }
}

/// A span tag with this name. If the tag reads the request, it is rewritten so that it shows no credentials.
pub(crate) fn custom_tag(name: &Arc<str>, tag: &Tag) -> CustomTag {
    use custom_tag::{Environment, Header, Literal, Type};
    let source = match tag {
        Tag::Literal(value) => Type::Literal(Literal { value: value.to_string() }),
        Tag::Environment(name, default) => {
            Type::Environment(Environment { name: name.to_string(), default_value: default.to_string() })
        }
        Tag::Header(name, default) => match redacting_header(name.as_str()) {
            Some(format) => Type::Value(format),
            None => Type::RequestHeader(Header {
                name: name.as_str().to_owned(),
                default_value: default.to_string(),
            }),
        },
        Tag::Formatted(format) => Type::Value(redacting_log(format)),
    };
    CustomTag { tag: name.to_string(), r#type: Some(source) }
}

/// The tracer, which sends spans to the collector.
fn provider(tracing: &Tracing, listener: &Listener, upstreams: &UpstreamRecorder<'_>) -> Http {
    let (name, config) = match &tracing.tracer {
        Tracer::OpenTelemetry { headers, attributes, sampler } => {
            let config = OpenTelemetryConfig {
                grpc_service: Some(grpc(&tracing.collector, headers, listener, upstreams)),
                service_name: tracing.service_name.to_string(),
                resource_detectors: static_resource_detector(attributes).into_iter().collect(),
                sampler: sampler.as_ref().map(sampler_config),
                ..OpenTelemetryConfig::default()
            };
            ("envoy.tracers.opentelemetry", any(&config))
        }
        Tracer::Zipkin { wide_ids, shares_spans } => {
            let (collector_cluster, collector_hostname) = collector(&tracing.collector, listener, upstreams);
            let config = ZipkinConfig {
                collector_cluster,
                collector_endpoint: ZIPKIN_PATH.to_owned(),
                collector_endpoint_version: CollectorEndpointVersion::HttpJson.into(),
                collector_hostname,
                trace_id_128bit: *wide_ids,
                shared_span_context: Some(boolean(*shares_spans)),
                ..ZipkinConfig::default()
            };
            ("envoy.tracers.zipkin", any(&config))
        }
        Tracer::Datadog => {
            let (collector_cluster, collector_hostname) = collector(&tracing.collector, listener, upstreams);
            let config = DatadogConfig {
                collector_cluster,
                service_name: tracing.service_name.to_string(),
                collector_hostname,
                ..DatadogConfig::default()
            };
            ("envoy.tracers.datadog", any(&config))
        }
    };
    Http { name: name.to_owned(), config_type: Some(http::ConfigType::TypedConfig(config)) }
}

/// The OpenTelemetry sampler, which applies after the sampling percentages.
fn sampler_config(sampler: &Sampler) -> TypedExtensionConfig {
    match sampler {
        Sampler::AlwaysOn => sampler_extension("always_on", &AlwaysOnSamplerConfig {}),
        Sampler::ByTraceId(share) => sampler_extension(
            "trace_id_ratio_based",
            &TraceIdRatioBasedSamplerConfig { sampling_percentage: Some(millionths(*share)) },
        ),
        Sampler::ByParent(root_sampler) => sampler_extension(
            "parent_based",
            &ParentBasedSamplerConfig { wrapped_sampler: Some(sampler_config(root_sampler)) },
        ),
    }
}

fn sampler_extension<M: Message + Name>(name: &str, config: &M) -> TypedExtensionConfig {
    TypedExtensionConfig {
        name: format!("envoy.tracers.opentelemetry.samplers.{name}"),
        typed_config: Some(any(config)),
    }
}

/// A share as a number of millionths.
pub(crate) fn millionths(share: SamplingFraction) -> FractionalPercent {
    const MILLIONTHS_PER_PERCENT: f64 = 10_000.0;
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is from 0 to a million")]
    let numerator = (share.percent() * MILLIONTHS_PER_PERCENT).round() as u32;
    FractionalPercent { numerator, denominator: DenominatorType::Million.into() }
}

/// `envoy.extensions.tracers.opentelemetry.resource_detectors.v3.StaticConfigResourceDetectorConfig`. Its map is
/// sorted, so that equal configurations have equal bytes. The generated type has a hash map.
#[derive(Clone, PartialEq, prost::Message)]
struct StaticAttributes {
    #[prost(btree_map = "string, string", tag = "1")]
    attributes: BTreeMap<String, String>,
}

encoded_as!(
    StaticAttributes,
    "envoy.extensions.tracers.opentelemetry.resource_detectors.v3",
    "StaticConfigResourceDetectorConfig"
);

/// The resource detector that adds static attributes to every span. `None` if there are none.
fn static_resource_detector(attributes: &BTreeMap<Arc<str>, Arc<str>>) -> Option<TypedExtensionConfig> {
    if attributes.is_empty() {
        return None;
    }
    let entries = attributes.iter().map(|(name, value)| (name.to_string(), value.to_string()));
    let config = StaticAttributes { attributes: entries.collect() };
    Some(TypedExtensionConfig {
        name: "envoy.tracers.opentelemetry.resource_detectors.static_config".to_owned(),
        typed_config: Some(any(&config)),
    })
}
