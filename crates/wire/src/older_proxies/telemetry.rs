//! A listener's logs, metrics and tracing in a form that older proxies can decode.

use std::sync::Arc;

use portcullis_model::{
    AccessLog, Exposition, FormatString, JsonField, LogFormat, LogServiceKind, Tag, Tracing,
};

use crate::body::ListenerBody;

/// Replaces nested objects in its logs with keys such as `outer.inner`.
pub(super) fn flatten_logs(listener: &mut ListenerBody) {
    for log in Arc::make_mut(&mut listener.access_logs) {
        if let LogFormat::NestedJson(fields) = &log.format {
            let fields =
                JsonField::flattened(fields).into_iter().map(|(key, format)| (key.into(), format.clone()));
            log.format = LogFormat::Json(fields.collect());
        }
    }
}

/// For the first release: replaces cluster variants and newer names of command operators, and drops newer compression of metrics.
pub(super) fn downgrade(listener: &mut ListenerBody) {
    let options = Arc::make_mut(&mut listener.tuning);
    options.exposition.take_if(|exposition| !matches!(exposition, Exposition::Hidden | Exposition::Gzip(_)));
    options.metric_sinks.iter_mut().for_each(|sink| sink.cluster.variant = None);
    options.tracing.iter_mut().for_each(downgrade_tracing);
    let mut logs = listener.access_logs.to_vec();
    logs.iter_mut().for_each(downgrade_log);
    listener.access_logs = logs.into();
}

fn downgrade_tracing(tracing: &mut Tracing) {
    tracing.collector.variant = None;
    for tag in tracing.tags.values_mut() {
        if let Tag::Formatted(format) = tag {
            use_short_names(format);
        }
    }
    let names = tracing.span_names.iter_mut().flat_map(|names| [&mut names.request, &mut names.attempt]);
    names.for_each(use_short_names);
}

fn downgrade_log(log: &mut AccessLog) {
    match &mut log.format {
        LogFormat::Text(line) => use_short_names(line),
        LogFormat::Json(fields) => fields.values_mut().for_each(use_short_names),
        // It has been flattened.
        LogFormat::NestedJson(_) => {}
    }
    for service in &mut log.services {
        service.cluster.variant = None;
        if let LogServiceKind::OpenTelemetry { body, attributes, .. } = &mut service.kind {
            body.iter_mut().chain(attributes.values_mut()).for_each(use_short_names);
        }
    }
}

/// The first release knows these two operators by their short names only.
fn use_short_names(format: &mut FormatString) {
    let text = format.as_str().replace("%REQUEST_HEADER(", "%REQ(").replace("%RESPONSE_HEADER(", "%RESP(");
    if let Ok(renamed) = FormatString::new(&text) {
        *format = renamed;
    }
}
