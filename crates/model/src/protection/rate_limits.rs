//! Whether a change makes rate limits count fewer requests. How many requests they allow is not compared.
//!
//! In a local rate limit, the rule without a selector is the *default*. It counts only the requests that no other rule
//! selects. Each rule with a selector is an *exception*: it takes its requests away from the default.

use std::slice;

use super::Protections;
use super::client_address::covers;
use crate::{
    ClientNetworks, ClientSelector, Filter, FilterKind, GlobalRateLimitRule, RateLimitCost, RateLimitRule,
    SourceSelector,
};

/// The selector of a limit that has none of its own.
static EVERY_REQUEST: ClientSelector =
    ClientSelector { headers: Vec::new(), query: Vec::new(), methods: Vec::new(), path: None, source: None };

/// One limit of a filter, reduced to which requests it counts.
#[derive(Clone, Copy, PartialEq)]
struct Limit<'f> {
    kind: FilterKind,
    selector: &'f ClientSelector,
    /// Whether the limit may reject a request. One in shadow mode, for example, cannot.
    is_enforced: bool,
}

impl<'f> Limit<'f> {
    fn from_rule(kind: FilterKind, rule: &'f RateLimitRule) -> Limit<'f> {
        // Every field is named, so that a new one cannot be forgotten here.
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
    }

    fn from_global_rule(rule: &'f GlobalRateLimitRule) -> Limit<'f> {
        let GlobalRateLimitRule { limit, request_cost, response_cost, shared, limit_metadata: _ } = rule;
        let is_free = *request_cost == RateLimitCost::Number(0)
            && matches!(response_cost, None | Some(RateLimitCost::Number(0)));
        // A rule whose requests cost nothing never fills its own counter, and so never rejects anything. A shared counter
        // is different, because other routes may fill it.
        let never_counts = is_free && !shared;

        let limit = Limit::from_rule(FilterKind::GlobalRateLimit, limit);
        Limit { is_enforced: limit.is_enforced && !never_counts, ..limit }
    }

    /// The limit of a filter that counts every request of each client, unless the client is `exempt`.
    fn per_client(kind: FilterKind, exempt: &ClientNetworks) -> Limit<'f> {
        Limit { kind, selector: &EVERY_REQUEST, is_enforced: !exempt.is_everyone() }
    }

    /// Whether this is a local rule with a selector, whose requests the local default does not count.
    fn is_local_exception(&self) -> bool {
        self.kind == FilterKind::LocalRateLimit && !self.selector.is_empty()
    }

    /// Whether this is the local rule without a selector.
    fn is_local_default(&self) -> bool {
        self.kind == FilterKind::LocalRateLimit && self.selector.is_empty()
    }
}

/// The limits of a filter. Empty if it is not a rate limit.
fn limits(filter: &Filter) -> Vec<Limit<'_>> {
    let kind = filter.kind();
    match filter {
        Filter::LocalRateLimit(local) => {
            local.rules.iter().map(|rule| Limit::from_rule(kind, rule)).collect()
        }
        Filter::GlobalRateLimit(global) => global.rules.iter().map(Limit::from_global_rule).collect(),
        Filter::ClientRateLimit(limit) => vec![Limit::per_client(kind, &limit.exempt)],
        Filter::ClientConcurrencyLimit(limit) => vec![Limit::per_client(kind, &limit.exempt)],
        _ => Vec::new(),
    }
}

/// All limits that apply to a request, in the old or in the new configuration.
struct Limits<'f> {
    enforced: Vec<Limit<'f>>,
    unenforced: Vec<Limit<'f>>,
}

