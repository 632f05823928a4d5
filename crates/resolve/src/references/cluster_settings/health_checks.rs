//! Converts the settings for active health checks and outlier detection. Most of their defaults come from the CRD's schema,
//! and have been filled in before they get here.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use portcullis_api::FieldPath;
use portcullis_api::cluster_settings::health_check::{self as api, PayloadType, ProbeProtocol, ProbeType};
use portcullis_api::duration::Duration as ApiDuration;
use portcullis_api::port::PortNumber;
use portcullis_model::{
    HealthCheck, HealthCheckLog, HealthEvent, HttpProbe, OutlierDetection, Probe, ProbeVersion, TrafficPolicy,
};

use super::percent;
use crate::base::engine::Source;
use crate::base::validator::Validator;

const STANDARD_OUTPUT: &str = "/dev/stdout";
/// The methods that Envoy can send in a health check.
const METHODS: [&str; 8] = ["GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "TRACE", "PATCH"];

/// Converts the `healthCheck` at `path` into `policy`.
pub(super) fn apply(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::HealthCheck,
    policy: &mut TrafficPolicy,
) {
    policy.health_check = source
        .active
        .as_ref()
        .and_then(|source| active_health_check(validator, &path.field("active"), source));
    policy.outlier_detection =
        source.passive.as_ref().map(|source| outlier_detection(validator, &path.field("passive"), source));
    policy.panic_threshold = source.panic_threshold.map(percent);
}

/// Sets the Host header of HTTP health checks of endpoints that have no hostname.
pub(crate) fn set_default_host(policy: &mut TrafficPolicy, host: Arc<str>) {
    if let Some(HealthCheck { probe: Probe::Http(probe), .. }) = &mut policy.health_check {
        probe.default_host = host;
    }
}

/// Converts an active health check. `None` after reporting that its probe is missing or of an unknown type.
fn active_health_check(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::ActiveHealthCheck,
) -> Option<HealthCheck> {
    let probe = match &source.check_type {
        ProbeType::Http => {
            let path = path.field("http");
            let source = validator.required(&path, source.http.as_ref())?;
            Probe::Http(http_probe(validator, &path, source))
        }
        ProbeType::Tcp => {
            let send = source.tcp.as_ref().and_then(|tcp| tcp.send.as_ref());
            let receive = source.tcp.as_ref().and_then(|tcp| tcp.receive.as_ref());
            Probe::Tcp {
                send: payload(validator, &path.fields("tcp.send"), send),
                receive: payload(validator, &path.fields("tcp.receive"), receive),
            }
        }
        ProbeType::Grpc => Probe::Grpc {
            service: source.grpc.as_ref().and_then(|grpc| grpc.service.clone()).unwrap_or_default(),
            authority: source.grpc.as_ref().and_then(|grpc| Some(grpc.hostname.as_ref()?.as_str().into())),
        },
        ProbeType::Other(other) => return validator.unknown(&path.field("type"), other),
    };

    Some(HealthCheck {
        probe,
        interval: validator
            .interval(&path.field("interval"), source.interval)
            .unwrap_or(Duration::from_secs(3)),
        timeout: validator.period(&path.field("timeout"), source.timeout).unwrap_or(Duration::from_secs(1)),
        initial_jitter: source.initial_jitter.map(ApiDuration::get),
        healthy_threshold: source.healthy_threshold.unwrap_or(1),
        unhealthy_threshold: source.unhealthy_threshold.unwrap_or(3),
        port: source.overrides.as_ref().and_then(|overrides| overrides.port).map(PortNumber::get),
        closes_connections: source.disable_connection_reuse == Some(true),
        log: source
            .health_check_log
            .as_ref()
            .map(|log| policy_log(validator, &path.field("healthCheckLog"), log)),
    })
}

fn http_probe(validator: &mut Validator<'_>, path: &FieldPath, source: &api::HttpProbe) -> HttpProbe {
    let method = source.method.as_deref().unwrap_or("GET").to_ascii_uppercase();
    if !METHODS.contains(&method.as_str()) {
        validator.unknown::<()>(&path.field("method"), &method);
    }
    if !source.path.bytes().all(|byte| byte.is_ascii_graphic()) {
        validator
            .invalid::<()>(&path.field("path"), "spaces and characters beyond ASCII must be percent-encoded");
    }

    HttpProbe {
        host: source.hostname.as_ref().map(|hostname| hostname.as_str().into()),
        // Empty until the caller calls `set_default_host`.
        default_host: Arc::default(),
        method: method.into(),
        path: if source.path.starts_with('/') {
            Arc::clone(&source.path)
        } else {
            format!("/{}", source.path).into()
        },
        body: payload(validator, &path.field("requestBody"), source.request_body.as_ref()),
        expected_statuses: if source.expected_statuses.is_empty() {
            vec![200]
        } else {
            sorted_and_distinct(&source.expected_statuses)
        },
        retriable_statuses: sorted_and_distinct(&source.retriable_statuses),
        expected_body: payload(validator, &path.field("expectedResponse"), source.expected_response.as_ref()),
        version: match &source.protocol {
            None | Some(ProbeProtocol::Auto) => None,
            Some(ProbeProtocol::Http1) => Some(ProbeVersion::Http1),
            Some(ProbeProtocol::Http2) => Some(ProbeVersion::Http2),
            Some(ProbeProtocol::Other(other)) => validator.unknown(&path.field("protocol"), other),
        },
    }
}

fn sorted_and_distinct(statuses: &[u16]) -> Vec<u16> {
    let distinct: BTreeSet<u16> = statuses.iter().copied().collect();
    distinct.into_iter().collect()
}

/// The bytes of a payload. Empty if it is absent, or after reporting that it is invalid.
fn payload(validator: &mut Validator<'_>, path: &FieldPath, source: Option<&api::Payload>) -> Vec<u8> {
    let Some(source) = source else { return Vec::new() };
    let bytes = match &source.payload_type {
        PayloadType::Text => source.text.as_ref().map(|text| text.as_bytes().to_vec()),
        PayloadType::Binary => {
            match source.binary.as_ref().map(|text| BASE64_STANDARD.decode(text.as_bytes())) {
                None => None,
                Some(Ok(bytes)) => Some(bytes),
                Some(Err(error)) => validator.invalid(&path.field("binary"), error),
            }
        }
        PayloadType::Other(other) => validator.unknown(&path.field("type"), other),
    };
    bytes.unwrap_or_default()
}

/// The log of a policy's health check. In a cluster it can go only to standard output or error, because the owner of a
/// route must not make a shared proxy append to a file of their choice.
fn policy_log(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::HealthCheckLog,
) -> HealthCheckLog {
    let mut log = health_check_log(source);
    let has_only_streams = log.files.iter().all(|file| matches!(&**file, STANDARD_OUTPUT | "/dev/stderr"));
    if validator.view.engine().source != Source::Files && !has_only_streams {
        let reason = "in a cluster only the EnvoyProxy's telemetry.healthCheckLog may name a file, so events go to standard output";
        validator.ignored(&path.field("sinks"), reason);
        log.files = vec![STANDARD_OUTPUT.into()];
    }
    log
}

/// Converts a `healthCheckLog`. Without `matches` every result is logged, and without `sinks` it goes to standard output.
pub(crate) fn health_check_log(source: &api::HealthCheckLog) -> HealthCheckLog {
    let event = |event: &api::HealthEvent| match event {
        api::HealthEvent::Failure => Some(HealthEvent::Failure),
        api::HealthEvent::FailureSeriesStart => Some(HealthEvent::FailureSeriesStart),
        api::HealthEvent::Success => Some(HealthEvent::Success),
        api::HealthEvent::HealthyTransition => Some(HealthEvent::HealthyTransition),
        api::HealthEvent::Other(_) => None,
    };
    let events: Vec<HealthEvent> = source.matches.iter().filter_map(event).collect();
    let files: Vec<Arc<str>> =
        source.sinks.iter().filter_map(|sink| Some(Arc::clone(&sink.file.as_ref()?.path))).collect();
    HealthCheckLog {
        events: if events.is_empty() { vec![HealthEvent::Failure, HealthEvent::Success] } else { events },
        files: if files.is_empty() { vec![STANDARD_OUTPUT.into()] } else { files },
    }
}

/// Converts a passive health check, which is Envoy Gateway's name for outlier detection.
fn outlier_detection(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::PassiveHealthCheck,
) -> OutlierDetection {
    const DEFAULT_FAILURES: u32 = 5;
    let local_path = path.field("consecutiveLocalOriginFailures");
    let local_failures =
        validator.count(&local_path, source.consecutive_local_origin_failures).unwrap_or(DEFAULT_FAILURES);
    let splits_errors = source.split_external_local_origin_errors == Some(true);

    // The CRD's default is filled in even if the user has not set the field. So warn only of a different value.
    if !splits_errors && local_failures != DEFAULT_FAILURES {
        validator.ignored(&local_path, "it needs splitExternalLocalOriginErrors");
    }

    OutlierDetection {
        interval: validator
            .interval(&path.field("interval"), source.interval)
            .unwrap_or(Duration::from_secs(3)),
        base_ejection_time: validator
            .period(&path.field("baseEjectionTime"), source.base_ejection_time)
            .unwrap_or(Duration::from_secs(30)),
        max_ejection_percent: source.max_ejection_percent.map_or(10, percent),
        always_eject_one: source.always_eject_one_endpoint == Some(true),
        consecutive_5xx: validator
            .count(&path.field("consecutive5XxErrors"), source.consecutive_5xx_errors)
            .unwrap_or(DEFAULT_FAILURES),
        consecutive_gateway_errors: validator
            .count(&path.field("consecutiveGatewayErrors"), source.consecutive_gateway_errors)
            .unwrap_or(0),
        consecutive_local_failures: splits_errors.then_some(local_failures),
        failure_percentage: source.failure_percentage_threshold.map(percent),
    }
}
