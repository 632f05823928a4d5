//! Cluster variants: a backend's cluster with the traffic policy of a [`PolicyStack`]. The cluster without those
//! settings is called the plain one.
//!
//! A variant's name spells out everything that its settings depend on, so equal keys mean equal clusters, and editing
//! a policy keeps its keys. Rules share a variant unless a setting counts per rule or depends on the route.

use std::fmt;
use std::sync::Arc;

use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{Cluster, ClusterKey, HealthCheckLog, LoadBalancer, Probe, TrafficPolicy};

use super::settings::{Settings, SettingsOf, intern_traffic};
use crate::attachment::policy_attachment::PolicyStack;
use crate::base::causes::POLICY_INVALID;
use crate::base::engine::Capability;
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::view::View;
use crate::policy_kinds::route_place::RoutePlace;
use crate::references::backends::ClusterOf;
use crate::references::cluster_settings::{for_protocol, health_check_log, set_default_host, tls_for};
use crate::references::endpoints::{may_reach_blocked_addresses, with_routing};
use crate::references::envoy_proxy::ProxyConfigOf;

/// What the traffic policy of a cluster depends on.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Variant {
    stack: PolicyStack,
    /// The route and the index of the rule, if a limit counts per rule.
    rule: Option<(ObjectKey, usize)>,
    /// The route's hostname, if HTTP health checks need it.
    host: Option<Arc<str>>,
    /// The Gateway, if its EnvoyProxy supplies a setting.
    gateway: Option<ObjectKey>,
}

impl Variant {
    /// The variant for the rule with this index.
    pub(super) fn new(
        stack: &PolicyStack,
        traffic: &TrafficPolicy,
        place: &RoutePlace<'_>,
        index: usize,
    ) -> Variant {
        let counts_per_rule = traffic.circuit_breaker.is_some() || traffic.admission_control.is_some();
        let check = traffic.health_check.as_ref();
        let needs_host =
            check.is_some_and(|check| matches!(&check.probe, Probe::Http(probe) if probe.host.is_none()));
        let needs_gateway = matches!(traffic.load_balancer, LoadBalancer::DynamicModule(_))
            || (check.is_some_and(|check| check.log.is_none())
                && default_log(place.view, &place.gateway).is_some());
        Variant {
            stack: stack.clone(),
            rule: counts_per_rule.then(|| (place.route.clone(), index)),
            host: if needs_host { place.host() } else { None },
            gateway: needs_gateway.then(|| place.gateway.clone()),
        }
    }

    /// The variant for a backend's own policy. All rules share it, and so its limits.
    pub(super) fn of_backend(
        stack: &PolicyStack,
        traffic: &TrafficPolicy,
        place: &RoutePlace<'_>,
    ) -> Variant {
        Variant { rule: None, ..Variant::new(stack, traffic, place, 0) }
    }

    pub(super) fn policies(&self) -> Vec<ObjectKey> {
        self.stack.policies()
    }

    /// The cluster that replaces a backend's plain one. `None` if the policy does not change it.
    pub(super) fn cluster(
        &self,
        view: &View<'_>,
        settings: &Settings,
        plain: &ClusterKey,
    ) -> Option<Arc<Cluster>> {
        let endpoints = settings
            .routing
            .map_or_else(|| plain.endpoints.clone(), |routing| with_routing(view, &plain.endpoints, routing));
        let key = ClusterKey { endpoints, ..plain.clone() };
        if !for_protocol(&settings.traffic, key.protocol).is_default() {
            return Some(Arc::clone(&view.get(&VariantCluster { base: key, variant: self.clone() })));
        }
        (key != *plain).then(|| Arc::clone(&*view.get(&ClusterOf { key })))
    }
}

