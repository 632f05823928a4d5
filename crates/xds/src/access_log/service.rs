//! Services that access logs are sent to.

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

/// The logger for a service. `None` if the service does not receive this kind of entry.
pub(super) fn logger(
    service: &LogService,
    entry_kind: EntryKind,
    listener: &Listener,
    upstreams: &UpstreamRecorder<'_>,
) -> Option<(&'static str, Any)> {
    let common = || CommonGrpcAccessLogConfig {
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
                common_config: Some(common()),
                additional_request_headers_to_log: names(request_headers),
                additional_response_headers_to_log: names(response_headers),
                additional_response_trailers_to_log: names(response_trailers),
            };
            Some(("envoy.access_loggers.http_grpc", any(&config)))
        }
        (LogServiceKind::Connections, EntryKind::Connections) => {
            let config = TcpGrpcAccessLogConfig { common_config: Some(common()) };
            Some(("envoy.access_loggers.tcp_grpc", any(&config)))
        }
        (LogServiceKind::Requests { .. } | LogServiceKind::Connections, _) => None,
        (LogServiceKind::OpenTelemetry { headers, resource, body, attributes }, _) => {
            let config = OpenTelemetryAccessLogConfig {
                log_name: service.name.to_string(),
                grpc_service: Some(grpc(&service.cluster, headers, listener, upstreams)),
                resource_attributes: key_value_list(resource),
                body: body.as_ref().map(|body| value(&redacting_log(body))),
                attributes: key_value_list(
                    &attributes.iter().map(|(key, one)| (key, redacting_log(one))).collect(),
                ),
                ..OpenTelemetryAccessLogConfig::default()
            };
            Some(("envoy.access_loggers.open_telemetry", any(&config)))
        }
    }
}

fn names(names: &[HeaderName]) -> Vec<String> {
    names.iter().map(|name| name.as_str().to_owned()).collect()
}

fn key_value_list<K: Display, V: Display>(values: &BTreeMap<K, V>) -> Option<KeyValueList> {
    let value = |(key, one): (&K, &V)| KeyValue {
        key: key.to_string(),
        value: Some(value(&one.to_string())),
        ..KeyValue::default()
    };
    (!values.is_empty()).then(|| KeyValueList { values: values.iter().map(value).collect() })
}

fn value(text: &str) -> AnyValue {
    AnyValue { value: Some(any_value::Value::StringValue(text.to_owned())) }
}
