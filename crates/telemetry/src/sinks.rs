//! Opens the OpenTelemetry (OTLP) collectors to which a configuration sends its access logs and metrics, and finds the
//! collector for a log. A *log service* is a remote destination of an access log, as opposed to a file.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_model::{Exposition, Listener, LogService, LogServiceKind, MetricSink};

use crate::otlp::{Collector, EXPORT_LOGS, EXPORT_METRICS, ExportTarget, OpenChannel};

/// Where logs and metrics go, apart from files. `C` is the type of the channel to an OTLP collector.
pub struct Sinks<C> {
    /// The collector of each log service. `None` for a service that is not OpenTelemetry, or whose collector is
    /// unusable.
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
        let mut sinks = listeners.peek().map_or_default(|first| Sinks::for_metrics(first, open));
        for listener in listeners {
            for service in listener.access_logs.iter().flat_map(|log| &log.services) {
                if !sinks.logs.contains_key(service) {
                    sinks.logs.insert(service.clone(), new_log_collector(service, listener, open));
                }
            }
        }
        sinks
    }

    /// The collector of a log. `None` if it has no usable one.
    ///
    /// A request that began before a configuration change still refers to the old `service`, which may no longer be in
    /// the map. Its entry then goes to the current log service with the same cluster and name.
    pub(crate) fn log_collector(&self, service: &LogService) -> Option<&Arc<Collector<C>>> {
        if let Some(collector) = self.logs.get(service) {
            return collector.as_ref();
        }
        let (_, collector) =
            self.logs.iter().find(|(log, _)| log.cluster == service.cluster && log.name == service.name)?;
        collector.as_ref()
    }

    /// Whether metrics are exported to any collector.
    #[must_use]
    pub fn exports_metrics(&self) -> bool {
        !self.metrics.is_empty()
    }

    /// The metric settings of `listener`, without any logs. Sinks whose collector is unusable are left out.
    fn for_metrics(listener: &Listener, open: OpenChannel<'_, C>) -> Sinks<C> {
        let mut metrics = Vec::new();
        for sink in &*listener.tuning.metric_sinks {
            let target = ExportTarget {
                path: EXPORT_METRICS,
                cluster: &sink.cluster,
                headers: &sink.headers,
                listener,
            };
            if let Some(collector) = Collector::new(&target, sink.attributes.clone(), open) {
                metrics.push((sink.clone(), collector));
            }
        }
        Sinks { logs: BTreeMap::new(), metrics, exposition: listener.tuning.exposition }
    }
}

/// Opens the collector of a log service. `None` if the service is not OpenTelemetry, or its collector is unusable.
fn new_log_collector<C>(
    service: &LogService,
    listener: &Listener,
    open: OpenChannel<'_, C>,
) -> Option<Arc<Collector<C>>> {
    let LogServiceKind::OpenTelemetry { headers, resource, .. } = &service.kind else { return None };
    let mut resource = resource.clone();
    resource.entry("log_name".into()).or_insert_with(|| Arc::clone(&service.name));
    let target = ExportTarget { path: EXPORT_LOGS, cluster: &service.cluster, headers, listener };
    Collector::new(&target, resource, open)
}
