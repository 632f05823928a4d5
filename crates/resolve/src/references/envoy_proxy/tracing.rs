//! Resolves and validates the tracing settings of an EnvoyProxy.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::telemetry::sinks::SinkHeader;
use portcullis_api::envoy_proxy::telemetry::tracing::{
    self as api, CustomTag, CustomTagType, NamedTag, SamplerType, TracingProvider, TracingProviderType,
};
use portcullis_api::http_filter::Fraction;
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{
    FormatString, HeaderName, Sampler, SamplingFraction, SpanNames, Tag, Tracer, Tracing,
};

use super::access_logs;
use super::collectors::{self, tracing_protocol};
use super::settings::ProxyConfig;
use crate::base::causes::{FIELD_NOT_SUPPORTED_YET, INVALID_ENVOY_PROXY_VALUE, UNSUPPORTED_TELEMETRY_FORMAT};
use crate::base::engine::Capabilities;
use crate::base::finding::Finding;
use crate::base::view::View;

fn configured(spec: &EnvoyProxySpec) -> Option<&api::Tracing> {
    spec.telemetry.as_ref()?.tracing.as_ref()
}

/// The tracing settings of a Gateway. `None` if there is no usable collector.
pub(super) fn resolve(view: &View<'_>, gateway: &ObjectKey, config: &ProxyConfig) -> Option<Tracing> {
    let configured = configured(&config.spec)?;
    if !is_supported(configured, &view.engine().capabilities) {
        return None;
    }

    let provider = &configured.provider;
    let route_protocol = tracing_protocol(&provider.provider_type);
    let collector = collectors::cluster(
        view,
        config,
        &provider.backend_refs,
        provider.backend_settings.as_ref(),
        route_protocol,
    )?;

    Some(Tracing {
        collector,
        tracer: tracer(provider)?,
        // The API's documentation of `TracingProvider.serviceName` gives this default.
        service_name: provider
            .service_name
            .clone()
            .unwrap_or_else(|| format!("{}.{}", gateway.name, gateway.namespace).into()),
        client_share: sampling_fraction_of(configured.client_sampling_fraction.as_ref())
            .unwrap_or(SamplingFraction::NONE),
        random_share: random_sampling(configured),
        overall_share: sampling_fraction_of(configured.overall_sampling_fraction.as_ref())
            .unwrap_or(SamplingFraction::ALL),
        tags: tags(configured),
        span_names: configured.span_name.as_ref().and_then(|names| {
            // `client` names the span of the client's request, and `server` the span of each attempt to reach the backend.
            let request = FormatString::new(&names.client).ok()?;
            let attempt = FormatString::new(&names.server).ok()?;
            Some(SpanNames { request, attempt })
        }),
    })
}

/// Whether the engine can send traces to this type of provider. Every engine supports OpenTelemetry.
fn is_supported(configured: &api::Tracing, engine: &Capabilities) -> bool {
    engine.every_telemetry_format || configured.provider.provider_type == TracingProviderType::OpenTelemetry
}

/// Converts a fraction. Returns `None` if it is absent or invalid.
pub(crate) fn sampling_fraction_of(fraction: Option<&Fraction>) -> Option<SamplingFraction> {
    fraction.and_then(|fraction| SamplingFraction::new(fraction.numerator, fraction.denominator))
}

/// Returns the share of requests that are picked at random for tracing. `samplingRate` wins over `samplingFraction`.
fn random_sampling(configured: &api::Tracing) -> SamplingFraction {
    let rate = configured.sampling_rate.and_then(|rate| SamplingFraction::new(rate, 100));
    rate.or_else(|| sampling_fraction_of(configured.sampling_fraction.as_ref()))
        .unwrap_or(SamplingFraction::ALL)
}

/// Converts the provider's settings. Returns `None` if its type is unknown.
fn tracer(provider: &TracingProvider) -> Option<Tracer> {
    Some(match &provider.provider_type {
        TracingProviderType::OpenTelemetry => match &provider.open_telemetry {
            Some(config) => Tracer::OpenTelemetry {
                headers: headers(&config.headers),
                attributes: config.resource_attributes.clone(),
                sampler: config.sampler.as_ref().and_then(sampler),
            },
            None => Tracer::OpenTelemetry { headers: Vec::new(), attributes: BTreeMap::new(), sampler: None },
        },
        TracingProviderType::Zipkin => {
            let config = provider.zipkin.as_ref();
            Tracer::Zipkin {
                wide_ids: config.is_some_and(|config| config.enable_128_bit_trace_id == Some(true)),
                shares_spans: config.is_none_or(|config| config.disable_shared_span_context != Some(true)),
            }
        }
        TracingProviderType::Datadog => Tracer::Datadog,
        TracingProviderType::Other(_) => return None,
    })
}

