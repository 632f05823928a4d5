//! Resolves the backends that an EnvoyProxy sends telemetry to.

use portcullis_api::cluster_settings::ClusterSettings;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::telemetry::sinks::{SinkBackend, SinkHeader};
use portcullis_api::envoy_proxy::telemetry::tracing::TracingProviderType;
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{ClusterKey, HeaderName, HeaderValue};

use super::backend_settings;
use super::settings::ProxyConfig;
use crate::base::causes::{FIELD_NOT_SUPPORTED_YET, INVALID_ENVOY_PROXY_VALUE, TELEMETRY_BACKEND_UNUSABLE};
use crate::base::engine::FieldEffect;
use crate::base::finding::Finding;
use crate::base::route_kinds::RouteProtocol;
use crate::base::view::View;
use crate::references::backends;
use crate::references::cluster_settings::service_settings;
use crate::references::grants::is_exempt;

/// A telemetry collector: its field, its backends, and the headers and protocol used to reach them.
struct Collector<'s> {
    field: &'static str,
    path: FieldPath,
    backends: &'s [SinkBackend],
    settings: Option<&'s ClusterSettings>,
    headers: &'s [SinkHeader],
    route_protocol: RouteProtocol,
}

/// The cluster of a collector: its first usable backend with a weight above 0.
pub(super) fn cluster(
    view: &View<'_>,
    config: &ProxyConfig,
    backends: &[SinkBackend],
    settings: Option<&ClusterSettings>,
    route_protocol: RouteProtocol,
) -> Option<ClusterKey> {
    let proxy = &config.proxy;
    let is_own = || {
        view.envoy_proxy(proxy)
            .is_some_and(|own| collectors(&own.spec).iter().any(|it| it.backends == backends))
    };
    let referrer = config.base.as_ref().filter(|base| is_exempt(view, base) && !is_own()).unwrap_or(proxy);
    let mut usable = backends.iter().filter(|backend| backend.weight > 0);
    let plain = usable
        .find_map(|backend| backends::resolve_as(view, referrer, &backend.into(), route_protocol).1.ok())?;
    Some(ClusterKey { variant: settings.map(|settings| service_settings::variant(proxy, settings)), ..plain })
}

/// The `backendSettings` of every collector.
pub(super) fn all_backend_settings(spec: &EnvoyProxySpec) -> impl Iterator<Item = &ClusterSettings> {
    collectors(spec).into_iter().filter_map(|collector| collector.settings)
}

/// Reports backends that are unusable or unused. They affect only telemetry.
pub(super) fn findings(view: &View<'_>, proxy: &ObjectKey, spec: &EnvoyProxySpec) -> Vec<Finding> {
    let effects = &view.engine().capabilities.envoy_proxy;
    let has_effect = |collector: &Collector<'_>| {
        matches!(effects.get(collector.field), Some(FieldEffect::Takes | FieldEffect::OfProcess))
    };
    collectors(spec)
        .into_iter()
        .filter(has_effect)
        .flat_map(|collector| collector_findings(view, proxy, &collector))
        .collect()
}

/// Reports headers that cannot be sent. Their values may be API keys, so they are not shown.
pub(super) fn header_findings(spec: &EnvoyProxySpec) -> Vec<Finding> {
    let can_be_sent = |header: &SinkHeader| {
        HeaderName::new(header.name.as_str())
            .is_some_and(|name| !name.is_hop_by_hop_or_framing() && name.as_str() != "host")
            && HeaderValue::new(header.value.as_bytes()).is_some()
    };
    let invalid = |Collector { path, headers, .. }| {
        let name = &headers.iter().find(|header| !can_be_sent(header))?.name;
        let message = format!("{path}: the header {name} is reserved, or its value has control characters");
        Some(Finding::new(&INVALID_ENVOY_PROXY_VALUE, path, message))
    };
    collectors(spec).into_iter().filter_map(invalid).collect()
}

