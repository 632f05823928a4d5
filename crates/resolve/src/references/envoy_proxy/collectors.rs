//! Resolves the *collectors* of an EnvoyProxy: the backends that receive its access logs, metrics and traces.

use portcullis_api::cluster_settings::ClusterSettings;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::telemetry::access_log::Sink;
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

/// A place in an EnvoyProxy that names a receiver of logs, metrics or traces, and says how to reach it.
struct Collector<'s> {
    /// The key of this field in the engine's table of supported EnvoyProxy fields (`Capabilities::envoy_proxy`).
    field: &'static str,
    path: FieldPath,
    backends: &'s [SinkBackend],
    settings: Option<&'s ClusterSettings>,
    headers: &'s [SinkHeader],
    route_protocol: RouteProtocol,
}

/// Returns the cluster of a collector, which is its first usable backend with a weight above 0.
pub(super) fn cluster(
    view: &View<'_>,
    config: &ProxyConfig,
    backends: &[SinkBackend],
    settings: Option<&ClusterSettings>,
    route_protocol: RouteProtocol,
) -> Option<ClusterKey> {
    let referrer = referrer(view, config, backends);
    let plain = backends.iter().filter(|backend| backend.weight > 0).find_map(|backend| {
        let (_, resolved) = backends::resolve_as(view, referrer, &backend.into(), route_protocol);
        resolved.ok()
    })?;

    let variant = settings.map(|settings| service_settings::variant(&config.proxy, settings));
    Some(ClusterKey { variant, ..plain })
}

/// The EnvoyProxy that counts as referring to `backends`, for the check of ReferenceGrants.
///
/// A Gateway's EnvoyProxy may be merged over a *base*: the EnvoyProxy of its class. The base may be exempt from
/// ReferenceGrants. Backends that are inherited from the base keep that exemption. Backends that the Gateway's
/// EnvoyProxy names itself must not gain it.
fn referrer<'c>(view: &View<'_>, config: &'c ProxyConfig, backends: &[SinkBackend]) -> &'c ObjectKey {
    match &config.base {
        Some(base) if is_exempt(view, base) && !names_backends(view, &config.proxy, backends) => base,
        _ => &config.proxy,
    }
}

/// Whether the EnvoyProxy itself, before any merge, has a collector with exactly these backends.
fn names_backends(view: &View<'_>, proxy: &ObjectKey, backends: &[SinkBackend]) -> bool {
    let Some(proxy) = view.envoy_proxy(proxy) else { return false };
    collectors(&proxy.spec).iter().any(|collector| collector.backends == backends)
}

/// The `backendSettings` of every collector.
pub(super) fn all_backend_settings(spec: &EnvoyProxySpec) -> impl Iterator<Item = &ClusterSettings> {
    collectors(spec).into_iter().filter_map(|collector| collector.settings)
}

/// Warns of the collectors' backends that are unusable or unused. Collectors that the engine does not support are skipped.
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
    let mut findings = Vec::new();
    for Collector { path, headers, .. } in collectors(spec) {
        let Some(header) = headers.iter().find(|header| !can_be_sent(header)) else { continue };
        let name = &header.name;
        let message = format!("{path}: the header {name} is reserved, or its value has control characters");
        findings.push(Finding::new(&INVALID_ENVOY_PROXY_VALUE, path, message));
    }
    findings
}

fn can_be_sent(header: &SinkHeader) -> bool {
    let Some(name) = HeaderName::new(header.name.as_str()) else { return false };
    let is_reserved = name.is_hop_by_hop_or_framing() || name.as_str() == "host";
    !is_reserved && HeaderValue::new(header.value.as_bytes()).is_some()
}

