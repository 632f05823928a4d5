//! The weighted clusters that a rule's requests or connections go to.
//!
//! A rule has *primary* backends, and may have *fallback* backends in further levels of priority. Without fallbacks, each
//! backend is one *destination*: an entry of the route's weighted clusters.
//!
//! With fallbacks, there is a destination for each pair of a primary and a fallback of the first level. Its cluster is an
//! aggregate cluster, which moves traffic to that fallback as the primary loses healthy endpoints, and then to the other
//! fallbacks by priority. The pairs make a failed primary's traffic spread over the fallbacks by their weights.
//!
//! Envoy chooses a weighted cluster at random, so the shares are not exact. A single cluster with a locality for each
//! backend would give exact shares. But it could not fail the share of a backend without endpoints, and would lose
//! per-backend filters, protocols and zone-aware routing.

use portcullis_model::{ClusterKey, L4Route, Listener, Rule, Target, WeightedBackend};

use super::{ClusterVariant, RuleContext, UpstreamRecorder};
use crate::clusters::extension::{ClusterExtension, ClusterMembers};
use crate::filters::credential;
use crate::limits::MAX_FAILOVER_ATTEMPTS;
use crate::names;

/// What the weights of all pairs of a primary and a fallback backend add up to, roughly.
const TOTAL_WEIGHT: u128 = 1_000_000;

/// A cluster with its share of a rule's requests.
pub(crate) struct Destination<'r> {
    /// The backend whose filters apply.
    pub(super) backend: &'r WeightedBackend,
    pub(crate) weight: u32,
    pub(crate) cluster: String,
}

/// The destinations of a rule. Empty if no backend has a weight.
pub(super) fn for_rule<'r>(rule: &'r Rule, context: &RuleContext<'_>) -> Vec<Destination<'r>> {
    destinations(rule.backends(), |backend, fallbacks| cluster(rule, backend, fallbacks, context))
}

/// The destinations of a TCP or TLS route. Empty if no backend has a weight.
pub(crate) fn for_connections<'r>(
    route: &'r L4Route,
    listener: &Listener,
    upstreams: &UpstreamRecorder<'_>,
) -> Vec<Destination<'r>> {
    destinations(&route.backends, |backend, fallbacks| {
        let Some(primary) = backend.cluster() else { return names::MISSING_CLUSTER.to_owned() };

        let mut extension = ClusterExtension::default();
        if !fallbacks.is_empty() {
            let names = keys_in_order(primary, fallbacks).map(|key| upstreams.use_cluster(key, listener));
            extension.members = Some(ClusterMembers::ByHealth(names.collect()));
        }
        upstreams.use_extended_cluster(primary, listener, ClusterVariant::Plain, extension)
    })
}

/// The destinations for a list of backends. `cluster_name` names the cluster for a primary backend and its fallbacks,
/// in order.
fn destinations<'r>(
    backends: &'r [WeightedBackend],
    cluster_name: impl Fn(&WeightedBackend, &[&WeightedBackend]) -> String,
) -> Vec<Destination<'r>> {
    // The first level of priority holds the primary backends, and the other levels hold the fallbacks.
    let mut levels = WeightedBackend::levels(backends).into_iter();
    let primaries: Vec<_> =
        levels.next().unwrap_or_default().into_iter().map(|(_, backend)| backend).collect();
    let valid_fallbacks: Vec<_> =
        levels.flatten().map(|(_, backend)| backend).filter(|backend| backend.cluster().is_some()).collect();

    let Some(first_priority) = valid_fallbacks.first().map(|first| first.priority()) else {
        let without_fallback = |backend: &'r WeightedBackend| Destination {
            backend,
            weight: backend.weight,
            cluster: cluster_name(backend, &[]),
        };
        return primaries.into_iter().map(without_fallback).collect();
    };
    let first_level_size = valid_fallbacks.partition_point(|fallback| fallback.priority() == first_priority);
    let mut first_level = valid_fallbacks;
    let later_levels = first_level.split_off(first_level_size);

    // A pair's share of the requests is the product of the shares of its two backends.
    let total = (total_weight(&primaries) * total_weight(&first_level)).max(1);
    let mut destinations = Vec::new();
    for backend in primaries {
        // One destination for each fallback of the first level, in which that fallback comes first. The other fallbacks
        // follow it, in case it is unhealthy too.
        for _ in 0..first_level.len() {
            let leading_weight = first_level.first().map_or(0, |leading| leading.weight);
            let share = u128::from(backend.weight) * u128::from(leading_weight);
            let weight = u32::try_from(share * TOTAL_WEIGHT / total).unwrap_or_default().max(1);

            let fallbacks = [first_level.as_slice(), &later_levels].concat();
            destinations.push(Destination { backend, weight, cluster: cluster_name(backend, &fallbacks) });
            first_level.rotate_left(1);
        }
    }
    destinations
}

