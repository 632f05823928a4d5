//! The proxy options of an EnvoyProxy: filter order, metrics, tracing and request IDs.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::telemetry::RequestIdTracing;
use portcullis_model::{ListenerOptions, RequestIdUse, Statistics};

use super::process::ProcessConfig;
use super::settings::ProxyConfig;
use super::{filter_order, metric_sinks, metrics, tracing};
use crate::base::engine::{Capabilities, FieldEffect};
use crate::base::finding::Finding;
use crate::base::view::View;

/// The options for the proxies that serve a Gateway.
///
/// Some options (`FieldEffect::OfProcess`) affect a whole proxy process, because its listeners share filters and
/// metrics. If one process serves several Gateways, those options apply only if all the Gateways have the same settings.
pub(super) fn resolve(view: &View<'_>, gateway: &ObjectKey, config: &ProxyConfig) -> Arc<ListenerOptions> {
    let takes_effect = |field| match view.engine().capabilities.envoy_proxy.get(field) {
        Some(FieldEffect::Takes) => true,
        Some(FieldEffect::OfProcess) => view.get(&ProcessConfig).is_some(),
        _ => false,
    };
    let spec = &config.spec;
    let mut listener_options = ListenerOptions::default();
    // An `if` may set options from several fields of the EnvoyProxy. Those fields have the same `FieldEffect`, so it checks
    // just one of them.
    if takes_effect("filterOrder") {
        listener_options.filter_order = filter_order::resolve(spec);
    }
    if takes_effect("telemetry.metrics.enableGRPCStats") {
        listener_options.statistics = statistics(spec);
    }
    if takes_effect("telemetry.requestID") {
        listener_options.request_id = request_id(spec).unwrap_or_default();
    }
    if takes_effect("telemetry.metrics.sinks") {
        listener_options.exposition = metrics::exposition(spec);
        listener_options.metric_sinks = metric_sinks::resolve(view, config);
        listener_options.tracing = tracing::resolve(view, gateway, config);
    }
    Arc::new(listener_options)
}

fn statistics(spec: &EnvoyProxySpec) -> Statistics {
    let metrics = spec.telemetry.as_ref().and_then(|telemetry| telemetry.metrics.as_ref());
    let Some(metrics) = metrics else { return Statistics::default() };
    Statistics {
        hosts: metrics.enable_virtual_host_stats == Some(true),
        endpoints: metrics.enable_per_endpoint_stats == Some(true),
        sizes: metrics.enable_request_response_sizes_stats == Some(true),
        calls: metrics.enable_grpc_stats == Some(true),
        circuit_breakers: metrics.enable_circuit_breaker_remaining_stats == Some(true),
    }
}

/// How the request ID is used for tracing: whether the decision to trace is encoded in the ID (`packs`), and whether the ID
/// decides which requests are sampled (`samples`). `None` if the setting is absent or unknown.
///
/// See the API's documentation of `RequestIDSettings.tracing`.
fn request_id(spec: &EnvoyProxySpec) -> Option<RequestIdUse> {
    let configured = spec.telemetry.as_ref()?.request_id.as_ref()?;
    match configured.tracing.as_ref()? {
        RequestIdTracing::PackAndSample => Some(RequestIdUse { packs: true, samples: true }),
        RequestIdTracing::Pack => Some(RequestIdUse { packs: true, samples: false }),
        RequestIdTracing::Sample => Some(RequestIdUse { packs: false, samples: true }),
        RequestIdTracing::Disable => Some(RequestIdUse { packs: false, samples: false }),
        RequestIdTracing::Other(_) => None,
    }
}

/// Reports invalid options, and those without effect.
pub(super) fn findings(spec: &EnvoyProxySpec, engine: &Capabilities) -> Vec<Finding> {
    let mut findings = Vec::new();
    findings.extend(filter_order::finding(spec));
    findings.extend(metrics::findings(spec, engine));
    findings.extend(tracing::findings(spec, engine));
    findings
}
