//! Converts a BackendTrafficPolicy's `rateLimit` to local and global rate limit filters.

mod selectors;

use std::sync::Arc;

use portcullis_api::backend_traffic_policy::BackendTrafficPolicySpec;
use portcullis_api::backend_traffic_policy::rate_limit::{
    self as api, CostSource, RateLimitHeaders, RateLimitType,
};
use portcullis_api::policy::BackendTrafficPolicy;
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{
    Filter, GlobalRateLimit, GlobalRateLimitRule, LocalRateLimit, MetadataKey, RateLimitCost, RateLimitRule,
    RateLimitUnit,
};

use super::combined_spec::CombinedSpec;
use crate::base::causes::RATE_LIMIT_SERVICE_MISSING;
use crate::base::origin::origin;
use crate::base::validator::Validator;
use crate::references::backends::rate_limit_cluster;

/// The highest cost that Envoy accepts.
const MAX_COST: u64 = 1_000_000_000;

/// A rate limit rule of the merged spec, traced back to the policy that declares it and its index there. The rule's
/// counters are keyed by those two.
struct WrittenRule<'s> {
    source: &'s api::RateLimitRule,
    policy: &'s ObjectKey,
    index: usize,
}

/// Both kinds of limits apply, unless the deprecated `type` selects one.
pub(super) fn filters(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    combined: &CombinedSpec<'_>,
) -> Vec<Filter> {
    let Some(source) = &combined.spec.rate_limit else { return Vec::new() };
    let api::RateLimit { limit_type, local: local_limit, global: global_limit } = source;
    let mut applies = |field, own_type, is_set: bool| match limit_type {
        None => is_set,
        Some(RateLimitType::Other(other)) => validator.unknown::<()>(&path.field("type"), other).is_some(),
        Some(selected) if *selected == own_type => {
            validator.required(&path.field(field), is_set.then_some(())).is_some()
        }
        Some(selected) => {
            if is_set {
                validator.ignored(&path.field(field), format_args!("type is {selected}"));
            }
            false
        }
    };
    let has_local = applies("local", RateLimitType::Local, local_limit.is_some());
    let has_global = applies("global", RateLimitType::Global, global_limit.is_some());
    let mut filters = Vec::new();
    if has_local {
        filters.extend(local(validator, &path.fields("local.rules"), &written_rules(combined, local_rules)));
    }
    if has_global {
        filters.extend(global(validator, &path.field("global"), &written_rules(combined, global_rules)));
    }
    filters
}

fn local_rules(spec: &BackendTrafficPolicySpec) -> &[api::RateLimitRule] {
    spec.rate_limit.as_ref().and_then(|limit| limit.local.as_ref()).map_or(&[], |local| &local.rules)
}

fn global_rules(spec: &BackendTrafficPolicySpec) -> &[api::RateLimitRule] {
    spec.rate_limit.as_ref().and_then(|limit| limit.global.as_ref()).map_or(&[], |global| &global.rules)
}

/// Traces each rule of the merged spec back to its policy. A merged list has some or all of the parent's rules in their
/// order, and then all of the policy's own.
fn written_rules<'s>(
    combined: &'s CombinedSpec<'_>,
    rules_of: fn(&BackendTrafficPolicySpec) -> &[api::RateLimitRule],
) -> Vec<WrittenRule<'s>> {
    let written = |(key, policy): &'s (&ObjectKey, Arc<BackendTrafficPolicy>)| {
        let rules = rules_of(&policy.spec).iter().enumerate();
        rules.map(move |(index, source)| WrittenRule { source, policy: key, index })
    };
    let merged = rules_of(&combined.spec);
    let inherited = merged.len().saturating_sub(rules_of(&combined.own.1.spec).len());
    let mut of_parent = combined.parent.iter().flat_map(written);
    let inherited =
        merged.iter().take(inherited).filter_map(|rule| of_parent.find(|other| other.source == rule));
    inherited.chain(written(&combined.own)).collect()
}

fn local(validator: &mut Validator<'_>, path: &FieldPath, written: &[WrittenRule<'_>]) -> Option<Filter> {
    let rules = validator.each(path, written, |validator, path, written| {
        let source = written.source;
        let global_only = [("cost", source.cost.is_some()), ("shared", source.shared == Some(true))];
        for (field, _) in global_only.into_iter().filter(|(_, is_set)| *is_set) {
            validator.ignored(&path.fields(field), "it applies to global rate limits only");
        }
        rule(validator, path, written)
    });
    let mut defaults = rules.iter().filter(|rule| rule.selector.is_empty());
    let default_unit = defaults.next().map_or(1, |rule| rule.unit.duration().as_secs());
    if defaults.next().is_some() {
        return validator.invalid(path, "at most one rule may be without clientSelectors");
    }
    if !rules.iter().all(|rule| rule.unit.duration().as_secs().is_multiple_of(default_unit)) {
        return validator
            .invalid(path, "each unit must be a multiple of that of the rule without clientSelectors");
    }
    (!rules.is_empty()).then_some(Filter::LocalRateLimit(LocalRateLimit { rules }))
}

