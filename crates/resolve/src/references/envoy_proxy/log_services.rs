//! Access log sinks that are remote services: OpenTelemetry collectors, and Envoy's gRPC access log service (ALS).

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::telemetry::access_log::{
    AccessLogSetting, AlsHeaders, AlsSink, AlsType, Format, FormatType, OpenTelemetryLog,
};
use portcullis_model::{FormatString, HeaderName, LogFormat, LogService, LogServiceKind};

use super::settings::ProxyConfig;
use super::{collectors, tracing};
use crate::base::causes::INVALID_ENVOY_PROXY_VALUE;
use crate::base::engine::FieldEffect;
use crate::base::finding::Finding;
use crate::base::route_kinds::RouteProtocol;
use crate::base::view::View;

/// The field for sinks that use Envoy's access log service protocol.
const ALS_FIELD: &str = "telemetry.accessLog.settings[].sinks[].als";

/// The usable service sinks of an access log.
pub(super) fn resolve(view: &View<'_>, config: &ProxyConfig, setting: &AccessLogSetting) -> Vec<LogService> {
    let supports_als = view.engine().capabilities.envoy_proxy.get(ALS_FIELD) == Some(&FieldEffect::Takes);

    let mut services = Vec::new();
    for sink in &setting.sinks {
        if supports_als && let Some(als_sink) = &sink.als {
            services.extend(als(view, config, als_sink));
        }
        if let Some(otel_sink) = &sink.open_telemetry {
            services.extend(open_telemetry(view, config, otel_sink, setting.format.as_ref()));
        }
    }
    services
}

/// Reports invalid names among the headers and trailers that ALS sinks log.
pub(super) fn findings(setting: &AccessLogSetting, base_path: &FieldPath) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (index, sink) in setting.sinks.iter().enumerate() {
        let Some(headers) = sink.als.as_ref().and_then(|als| als.http.as_ref()) else { continue };
        let path = base_path.field("sinks").index(index).fields("als.http");

        let AlsHeaders { request_headers, response_headers, response_trailers } = headers;
        for name in request_headers.iter().chain(response_headers).chain(response_trailers) {
            if HeaderName::new(name).is_none() {
                let message = format!("{path}: {name:?} is not a valid header name");
                findings.push(Finding::new(&INVALID_ENVOY_PROXY_VALUE, path.clone(), message));
            }
        }
    }
    findings
}

/// Converts an ALS sink. Returns `None` if its type is unknown or it has no usable backend.
fn als(view: &View<'_>, config: &ProxyConfig, sink: &AlsSink) -> Option<LogService> {
    let header_names = |list: &[Arc<str>]| list.iter().filter_map(|name| HeaderName::new(name)).collect();
    let http = sink.http.as_ref();
    let kind = match &sink.als_type {
        AlsType::Http => LogServiceKind::Requests {
            request_headers: http.map_or_default(|http| header_names(&http.request_headers)),
            response_headers: http.map_or_default(|http| header_names(&http.response_headers)),
            response_trailers: http.map_or_default(|http| header_names(&http.response_trailers)),
        },
        AlsType::Tcp => LogServiceKind::Connections,
        AlsType::Other(_) => return None,
    };

    let cluster = collectors::cluster(
        view,
        config,
        &sink.backend_refs,
        sink.backend_settings.as_ref(),
        RouteProtocol::Grpc,
    )?;
    Some(LogService { cluster, name: sink.log_name.clone().unwrap_or_else(|| default_name(config)), kind })
}

/// The default name of a log, which is the EnvoyProxy's `namespace/name`.
fn default_name(config: &ProxyConfig) -> Arc<str> {
    format!("{}/{}", config.proxy.namespace, config.proxy.name).into()
}

/// Converts an OpenTelemetry sink. Returns `None` if the format is invalid or the sink has no usable backend.
fn open_telemetry(
    view: &View<'_>,
    config: &ProxyConfig,
    sink: &OpenTelemetryLog,
    format: Option<&Format>,
) -> Option<LogService> {
    // `resources` is the deprecated name of `resourceAttributes`.
    let resource =
        if sink.resource_attributes.is_empty() { &sink.resources } else { &sink.resource_attributes };
    let (body, attributes) = body_and_attributes(format)?;
    let kind = LogServiceKind::OpenTelemetry {
        headers: tracing::headers(&sink.headers),
        resource: resource.clone(),
        body,
        attributes,
    };

    let cluster = collectors::cluster(
        view,
        config,
        &sink.backend_refs,
        sink.backend_settings.as_ref(),
        RouteProtocol::Grpc,
    )?;
    Some(LogService { cluster, name: default_name(config), kind })
}

/// A record's body, and its attributes.
type BodyAndAttributes = (Option<FormatString>, BTreeMap<Arc<str>, FormatString>);

/// Converts the format for OpenTelemetry records. Returns `None` if a format string is invalid.
///
/// The text format gives a record's body and the JSON format its attributes. A format without a type gives both, as the
/// API's documentation of `ProxyAccessLogFormat.type` says.
fn body_and_attributes(format: Option<&Format>) -> Option<BodyAndAttributes> {
    let Some(format) = format else {
        let LogFormat::Json(fields) = LogFormat::standard() else { return None };
        return Some((None, fields));
    };

    let mut body = None;
    if format.format_type != Some(FormatType::Json)
        && let Some(text) = &format.text
    {
        body = Some(FormatString::new(text).ok()?);
    }

    let mut attributes = BTreeMap::new();
    if format.format_type != Some(FormatType::Text) {
        for (key, value) in &format.json {
            attributes.insert(Arc::clone(key), FormatString::new(value).ok()?);
        }
    }
    Some((body, attributes))
}
