//! Cluster variants. Two routes can reach the same backend under different BackendTrafficPolicies, and then need
//! different clusters. A *variant* is a copy of a backend's cluster with the settings of a [`PolicyStack`], which is a
//! policy and its parent. The backend's cluster without such settings is the *plain* cluster.
//!
//! A variant's name lists everything that its settings depend on, so clusters with equal keys are equal. The name has the
//! policies' names and not their contents, so editing a policy does not change it. Rules share a variant, unless a limit
//! must be counted for each rule, or a setting depends on the route.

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

/// Identifies a variant by all that its traffic policy depends on.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Variant {
    stack: PolicyStack,
    /// The route and the index of the rule, if the policy has a circuit breaker or admission control. Those count the
    /// requests of each rule separately.
    rule: Option<(ObjectKey, usize)>,
    /// The route's hostname, if the policy has an HTTP health check without a host of its own.
    host: Option<Arc<str>>,
    /// The Gateway, if its EnvoyProxy supplies a load balancer's module or the log of health checks.
    gateway: Option<ObjectKey>,
}

impl Variant {
    /// The variant for the rule with this index. It records only what these settings depend on, so that as many rules as
    /// possible share it.
    pub(super) fn new(
        stack: &PolicyStack,
        traffic: &TrafficPolicy,
        place: &RoutePlace<'_>,
        rule_index: usize,
    ) -> Variant {
        let counts_per_rule = traffic.circuit_breaker.is_some() || traffic.admission_control.is_some();

        let check = traffic.health_check.as_ref();
        let needs_host =
            check.is_some_and(|check| matches!(&check.probe, Probe::Http(probe) if probe.host.is_none()));

        let uses_module = matches!(traffic.load_balancer, LoadBalancer::DynamicModule(_));
        let check_lacks_log = check.is_some_and(|check| check.log.is_none());
        let needs_gateway = uses_module
            || (check_lacks_log && default_health_check_log(place.view, &place.gateway).is_some());

        Variant {
            stack: stack.clone(),
            rule: counts_per_rule.then(|| (place.route.clone(), rule_index)),
            host: if needs_host { place.host() } else { None },
            gateway: needs_gateway.then(|| place.gateway.clone()),
        }
    }

    /// The variant for a backend's own policy. All rules that use the backend share it, and so count against the same
    /// limits.
    pub(super) fn for_backend(
        stack: &PolicyStack,
        traffic: &TrafficPolicy,
        place: &RoutePlace<'_>,
    ) -> Variant {
        let unused_rule_index = 0;
        Variant { rule: None, ..Variant::new(stack, traffic, place, unused_rule_index) }
    }

    /// The policies whose settings the variant has.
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
        let endpoints = match settings.routing {
            Some(routing) => with_routing(view, &plain.endpoints, routing),
            None => plain.endpoints.clone(),
        };
        let key = ClusterKey { endpoints, ..plain.clone() };

        let has_cluster_settings = !for_protocol(&settings.traffic, key.protocol).is_default();
        if has_cluster_settings {
            return Some(Arc::clone(&view.get(&VariantCluster { base: key, variant: self.clone() })));
        }

        // The policy may still have changed the routing, between the Service's cluster IP and its endpoints. That needs
        // no variant. It only selects the plain cluster that has the other endpoints.
        if key == *plain {
            return None;
        }
        Some(Arc::clone(&*view.get(&ClusterOf { key })))
    }
}

