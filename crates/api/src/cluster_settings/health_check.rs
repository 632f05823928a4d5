//! Active health checks and outlier detection (passive health checks).

use std::sync::Arc;

use serde_json::json;

use crate::{
    cel::cluster_settings as rules,
    duration::Duration,
    hostname::PreciseHostname,
    port::PortNumber,
    schema::{object, open_enum},
};

object! {
    /// Active and passive health checks.
    #[derive(Eq)]
    pub struct HealthCheck {
        /// Active health checks.
        pub active: Option<ActiveHealthCheck>,
        /// Outlier detection.
        pub passive: Option<PassiveHealthCheck>,
        /// If fewer than this percentage of the endpoints are healthy, health is ignored and all endpoints are used.
        pub panic_threshold as "panicThreshold": Option<u32> [.range(0, 100)],
    }
}

object! {
    /// Active health checks.
    #[derive(Eq)]
    pub struct ActiveHealthCheck {
        /// The probe's protocol.
        pub check_type as "type": ProbeType,
        /// HTTP probe settings.
        pub http: Option<HttpProbe>,
        /// TCP probe settings.
        pub tcp: Option<TcpProbe>,
        /// gRPC probe settings.
        pub grpc: Option<GrpcProbe>,
        /// The time allowed for a response.
        pub timeout: Option<Duration> [.rules(&[&rules::PERIOD_ABOVE_ZERO])] = json!("1s"),
        /// The time between probes.
        pub interval: Option<Duration> [.rules(&[&rules::PERIOD_ABOVE_ZERO])] = json!("3s"),
        /// The maximum random delay before the first probe.
        pub initial_jitter as "initialJitter": Option<Duration>,
        /// The number of consecutive failures after which an endpoint is unhealthy.
        pub unhealthy_threshold as "unhealthyThreshold": Option<u32> [.min(1)] = json!(3),
        /// The number of consecutive successes after which an endpoint is healthy again.
        pub healthy_threshold as "healthyThreshold": Option<u32> [.min(1)] = json!(1),
        /// Whether each probe has a connection of its own.
        pub disable_connection_reuse as "disableConnectionReuse": Option<bool>,
        /// Overrides where probes are sent.
        pub overrides: Option<ProbeOverrides>,
        /// The health check event log.
        pub health_check_log as "healthCheckLog": Option<HealthCheckLog>,
    }
    rules rules::ACTIVE_HEALTH_CHECK
}

open_enum! {
    /// The protocol of a probe.
    pub enum ProbeType {
        /// An HTTP request.
        Http = "HTTP",
        /// A TCP connection.
        Tcp = "TCP",
        /// The gRPC health checking protocol.
        Grpc = "GRPC",
    }
}

object! {
    /// HTTP probe settings.
    #[derive(Eq)]
    pub struct HttpProbe {
        /// The request path.
        pub path: Arc<str> [.lengths(1, 1024)],
        /// The method; `GET` if absent.
        pub method: Option<Arc<str>> [.max_length(16)],
        /// The `Host` header.
        pub hostname: Option<PreciseHostname>,
        /// The HTTP version.
        pub protocol: Option<ProbeProtocol> = json!("Auto"),
        /// The statuses that count as healthy; 200 if absent.
        pub expected_statuses as "expectedStatuses": Vec<u16> [.range(100, 599).without_format()],
        /// The statuses that count towards `unhealthyThreshold`. Any other failing status marks the endpoint
        /// unhealthy immediately.
        pub retriable_statuses as "retriableStatuses": Vec<u16> [.range(100, 599).without_format()],
        /// The body to send.
        pub request_body as "requestBody": Option<Payload>,
        /// What the response body must contain.
        pub expected_response as "expectedResponse": Option<Payload>,
    }
    rules &[&rules::BODY_NEEDS_METHOD]
}

open_enum! {
    /// The HTTP version of a probe.
    pub enum ProbeProtocol {
        /// The version that ordinary requests to the backend use.
        Auto = "Auto",
        /// HTTP/1.1.
        Http1 = "HTTP1",
        /// HTTP/2.
        Http2 = "HTTP2",
    }
}

object! {
    /// TCP probe settings.
    #[derive(Eq)]
    pub struct TcpProbe {
        /// What to send.
        pub send: Option<Payload>,
        /// The expected response.
        pub receive: Option<Payload>,
    }
}

