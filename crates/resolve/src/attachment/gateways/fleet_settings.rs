//! The settings with which to deploy a Gateway's *fleet*: the proxy pods that serve it. They come from the EnvoyProxy
//! objects that the Gateway and its class name as their parameters.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::envoy_proxy::EnvoyProxySpec;

use super::{FleetOf, ManagedGateway};
use crate::base::memo::Query;
use crate::base::view::View;
use crate::references::envoy_proxy::ProxyConfigOf;
use crate::references::metric_collectors::{MetricCollector, metric_collectors};

/// The EnvoyProxy settings that apply to a Gateway's fleet.
#[derive(Clone, Debug, PartialEq)]
pub struct FleetSettings {
    /// The fleet: the Gateway itself, or the GatewayClass that merges its Gateways.
    pub fleet: ObjectKey,
    /// The EnvoyProxy spec of the class merged with that of the Gateway, or `None` if neither has one. `Err` says why the
    /// parameters cannot be used. The controller then leaves the running fleet unchanged.
    pub settings: Result<Option<Arc<EnvoyProxySpec>>, Arc<str>>,
    /// The collectors to which the fleet's Envoys push metrics.
    pub metric_collectors: Vec<MetricCollector>,
}

/// Query: the effective EnvoyProxy of a managed Gateway. `None` if the engine does not run in fleets.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct FleetSettingsOf {
    pub(crate) gateway: ObjectKey,
}

impl Query for FleetSettingsOf {
    type Value = Option<FleetSettings>;

    fn compute(&self, view: &View<'_>) -> Option<FleetSettings> {
        let fleet = (*view.get(&FleetOf { gateway: self.gateway.clone() })).clone()?;
        let info = view.get(&ManagedGateway { key: self.gateway.clone() });
        let info = Option::as_ref(&info)?;

        let unusable = |why: String| FleetSettings {
            fleet: fleet.clone(),
            settings: Err(why.into()),
            metric_collectors: Vec::new(),
        };
        if info.has_invalid_parameters()
            && let Some(finding) = &info.parameters_finding
        {
            return Some(unusable(finding.message.to_string()));
        }
        if info.class.has_invalid_parameters {
            return Some(unusable(format!(
                "the parameters of GatewayClass {} cannot be used",
                info.class.name
            )));
        }

        let config = view.get(&ProxyConfigOf { gateway: self.gateway.clone() });
        let config = match config.as_ref() {
            Ok(config) => config.as_ref(),
            Err(why) => return Some(unusable(why.clone())),
        };
        Some(FleetSettings {
            fleet,
            settings: Ok(config.map(|config| Arc::new(config.spec.clone()))),
            metric_collectors: config.map_or_default(|config| metric_collectors(view, config)),
        })
    }
}
