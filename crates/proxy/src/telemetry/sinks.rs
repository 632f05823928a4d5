//! Where the logs and metrics of a configuration go, beside files.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_model::{Exposition, Listener, LogService, LogServiceKind, MetricSink};

use super::otlp::{Collector, Signal};
use crate::tables::Clusters;

/// Where logs and metrics go.
#[derive(Default)]
pub(crate) struct Sinks {
    logs: BTreeMap<LogService, Option<Arc<Collector>>>,
    pub(super) metrics: Vec<(MetricSink, Arc<Collector>)>,
    pub(super) exposition: Option<Exposition>,
}

impl Sinks {
    pub(crate) fn of<'l>(listeners: impl Iterator<Item = &'l Arc<Listener>>, clusters: &Clusters) -> Sinks {
        let mut listeners = listeners.peekable();
        // Metrics are those of the process: all its listeners say the same of them.
        let mut sinks = listeners.peek().map(|first| Sinks::of_metrics(first, clusters)).unwrap_or_default();
        for listener in listeners {
            for service in listener.access_logs.iter().flat_map(|log| &log.services) {
                if !sinks.logs.contains_key(service) {
                    sinks.logs.insert(service.clone(), collector(service, listener, clusters));
                }
            }
        }
        sinks
    }

    /// Who takes the records of a log. What began before the log was changed goes where that of its name goes now.
    pub(super) fn of_log(&self, service: &LogService) -> Option<&Arc<Collector>> {
        let successor = || {
            self.logs.iter().find(|(now, _)| (&now.cluster, &now.name) == (&service.cluster, &service.name))
        };
        self.logs.get_key_value(service).or_else(successor)?.1.as_ref()
    }

    fn of_metrics(listener: &Listener, clusters: &Clusters) -> Sinks {
        let metrics = listener.tuning.metric_sinks.iter().filter_map(|sink| {
            let told = (&sink.headers[..], sink.attributes.clone());
            Some((sink.clone(), Collector::new(Signal::Metrics, &sink.cluster, told, listener, clusters)?))
        });
        Sinks { logs: BTreeMap::new(), metrics: metrics.collect(), exposition: listener.tuning.exposition }
    }
}

fn collector(service: &LogService, listener: &Listener, clusters: &Clusters) -> Option<Arc<Collector>> {
    let LogServiceKind::OpenTelemetry { headers, resource, .. } = &service.kind else { return None };
    let mut resource = resource.clone();
    resource.entry("log_name".into()).or_insert_with(|| Arc::clone(&service.name));
    Collector::new(Signal::Logs, &service.cluster, (headers, resource), listener, clusters)
}