fn total_weight(backends: &[&WeightedBackend]) -> u128 {
    backends.iter().map(|backend| u128::from(backend.weight)).sum()
}

/// The cluster key of a primary backend, followed by those of its fallbacks.
fn keys_in_order<'k>(
    primary: &'k ClusterKey,
    fallbacks: &'k [&'k WeightedBackend],
) -> impl Iterator<Item = &'k ClusterKey> {
    std::iter::once(primary).chain(fallbacks.iter().filter_map(|fallback| fallback.cluster()))
}

/// The name of the cluster for a backend that falls back to these others, in order.
fn cluster(
    rule: &Rule,
    backend: &WeightedBackend,
    fallbacks: &[&WeightedBackend],
    context: &RuleContext<'_>,
) -> String {
    // An invalid backend's requests must fail with its status. Envoy responds 503 for a cluster without endpoints, and 500
    // for a cluster that does not exist.
    let key = match &backend.target {
        Target::Cluster(key) => key,
        Target::Fail(failure) if failure.status == 503 => return names::NO_ENDPOINTS.to_owned(),
        Target::Fail(_) => return names::MISSING_CLUSTER.to_owned(),
    };

    // An aggregate cluster injects credentials before it selects a member. So if a fallback has other credentials than the
    // primary, it would be sent the primary's. Such a rule fails with 500 instead.
    let credentials = credential::for_cluster(rule, backend, context);
    if fallbacks.iter().any(|fallback| credential::for_cluster(rule, fallback, context) != credentials) {
        return names::MISSING_CLUSTER.to_owned();
    }

    let members = if fallbacks.is_empty() { None } else { Some(members(rule, key, fallbacks, context)) };
    let extension = ClusterExtension { credentials, members, ..ClusterExtension::default() };
    context.backend_cluster(key, rule, extension)
}

/// The members of the cluster that combines a primary with its fallbacks. They are chosen by health, unless the rule's
/// retries move from one level of priority to the next.
fn members(
    rule: &Rule,
    primary: &ClusterKey,
    fallbacks: &[&WeightedBackend],
    context: &RuleContext<'_>,
) -> ClusterMembers {
    let keys: Vec<_> = keys_in_order(primary, fallbacks).collect();
    let Some(retry) = rule.retry.as_ref().filter(|retry| retry.options.attempts_per_priority > 0) else {
        return members_by_health(&keys, rule, context);
    };

    // The primary is a level of its own.
    let mut level_sizes = vec![1];
    level_sizes
        .extend(fallbacks.chunk_by(|previous, next| previous.priority() == next.priority()).map(<[_]>::len));

    // Envoy's plugin for moving retries to the next priority does not work with an aggregate cluster. So each attempt gets
    // an aggregate cluster of its own, in which that attempt's level comes first.
    let mut attempt_clusters = Vec::new();
    for attempt in (0..=retry.attempts).take(MAX_FAILOVER_ATTEMPTS) {
        let level = (attempt / retry.options.attempts_per_priority) as usize % level_sizes.len();
        let level_start: usize = level_sizes.iter().take(level).sum();
        let mut rotated = keys.clone();
        rotated.rotate_left(level_start.min(keys.len()));

        let members = Some(members_by_health(&rotated, rule, context));
        let extension = ClusterExtension { members, ..ClusterExtension::default() };
        attempt_clusters.push(context.backend_cluster(primary, rule, extension));
    }
    ClusterMembers::ByAttempt(attempt_clusters)
}

/// The members of an aggregate cluster over these clusters, in order.
fn members_by_health(keys: &[&ClusterKey], rule: &Rule, context: &RuleContext<'_>) -> ClusterMembers {
    let names = keys.iter().map(|key| context.backend_cluster(key, rule, ClusterExtension::default()));
    ClusterMembers::ByHealth(names.collect())
}