object! {
    /// gRPC probe settings.
    #[derive(Eq)]
    pub struct GrpcProbe {
        /// The service to check; the whole server if absent.
        pub service: Option<Arc<str>>,
        /// The `:authority` header.
        pub hostname: Option<PreciseHostname>,
    }
}

object! {
    /// Text or bytes.
    #[derive(Eq)]
    pub struct Payload {
        /// Which of the fields applies.
        pub payload_type as "type": PayloadType,
        /// Text.
        pub text: Option<Arc<str>>,
        /// Bytes, in Base64.
        pub binary: Option<Arc<str>> [.base64()],
    }
    rules rules::PAYLOAD
}

open_enum! {
    /// Text or bytes.
    pub enum PayloadType {
        /// Text.
        Text = "Text",
        /// Bytes.
        Binary = "Binary",
    }
}

object! {
    /// Overrides where probes are sent.
    #[derive(Eq)]
    pub struct ProbeOverrides {
        /// The port.
        pub port: Option<PortNumber>,
    }
}

object! {
    /// Outlier detection: ejects endpoints based on their responses.
    #[derive(Eq)]
    pub struct PassiveHealthCheck {
        /// Whether one endpoint may be ejected even beyond `maxEjectionPercent`.
        pub always_eject_one_endpoint as "alwaysEjectOneEndpoint": Option<bool> = json!(false),
        /// How long an endpoint is ejected, multiplied by the number of times that it has been ejected.
        pub base_ejection_time as "baseEjectionTime":
            Option<Duration> [.rules(&[&rules::PERIOD_ABOVE_ZERO])] = json!("30s"),
        /// The number of consecutive 5xx responses that cause an ejection.
        pub consecutive_5xx_errors as "consecutive5XxErrors": Option<i32> = json!(5),
        /// The number of consecutive 502, 503 or 504 responses that cause an ejection.
        pub consecutive_gateway_errors as "consecutiveGatewayErrors": Option<i32>,
        /// The number of consecutive local-origin failures, such as refused connections, that cause an ejection.
        pub consecutive_local_origin_failures as "consecutiveLocalOriginFailures": Option<i32> = json!(5),
        /// The percentage of failures that causes an ejection.
        pub failure_percentage_threshold as "failurePercentageThreshold": Option<u32> [.range(0, 100)],
        /// The interval between ejection sweeps.
        pub interval: Option<Duration> [.rules(&[&rules::PERIOD_ABOVE_ZERO])] = json!("3s"),
        /// The maximum percentage of endpoints that may be ejected at once.
        pub max_ejection_percent as "maxEjectionPercent": Option<u32> [.range(0, 100)] = json!(10),
        /// Whether local-origin failures are counted separately from error responses. Otherwise they count as 5xx.
        pub split_external_local_origin_errors as "splitExternalLocalOriginErrors":
            Option<bool> = json!(false),
    }
}

object! {
    /// The health check event log.
    #[derive(Eq)]
    pub struct HealthCheckLog {
        /// The events to log.
        pub matches: Vec<HealthEvent> [.max_items(4).unique_items().rules(&[&rules::FAILURE_AND_SUCCESS])],
        /// Where the events are written.
        pub sinks: Vec<HealthCheckLogSink> [.max_items(1)],
    }
}

open_enum! {
    /// The events of a health check log.
    pub enum HealthEvent {
        /// Every failed probe.
        Failure = "Failure",
        /// The first failed probe of a series.
        FailureSeriesStart = "FailureSeriesStart",
        /// Every successful probe.
        Success = "Success",
        /// An endpoint became healthy again.
        HealthyTransition = "HealthyTransition",
    }
}

object! {
    /// A sink for the health check log.
    #[derive(Eq)]
    pub struct HealthCheckLogSink {
        /// Which of the fields applies.
        pub sink_type as "type": HealthCheckLogSinkType,
        /// A file.
        pub file: Option<HealthCheckLogFile>,
    }
    rules rules::HEALTH_CHECK_LOG_SINK
}

open_enum! {
    /// The sink types of a health check log.
    pub enum HealthCheckLogSinkType {
        /// A file.
        File = "File",
    }
}

object! {
    /// The file that holds a health-check log.
    #[derive(Eq)]
    pub struct HealthCheckLogFile {
        /// The path of the file.
        pub path: Arc<str> [.min_length(1)],
    }
}
