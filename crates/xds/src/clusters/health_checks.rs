//! Active health checks.

use envoy_types::pb::envoy::config::core::v3::health_check::{
    GrpcHealthCheck, HealthChecker, HttpHealthCheck, Payload, TcpHealthCheck, TlsOptions, payload,
};
use envoy_types::pb::envoy::config::core::v3::{HealthCheck as EnvoyHealthCheck, RequestMethod};
use envoy_types::pb::envoy::extensions::health_check::event_sinks::file::v3::HealthCheckEventFileSink;
use envoy_types::pb::envoy::r#type::v3::{CodecClientType, Int64Range};
use envoy_types::pb::google::protobuf::{StringValue, UInt64Value};
use portcullis_model::{Cluster, HealthCheck, HealthEvent, HttpProbe, Probe, ProbeVersion, UpstreamProtocol};
use prost::Message;

use crate::routes::header_with_operators;
use crate::values::{boolean, duration, extension, hex, number, positive_duration};

/// How much of a response is searched for the expected body, in bytes.
const SEARCHED_BODY_BYTES: u64 = 64 * 1024;

/// The health check of a cluster's endpoints.
pub(super) fn health_check(check: &HealthCheck, cluster: &Cluster) -> EnvoyHealthCheck {
    let (checker, alpn) = checker_and_alpn(&check.probe, cluster);

    // A check speaks one fixed HTTP version. So it offers only that version by ALPN, or the endpoint might select another.
    let tls_options = match alpn {
        Some(protocol) if cluster.tls.is_some() => {
            Some(TlsOptions { alpn_protocols: vec![protocol.to_owned()] })
        }
        _ => None,
    };

    let mut event_sinks = Vec::new();
    if let Some(log) = &check.log {
        for path in &log.files {
            let config = HealthCheckEventFileSink { event_log_path: path.to_string() };
            event_sinks.push(extension("envoy.health_check.event_sinks.file", &config));
        }
    }
    let is_logged = |event| check.log.as_ref().is_some_and(|log| log.events.contains(&event));
    EnvoyHealthCheck {
        timeout: Some(positive_duration(check.timeout)),
        interval: Some(positive_duration(check.interval)),
        // By default, Envoy checks a cluster only once a minute until the cluster has had a request.
        no_traffic_interval: Some(positive_duration(check.interval)),
        initial_jitter: check.initial_jitter.map(duration),
        healthy_threshold: Some(number(check.healthy_threshold)),
        unhealthy_threshold: Some(number(check.unhealthy_threshold)),
        reuse_connection: check.closes_connections.then(|| boolean(false)),
        event_logger: event_sinks,
        always_log_health_check_failures: is_logged(HealthEvent::Failure),
        always_log_health_check_success: is_logged(HealthEvent::Success),
        tls_options,
        health_checker: Some(checker),
        ..EnvoyHealthCheck::default()
    }
}

/// Envoy's checker for a probe, and the ALPN protocol that it speaks. A TCP check has none.
fn checker_and_alpn(probe: &Probe, cluster: &Cluster) -> (HealthChecker, Option<&'static str>) {
    match probe {
        Probe::Http(probe) => {
            let is_http2 = match probe.version {
                Some(version) => version == ProbeVersion::Http2,
                None => cluster.key.protocol == UpstreamProtocol::Http2,
            };
            let alpn = if is_http2 { "h2" } else { "http/1.1" };
            (HealthChecker::HttpHealthCheck(http_check(probe, is_http2)), Some(alpn))
        }
        Probe::Tcp { send, receive } => {
            let tcp_check = TcpHealthCheck {
                send: payload_of(send),
                receive: payload_of(receive).into_iter().collect(),
                proxy_protocol_config: None,
            };
            (HealthChecker::TcpHealthCheck(tcp_check), None)
        }
        Probe::Grpc { service, authority } => {
            (grpc_checker(service, authority.as_deref(), cluster), Some("h2"))
        }
    }
}

/// Each status as a half-open range that contains only that status.
fn status_ranges(statuses: &[u16]) -> Vec<Int64Range> {
    statuses.iter().map(|&status| Int64Range { start: status.into(), end: i64::from(status) + 1 }).collect()
}

fn http_check(probe: &HttpProbe, is_http2: bool) -> HttpHealthCheck {
    HttpHealthCheck {
        // If the load assignment gives an endpoint a hostname for health checks, Envoy uses that instead.
        host: probe.host.as_ref().unwrap_or(&probe.default_host).to_string(),
        method: RequestMethod::from_str_name(&probe.method).unwrap_or(RequestMethod::Get).into(),
        path: probe.path.to_string(),
        send: payload_of(&probe.body),
        receive: payload_of(&probe.expected_body).into_iter().collect(),
        response_buffer_size: Some(UInt64Value { value: SEARCHED_BODY_BYTES }),
        expected_statuses: status_ranges(&probe.expected_statuses),
        retriable_statuses: status_ranges(&probe.retriable_statuses),
        codec_client_type: if is_http2 { CodecClientType::Http2 } else { CodecClientType::Http1 }.into(),
        ..HttpHealthCheck::default()
    }
}

/// The checker for the gRPC health protocol. Envoy allows its gRPC checker only on an HTTP/2 cluster. For any other
/// cluster, this builds an HTTP checker that makes the same gRPC call over HTTP/2.
fn grpc_checker(service: &str, authority: Option<&str>, cluster: &Cluster) -> HealthChecker {
    /// A `HealthCheckResponse` with the status SERVING.
    const SERVING: &[u8] = &[0x08, 0x01];

    // Envoy's default authority is the cluster's name, and our cluster names are not valid authorities.
    let backend = &cluster.key.endpoints.origin;
    let authority =
        authority.map_or_else(|| format!("{}.{}", backend.name, backend.namespace), str::to_owned);

    if cluster.key.protocol == UpstreamProtocol::Http2 {
        let service_name = service.to_owned();
        return HealthChecker::GrpcHealthCheck(GrpcHealthCheck {
            service_name,
            authority,
            initial_metadata: Vec::new(),
        });
    }

    // A `HealthCheckRequest` encodes like a `StringValue`: both have one string, as field 1.
    let request = StringValue { value: service.to_owned() }.encode_to_vec();
    let headers = [("content-type", "application/grpc"), ("te", "trailers")];
    HealthChecker::HttpHealthCheck(HttpHealthCheck {
        host: authority,
        method: RequestMethod::Post.into(),
        path: "/grpc.health.v1.Health/Check".to_owned(),
        request_headers_to_add: headers.map(|(name, value)| header_with_operators(name, value)).into(),
        send: payload_of(&grpc_frame(&request)),
        receive: payload_of(&grpc_frame(SERVING)).into_iter().collect(),
        codec_client_type: CodecClientType::Http2.into(),
        ..HttpHealthCheck::default()
    })
}

/// An uncompressed, length-prefixed gRPC message.
fn grpc_frame(message: &[u8]) -> Vec<u8> {
    let is_compressed = [0];
    let length = u32::try_from(message.len()).unwrap_or(u32::MAX).to_be_bytes();
    [&is_compressed[..], &length, message].concat()
}

/// The payload that a check sends or expects. `None` if there are no bytes. It uses the hex form of `Payload`, because
/// Envoy's TCP check does not send the `binary` form.
fn payload_of(bytes: &[u8]) -> Option<Payload> {
    if bytes.is_empty() {
        return None;
    }
    Some(Payload { payload: Some(payload::Payload::Text(hex(bytes))) })
}