/// Writes the variant's name, such as `shop/limits;rule=HTTPRoute/shop/cart/0`.
impl fmt::Display for Variant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.stack.fmt(f)?;
        if let Some((route, index)) = &self.rule {
            write!(f, ";rule={}/{}/{}/{index}", route.kind, route.namespace, route.name)?;
        }
        if let Some(host) = &self.host {
            write!(f, ";host={host}")?;
        }
        if let Some(gateway) = &self.gateway {
            write!(f, ";gateway={}/{}", gateway.namespace, gateway.name)?;
        }
        Ok(())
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

        // A dynamic resolver has no endpoints to balance or check.
        if plain.is_dynamic_resolver {
            policy.load_balancer = LoadBalancer::default();
            policy.zones = None;
            policy.slow_start = None;
            policy.health_check = None;
        }

        // The backend is an InferencePool, whose endpoint picker chooses the endpoint. That holds under any policy.
        if plain.policy.is_picked {
            policy.is_picked = true;
            // An override would let a client choose the endpoint in place of the picker.
            policy.endpoint_override.clear();
        }

        // Leave out a health check that could reach an address which backends may not have, such as loopback, through a
        // DNS name.
        if policy.health_check.is_some() && may_reach_blocked_addresses(view, &base.endpoints) {
            policy.health_check = None;
        }
        // The retry budget comes from the backend's own XBackendTrafficPolicy, so it is carried over from the plain cluster.
        policy.retry_budget = plain.policy.retry_budget;

        let default_host = variant.host.as_ref().unwrap_or(&base.endpoints.origin.name);
        set_default_host(&mut policy, Arc::clone(default_host));
        if let Some(gateway) = &variant.gateway {
            add_gateway_settings(view, gateway, &mut policy);
        }

        let key = ClusterKey { variant: Some(variant.to_string().into()), ..base.clone() };

        // If nothing was adjusted above, share the policy's own allocation.
        let policy =
            if policy == *settings.traffic { Arc::clone(&settings.traffic) } else { intern_traffic(policy) };
        Arc::new(Cluster { key, tls: tls_for(&plain, &policy), policy, ..Cluster::clone(&plain) })
    }
}

/// Fills in what a Gateway's EnvoyProxy supplies: the log of health checks, and the file of a load balancer's module.
fn add_gateway_settings(view: &View<'_>, gateway: &ObjectKey, policy: &mut TrafficPolicy) {
    if let Some(check) = &mut policy.health_check
        && check.log.is_none()
    {
        check.log = default_health_check_log(view, gateway);
    }
    if let LoadBalancer::DynamicModule(module) = &mut policy.load_balancer {
        module.path = module_path(view, gateway, &module.name);
    }
}

/// The `telemetry.healthCheckLog` of a Gateway's EnvoyProxy.
fn default_health_check_log(view: &View<'_>, gateway: &ObjectKey) -> Option<HealthCheckLog> {
    let Ok(Some(config)) = &*view.get(&ProxyConfigOf { gateway: gateway.clone() }) else { return None };
    config.spec.telemetry.as_ref()?.health_check_log.as_ref().map(health_check_log)
}

/// The file of a module in the `dynamicModules` of a Gateway's EnvoyProxy.
fn module_path(view: &View<'_>, gateway: &ObjectKey, name: &str) -> Option<Arc<str>> {
    let Ok(Some(config)) = &*view.get(&ProxyConfigOf { gateway: gateway.clone() }) else { return None };
    let module = config.spec.dynamic_modules.iter().find(|module| module.name.as_str() == name)?;
    module.source.local.as_ref().map(|local| Arc::clone(&local.path))
}

/// An error if the load balancer is a dynamic module that the Gateway's EnvoyProxy does not list. Envoy may load only
/// listed modules. The native proxy loads no modules at all, so this error does not apply to it.
pub(crate) fn module_error(view: &View<'_>, traffic: &TrafficPolicy, gateway: &ObjectKey) -> Option<Finding> {
    let LoadBalancer::DynamicModule(module) = &traffic.load_balancer else { return None };
    if !view.engine().has(Capability::LoadBalancerModules)
        || module_path(view, gateway, &module.name).is_some()
    {
        return None;
    }

    let path = FieldPath::of("spec").fields("loadBalancer.dynamicModule.name");
    let message =
        format!("{path}: the Gateway's EnvoyProxy has no local module {} in dynamicModules", module.name);
    Some(Finding::new(&POLICY_INVALID, path, message))
}
