//! Resolves and validates the access log settings of an EnvoyProxy.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::telemetry::access_log::{
    self, AccessLogSetting, Format, FormatType, LogType, Sink,
};
use portcullis_cel::Condition;
use portcullis_model::{AccessLog, FormatError, FormatString, LogFormat, LogSubject};

use super::log_services;
use super::settings::ProxyConfig;
use crate::base::causes::{FIELD_NOT_SUPPORTED_YET, INVALID_ENVOY_PROXY_VALUE, UNSUPPORTED_FORMAT_OPERATOR};
use crate::base::engine::Capabilities;
use crate::base::finding::Finding;
use crate::base::validator::envoy_only_operators;
use crate::base::view::View;

/// The default log file.
const STANDARD_OUTPUT: &str = "/dev/stdout";

/// Returns the access logs that are valid and have at least one usable sink. There are none if `accessLog` is absent or
/// disabled. An `accessLog` without settings gives the standard log on standard output.
pub(super) fn resolve(view: &View<'_>, config: &ProxyConfig) -> Arc<[AccessLog]> {
    let Some(configured) = configured(&config.spec) else { return Arc::default() };
    if configured.disable == Some(true) {
        return Arc::default();
    }
    if configured.settings.is_empty() {
        return [AccessLog {
            subject: LogSubject::Everything,
            format: LogFormat::standard(),
            conditions: Vec::new(),
            files: vec![STANDARD_OUTPUT.into()],
            services: Vec::new(),
        }]
        .into();
    }
    configured.settings.iter().filter_map(|setting| access_log_from_setting(view, config, setting)).collect()
}

fn configured(spec: &EnvoyProxySpec) -> Option<&access_log::AccessLog> {
    spec.telemetry.as_ref()?.access_log.as_ref()
}

/// Converts one entry of `accessLog.settings`. Returns `None` if it is invalid or has no usable sink.
fn access_log_from_setting(
    view: &View<'_>,
    config: &ProxyConfig,
    setting: &AccessLogSetting,
) -> Option<AccessLog> {
    let files: Vec<Arc<str>> = setting.sinks.iter().filter_map(file_path).collect();
    let services = log_services::resolve(view, config, setting);
    if files.is_empty() && services.is_empty() {
        return None;
    }
    Some(AccessLog {
        subject: subject(setting.log_type.as_ref())?,
        format: format(setting.format.as_ref()).ok()?,
        conditions: setting.matches.clone(),
        files,
        services,
    })
}

/// Returns the path that a sink writes to, or `None` if it is not a file sink.
fn file_path(sink: &Sink) -> Option<Arc<str>> {
    let file = sink.file.as_ref()?;
    Some(file.path.clone().unwrap_or_else(|| STANDARD_OUTPUT.into()))
}

/// Returns what a log of this type has lines for, or `None` if the type is unknown.
fn subject(log_type: Option<&LogType>) -> Option<LogSubject> {
    Some(match log_type {
        None => LogSubject::Everything,
        Some(LogType::Listener) => LogSubject::Connections,
        Some(LogType::Route) => LogSubject::Requests,
        Some(LogType::Upstream) => LogSubject::Attempts,
        Some(LogType::Other(_)) => return None,
    })
}

/// Converts the format for file sinks. If both text and JSON are given, text wins unless the type is JSON.
fn format(format: Option<&Format>) -> Result<LogFormat, FormatError> {
    let Some(format) = format else { return Ok(LogFormat::standard()) };
    match &format.text {
        Some(text) if format.format_type != Some(FormatType::Json) => LogFormat::text(text),
        _ => {
            let field = |(key, value): (&Arc<str>, &Arc<str>)| Ok((key.clone(), FormatString::new(value)?));
            format.json.iter().map(field).collect::<Result<_, _>>().map(LogFormat::Json)
        }
    }
}

/// Reports invalid settings, and those that the engine does not support.
pub(super) fn findings(spec: &EnvoyProxySpec, engine: &Capabilities) -> Vec<Finding> {
    let settings = configured(spec).map_or_default(|configured| &*configured.settings);
    let base_path = |index| FieldPath::of("spec").fields("telemetry.accessLog.settings").index(index);
    settings
        .iter()
        .enumerate()
        .flat_map(|(index, setting)| setting_findings(setting, &base_path(index), engine))
        .collect()
}

fn setting_findings(
    setting: &AccessLogSetting,
    base_path: &FieldPath,
    engine: &Capabilities,
) -> Vec<Finding> {
    let mut findings = format_findings(setting.format.as_ref(), &base_path.field("format"), engine);
    findings.extend(log_services::findings(setting, base_path));
    findings.extend(condition_findings(&setting.matches, &base_path.field("matches"), engine));

    let path = base_path.field("type");
    match subject(setting.log_type.as_ref()) {
        None => {
            let message = format!("{path} must be Listener, Route or Upstream");
            findings.push(Finding::new(&INVALID_ENVOY_PROXY_VALUE, path, message));
        }
        Some(subject) if !engine.log_subjects.contains(&subject) => {
            let message = format!("{path}: this engine does not log {subject}, so nothing is written");
            findings.push(Finding::new(&FIELD_NOT_SUPPORTED_YET, path, message));
        }
        Some(_) => {}
    }
    findings
}

/// Reports the CEL conditions in `matches` that our own proxy cannot evaluate. Nothing is checked for Envoy, which validates
/// them itself, and is the only engine with `envoy_log_operators`.
fn condition_findings(conditions: &[Arc<str>], base_path: &FieldPath, engine: &Capabilities) -> Vec<Finding> {
    if engine.envoy_log_operators {
        return Vec::new();
    }

    let mut findings = Vec::new();
    for (index, source) in conditions.iter().enumerate() {
        if let Err(error) = Condition::new(source) {
            let path = base_path.index(index);
            let message = format!("{path}: {error}, so this engine writes every line");
            findings.push(Finding::new(&FIELD_NOT_SUPPORTED_YET, path, message));
        }
    }
    findings
}

fn format_findings(format: Option<&Format>, base_path: &FieldPath, engine: &Capabilities) -> Vec<Finding> {
    let Some(format) = format else { return Vec::new() };
    let text = format.text.iter().map(|text| (base_path.field("text"), text));
    let json = format.json.iter().map(|(key, value)| (base_path.field("json").field(key), value));
    format_string_findings(text.chain(json), engine)
}

/// Reports invalid format strings, and operators that the engine does not support.
pub(super) fn format_string_findings<'f>(
    texts: impl Iterator<Item = (FieldPath, &'f Arc<str>)>,
    engine: &Capabilities,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, text) in texts {
        match FormatString::new(text) {
            Err(error) => findings.push(Finding::new(
                &INVALID_ENVOY_PROXY_VALUE,
                path.clone(),
                format!("{path}: {error}"),
            )),
            Ok(_) if engine.envoy_log_operators => {}
            Ok(format) => {
                for name in envoy_only_operators(&format) {
                    let message =
                        format!("{path}: %{name}% is not supported by this engine, which logs it as missing");
                    findings.push(Finding::new(&UNSUPPORTED_FORMAT_OPERATOR, path.clone(), message));
                }
            }
        }
    }
    findings
}
