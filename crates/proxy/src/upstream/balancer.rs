//! Load balancing under a traffic policy: first a zone, then one of its endpoints by the policy's algorithm.

mod hash_cache;
mod random;
#[cfg(test)]
mod tests;
mod utilization;
mod zones;

use std::ops::Deref;
use std::sync::Arc;

use portcullis_model::{LoadBalancer, TrafficPolicy};

use self::hash_cache::HashCache;
pub(super) use self::random::{Random, spread};
use self::utilization::WeightCache;
use self::zones::Zones;
use super::cluster::Target;
use super::hash;
use super::health::{Health, RoundRobin};
use crate::clock::Clock;

/// The panic threshold of a policy that sets none, in percent. The same as Envoy's.
const DEFAULT_PANIC_THRESHOLD: u8 = 50;

/// The most endpoints that least request compares. Each is a read of a counter that other workers write.
const LEAST_REQUEST_CHOICES: usize = 8;

/// The algorithm of a rule whose cluster sets none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DefaultAlgorithm {
    /// The default of Gateway API routes, as on Envoy.
    LeastRequest,
    /// The default of nginx.
    RoundRobin,
}

impl DefaultAlgorithm {
    /// The algorithm in effect for a cluster's setting.
    pub(super) fn unless_set(self, setting: &LoadBalancer) -> &LoadBalancer {
        match (setting, self) {
            (LoadBalancer::EngineDefault, DefaultAlgorithm::LeastRequest) => &LoadBalancer::LeastRequest,
            (LoadBalancer::EngineDefault, DefaultAlgorithm::RoundRobin) => &LoadBalancer::RoundRobin,
            _ => setting,
        }
    }
}

/// A cluster's endpoints, prepared for its load balancing policy.
#[derive(Debug)]
pub(super) struct Balancer {
    all: EndpointGroup,
    zones: Option<Zones>,
}

/// All endpoints that take a cluster's requests, or those of one zone. An endpoint's *position* is its index in the
/// group's parallel vectors.
#[derive(Debug, Default)]
struct EndpointGroup {
    healths: Vec<Arc<Health>>,
    /// The index of each endpoint among the cluster's targets.
    indexes: Vec<usize>,
    /// The hash of each endpoint's address.
    hashes: Vec<u64>,
    hash_cache: HashCache,
    weights: WeightCache,
}

/// The inputs of one selection.
pub(super) struct PickContext<'a> {
    pub(super) policy: &'a TrafficPolicy,
    pub(super) default_algorithm: DefaultAlgorithm,
    /// The hash of the request, if the policy hashes and the request has a key.
    pub(super) key: Option<u64>,
    /// The worker's count of selections.
    pub(super) turn: usize,
    /// Fallback backends take the share of unhealthy endpoints, so those are used only if none is healthy.
    pub(super) has_fallback: bool,
    pub(super) random: &'a Random,
    pub(super) clock: &'a Clock,
}

impl Balancer {
    pub(super) fn new(policy: &TrafficPolicy, targets: &[Arc<Target>], local_zone: Option<&str>) -> Balancer {
        let mut all = EndpointGroup::with_capacity(targets.len());
        for (index, target) in targets.iter().enumerate() {
            all.push(index, target);
        }
        Balancer { all, zones: policy.zones.as_ref().map(|config| Zones::new(config, targets, local_zone)) }
    }

    /// Selects an endpoint, and returns its index among the cluster's targets. `None` if none is healthy and panic mode
    /// is disabled, or if panic mode fails requests.
    pub(super) fn pick(&self, ctx: &PickContext<'_>) -> Option<usize> {
        if ctx.policy.fails_on_panic && self.is_panicking(ctx.policy, ctx.has_fallback, ctx.clock.now()) {
            return None;
        }

        let group = self.zones.as_ref().and_then(|zones| zones.pick(ctx)).unwrap_or(&self.all);
        let position = match (ctx.default_algorithm.unless_set(&ctx.policy.load_balancer), ctx.key) {
            (LoadBalancer::ConsistentHash(_), Some(key)) => self.by_hash(group, key, ctx),
            (LoadBalancer::Random, _) => self.by_turn(group, ctx.random.index(), ctx),
            (LoadBalancer::LeastRequest, _) => self.by_least_request(group, ctx),
            (LoadBalancer::BackendUtilization(config), _) => {
                group.weights.pick(&group.healths, config, ctx.turn, self.usable(ctx), ctx.clock.now())
            }
            (
                LoadBalancer::EngineDefault
                | LoadBalancer::RoundRobin
                | LoadBalancer::ConsistentHash(_)
                | LoadBalancer::DynamicModule(_),
                _,
            ) => self.by_turn(group, ctx.turn, ctx),
        };
        group.indexes.get(position?).copied()
    }

    /// Whether the cluster is in panic mode: so few endpoints are healthy that all are used, lest those few be
    /// overloaded too. With fallback backends, that is only so if none is healthy.
    fn is_panicking(&self, policy: &TrafficPolicy, has_fallback: bool, now: u64) -> bool {
        let threshold = usize::from(policy.panic_threshold.unwrap_or(DEFAULT_PANIC_THRESHOLD));
        let available = self.all.available(now);
        let is_below_threshold = available * 100 < threshold * self.all.healths.len();
        is_below_threshold && (available == 0 || !has_fallback)
    }

