//! The metric sinks with their endpoints. Envoy needs them at startup, so they are part of its bootstrap.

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
    /// The cluster used to reach it.
    pub cluster: Arc<Cluster>,
    /// Its endpoints, if they include DNS names. IP endpoints are sent by endpoint discovery.
    pub named: Option<Arc<Endpoints>>,
}

/// Those of the usable metric sinks.
pub(crate) fn metric_collectors(view: &View<'_>, config: &ProxyConfig) -> Vec<MetricCollector> {
    let collector = |(sink, cluster): (MetricSink, Arc<Cluster>)| {
        let endpoints = view.get(&EndpointsOf { key: sink.cluster.endpoints.clone() });
        let named = endpoints.endpoints.iter().any(|endpoint| endpoint.address.dns_name().is_some());
        MetricCollector { sink, cluster, named: named.then(|| Arc::clone(&*endpoints)) }
    };
    metric_sinks_with_clusters(view, config).into_iter().map(collector).collect()
}

/// The metric collectors of a process that serves all Gateways. Empty unless all Gateways have the same EnvoyProxy
/// settings.
#[must_use]
pub fn process_metric_collectors(store: &Store, engine: &Engine) -> Vec<MetricCollector> {
    let memo = Memo::default();
    let view = View::new(store, engine, &memo);
    let config = view.get(&ProcessConfig);
    config.as_ref().as_ref().map(|config| metric_collectors(&view, config)).unwrap_or_default()
}