/// Converts the headers that are sent to a collector. Values are trimmed, because a value that is written as a YAML block
/// scalar ends in a newline, which a header cannot have.
pub(super) fn headers(configured: &[SinkHeader]) -> Vec<(HeaderName, Arc<str>)> {
    let header = |header: &SinkHeader| {
        Some((HeaderName::new(header.name.as_str())?, header.value.trim_ascii().into()))
    };
    configured.iter().filter_map(header).collect()
}

/// Converts an OpenTelemetry sampler. Returns `None` if its type is unknown.
///
/// `ByTraceId` is OpenTelemetry's TraceIdRatioBased sampler, and `ByParent` its ParentBased one.
fn sampler(configured: &api::Sampler) -> Option<Sampler> {
    let share =
        sampling_fraction_of(configured.sampling_percentage.as_ref()).unwrap_or(SamplingFraction::ALL);
    let by_ratio = Sampler::ByTraceId(share);
    let never = Sampler::ByTraceId(SamplingFraction::NONE);
    Some(match &configured.sampler_type {
        SamplerType::AlwaysOn => Sampler::AlwaysOn,
        SamplerType::AlwaysOff => never,
        SamplerType::TraceIdRatio => by_ratio,
        SamplerType::ParentBasedAlwaysOn => Sampler::ByParent(Box::new(Sampler::AlwaysOn)),
        SamplerType::ParentBasedAlwaysOff => Sampler::ByParent(Box::new(never)),
        SamplerType::ParentBasedTraceIdRatio => Sampler::ByParent(Box::new(by_ratio)),
        SamplerType::Other(_) => return None,
    })
}

/// Converts the valid tags for spans. An entry of `tags` overrides one of `customTags` with the same name.
fn tags(configured: &api::Tracing) -> BTreeMap<Arc<str>, Tag> {
    let custom =
        configured.custom_tags.iter().filter_map(|(name, tag)| Some((name.clone(), custom_tag(tag)?)));
    let formatted = configured
        .tags
        .iter()
        .filter_map(|(name, format)| Some((name.clone(), Tag::Formatted(FormatString::new(format).ok()?))));
    custom.chain(formatted).collect()
}

/// Converts an entry of `customTags`. Returns `None` if its source is missing or invalid.
pub(crate) fn custom_tag(tag: &CustomTag) -> Option<Tag> {
    let default = |source: &NamedTag| source.default_value.clone().unwrap_or_default();
    Some(match &tag.tag_type {
        CustomTagType::Literal => {
            let literal = tag.literal.as_ref().filter(|literal| !literal.value.is_empty())?;
            Tag::Literal(literal.value.clone())
        }
        CustomTagType::Environment => {
            let source = tag.environment.as_ref().filter(|source| !source.name.is_empty())?;
            Tag::Environment(source.name.clone(), default(source))
        }
        CustomTagType::RequestHeader => {
            let source = tag.request_header.as_ref()?;
            Tag::Header(HeaderName::new(&source.name)?, default(source))
        }
        CustomTagType::Other(_) => return None,
    })
}

/// Reports invalid settings, and those without effect.
pub(super) fn findings(spec: &EnvoyProxySpec, engine: &Capabilities) -> Vec<Finding> {
    let Some(configured) = configured(spec) else { return Vec::new() };
    let path = FieldPath::of("spec").fields("telemetry.tracing");
    let mut findings = format_findings(configured, &path, engine);

    for (name, tag) in &configured.custom_tags {
        if custom_tag(tag).is_none() {
            let path = path.field("customTags").field(name);
            let message = format!("{path} has a missing or invalid source");
            findings.push(Finding::new(&INVALID_ENVOY_PROXY_VALUE, path, message));
        }
    }
    let provider_path = path.field("provider");
    if !is_supported(configured, engine) {
        let path = provider_path.field("type");
        let message = format!("{path}: this engine supports only OpenTelemetry, so nothing is traced");
        findings.push(Finding::new(&UNSUPPORTED_TELEMETRY_FORMAT, path, message));
    } else if configured.provider.service_name.is_some()
        && configured.provider.provider_type == TracingProviderType::Zipkin
    {
        let path = provider_path.field("serviceName");
        let message = format!("{path} has no effect: Envoy reports its cluster name to Zipkin");
        findings.push(Finding::new(&FIELD_NOT_SUPPORTED_YET, path, message));
    }
    findings
}

/// Reports problems in the format strings of tags and span names.
fn format_findings(configured: &api::Tracing, path: &FieldPath, engine: &Capabilities) -> Vec<Finding> {
    let tags = configured.tags.iter().map(|(name, format)| (path.field("tags").field(name), format));
    let names = configured.span_name.iter().flat_map(|names| {
        let path = path.field("spanName");
        [(path.field("client"), &names.client), (path.field("server"), &names.server)]
    });
    access_logs::format_string_findings(tags.chain(names), engine)
}