/// Reports a collector's settings and backends that are unusable or have no effect.
fn collector_findings(view: &View<'_>, proxy: &ObjectKey, collector: &Collector<'_>) -> Vec<Finding> {
    let settings_path = collector.path.field("backendSettings");
    let mut findings = match collector.settings {
        Some(settings) => backend_settings::findings(view, &settings_path, settings),
        None => Vec::new(),
    };

    let mut has_chosen_backend = false;
    for (index, backend) in collector.backends.iter().enumerate() {
        let path = collector.path.field("backendRefs").index(index);
        let (_, resolved) = backends::resolve_as(view, proxy, &backend.into(), collector.route_protocol);
        if backend.fallback == Some(true) {
            let path = path.field("fallback");
            let message = format!(
                "{path} has no effect: the next backend is used only if a reference does not resolve"
            );
            findings.push(Finding::new(&FIELD_NOT_SUPPORTED_YET, path, message));
        }
        match resolved {
            Err(error) => {
                let message = format!("{path}: {}", error.message);
                findings.push(Finding::new(&TELEMETRY_BACKEND_UNUSABLE, path, message));
            }
            Ok(_) if has_chosen_backend || backend.weight == 0 => {
                let message = format!("{path} has no effect: everything is sent to the first usable backend");
                findings.push(Finding::new(&FIELD_NOT_SUPPORTED_YET, path, message));
            }
            Ok(_) => has_chosen_backend = true,
        }
    }
    findings
}

/// Lists every collector of an EnvoyProxy: those for access logs, then those for metrics, then the one for traces.
fn collectors(spec: &EnvoyProxySpec) -> Vec<Collector<'_>> {
    let Some(telemetry) = &spec.telemetry else { return Vec::new() };
    let path = FieldPath::of("spec").field("telemetry");
    let mut collectors = Vec::new();

    if let Some(access_log) = &telemetry.access_log {
        for (index, setting) in access_log.settings.iter().enumerate() {
            let sinks_path = path.fields("accessLog.settings").index(index).field("sinks");
            add_log_collectors(&mut collectors, &sinks_path, &setting.sinks);
        }
    }

    if let Some(metrics) = &telemetry.metrics {
        for (index, sink) in metrics.sinks.iter().enumerate() {
            let Some(open_telemetry) = &sink.open_telemetry else { continue };
            collectors.push(Collector {
                field: "telemetry.metrics.sinks",
                path: path.fields("metrics.sinks").index(index).field("openTelemetry"),
                backends: &open_telemetry.backend_refs,
                settings: open_telemetry.backend_settings.as_ref(),
                headers: &open_telemetry.headers,
                route_protocol: RouteProtocol::Grpc,
            });
        }
    }

    if let Some(tracing) = &telemetry.tracing {
        collectors.push(Collector {
            field: "telemetry.tracing.provider",
            path: path.fields("tracing.provider"),
            backends: &tracing.provider.backend_refs,
            settings: tracing.provider.backend_settings.as_ref(),
            headers: tracing.provider.open_telemetry.as_ref().map_or(&[], |config| &config.headers),
            route_protocol: tracing_protocol(&tracing.provider.provider_type),
        });
    }
    collectors
}

/// Adds the collectors among the sinks of one access log.
fn add_log_collectors<'s>(collectors: &mut Vec<Collector<'s>>, sinks_path: &FieldPath, sinks: &'s [Sink]) {
    for (index, sink) in sinks.iter().enumerate() {
        let path = sinks_path.index(index);
        if let Some(als) = &sink.als {
            collectors.push(Collector {
                field: "telemetry.accessLog.settings[].sinks[].als",
                path: path.field("als"),
                backends: &als.backend_refs,
                settings: als.backend_settings.as_ref(),
                headers: &[],
                route_protocol: RouteProtocol::Grpc,
            });
        }
        if let Some(open_telemetry) = &sink.open_telemetry {
            collectors.push(Collector {
                field: "telemetry.accessLog.settings[].sinks[].openTelemetry",
                path: path.field("openTelemetry"),
                backends: &open_telemetry.backend_refs,
                settings: open_telemetry.backend_settings.as_ref(),
                headers: &open_telemetry.headers,
                route_protocol: RouteProtocol::Grpc,
            });
        }
    }
}

/// The protocol used to reach a trace collector.
pub(super) fn tracing_protocol(provider: &TracingProviderType) -> RouteProtocol {
    match provider {
        TracingProviderType::OpenTelemetry | TracingProviderType::Other(_) => RouteProtocol::Grpc,
        TracingProviderType::Zipkin | TracingProviderType::Datadog => RouteProtocol::Http,
    }
}