fn collector_findings(view: &View<'_>, proxy: &ObjectKey, collector: &Collector<'_>) -> Vec<Finding> {
    let settings_path = collector.path.field("backendSettings");
    let mut found = collector
        .settings
        .map(|settings| backend_settings::findings(view, &settings_path, settings))
        .unwrap_or_default();
    let mut chosen = false;
    for (index, backend) in collector.backends.iter().enumerate() {
        let path = collector.path.field("backendRefs").index(index);
        let (_, resolved) = backends::resolve_as(view, proxy, &backend.into(), collector.route_protocol);
        if backend.fallback == Some(true) {
            let path = path.field("fallback");
            let message = format!(
                "{path} has no effect: the next backend is used only if a reference does not resolve"
            );
            found.push(Finding::new(&FIELD_NOT_SUPPORTED_YET, path, message));
        }
        match resolved {
            Err(error) => {
                let message = format!("{path}: {}", error.message);
                found.push(Finding::new(&TELEMETRY_BACKEND_UNUSABLE, path, message));
            }
            Ok(_) if chosen || backend.weight == 0 => {
                let message = format!("{path} has no effect: everything is sent to the first usable backend");
                found.push(Finding::new(&FIELD_NOT_SUPPORTED_YET, path, message));
            }
            Ok(_) => chosen = true,
        }
    }
    found
}

fn collectors(spec: &EnvoyProxySpec) -> Vec<Collector<'_>> {
    let Some(telemetry) = &spec.telemetry else { return Vec::new() };
    let path = FieldPath::of("spec").field("telemetry");
    let settings = telemetry.access_log.iter().flat_map(|log| log.settings.iter().enumerate());
    let log_collectors = settings.flat_map(|(index, setting)| {
        let path = path.fields("accessLog.settings").index(index).field("sinks");
        setting.sinks.iter().enumerate().flat_map(move |(index, sink)| {
            let path = path.index(index);
            let als = sink.als.as_ref().map(|als| Collector {
                field: "telemetry.accessLog.settings[].sinks[].als",
                path: path.field("als"),
                backends: &als.backend_refs,
                settings: als.backend_settings.as_ref(),
                headers: &[],
                route_protocol: RouteProtocol::Grpc,
            });
            let open_telemetry = sink.open_telemetry.as_ref().map(|sink| Collector {
                field: "telemetry.accessLog.settings[].sinks[].openTelemetry",
                path: path.field("openTelemetry"),
                backends: &sink.backend_refs,
                settings: sink.backend_settings.as_ref(),
                headers: &sink.headers,
                route_protocol: RouteProtocol::Grpc,
            });
            als.into_iter().chain(open_telemetry)
        })
    });
    let sinks = telemetry.metrics.iter().flat_map(|metrics| metrics.sinks.iter().enumerate());
    let metric_collectors = sinks.filter_map(|(index, sink)| {
        Some(Collector {
            field: "telemetry.metrics.sinks",
            path: path.fields("metrics.sinks").index(index).field("openTelemetry"),
            backends: &sink.open_telemetry.as_ref()?.backend_refs,
            settings: sink.open_telemetry.as_ref()?.backend_settings.as_ref(),
            headers: &sink.open_telemetry.as_ref()?.headers,
            route_protocol: RouteProtocol::Grpc,
        })
    });
    let trace_collectors = telemetry.tracing.iter().map(|tracing| Collector {
        field: "telemetry.tracing.provider",
        path: path.fields("tracing.provider"),
        backends: &tracing.provider.backend_refs,
        settings: tracing.provider.backend_settings.as_ref(),
        headers: tracing.provider.open_telemetry.as_ref().map_or(&[], |config| &config.headers),
        route_protocol: tracing_protocol(&tracing.provider.provider_type),
    });
    log_collectors.chain(metric_collectors).chain(trace_collectors).collect()
}

/// The protocol used to reach a trace collector.
pub(super) fn tracing_protocol(provider: &TracingProviderType) -> RouteProtocol {
    match provider {
        TracingProviderType::OpenTelemetry | TracingProviderType::Other(_) => RouteProtocol::Grpc,
        TracingProviderType::Zipkin | TracingProviderType::Datadog => RouteProtocol::Http,
    }
}
