//! Process-wide settings, for a process that serves all Gateways. They apply only if all Gateways agree.

use std::sync::Arc;

use portcullis_api::envoy_proxy::{EnvoyProxySpec, RoutingType};
use portcullis_api::{Kind, ObjectKey};
use portcullis_store::Store;

use super::class::Class;
use super::settings::{ProxyConfig, ProxyConfigOf};
use crate::base::engine::Engine;
use crate::base::memo::{Memo, Query};
use crate::base::view::View;

/// Query: the configuration that all managed Gateways have in common. `None` if any has a different one, or none.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ProcessConfig;

impl Query for ProcessConfig {
    type Value = Option<Arc<ProxyConfig>>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let is_managed = |gateway: &ObjectKey| {
            let class = view.gateway(gateway).map(|gateway| gateway.spec.gateway_class_name.shared());
            class.is_some_and(|name| view.get(&Class { name }).is_some())
        };
        let gateways = view.all(Kind::Gateway).into_iter().filter(is_managed);
        let mut configs = gateways.map(|gateway| match view.get(&ProxyConfigOf { gateway }).as_ref() {
            Ok(config) => config.clone(),
            Err(_) => None,
        });
        let first = configs.next()??;
        configs.all(|other| other.is_some_and(|other| other.spec == first.spec)).then_some(first)
    }
}

/// Query: whether traffic to Services goes to their cluster IPs. All Gateways share endpoints, so they must agree.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct UsesClusterIps;

impl Query for UsesClusterIps {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        let config = view.get(&ProcessConfig);
        let routing = config.as_ref().as_ref().and_then(|config| config.spec.routing_type.as_ref());
        routing == Some(&RoutingType::Service)
    }
}

/// The EnvoyProxy settings of a process that serves all Gateways in the store. `None` unless they are the same for
/// all Gateways.
#[must_use]
pub fn process_settings(store: &Store, engine: &Engine) -> Option<Arc<EnvoyProxySpec>> {
    let memo = Memo::default();
    let config = View::new(store, engine, &memo).get(&ProcessConfig);
    config.as_ref().as_ref().map(|config| Arc::new(config.spec.clone()))
}
