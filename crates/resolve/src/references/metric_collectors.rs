//! Resolves the services that Envoy sends its metrics to (the metric sinks of an EnvoyProxy), with their endpoints.
//!
//! Envoy needs its sinks at startup, so they go into its bootstrap file, apart from the rest of the configuration.

use std::sync::Arc;

use portcullis_model::{Cluster, Endpoints, MetricSink};
use portcullis_store::Store;

use crate::base::engine::Engine;
use crate::base::memo::Memo;
use crate::base::view::View;
use crate::references::endpoints::EndpointsOf;
use crate::references::envoy_proxy::{ProcessConfig, ProxyConfig, metric_sinks_with_clusters};

/// A service that metrics are sent to, and how it is reached.
#[derive(Clone, Debug, PartialEq)]
pub struct MetricCollector {
    /// The sink's settings.
    pub sink: MetricSink,
    /// The cluster used to reach the service.
    pub cluster: Arc<Cluster>,
    /// The service's endpoints, if any of them is a DNS name. `None` if all are plain addresses, which Envoy gets by
    /// endpoint discovery (EDS) instead.
    pub named: Option<Arc<Endpoints>>,
}

/// Returns a collector for each usable metric sink of `config`.
pub(crate) fn metric_collectors(view: &View<'_>, config: &ProxyConfig) -> Vec<MetricCollector> {
    let mut collectors = Vec::new();
    for (sink, cluster) in metric_sinks_with_clusters(view, config) {
        let endpoints = view.get(&EndpointsOf { key: sink.cluster.endpoints.clone() });
        let has_dns_names = endpoints.endpoints.iter().any(|endpoint| endpoint.address.dns_name().is_some());
        collectors.push(MetricCollector {
            sink,
            cluster,
            named: has_dns_names.then(|| Arc::clone(&*endpoints)),
        });
    }
    collectors
}

/// The metric collectors of a process that serves all Gateways. Empty unless all Gateways have the same EnvoyProxy
/// settings.
#[must_use]
pub fn process_metric_collectors(store: &Store, engine: &Engine) -> Vec<MetricCollector> {
    let memo = Memo::default();
    let view = View::new(store, engine, &memo);
    let config = view.get(&ProcessConfig);
    let Some(config) = config.as_ref() else { return Vec::new() };
    metric_collectors(&view, config)
}
