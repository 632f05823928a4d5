//! Converts a BackendTrafficPolicy's `rateLimit` to local and global rate limit filters.

mod selectors;

use std::sync::Arc;

use portcullis_api::backend_traffic_policy::BackendTrafficPolicySpec;
use portcullis_api::backend_traffic_policy::rate_limit::{
    self as api, CostSource, RateLimitHeaders, RateLimitType,
};
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{
    Filter, GlobalRateLimit, GlobalRateLimitRule, LocalRateLimit, MetadataKey, RateLimitCost, RateLimitRule,
    RateLimitUnit,
};

use super::combined_spec::{CombinedSpec, WrittenPolicy};
use crate::base::causes::RATE_LIMIT_SERVICE_MISSING;
use crate::base::origin::origin;
use crate::base::validator::Validator;
use crate::references::backends::rate_limit_cluster;

/// The highest cost that Envoy accepts.
const MAX_COST: u64 = 1_000_000_000;

/// A rate limit rule, together with the policy that it is written in and its index there. Those two name the rule's
/// counters, so they must be known even after the policy has been merged with a parent policy.
struct WrittenRule<'s> {
    source: &'s api::RateLimitRule,
    policy: &'s ObjectKey,
    index: usize,
}

/// The filters for `rateLimit`. Both the local and the global limit apply, unless the deprecated `type` selects one.
pub(super) fn filters(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    combined: &CombinedSpec<'_>,
) -> Vec<Filter> {
    let Some(source) = &combined.spec.rate_limit else { return Vec::new() };
    let api::RateLimit { limit_type, local, global } = source;
    let local_block =
        RateLimitBlock { field: "local", limit_type: RateLimitType::Local, is_set: local.is_some() };
    let global_block =
        RateLimitBlock { field: "global", limit_type: RateLimitType::Global, is_set: global.is_some() };
    let has_local = local_block.applies(validator, path, limit_type.as_ref());
    let has_global = global_block.applies(validator, path, limit_type.as_ref());

    let mut filters = Vec::new();
    if has_local {
        let rules = written_rules(combined, local_rules);
        filters.extend(local_filter(validator, &path.fields("local.rules"), &rules));
    }
    if has_global {
        let rules = written_rules(combined, global_rules);
        filters.extend(global_filters(validator, &path.field("global"), &rules));
    }
    filters
}

/// The block `local` or `global` of `rateLimit`.
struct RateLimitBlock {
    field: &'static str,
    /// The value of `type` that selects the block.
    limit_type: RateLimitType,
    is_set: bool,
}

impl RateLimitBlock {
    /// Whether the block is in effect. `selected` is the deprecated field `type`, if it is set. This also reports a block
    /// that is selected but missing, or is set but not selected.
    fn applies(
        &self,
        validator: &mut Validator<'_>,
        path: &FieldPath,
        selected: Option<&RateLimitType>,
    ) -> bool {
        match selected {
            None => self.is_set,
            Some(RateLimitType::Other(other)) => {
                validator.unknown::<()>(&path.field("type"), other);
                false
            }
            Some(selected) if *selected == self.limit_type => {
                if !self.is_set {
                    // Passing `None` reports the block as missing.
                    validator.required::<()>(&path.field(self.field), None);
                }
                self.is_set
            }
            Some(selected) => {
                if self.is_set {
                    validator.ignored(&path.field(self.field), format_args!("type is {selected}"));
                }
                false
            }
        }
    }
}

fn local_rules(spec: &BackendTrafficPolicySpec) -> &[api::RateLimitRule] {
    spec.rate_limit.as_ref().and_then(|limit| limit.local.as_ref()).map_or(&[], |local| &local.rules)
}

fn global_rules(spec: &BackendTrafficPolicySpec) -> &[api::RateLimitRule] {
    spec.rate_limit.as_ref().and_then(|limit| limit.global.as_ref()).map_or(&[], |global| &global.rules)
}

/// Selects the local or the global rules of a spec.
type RuleList = fn(&BackendTrafficPolicySpec) -> &[api::RateLimitRule];

/// Traces each rule of the merged spec back to the policy that it is written in. This relies on how lists are merged:
/// the result has some or all of the parent's rules, in their order, followed by all of the policy's own rules.
fn written_rules<'s>(combined: &'s CombinedSpec<'_>, select_rules: RuleList) -> Vec<WrittenRule<'s>> {
    let merged = select_rules(&combined.spec);
    let inherited_count = merged.len().saturating_sub(select_rules(combined.own.spec()).len());
    let mut rules = Vec::with_capacity(merged.len());

    if let Some(parent) = &combined.parent {
        // `find` resumes after the previous match. So if the parent has two equal rules, each gets its own index.
        let mut parent_rules = rules_as_written(parent, select_rules);
        for inherited in merged.iter().take(inherited_count) {
            rules.extend(parent_rules.find(|written| written.source == inherited));
        }
    }
    rules.extend(rules_as_written(&combined.own, select_rules));
    rules
}

