//! Envoy's loggers for access logs that are sent to a service: Envoy's gRPC access log service, or an OpenTelemetry
//! collector. Formats pass through `redacting_log`, which changes them so that they log no credentials.

use std::collections::BTreeMap;
use std::fmt::Display;

use envoy_types::pb::envoy::extensions::access_loggers::grpc::v3::{
    CommonGrpcAccessLogConfig, HttpGrpcAccessLogConfig, TcpGrpcAccessLogConfig,
};
use envoy_types::pb::envoy::extensions::access_loggers::open_telemetry::v3::OpenTelemetryAccessLogConfig;
use envoy_types::pb::google::protobuf::Any;
use envoy_types::pb::opentelemetry::proto::common::v1::{AnyValue, KeyValue, KeyValueList, any_value};
use portcullis_model::{HeaderName, Listener, LogService, LogServiceKind};

use super::EntryKind;
use crate::filters::credential::redacting_log;
use crate::routes::UpstreamRecorder;
use crate::telemetry::grpc;
use crate::values::any;

/// The name and configuration of the Envoy logger for a service. `None` if the service does not receive this kind of
/// entry.
pub(super) fn logger(
    service: &LogService,
    entry_kind: EntryKind,
    listener: &Listener,
    upstreams: &UpstreamRecorder<'_>,
) -> Option<(&'static str, Any)> {
    let common_config = || CommonGrpcAccessLogConfig {
        log_name: service.name.to_string(),
        grpc_service: Some(grpc(&service.cluster, &[], listener, upstreams)),
        transport_api_version: 2, // V3
        ..CommonGrpcAccessLogConfig::default()
    };

    match (&service.kind, entry_kind) {
        (
            LogServiceKind::Requests { request_headers, response_headers, response_trailers },
            EntryKind::Requests,
        ) => {
            let config = HttpGrpcAccessLogConfig {
                common_config: Some(common_config()),
                additional_request_headers_to_log: header_names(request_headers),
                additional_response_headers_to_log: header_names(response_headers),
                additional_response_trailers_to_log: header_names(response_trailers),
            };
            Some(("envoy.access_loggers.http_grpc", any(&config)))
        }
        (LogServiceKind::Connections, EntryKind::Connections) => {
            let config = TcpGrpcAccessLogConfig { common_config: Some(common_config()) };
            Some(("envoy.access_loggers.tcp_grpc", any(&config)))
        }
        (LogServiceKind::Requests { .. } | LogServiceKind::Connections, _) => None,
        (LogServiceKind::OpenTelemetry { headers, resource, body, attributes }, _) => {
            let redacted_attributes =
                attributes.iter().map(|(key, format)| (key, redacting_log(format))).collect();
            let config = OpenTelemetryAccessLogConfig {
                log_name: service.name.to_string(),
                grpc_service: Some(grpc(&service.cluster, headers, listener, upstreams)),
                resource_attributes: key_value_list(resource),
                body: body.as_ref().map(|body| string_value(&redacting_log(body))),
                attributes: key_value_list(&redacted_attributes),
                ..OpenTelemetryAccessLogConfig::default()
            };
            Some(("envoy.access_loggers.open_telemetry", any(&config)))
        }
    }
}

fn header_names(names: &[HeaderName]) -> Vec<String> {
    names.iter().map(|name| name.as_str().to_owned()).collect()
}

/// A map as OpenTelemetry attributes with string values. `None` if it is empty.
fn key_value_list<K: Display, V: Display>(map: &BTreeMap<K, V>) -> Option<KeyValueList> {
    if map.is_empty() {
        return None;
    }
    let attributes = map.iter().map(|(key, value)| KeyValue {
        key: key.to_string(),
        value: Some(string_value(&value.to_string())),
        ..KeyValue::default()
    });
    Some(KeyValueList { values: attributes.collect() })
}

fn string_value(text: &str) -> AnyValue {
    AnyValue { value: Some(any_value::Value::StringValue(text.to_owned())) }
}
