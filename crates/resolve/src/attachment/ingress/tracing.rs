//! ingress-nginx's ConfigMap keys and annotations for OpenTelemetry traces.
//!
//! The ConfigMap sets up tracing on the Gateway's listeners. An annotation then turns it on or off for one Ingress.

use std::collections::BTreeMap;

use portcullis_api::ingress::{Annotation, ConfigKey};
use portcullis_model::{RuleTracing, SamplingFraction, Tracer, Tracing, UpstreamProtocol};

use super::config::NginxConfig;
use super::reader::{AnnotationReader, config_field};
use crate::base::validator::Validator;
use crate::references::backends::ServiceCluster;

/// `otel-sampler-ratio` is converted to a fraction with this denominator.
const MILLION: u32 = 1_000_000;

/// The tracing settings for listeners, if the ConfigMap names a collector.
///
/// `random_share` holds the sampler's ratio, and `overall_share` serves as the on/off switch, which is off unless the
/// ConfigMap has `enable-opentelemetry`. Tracing is set up even with the switch off, so that single Ingresses can turn it
/// on.
pub(super) fn for_listeners(validator: &mut Validator<'_>, config: &NginxConfig) -> Option<Tracing> {
    let is_enabled = config.is_on(ConfigKey::EnableOpentelemetry);
    let collector = collector(validator, config);
    let random_share = sampled_share(config);
    let (Some(ServiceCluster { mut cluster, .. }), Some(random_share)) = (collector, random_share) else {
        let problem =
            "no traces are sent: otlp-collector-host, its port or the sampler is missing or invalid";
        if config.has(ConfigKey::OtlpCollectorHost) {
            validator.partly_ignored(&config_field(ConfigKey::OtlpCollectorHost), problem);
        } else if is_enabled {
            validator.partly_ignored(&config_field(ConfigKey::EnableOpentelemetry), problem);
        }
        return None;
    };

    // Traces are sent by OTLP over gRPC.
    cluster.protocol = UpstreamProtocol::Http2;
    Some(Tracing {
        collector: cluster,
        // Set no `sampler`. It would override the shares below, and with them the annotation of an Ingress.
        tracer: Tracer::OpenTelemetry { headers: Vec::new(), attributes: BTreeMap::new(), sampler: None },
        service_name: config.get(ConfigKey::OtelServiceName).unwrap_or("nginx").into(),
        client_share: SamplingFraction::NONE,
        random_share,
        overall_share: all_or_none(is_enabled),
        tags: BTreeMap::new(),
        span_names: None,
    })
}

/// The cluster of the OTLP collector. `None` if the ConfigMap names none, or an invalid one.
fn collector(validator: &Validator<'_>, config: &NginxConfig) -> Option<ServiceCluster> {
    let host = config.get(ConfigKey::OtlpCollectorHost)?;
    let port = config.get(ConfigKey::OtlpCollectorPort).unwrap_or("4317");
    let path = config_field(ConfigKey::OtlpCollectorHost);
    // Use a throwaway validator. An error in the real one would make all Ingresses of the class fail, which is too much for a
    // bad collector. The caller reports a warning instead.
    ServiceCluster::from_url(&mut Validator::new(validator.view), &path, &format!("http://{host}:{port}"))
}

/// How the annotation `enable-opentelemetry` overrides the listener's tracing for the Ingress's rules. `None` if it is
/// absent, or there is no collector.
pub(super) fn for_rules(reader: &mut AnnotationReader<'_>) -> Option<RuleTracing> {
    let value = reader.get(Annotation::EnableOpentelemetry)?;
    let is_enabled = reader.flag(&value)?;
    let has_collector = reader.class.defaults.as_ref().is_some_and(|defaults| defaults.tracing.is_some());
    if has_collector {
        return Some(RuleTracing { overall_share: Some(all_or_none(is_enabled)), ..RuleTracing::default() });
    }
    if is_enabled {
        reader.ignored::<()>(&value, "the class does not configure its Gateway with an otlp-collector-host");
    }
    None
}

fn all_or_none(is_enabled: bool) -> SamplingFraction {
    if is_enabled { SamplingFraction::ALL } else { SamplingFraction::NONE }
}

/// The share of requests that `otel-sampler` samples. `None` if the sampler or its ratio is invalid.
fn sampled_share(config: &NginxConfig) -> Option<SamplingFraction> {
    match config.get(ConfigKey::OtelSampler).unwrap_or("AlwaysOn") {
        "AlwaysOn" => Some(SamplingFraction::ALL),
        "AlwaysOff" => Some(SamplingFraction::NONE),
        "TraceIdRatioBased" => {
            let text = config.get(ConfigKey::OtelSamplerRatio).unwrap_or("0.01");
            let ratio: f64 = text.parse().ok().filter(|ratio| (0.0..=1.0).contains(ratio))?;
            SamplingFraction::new((ratio * f64::from(MILLION)).round() as u32, MILLION)
        }
        _ => None,
    }
}
