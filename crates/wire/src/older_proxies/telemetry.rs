//! A listener's logs, metrics and tracing in a form that older proxies can decode.

use std::sync::Arc;

use portcullis_model::{
    AccessLog, Exposition, FormatString, JsonField, LogFormat, LogServiceKind, Tag, Tracing,
};

use crate::body::ListenerBody;

/// Replaces nested objects in the listener's JSON logs with keys such as `outer.inner`.
pub(super) fn flatten_logs(listener: &mut ListenerBody) {
    for log in Arc::make_mut(&mut listener.access_logs) {
        if let LogFormat::NestedJson(fields) = &log.format {
            let fields =
                JsonField::flattened(fields).into_iter().map(|(key, format)| (key.into(), format.clone()));
            log.format = LogFormat::Json(fields.collect());
        }
    }
}

/// Adapts a listener's telemetry for proxies of the first release, which cannot decode three things:
/// - Cluster variants, which are copies of a cluster with their own traffic policy. The original cluster is used.
/// - The newer names of two command operators in log formats. The older names are used.
/// - Any compression of metrics but gzip. The setting is dropped.
pub(super) fn downgrade(listener: &mut ListenerBody) {
    let options = Arc::make_mut(&mut listener.tuning);
    if !matches!(options.exposition, Some(Exposition::Hidden | Exposition::Gzip(_))) {
        options.exposition = None;
    }
    for sink in &mut options.metric_sinks {
        sink.cluster.variant = None;
    }
    if let Some(tracing) = &mut options.tracing {
        downgrade_tracing(tracing);
    }

    let mut logs = listener.access_logs.to_vec();
    for log in &mut logs {
        downgrade_log(log);
    }
    listener.access_logs = logs.into();
}

fn downgrade_tracing(tracing: &mut Tracing) {
    tracing.collector.variant = None;
    for tag in tracing.tags.values_mut() {
        if let Tag::Formatted(format) = tag {
            use_short_names(format);
        }
    }
    if let Some(names) = &mut tracing.span_names {
        use_short_names(&mut names.request);
        use_short_names(&mut names.attempt);
    }
}

fn downgrade_log(log: &mut AccessLog) {
    match &mut log.format {
        LogFormat::Text(line) => use_short_names(line),
        LogFormat::Json(fields) => fields.values_mut().for_each(use_short_names),
        // `flatten_logs` has already replaced this format.
        LogFormat::NestedJson(_) => {}
    }

    for service in &mut log.services {
        service.cluster.variant = None;
        if let LogServiceKind::OpenTelemetry { body, attributes, .. } = &mut service.kind {
            if let Some(body) = body {
                use_short_names(body);
            }
            attributes.values_mut().for_each(use_short_names);
        }
    }
}

/// Renames `%REQUEST_HEADER` and `%RESPONSE_HEADER`, which the first release knows only as `%REQ` and `%RESP`.
fn use_short_names(format: &mut FormatString) {
    let text = format.as_str().replace("%REQUEST_HEADER(", "%REQ(").replace("%RESPONSE_HEADER(", "%RESP(");
    if let Ok(renamed) = FormatString::new(&text) {
        *format = renamed;
    }
}
