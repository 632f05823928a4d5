//! The configuration of Envoy's rate limit service, which counts requests for global rate limits.
//!
//! A proxy, whether Envoy or Portcullis's own, sends the service a *descriptor* for each limit that applies to a request.
//! This configuration tells the service the limit for each descriptor.

use std::collections::BTreeMap;

use envoy_types::pb::ratelimit::config::ratelimit::v3::{
    RateLimitConfig, RateLimitDescriptor, RateLimitPolicy, RateLimitUnit as ServiceUnit,
};
use portcullis_model::{Filter, Listener, Model, RATE_LIMIT_DOMAIN, RateLimitRule, RateLimitUnit};

/// The configuration for all global rate limits of a model. That includes the limits of its *fleets*, the groups of proxies
/// that are deployed for particular Gateways.
#[must_use]
pub fn rate_limit_config(model: &Model) -> RateLimitConfig {
    let ports = model.ports.values().chain(model.fleets.values().flat_map(|ports| ports.values()));
    let listeners = ports.flat_map(|port| port.listeners.iter());

    // Several routing rules may share a counter, and would then each yield its descriptor. The service rejects a descriptor
    // that is listed twice, so the map removes the duplicates.
    let rules: BTreeMap<String, &RateLimitRule> =
        listeners.flat_map(|listener| named_rules(listener)).collect();

    RateLimitConfig {
        name: RATE_LIMIT_DOMAIN.to_owned(),
        domain: RATE_LIMIT_DOMAIN.to_owned(),
        descriptors: rules.iter().filter_map(|(name, rule)| descriptor(name, rule)).collect(),
    }
}

/// The global rate limit rules of a listener, with the names of their counters.
fn named_rules(listener: &Listener) -> Vec<(String, &RateLimitRule)> {
    let mut named = Vec::new();
    let routes = listener.routes.iter().chain(listener.grpc_routes.iter());
    for route_rule in routes.flat_map(|route| &route.rules) {
        for filter in &route_rule.filters {
            let Filter::GlobalRateLimit(config) = filter else { continue };
            for rule in &config.rules {
                named.push((rule.counter_name(&listener.id, Some(&route_rule.id)), &rule.limit));
            }
        }
    }
    named
}

/// The service's descriptor for a rule. Each entry is nested in the one before it, and the innermost has the limit.
/// `None` if the rule has no entries.
fn descriptor(name: &str, rule: &RateLimitRule) -> Option<RateLimitDescriptor> {
    let mut from_innermost =
        rule.selector.descriptor(name).into_iter().rev().map(|entry| RateLimitDescriptor {
            value: entry.value().unwrap_or_default().to_owned(),
            key: entry.key,
            ..RateLimitDescriptor::default()
        });
    let limit = RateLimitPolicy {
        requests_per_unit: rule.requests,
        unit: unit(rule.unit).into(),
        ..RateLimitPolicy::default()
    };

    let innermost = from_innermost.next()?;
    let mut nested =
        RateLimitDescriptor { rate_limit: Some(limit), shadow_mode: rule.shadow_mode, ..innermost };
    for outer in from_innermost {
        nested = RateLimitDescriptor { descriptors: vec![nested], ..outer };
    }
    Some(nested)
}

fn unit(unit: RateLimitUnit) -> ServiceUnit {
    match unit {
        RateLimitUnit::Second => ServiceUnit::Second,
        RateLimitUnit::Minute => ServiceUnit::Minute,
        RateLimitUnit::Hour => ServiceUnit::Hour,
        RateLimitUnit::Day => ServiceUnit::Day,
        RateLimitUnit::Week => ServiceUnit::Week,
        RateLimitUnit::Month => ServiceUnit::Month,
        RateLimitUnit::Year => ServiceUnit::Year,
    }
}