impl<'f> Limits<'f> {
    fn new(filters: &'f [Filter]) -> Limits<'f> {
        let (enforced, unenforced) = filters.iter().flat_map(limits).partition(|limit| limit.is_enforced);
        Limits { enforced, unenforced }
    }
}

/// Whether the filter has a limit that may reject a request.
pub(super) fn is_enforced(filter: &Filter) -> bool {
    limits(filter).iter().any(|limit| limit.is_enforced)
}

/// Whether the filter has a limit that depends on the client's address, so that a forged address could evade it.
pub(super) fn depends_on_address(filter: &Filter) -> bool {
    matches!(filter, Filter::ClientRateLimit(_) | Filter::ClientConcurrencyLimit(_))
        || limits(filter).iter().any(|limit| limit.is_enforced && limit.selector.source.is_some())
}

/// Whether a limit is removed, is turned off, or counts only some of the requests that it did.
pub(super) fn count_fewer_requests(old: &[Filter], new: &[Filter]) -> bool {
    let old = Limits::new(old);
    let new = Limits::new(new);
    new.unenforced.iter().any(|limit| is_newly_turned_off(limit, &old, &new))
        || has_only_removals(&old.enforced, &new.enforced)
        || leaves_requests_out(&old.enforced, &new.enforced)
}

/// Whether this unenforced limit of `new` leaves requests unlimited that an enforced limit of `old` counted.
fn is_newly_turned_off(unenforced: &Limit<'_>, old: &Limits<'_>, new: &Limits<'_>) -> bool {
    let as_enforced = Limit { is_enforced: true, ..*unenforced };

    // Nothing is lost if the limit was already off, or if `new` also has an enforced copy of it.
    if old.unenforced.contains(unenforced) || new.enforced.contains(&as_enforced) {
        return false;
    }

    // An exception takes its requests away from the default even if the exception itself is not enforced. Those
    // requests then have no limit at all.
    let evades_default = unenforced.is_local_exception() && old.enforced.iter().any(Limit::is_local_default);
    old.enforced.contains(&as_enforced) || evades_default
}

/// Whether a per-client limit that counted every request was replaced by one that exempts some requests. As in nginx,
/// a request is exempt if the limit's key is empty for it.
pub(super) fn has_new_exemption(old: &Protections, new: &Protections) -> bool {
    count_limits_with_exemptions(new) > count_limits_with_exemptions(old)
        && count_limits_without_exemptions(new) < count_limits_without_exemptions(old)
}

/// The number of per-client rate limits whose key may be empty.
fn count_limits_with_exemptions(protections: &Protections) -> usize {
    protections.limit_keys.iter().filter(|key| key.may_be_empty()).count()
}

/// The number of per-client rate limits that have a key for every request.
fn count_limits_without_exemptions(protections: &Protections) -> usize {
    let limits = protections.filters.iter().filter(|filter| filter.kind() == FilterKind::ClientRateLimit);
    limits.count().saturating_sub(count_limits_with_exemptions(protections))
}

/// Whether a limit was removed, and none was added or edited.
fn has_only_removals(old: &[Limit<'_>], new: &[Limit<'_>]) -> bool {
    // When an exception is removed, its requests are counted by the default, which may even be stricter. So the removal
    // of an exception matters only if there is no default.
    let has_default = new.iter().any(Limit::is_local_default);
    let is_relevant = |limit: &&Limit<'_>| !has_default || !limit.is_local_exception();
    let old_count = old.iter().filter(is_relevant).count();
    let new_count = new.iter().filter(is_relevant).count();

    new_count < old_count && new.iter().all(|limit| old.contains(limit))
}

/// Whether the limits were only narrowed: an old limit counted requests that no new limit counts, and no new limit counts
/// requests that the old ones did not. If a new limit did, the change would be a trade and not clearly weaker.
fn leaves_requests_out(old: &[Limit<'_>], new: &[Limit<'_>]) -> bool {
    old.iter().any(|limit| !is_covered_by(limit, new)) && new.iter().all(|limit| is_covered_by(limit, old))
}

/// Whether one of `others` selects every request that `limit` does.
fn is_covered_by(limit: &Limit<'_>, others: &[Limit<'_>]) -> bool {
    others.iter().any(|other| selects_all_of(other.selector, limit.selector))
}

/// Whether `wide` selects every request that `narrow` does.
fn selects_all_of(wide: &ClientSelector, narrow: &ClientSelector) -> bool {
    let ClientSelector { headers, query, methods, path, source } = wide;
    // The methods are alternatives, so more of them select more requests. Every other condition narrows the selection.
    let includes_methods = methods.is_empty()
        || (!narrow.methods.is_empty() && narrow.methods.iter().all(|method| methods.contains(method)));

    headers.iter().all(|header| narrow.headers.contains(header))
        && query.iter().all(|parameter| narrow.query.contains(parameter))
        && includes_methods
        && (path.is_none() || *path == narrow.path)
        && source.is_none_or(|source| includes_clients(source, narrow.source))
}

/// Whether `wide` selects every client that `narrow` does. A `narrow` of `None` selects all clients.
fn includes_clients(wide: SourceSelector, narrow: Option<SourceSelector>) -> bool {
    // `0.0.0.0/0` is the usual way to count each client separately, so it is taken to mean all clients.
    let is_whole_family = wide.network.prefix_len() == 0;
    let Some(narrow) = narrow else { return !wide.invert && is_whole_family };

    match (wide.invert, narrow.invert) {
        (false, false) => network_contains(wide, narrow),
        // Both exclude a network, and `wide` must exclude no more.
        (true, true) => network_contains(narrow, wide),
        // `narrow` selects everyone outside one network, so `wide` has to select everyone.
        (false, true) => is_whole_family,
        // The network that `wide` excludes must not overlap the one that `narrow` selects.
        (true, false) => !network_contains(wide, narrow) && !network_contains(narrow, wide),
    }
}

/// Whether the network of `outer` contains that of `inner`, regardless of `invert`.
fn network_contains(outer: SourceSelector, inner: SourceSelector) -> bool {
    covers(slice::from_ref(&outer.network), slice::from_ref(&inner.network))
}