/// For example `shop/limits;rule=HTTPRoute/shop/cart/0`.
impl fmt::Display for Variant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.stack.fmt(f)?;
        if let Some((route, index)) = &self.rule {
            write!(f, ";rule={}/{}/{}/{index}", route.kind, route.namespace, route.name)?;
        }
        if let Some(host) = &self.host {
            write!(f, ";host={host}")?;
        }
        self.gateway
            .iter()
            .try_for_each(|gateway| write!(f, ";gateway={}/{}", gateway.namespace, gateway.name))
    }
}

/// Query: a variant of the cluster `base`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct VariantCluster {
    base: ClusterKey,
    variant: Variant,
}

impl Query for VariantCluster {
    type Value = Arc<Cluster>;

    fn compute(&self, view: &View<'_>) -> Arc<Cluster> {
        let VariantCluster { base, variant } = self;
        let plain = view.get(&ClusterOf { key: base.clone() });
        let resolved = view.get(&SettingsOf { stack: variant.stack.clone() });
        let Ok(settings) = &resolved.settings else { return Arc::clone(&plain) };
        let mut policy = for_protocol(&settings.traffic, base.protocol);
        if plain.is_dynamic_resolver {
            (policy.load_balancer, policy.zones, policy.slow_start, policy.health_check) = Default::default();
        }
        if plain.policy.is_picked {
            policy.is_picked = true;
            policy.endpoint_override.clear(); // it would let a client choose
        }
        policy.health_check.take_if(|_| may_reach_blocked_addresses(view, &base.endpoints));
        policy.retry_budget = plain.policy.retry_budget;
        set_default_host(
            &mut policy,
            Arc::clone(variant.host.as_ref().unwrap_or(&base.endpoints.origin.name)),
        );
        if let Some(gateway) = &variant.gateway {
            if let Some(check) = policy.health_check.as_mut().filter(|check| check.log.is_none()) {
                check.log = default_log(view, gateway);
            }
            if let LoadBalancer::DynamicModule(module) = &mut policy.load_balancer {
                module.path = module_path(view, gateway, &module.name);
            }
        }
        let key = ClusterKey { variant: Some(variant.to_string().into()), ..base.clone() };
        let policy =
            if policy == *settings.traffic { Arc::clone(&settings.traffic) } else { intern_traffic(policy) };
        Arc::new(Cluster { key, tls: tls_for(&plain, &policy), policy, ..Cluster::clone(&plain) })
    }
}

/// The `telemetry.healthCheckLog` of a Gateway's EnvoyProxy.
fn default_log(view: &View<'_>, gateway: &ObjectKey) -> Option<HealthCheckLog> {
    let config = view.get(&ProxyConfigOf { gateway: gateway.clone() });
    let config = config.as_ref().as_ref().ok()?.as_ref()?;
    config.spec.telemetry.as_ref()?.health_check_log.as_ref().map(health_check_log)
}

/// The file of a module in the `dynamicModules` of a Gateway's EnvoyProxy.
fn module_path(view: &View<'_>, gateway: &ObjectKey, name: &str) -> Option<Arc<str>> {
    let config = view.get(&ProxyConfigOf { gateway: gateway.clone() });
    let config = config.as_ref().as_ref().ok()?.as_ref()?;
    let module = config.spec.dynamic_modules.iter().find(|module| module.name.as_str() == name)?;
    module.source.local.as_ref().map(|local| Arc::clone(&local.path))
}

/// Envoy may only load the modules that the Gateway's EnvoyProxy lists. The native proxy loads none.
pub(crate) fn module_error(view: &View<'_>, traffic: &TrafficPolicy, gateway: &ObjectKey) -> Option<Finding> {
    let LoadBalancer::DynamicModule(module) = &traffic.load_balancer else { return None };
    (view.engine().has(Capability::LoadBalancerModules) && module_path(view, gateway, &module.name).is_none())
        .then(|| {
            let path = FieldPath::of("spec").fields("loadBalancer.dynamicModule.name");
            let message = format!(
                "{path}: the Gateway's EnvoyProxy has no local module {} in dynamicModules",
                module.name
            );
            Finding::new(&POLICY_INVALID, path, message)
        })
}
