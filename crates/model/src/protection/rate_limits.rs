//! Which requests rate limits count. How many they allow is not compared.

use std::slice;

use super::Protections;
use super::client_address::covers;
use crate::{
    ClientNetworks, ClientSelector, Filter, FilterKind, GlobalRateLimitRule, RateLimitCost, RateLimitRule,
    SourceSelector,
};

static EVERY_REQUEST: ClientSelector =
    ClientSelector { headers: Vec::new(), query: Vec::new(), methods: Vec::new(), path: None, source: None };

/// One limit of a filter.
#[derive(Clone, Copy, PartialEq)]
struct Limit<'f> {
    kind: FilterKind,
    selector: &'f ClientSelector,
    is_enforced: bool,
}

impl Limit<'_> {
    /// Whether it takes its requests from the local rule without a selector, which counts all others.
    fn is_local_exception(&self) -> bool {
        self.kind == FilterKind::LocalRateLimit && !self.selector.is_empty()
    }

    fn is_local_default(&self) -> bool {
        self.kind == FilterKind::LocalRateLimit && self.selector.is_empty()
    }
}

fn limits<'f>(filter: &'f Filter) -> Vec<Limit<'f>> {
    let kind = filter.kind();
    let of_rule = |rule: &'f RateLimitRule| {
        let RateLimitRule {
            selector,
            shadow_mode,
            policy: _,
            index: _,
            requests: _,
            unit: _,
            response_headers: _,
        } = rule;
        Limit { kind, selector, is_enforced: !shadow_mode }
    };
    let of_global_rule = |rule: &'f GlobalRateLimitRule| {
        let GlobalRateLimitRule { limit, request_cost, response_cost, shared, limit_metadata: _ } = rule;
        let is_free = |cost: &RateLimitCost| *cost == RateLimitCost::Number(0);
        // Other routes may add to a shared counter.
        let never_counts = !shared && is_free(request_cost) && response_cost.iter().all(is_free);
        let limit = of_rule(limit);
        Limit { is_enforced: limit.is_enforced && !never_counts, ..limit }
    };
    let per_client = |exempt: &ClientNetworks| {
        vec![Limit { kind, selector: &EVERY_REQUEST, is_enforced: !exempt.is_everyone() }]
    };
    match filter {
        Filter::LocalRateLimit(local) => local.rules.iter().map(of_rule).collect(),
        Filter::GlobalRateLimit(global) => global.rules.iter().map(of_global_rule).collect(),
        Filter::ClientRateLimit(limit) => per_client(&limit.exempt),
        Filter::ClientConcurrencyLimit(limit) => per_client(&limit.exempt),
        _ => Vec::new(),
    }
}

/// Whether the filter has a limit that may reject a request.
pub(super) fn is_enforced(filter: &Filter) -> bool {
    limits(filter).iter().any(|limit| limit.is_enforced)
}

/// Whether the filter has a limit that a client can evade with another address.
pub(super) fn goes_by_address(filter: &Filter) -> bool {
    matches!(filter, Filter::ClientRateLimit(_) | Filter::ClientConcurrencyLimit(_))
        || limits(filter).iter().any(|limit| limit.is_enforced && limit.selector.source.is_some())
}

/// Whether a limit is removed, is turned off, or counts only some of the requests that it did.
pub(super) fn limit_less(old: &[Filter], new: &[Filter]) -> bool {
    let (old, old_shadowed): (Vec<_>, Vec<_>) = old.iter().flat_map(limits).partition(|it| it.is_enforced);
    let (new, new_shadowed): (Vec<_>, Vec<_>) = new.iter().flat_map(limits).partition(|it| it.is_enforced);
    let is_turned_off = |shadowed: &Limit<'_>| {
        let enforced = Limit { is_enforced: true, ..*shadowed };
        let was_counted = old.contains(&enforced)
            || (shadowed.is_local_exception() && old.iter().any(Limit::is_local_default));
        was_counted && !old_shadowed.contains(shadowed) && !new.contains(&enforced)
    };
    new_shadowed.iter().any(is_turned_off) || has_fewer(&old, &new) || leaves_requests_out(&old, &new)
}

/// Whether a limit for every request has given way to one whose key may be empty.
pub(super) fn has_new_exemption(old: &Protections, new: &Protections) -> bool {
    let conditional = |side: &Protections| side.limit_keys.iter().filter(|key| key.may_be_empty()).count();
    let unconditional = |side: &Protections| {
        let limits = side.filters.iter().filter(|filter| filter.kind() == FilterKind::ClientRateLimit);
        limits.count().saturating_sub(conditional(side))
    };
    conditional(new) > conditional(old) && unconditional(new) < unconditional(old)
}

/// Without a local exception its requests fall to the default, which may be stricter.
fn has_fewer(old: &[Limit<'_>], new: &[Limit<'_>]) -> bool {
    let has_default = new.iter().any(Limit::is_local_default);
    let count =
        |limits: &[Limit<'_>]| limits.iter().filter(|it| !(has_default && it.is_local_exception())).count();
    count(new) < count(old) && new.iter().all(|limit| old.contains(limit))
}

/// Whether the requests of an old limit are no longer all counted, and no limit for others has come in its place.
fn leaves_requests_out(old: &[Limit<'_>], new: &[Limit<'_>]) -> bool {
    let is_covered_by = |limit: &Limit<'_>, others: &[Limit<'_>]| {
        others.iter().any(|it| selects_all_of(it.selector, limit.selector))
    };
    old.iter().any(|limit| !is_covered_by(limit, new)) && new.iter().all(|limit| is_covered_by(limit, old))
}

/// Whether `wide` selects every request that `narrow` does.
fn selects_all_of(wide: &ClientSelector, narrow: &ClientSelector) -> bool {
    let ClientSelector { headers, query, methods, path, source } = wide;
    let has_methods = methods.is_empty()
        || (!narrow.methods.is_empty() && narrow.methods.iter().all(|method| methods.contains(method)));
    headers.iter().all(|header| narrow.headers.contains(header))
        && query.iter().all(|parameter| narrow.query.contains(parameter))
        && has_methods
        && (path.is_none() || *path == narrow.path)
        && source.is_none_or(|source| includes_clients(source, narrow.source))
}

fn includes_clients(wide: SourceSelector, narrow: Option<SourceSelector>) -> bool {
    // `0.0.0.0/0` is the usual way to count each client separately.
    let Some(narrow) = narrow else { return !wide.invert && wide.network.prefix_len() == 0 };
    let contains = |outer: &SourceSelector, inner: &SourceSelector| {
        covers(slice::from_ref(&outer.network), slice::from_ref(&inner.network))
    };
    match (wide.invert, narrow.invert) {
        (false, false) => contains(&wide, &narrow),
        (true, true) => contains(&narrow, &wide),
        (false, true) => wide.network.prefix_len() == 0,
        (true, false) => !contains(&wide, &narrow) && !contains(&narrow, &wide),
    }
}
