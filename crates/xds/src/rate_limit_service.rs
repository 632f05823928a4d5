//! The configuration of Envoy's rate limit service: the limit of each descriptor that either engine sends.

use std::collections::BTreeMap;

use envoy_types::pb::ratelimit::config::ratelimit::v3::{
    RateLimitConfig, RateLimitDescriptor, RateLimitPolicy, RateLimitUnit as ServiceUnit,
};
use portcullis_model::{Filter, Listener, Model, RATE_LIMIT_DOMAIN, RateLimitRule, RateLimitUnit};

/// The configuration for the global rate limits of a model, those of all its fleets included.
#[must_use]
pub fn rate_limit_config(model: &Model) -> RateLimitConfig {
    let ports = model.ports.values().chain(model.fleets.values().flat_map(|ports| ports.values()));
    let listeners = ports.flat_map(|port| port.listeners.iter());
    // The service rejects a descriptor that is listed twice, as a shared one would be.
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
    for route_rule in listener.routes.iter().chain(listener.grpc_routes.iter()).flat_map(|route| &route.rules)
    {
        for filter in &route_rule.filters {
            let Filter::GlobalRateLimit(config) = filter else { continue };
            let rules = config.rules.iter();
            named.extend(
                rules.map(|rule| (rule.counter_name(&listener.id, Some(&route_rule.id)), &rule.limit)),
            );
        }
    }
    named
}

/// Each entry is nested in the one before it, and the last has the limit.
fn descriptor(name: &str, rule: &RateLimitRule) -> Option<RateLimitDescriptor> {
    let mut entries = rule.selector.descriptor(name).into_iter().rev().map(|entry| RateLimitDescriptor {
        value: entry.value().unwrap_or_default().to_owned(),
        key: entry.key,
        ..RateLimitDescriptor::default()
    });
    let limit = RateLimitPolicy {
        requests_per_unit: rule.requests,
        unit: unit(rule.unit).into(),
        ..RateLimitPolicy::default()
    };
    let last =
        RateLimitDescriptor { rate_limit: Some(limit), shadow_mode: rule.shadow_mode, ..entries.next()? };
    Some(entries.fold(last, |inner, outer| RateLimitDescriptor { descriptors: vec![inner], ..outer }))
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
