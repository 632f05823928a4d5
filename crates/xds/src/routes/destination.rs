//! The weighted clusters that a rule's requests or connections go to.
//!
//! Without fallback backends, each backend is one destination. With them, each pair of a primary and a fallback backend of
//! the first level is one: an aggregate cluster that moves to that fallback as the primary loses healthy endpoints, and then
//! to the other fallbacks by priority.
//!
//! Envoy chooses a weighted cluster at random. One cluster with a locality for each backend would give exact shares, but it
//! could not fail the share of a backend without endpoints, and would lose per-backend filters, protocols and zone-aware routing.

use portcullis_model::{ClusterKey, L4Route, Listener, Rule, Target, WeightedBackend};

use super::{ClusterVariant, RuleContext, UpstreamRecorder};
use crate::clusters::extension::{ClusterExtension, ClusterMembers};
use crate::filters::credential;
use crate::limits::MAX_FAILOVER_ATTEMPTS;
use crate::names;

/// The sum of the weights of pairs.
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
        let members = (!fallbacks.is_empty()).then(|| {
            let keys =
                [primary].into_iter().chain(fallbacks.iter().filter_map(|fallback| fallback.cluster()));
            ClusterMembers::ByHealth(keys.map(|key| upstreams.use_cluster(key, listener)).collect())
        });
        let extension = ClusterExtension { members, ..ClusterExtension::default() };
        upstreams.use_extended_cluster(primary, listener, ClusterVariant::Plain, extension)
    })
}

/// `cluster` names the cluster for a backend and its fallbacks.
fn destinations<'r>(
    backends: &'r [WeightedBackend],
    cluster: impl Fn(&WeightedBackend, &[&WeightedBackend]) -> String,
) -> Vec<Destination<'r>> {
    let mut levels = WeightedBackend::levels(backends).into_iter();
    let primaries: Vec<_> = levels.next().into_iter().flatten().map(|(_, backend)| backend).collect();
    let usable = levels.flatten().map(|(_, backend)| backend).filter(|backend| backend.cluster().is_some());
    let mut fallbacks: Vec<_> = usable.collect();
    if fallbacks.is_empty() {
        let alone = |backend: &'r WeightedBackend| Destination {
            backend,
            weight: backend.weight,
            cluster: cluster(backend, &[]),
        };
        return primaries.into_iter().map(alone).collect();
    }
    let sum = |backends: &[&WeightedBackend]| backends.iter().map(|one| u128::from(one.weight)).sum::<u128>();
    let first_priority = fallbacks.first().map(|first| first.priority());
    let later = fallbacks.split_off(fallbacks.partition_point(|one| Some(one.priority()) == first_priority));
    let total = sum(&primaries) * sum(&fallbacks);
    let mut destinations = Vec::new();
    for backend in primaries {
        for _ in 0..fallbacks.len() {
            // The other fallbacks follow, in case this one is unhealthy too.
            let share =
                u128::from(backend.weight) * u128::from(fallbacks.first().map_or(0, |first| first.weight));
            let weight = u32::try_from(share * TOTAL_WEIGHT / total.max(1)).unwrap_or_default().max(1);
            let in_order = [fallbacks.as_slice(), &later].concat();
            destinations.push(Destination { backend, weight, cluster: cluster(backend, &in_order) });
            fallbacks.rotate_left(1);
        }
    }
    destinations
}

/// The name of the cluster for a backend that falls back to these others, in order.
fn cluster(
    rule: &Rule,
    backend: &WeightedBackend,
    fallbacks: &[&WeightedBackend],
    context: &RuleContext<'_>,
) -> String {
    let key = match &backend.target {
        Target::Cluster(key) => key,
        Target::Fail(failure) if failure.status == 503 => return names::NO_ENDPOINTS.to_owned(),
        Target::Fail(_) => return names::MISSING_CLUSTER.to_owned(),
    };
    let credentials = credential::for_cluster(rule, backend, context);
    // Credentials are injected before a member is selected, and one backend's must not reach another.
    if fallbacks.iter().any(|fallback| credential::for_cluster(rule, fallback, context) != credentials) {
        return names::MISSING_CLUSTER.to_owned();
    }
    let members = (!fallbacks.is_empty()).then(|| members(rule, key, fallbacks, context));
    context.backend_cluster(
        key,
        rule,
        ClusterExtension { credentials, members, ..ClusterExtension::default() },
    )
}

/// The members of the cluster that combines a primary with its fallbacks.
fn members(
    rule: &Rule,
    primary: &ClusterKey,
    fallbacks: &[&WeightedBackend],
    context: &RuleContext<'_>,
) -> ClusterMembers {
    let member = |key: &&ClusterKey| context.backend_cluster(key, rule, ClusterExtension::default());
    let by_health = |keys: &[&ClusterKey]| ClusterMembers::ByHealth(keys.iter().map(member).collect());
    let in_order: Vec<_> =
        [primary].into_iter().chain(fallbacks.iter().filter_map(|it| it.cluster())).collect();
    let Some(retry) = rule.retry.as_ref().filter(|retry| retry.options.attempts_per_priority > 0) else {
        return by_health(&in_order);
    };
    let levels = fallbacks.chunk_by(|one, next| one.priority() == next.priority());
    let level_sizes: Vec<usize> = [1].into_iter().chain(levels.map(<[_]>::len)).collect();
    // An aggregate cluster ignores Envoy's retry priority plugin, so each attempt has one that begins with its level.
    let for_attempt = |attempt: u32| {
        let level = (attempt / retry.options.attempts_per_priority) as usize % level_sizes.len();
        let mut keys = in_order.clone();
        keys.rotate_left(level_sizes.iter().take(level).sum::<usize>().min(in_order.len()));
        let extension = ClusterExtension { members: Some(by_health(&keys)), ..ClusterExtension::default() };
        context.backend_cluster(primary, rule, extension)
    };
    ClusterMembers::ByAttempt((0..=retry.attempts).take(MAX_FAILOVER_ATTEMPTS).map(for_attempt).collect())
}