fn rules_as_written<'s>(
    policy: &'s WrittenPolicy<'_>,
    select_rules: RuleList,
) -> impl Iterator<Item = WrittenRule<'s>> {
    let key = policy.key;
    select_rules(policy.spec()).iter().enumerate().map(move |(index, source)| WrittenRule {
        source,
        policy: key,
        index,
    })
}

/// The filter for the local rules. `None` if there are none, or they do not fit together.
fn local_filter(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    written: &[WrittenRule<'_>],
) -> Option<Filter> {
    let rules = validator.each(path, written, local_rule);

    // The rule without a selector is the default, which counts the requests that no other rule selects.
    let mut defaults = rules.iter().filter(|rule| rule.selector.is_empty());
    let default_rule = defaults.next();
    if defaults.next().is_some() {
        return validator.invalid(path, "at most one rule may be without clientSelectors");
    }

    // Without a default rule, one second stands in for its unit, so that every unit passes the check.
    let default_seconds = default_rule.map_or(1, |rule| rule.unit.duration().as_secs());
    if !rules.iter().all(|rule| rule.unit.duration().as_secs().is_multiple_of(default_seconds)) {
        return validator
            .invalid(path, "each unit must be a multiple of that of the rule without clientSelectors");
    }

    if rules.is_empty() { None } else { Some(Filter::LocalRateLimit(LocalRateLimit { rules })) }
}

fn local_rule(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    written: &WrittenRule<'_>,
) -> Option<RateLimitRule> {
    const GLOBAL_ONLY: &str = "it applies to global rate limits only";
    if written.source.cost.is_some() {
        validator.ignored(&path.fields("cost"), GLOBAL_ONLY);
    }
    if written.source.shared == Some(true) {
        validator.ignored(&path.fields("shared"), GLOBAL_ONLY);
    }
    rule(validator, path, written)
}

/// The filters for the global rules. If a policy is merged into a parent, each of the two gets its own filter, the
/// parent's first. As in Envoy Gateway, the `x-ratelimit-*` headers then describe the rules of only one policy.
fn global_filters(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    written: &[WrittenRule<'_>],
) -> Vec<Filter> {
    let rules = validator.each(&path.field("rules"), written, global_rule);
    let Some(service) = &validator.view.engine().rate_limit_service else {
        validator.report(
            &RATE_LIMIT_SERVICE_MISSING,
            path,
            "no rate limit service is configured (--rate-limit-service)",
        );
        return Vec::new();
    };

    let mut filters = Vec::new();
    for policy_rules in rules.chunk_by(|one, next| one.limit.policy == next.limit.policy) {
        filters.push(Filter::GlobalRateLimit(Box::new(GlobalRateLimit {
            cluster: rate_limit_cluster(),
            timeout: service.timeout,
            fail_closed: service.fail_closed,
            rules: policy_rules.to_vec(),
        })));
    }
    filters
}

fn global_rule(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    written: &WrittenRule<'_>,
) -> Option<GlobalRateLimitRule> {
    let source = written.source;
    let mut request_cost = None;
    let mut response_cost = None;
    if let Some(costs) = &source.cost {
        if let Some(request) = &costs.request {
            request_cost = cost(validator, &path.field("cost").field("request"), request);
        }
        if let Some(response) = &costs.response {
            response_cost = cost(validator, &path.field("cost").field("response"), response);
        }
    }

    let limit_metadata = source.limit.from_metadata.as_ref();
    Some(GlobalRateLimitRule {
        limit: rule(validator, path, written)?,
        shared: source.shared == Some(true),
        request_cost: request_cost.unwrap_or(RateLimitCost::Number(1)),
        response_cost,
        limit_metadata: limit_metadata.map(|entry| metadata_key(&entry.namespace, &entry.key)),
    })
}

/// Converts what local and global rules have in common.
fn rule(validator: &mut Validator<'_>, path: &FieldPath, written: &WrittenRule<'_>) -> Option<RateLimitRule> {
    let WrittenRule { source, policy, index } = *written;
    // `cost` and `shared` apply only to global rules, and are read by `global_rule`.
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
