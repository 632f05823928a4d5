//! The OTLP collectors for a configuration's logs and metrics.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_model::{Exposition, Listener, LogService, LogServiceKind, MetricSink};

use crate::otlp::{Collector, EXPORT_LOGS, EXPORT_METRICS, ExportTarget, OpenChannel};

/// Where logs and metrics go, apart from files. `C` is the type of the channel to an OTLP collector.
pub struct Sinks<C> {
    /// `None` for a service that is not OpenTelemetry, or whose collector is unusable.
    logs: BTreeMap<LogService, Option<Arc<Collector<C>>>>,
    pub(crate) metrics: Vec<(MetricSink, Arc<Collector<C>>)>,
    /// How the Prometheus endpoint is configured.
    pub exposition: Option<Exposition>,
}

impl<C> Default for Sinks<C> {
    fn default() -> Self {
        Sinks { logs: BTreeMap::new(), metrics: Vec::new(), exposition: None }
    }
}

impl<C> Sinks<C> {
    /// The sinks of these listeners. `open` creates the channel to a collector.
    pub fn new<'l>(listeners: impl Iterator<Item = &'l Arc<Listener>>, open: OpenChannel<'_, C>) -> Sinks<C> {
        let mut listeners = listeners.peekable();
        // Metrics belong to the process, so all listeners have the same metric settings.
        let mut sinks = listeners.peek().map(|first| Sinks::for_metrics(first, open)).unwrap_or_default();
        for listener in listeners {
            for service in listener.access_logs.iter().flat_map(|log| &log.services) {
                if !sinks.logs.contains_key(service) {
                    sinks.logs.insert(service.clone(), new_log_collector(service, listener, open));
                }
            }
        }
        sinks
    }

    /// The collector of a log. Requests that began before the log was changed use the current log of the same name.
    pub(crate) fn log_collector(&self, service: &LogService) -> Option<&Arc<Collector<C>>> {
        let replacement = || {
            self.logs.iter().find(|(log, _)| (&log.cluster, &log.name) == (&service.cluster, &service.name))
        };
        self.logs.get_key_value(service).or_else(replacement)?.1.as_ref()
    }

    /// Whether metrics are exported to any collector.
    #[must_use]
    pub fn exports_metrics(&self) -> bool {
        !self.metrics.is_empty()
    }

    fn for_metrics(listener: &Listener, open: OpenChannel<'_, C>) -> Sinks<C> {
        let metrics = listener.tuning.metric_sinks.iter().filter_map(|sink| {
            let target = ExportTarget {
                path: EXPORT_METRICS,
                cluster: &sink.cluster,
                headers: &sink.headers,
                listener,
            };
            Some((sink.clone(), Collector::new(&target, sink.attributes.clone(), open)?))
        });
        Sinks { logs: BTreeMap::new(), metrics: metrics.collect(), exposition: listener.tuning.exposition }
    }
}

fn new_log_collector<C>(
    service: &LogService,
    listener: &Listener,
    open: OpenChannel<'_, C>,
) -> Option<Arc<Collector<C>>> {
    let LogServiceKind::OpenTelemetry { headers, resource, .. } = &service.kind else { return None };
    let mut resource = resource.clone();
    resource.entry("log_name".into()).or_insert_with(|| Arc::clone(&service.name));
    Collector::new(
        &ExportTarget { path: EXPORT_LOGS, cluster: &service.cluster, headers, listener },
        resource,
        open,
    )
}