    /// A test of whether an endpoint may be selected.
    fn usable(&self, ctx: &PickContext<'_>) -> impl Fn(&Health) -> bool + use<> {
        let now = ctx.clock.now();
        let is_panicking = self.is_panicking(ctx.policy, ctx.has_fallback, now);
        move |health| is_panicking || health.is_available(now)
    }

    /// Selects a position by round robin. Other endpoints are only looked at if the one whose turn it is is not healthy.
    fn by_turn(&self, group: &EndpointGroup, turn: usize, ctx: &PickContext<'_>) -> Option<usize> {
        let position = turn.checked_rem(group.healths.len())?;
        if group.healths.get(position)?.is_healthy()
            || self.is_panicking(ctx.policy, ctx.has_fallback, ctx.clock.now())
        {
            return Some(position);
        }

        let round_robin = RoundRobin { endpoints: &group.healths, clock: ctx.clock };
        round_robin.pick(turn).filter(|position| !round_robin.is_unavailable(*position, ctx.clock.now()))
    }

    /// Selects a position by least request, starting from the endpoint whose turn it is.
    fn by_least_request(&self, group: &EndpointGroup, ctx: &PickContext<'_>) -> Option<usize> {
        let first = self.by_turn(group, ctx.turn, ctx)?;
        least_request(&group.healths, first, ctx.random, || self.usable(ctx))
    }

    /// Selects a position by consistent hashing. Slow start does not apply, because it would move keys back and forth.
    fn by_hash(&self, group: &EndpointGroup, key: u64, ctx: &PickContext<'_>) -> Option<usize> {
        let best = group.hash_cache.best(key, &group.hashes)?;
        let health = group.healths.get(best)?;
        if health.is_healthy() || health.is_available(ctx.clock.now()) {
            return Some(best);
        }

        // Only now does the health of the others matter.
        let is_usable = self.usable(ctx);
        hash::pick(key, &group.hashes, |position| {
            group.healths.get(position).is_some_and(|health| is_usable(health))
        })
    }
}

impl EndpointGroup {
    fn with_capacity(capacity: usize) -> EndpointGroup {
        EndpointGroup {
            healths: Vec::with_capacity(capacity),
            indexes: Vec::with_capacity(capacity),
            hashes: Vec::with_capacity(capacity),
            hash_cache: HashCache::default(),
            weights: WeightCache::default(),
        }
    }

    fn push(&mut self, index: usize, target: &Target) {
        self.healths.push(Arc::clone(&target.health));
        self.indexes.push(index);
        self.hashes.push(target.address_hash());
    }

    /// The number of endpoints that are neither ejected nor failing their health check.
    fn available(&self, now: u64) -> usize {
        self.healths.iter().filter(|health| health.is_available(now)).count()
    }
}

/// Least request balancing: returns the position `first`, whose turn it is, unless one of its
/// [`least_request_rivals`] has fewer active requests. So idle endpoints share evenly.
///
/// If `first` itself is not healthy, `usable` is called to make the test that rivals must pass.
///
/// Ties are broken randomly, so that workers that read the same counts do not all pick the same endpoint.
pub(super) fn least_request<H: Deref<Target: AsRef<Health>>, U: Fn(&Health) -> bool>(
    endpoints: &[H],
    first: usize,
    random: &Random,
    usable: impl FnOnce() -> U,
) -> Option<usize> {
    let health_at = |position: usize| endpoints.get(position).map(|endpoint| (**endpoint).as_ref());
    let health = health_at(first)?;
    let active = health.active.get();
    if active == 0 {
        return Some(first);
    }

    // Against a healthy endpoint, only healthy ones compete. One in slow start is nearly idle, so it would win far more
    // than its share, and so would one that fails at once.
    let is_usable = if health.is_healthy() { None } else { Some(usable()) };
    let may_compete = |rival: &Health| match &is_usable {
        Some(is_usable) => is_usable(rival),
        None => rival.is_healthy() && !rival.is_failing(),
    };

    let mut least_busy = first;
    let mut best_score = None;
    for position in least_request_rivals(first, endpoints.len(), random) {
        let Some(rival) = health_at(position).filter(|rival| may_compete(rival)) else { continue };
        let rival_active = rival.active.get();
        if rival_active >= active {
            continue;
        }

        let score = (rival_active, random.next());
        if best_score.is_none_or(|best_score| score < best_score) {
            best_score = Some(score);
            least_busy = position;
        }
    }
    Some(least_busy)
}

/// The positions to compare with `first`: all others in a small group, and random ones in a large group.
fn least_request_rivals(first: usize, len: usize, random: &Random) -> impl Iterator<Item = usize> {
    (1..len.min(LEAST_REQUEST_CHOICES)).map(move |step| {
        let distance = if len <= LEAST_REQUEST_CHOICES { step } else { 1 + random.index() % (len - 1) };
        (first + distance) % len
    })
}

/// The index of a weight, chosen in proportion to it by a position from 0 to below 1. `None` if all are zero.
pub(crate) fn pick_weighted(weights: impl Iterator<Item = f64> + Clone, position: f64) -> Option<usize> {
    let mut remaining = weights.clone().sum::<f64>() * position;
    let mut last = None;
    for (index, weight) in weights.enumerate().filter(|(_, weight)| *weight > 0.0) {
        if remaining < weight {
            return Some(index);
        }
        remaining -= weight;
        last = Some(index);
    }
    last // only by rounding, or if health changed between the two passes
}