/// One filter for each policy, the inherited first. As in Envoy Gateway, the `x-ratelimit-*` headers then describe the
/// rules of one policy.
fn global(validator: &mut Validator<'_>, path: &FieldPath, written: &[WrittenRule<'_>]) -> Vec<Filter> {
    let rules = validator.each(&path.field("rules"), written, |validator, path, written| {
        let source = written.source;
        let mut cost_of = |field, source: Option<&api::CostSpecifier>| {
            cost(validator, &path.field("cost").field(field), source?)
        };
        let request_cost = cost_of("request", source.cost.as_ref().and_then(|cost| cost.request.as_ref()));
        let response_cost = cost_of("response", source.cost.as_ref().and_then(|cost| cost.response.as_ref()));
        Some(GlobalRateLimitRule {
            limit: rule(validator, path, written)?,
            shared: source.shared == Some(true),
            request_cost: request_cost.unwrap_or(RateLimitCost::Number(1)),
            response_cost,
            limit_metadata: source
                .limit
                .from_metadata
                .as_ref()
                .map(|entry| metadata_key(&entry.namespace, &entry.key)),
        })
    });
    let Some(service) = &validator.view.engine().rate_limit_service else {
        validator.report(
            &RATE_LIMIT_SERVICE_MISSING,
            path,
            "no rate limit service is configured (--rate-limit-service)",
        );
        return Vec::new();
    };
    let (timeout, fail_closed) = (service.timeout, service.fail_closed);
    let filter = |rules: &[GlobalRateLimitRule]| {
        let (cluster, rules) = (rate_limit_cluster(), rules.to_vec());
        Filter::GlobalRateLimit(Box::new(GlobalRateLimit { cluster, timeout, fail_closed, rules }))
    };
    rules.chunk_by(|one, next| one.limit.policy == next.limit.policy).map(filter).collect()
}

fn rule(validator: &mut Validator<'_>, path: &FieldPath, written: &WrittenRule<'_>) -> Option<RateLimitRule> {
    let WrittenRule { source, policy, index } = *written;
    // `global` reads the skipped fields.
    let api::RateLimitRule { client_selectors, limit, cost: _, shared: _, shadow_mode, rate_limit_headers } =
        source;
    Some(RateLimitRule {
        policy: origin(policy),
        index,
        selector: selectors::selector(validator, &path.field("clientSelectors"), client_selectors)?,
        requests: limit.requests,
        unit: unit(validator, &path.fields("limit.unit"), &limit.unit)?,
        shadow_mode: *shadow_mode == Some(true),
        response_headers: rate_limit_headers.as_ref().map(|headers| *headers != RateLimitHeaders::Off),
    })
}

fn unit(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::RateLimitUnit,
) -> Option<RateLimitUnit> {
    Some(match source {
        api::RateLimitUnit::Second => RateLimitUnit::Second,
        api::RateLimitUnit::Minute => RateLimitUnit::Minute,
        api::RateLimitUnit::Hour => RateLimitUnit::Hour,
        api::RateLimitUnit::Day => RateLimitUnit::Day,
        api::RateLimitUnit::Week => RateLimitUnit::Week,
        api::RateLimitUnit::Month => RateLimitUnit::Month,
        api::RateLimitUnit::Year => RateLimitUnit::Year,
        api::RateLimitUnit::Other(other) => return validator.unknown(path, other),
    })
}

fn cost(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::CostSpecifier,
) -> Option<RateLimitCost> {
    match &source.from {
        CostSource::Number => {
            let path = path.field("number");
            let number = validator.required(&path, source.number)?;
            validator.integer(&path, number, 0..=MAX_COST).map(RateLimitCost::Number)
        }
        CostSource::Metadata => {
            let entry = validator.required(&path.field("metadata"), source.metadata.as_ref())?;
            Some(RateLimitCost::Metadata(metadata_key(&entry.namespace, &entry.key)))
        }
        CostSource::Other(other) => validator.unknown(&path.field("from"), other),
    }
}

fn metadata_key(namespace: &Arc<str>, key: &Arc<str>) -> MetadataKey {
    MetadataKey { namespace: Arc::clone(namespace), key: Arc::clone(key) }
}
