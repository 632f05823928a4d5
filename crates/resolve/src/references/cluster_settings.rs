//! Converts Envoy Gateway's `ClusterSettings`, which BackendTrafficPolicy and every `backendSettings` share, to the
//! model's [`TrafficPolicy`].
//!
//! Source: the field documentation of `ClusterSettings`, and Envoy's defaults where that names none.

mod connections;
mod health_checks;
mod load_balancing;
mod overload;
mod retry;
pub(crate) mod service_settings;

use portcullis_api::FieldPath;
use portcullis_api::cluster_settings::ClusterSettings;
use portcullis_model::{TrafficPolicy, UpstreamConnectionOptions, UpstreamProtocol};

use crate::base::validator::Validator;

pub(crate) use connections::{http2, tcp_keepalive, tls_for};
pub(crate) use health_checks::{health_check_log, set_default_host};
pub(crate) use overload::admission_control;
pub(crate) use retry::{PolicyRetry, retry, service_retry};

/// Converts those of the settings at `path` that apply to a cluster.
///
/// The caller has to convert the settings that apply to single requests: `retry`, and the timeouts of requests. It also
/// has to call [`set_default_host`].
pub(crate) fn traffic_policy(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &ClusterSettings,
) -> TrafficPolicy {
    // All fields are named, so that a new one cannot be overlooked. `connections::options` reads `connection`,
    // `proxy_protocol` and `tcp_keepalive`. `retry` is left to the caller, and no engine supports `http3`.
    let ClusterSettings {
        circuit_breaker,
        connection: _,
        dns,
        health_check,
        http1,
        http2,
        http3: _,
        load_balancer,
        proxy_protocol: _,
        retry: _,
        tcp_keepalive: _,
        timeout,
    } = source;

    let connect_timeout = timeout.as_ref().and_then(|timeout| timeout.tcp.as_ref()?.connect_timeout);
    let mut policy = TrafficPolicy {
        connect_timeout: validator.period(&path.fields("timeout.tcp.connectTimeout"), connect_timeout),
        connection: connections::options(validator, path, source),
        http1: http1.as_ref().map(connections::http1),
        ..TrafficPolicy::default()
    };

    if let Some(load_balancer) = load_balancer {
        load_balancing::apply(validator, &path.field("loadBalancer"), load_balancer, &mut policy);
        let local = load_balancer.zone_aware.as_ref().and_then(|zones| zones.prefer_local.as_ref());
        policy.fails_on_panic = local.is_some_and(|local| local.fail_traffic_on_panic == Some(true));
    }
    if let Some(health_check) = health_check {
        health_checks::apply(validator, &path.field("healthCheck"), health_check, &mut policy);
    }
    if let Some(breaker) = circuit_breaker {
        policy.circuit_breaker =
            Some(overload::circuit_breaker(validator, &path.field("circuitBreaker"), breaker));
    }
    if let Some(http2) = http2 {
        policy.http2 = connections::http2(validator, &path.field("http2"), http2);
    }
    if let Some(dns) = dns {
        policy.dns = connections::dns(validator, &path.field("dns"), dns);
    }
    policy
}

/// The part of a policy that applies to a cluster with this protocol. UDP keeps only load balancing and DNS. TCP and TLS
/// keep the settings about connections and health too, but none about HTTP.
pub(crate) fn for_protocol(policy: &TrafficPolicy, protocol: UpstreamProtocol) -> TrafficPolicy {
    let balancing = || TrafficPolicy {
        load_balancer: policy.load_balancer.clone(),
        slow_start: policy.slow_start,
        zones: policy.zones.clone(),
        dns: policy.dns,
        ..TrafficPolicy::default()
    };
    match protocol {
        UpstreamProtocol::Http1 | UpstreamProtocol::Http2 => policy.clone(),
        UpstreamProtocol::Udp => balancing(),
        UpstreamProtocol::Tcp | UpstreamProtocol::Tls => TrafficPolicy {
            connect_timeout: policy.connect_timeout,
            health_check: policy.health_check.clone(),
            outlier_detection: policy.outlier_detection,
            panic_threshold: policy.panic_threshold,
            fails_on_panic: policy.fails_on_panic,
            circuit_breaker: policy.circuit_breaker,
            connection: UpstreamConnectionOptions {
                idle_timeout: None,
                max_duration: None,
                max_requests: None,
                ..policy.connection
            },
            ..balancing()
        },
    }
}

/// Narrows a percentage to `u8`. Schema validation has already checked its range, so the fallback is never used.
fn percent(value: u32) -> u8 {
    u8::try_from(value).unwrap_or(100)
}
