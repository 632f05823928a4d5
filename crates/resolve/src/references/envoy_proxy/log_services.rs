//! Access log sinks that are remote services: OpenTelemetry and Envoy's ALS.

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
    let has_als = view.engine().capabilities.envoy_proxy.get(ALS_FIELD) == Some(&FieldEffect::Takes);
    let sinks = setting.sinks.iter();
    let services = sinks.flat_map(|sink| {
        let als = sink.als.as_ref().filter(|_| has_als).and_then(|sink| als(view, config, sink));
        let format = setting.format.as_ref();
        let otel = sink.open_telemetry.as_ref().and_then(|sink| open_telemetry(view, config, sink, format));
        als.into_iter().chain(otel)
    });
    services.collect()
}

/// Reports invalid header names.
pub(super) fn findings(setting: &AccessLogSetting, base_path: &FieldPath) -> Vec<Finding> {
    let sinks = setting.sinks.iter().enumerate();
    let headers = sinks.filter_map(|(index, sink)| Some((index, sink.als.as_ref()?.http.as_ref()?)));
    let invalid = headers.flat_map(|(index, headers)| {
        let path = base_path.field("sinks").index(index).fields("als.http");
        let AlsHeaders { request_headers, response_headers, response_trailers } = headers;
        let all = request_headers.iter().chain(response_headers).chain(response_trailers);
        all.filter(|name| HeaderName::new(name).is_none()).map(move |name| {
            let message = format!("{path}: {name:?} is not a valid header name");
            Finding::new(&INVALID_ENVOY_PROXY_VALUE, path.clone(), message)
        })
    });
    invalid.collect()
}

fn als(view: &View<'_>, config: &ProxyConfig, sink: &AlsSink) -> Option<LogService> {
    let names = |list: &[Arc<str>]| list.iter().filter_map(|name| HeaderName::new(name)).collect();
    let http = sink.http.as_ref();
    let kind = match &sink.als_type {
        AlsType::Http => LogServiceKind::Requests {
            request_headers: http.map(|http| names(&http.request_headers)).unwrap_or_default(),
            response_headers: http.map(|http| names(&http.response_headers)).unwrap_or_default(),
            response_trailers: http.map(|http| names(&http.response_trailers)).unwrap_or_default(),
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

/// The default log name: that of the EnvoyProxy.
fn default_name(config: &ProxyConfig) -> Arc<str> {
    format!("{}/{}", config.proxy.namespace, config.proxy.name).into()
}

fn open_telemetry(
    view: &View<'_>,
    config: &ProxyConfig,
    sink: &OpenTelemetryLog,
    format: Option<&Format>,
) -> Option<LogService> {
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

/// The text format gives a record's body and the JSON format its attributes. A format without a type gives both.
///
/// Source: `ProxyAccessLogFormat.type` field documentation.
fn body_and_attributes(format: Option<&Format>) -> Option<BodyAndAttributes> {
    let Some(format) = format else {
        let LogFormat::Json(fields) = LogFormat::standard() else { return None };
        return Some((None, fields));
    };
    let text = format.text.as_ref().filter(|_| format.format_type != Some(FormatType::Json));
    let json = Some(&format.json).filter(|_| format.format_type != Some(FormatType::Text));
    let body = text.map(|text| FormatString::new(text)).transpose().ok()?;
    let field = |(key, value): (&Arc<str>, &Arc<str>)| Some((key.clone(), FormatString::new(value).ok()?));
    Some((body, json.into_iter().flatten().map(field).collect::<Option<_>>()?))
}
