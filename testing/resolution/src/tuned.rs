//! Compares a case's expected access logs, proxy options and backend TLS with the model.

use portcullis_model::{LogFormat, LogService, LogServiceKind, Model};
use serde_json::{Map, Value, json};

use crate::served::{listener_name, named_backend};

/// `owner/listener: {filterOrder, statistics, tracing, requestId}` as the model serialises them, for listeners
/// whose options (`Listener::tuning`) are not the defaults.
pub(super) fn tuning(model: &Model) -> Map<String, Value> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let tuned = listeners.filter(|listener| !listener.tuning.is_default());
    let to_json = |tuning| serde_json::to_value(tuning).unwrap_or_default();
    tuned.map(|listener| (listener_name(&listener.id), to_json(&*listener.tuning))).collect()
}

/// `owner/listener: options` of the listeners with client options, without their provenance.
pub(super) fn client_options(model: &Model) -> Map<String, Value> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let options = listeners.filter_map(|listener| {
        let options =
            portcullis_model::ClientOptions { effective_policy: None, ..(*listener.client).clone() };
        let json = serde_json::to_value(options).unwrap();
        (!json.as_object().unwrap().is_empty()).then(|| (listener_name(&listener.id), json))
    });
    options.collect()
}

/// `owner/listener: [subject format > file or service…]`, where format is `text` or `json`.
pub(super) fn access_logs(model: &Model) -> Map<String, Value> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let logs = listeners.filter(|listener| !listener.access_logs.is_empty()).map(|listener| {
        let logs = listener.access_logs.iter().map(|log| {
            let format = match log.format {
                LogFormat::NestedJson(_) => "nested json",
                LogFormat::Text(_) => "text",
                LogFormat::Json(_) => "json",
            };
            let services = log.services.iter().map(log_service);
            let sinks: Vec<String> = log.files.iter().map(ToString::to_string).chain(services).collect();
            format!("{} {format} > {}", log.subject, sinks.join(" "))
        });
        (listener_name(&listener.id), logs.collect::<Vec<_>>().into())
    });
    logs.collect()
}

/// A service as `kind of name to backend:port`.
fn log_service(service: &LogService) -> String {
    let kind = match service.kind {
        LogServiceKind::Requests { .. } => "requests",
        LogServiceKind::Connections => "connections",
        LogServiceKind::OpenTelemetry { .. } => "records",
    };
    format!("{kind} of {} to {}", service.name, named_backend(&service.cluster.endpoints))
}

/// `owner/listener to name:port: {alpn, versions, ciphers, curves, signatures}`, each a list of the model's names.
pub(super) fn backend_options(model: &Model) -> Map<String, Value> {
    fn names<T: std::fmt::Debug>(list: &[T]) -> Vec<String> {
        list.iter().map(|name| format!("{name:?}")).collect()
    }
    let clusters = model.clusters.values().filter_map(|cluster| Some((cluster, cluster.tls.as_ref()?)));
    let clusters: Vec<_> = clusters.collect();
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let pairs = listeners.flat_map(|listener| clusters.iter().map(move |cluster| (listener, cluster)));
    let rendered = pairs.map(|(listener, (cluster, tls))| {
        let tls = tls.with_defaults(listener.backend_tls.as_deref());
        let rendered = json!({
            "alpn": tls.alpn.as_deref().map(names),
            "versions": names(&[tls.options.min_version, tls.options.max_version]),
            "ciphers": names(&tls.options.cipher_suites),
            "curves": names(&tls.options.curves),
            "signatures": names(&tls.options.signature_schemes),
        });
        (format!("{} to {}", listener_name(&listener.id), named_backend(&cluster.key.endpoints)), rendered)
    });
    rendered.collect()
}
