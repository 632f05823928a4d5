//! Compiles a routing rule into the form that requests are served from, and selects one of a rule's backends by weight.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use portcullis_filters::{ChainScope, CompiledRedirect, CompiledResponse, StateRegistry};
use portcullis_model::{
    Action, ClusterKey, Failure, FilterKind, Listener, Redirect, Retry, Rule, Target, WeightedBackend,
};
use portcullis_routing::Scheme;
use smallvec::SmallVec;

use super::RuleTelemetry;
use super::backend_options::BackendOptions;
use super::clusters::Clusters;
use super::failover::Failover;
use super::filters::Filters;
use super::rule_series::RuleSeries;
use crate::reason::Reason;
use crate::upstream::{Cluster, GatewayTls, PinnedConnections};

/// A rule compiled for one listener.
#[derive(Debug)]
pub(crate) struct CompiledRule {
    pub(crate) policy: RoutePolicy,
    pub(crate) action: CompiledAction,
    pub(crate) telemetry: Option<Box<RuleTelemetry>>,
    pub(crate) series: RuleSeries,
}

/// A rule's filters, timeouts and retry policy.
#[derive(Debug, Default)]
pub(crate) struct RoutePolicy {
    pub(crate) filters: Filters,
    pub(crate) request_timeout: Option<Duration>,
    pub(crate) backend_timeout: Option<Duration>,
    pub(crate) retry: Option<Box<Retry>>,
}

#[derive(Debug)]
pub(crate) enum CompiledAction {
    Forward(WeightedBackends),
    Redirect(Box<CompiledRedirect>),
    Respond(Box<CompiledResponse>),
    Fail(ErrorResponse),
}

/// An error response that follows from the configuration, such as the 500 of an invalid rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ErrorResponse {
    pub(crate) status: u16,
    pub(crate) reason: Reason,
}

/// A backend of a rule.
#[derive(Debug)]
pub(crate) struct Backend {
    pub(crate) filters: Filters,
    pub(crate) target: CompiledTarget,
    /// The less common settings of forwarding. `None` if none is set, as for most backends.
    pub(crate) options: Option<Box<BackendOptions>>,
    /// The backend's position among those that its rule names.
    pub(crate) index: u32,
}

#[derive(Debug)]
pub(crate) enum CompiledTarget {
    Cluster(Arc<Cluster>),
    Fail(ErrorResponse),
}

/// Weighted round robin over a rule's backends. Over each full cycle, every worker follows the weights exactly.
///
/// There are `total` *slots*, and each backend owns a range of as many slots as its weight. Request n takes the slot
/// `n * stride mod total`. Stride and total are coprime, so `total` requests take each slot exactly once. The stride is
/// about 0.618 times the total (the golden ratio), which interleaves the backends instead of serving one after the other.
///
/// A rule with an InferencePool's endpoint picker takes a random slot instead, as Envoy does. The Inference Extension's
/// conformance suite relies on that: it waits until the smaller pool has served several requests in a row, which round robin
/// would never do.
#[derive(Debug)]
pub(crate) struct WeightedBackends {
    /// A single backend is stored inline, which avoids a cache miss.
    backends: SmallVec<Backend, 1>,
    /// `None` if there is only one backend, and no fallback.
    round_robin: Option<Box<RoundRobin>>,
}

#[derive(Debug)]
struct RoundRobin {
    /// For each backend, the end of its range of slots. These are the running sums of the weights.
    ends: Box<[u64]>,
    total: u64,
    stride: u64,
    is_random: bool,
    /// Each worker's request count.
    counts: Box<[Count]>,
    failover: Option<Failover>,
}

/// How the counters of weighted round robin are set up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RoundRobinOptions {
    /// Each worker has a counter.
    pub(crate) workers: usize,
    /// The number of the first worker's first request.
    pub(crate) start: u32,
}

/// A worker's counter, on its own cache line to avoid false sharing.
#[derive(Debug, Default)]
#[repr(align(64))]
struct Count(AtomicU32);

impl CompiledRule {
    /// Compiles a rule. `registry` has the filters' shared state, and `statistics` the counters of rules. A rule that
    /// cannot be compiled fails its requests with 500.
    pub(crate) fn compile(
        listener: &Listener,
        rule: &Arc<Rule>,
        (clusters, registry, statistics): (&Clusters, &StateRegistry, &StateRegistry),
        port_offset: u16,
        round_robin: RoundRobinOptions,
    ) -> CompiledRule {
        let extras = match rule.parse_extras() {
            Ok(extras) => extras,
            Err(error) => return CompiledRule::invalid(rule, &error, statistics),
        };

        let gateway_tls = GatewayTls::for_listener(listener);
        let scope = ChainScope { registry, listener, rule: Some(rule) };
        let mut chain = listener.filter_chain(rule, None).rule;
        if !matches!(rule.action, Action::Forward(_)) {
            // As in Envoy Gateway, rate limits apply only to requests that are forwarded to a backend.
            chain.retain(|filter| {
                !matches!(filter.kind(), FilterKind::LocalRateLimit | FilterKind::GlobalRateLimit)
            });
        }

        let mut action = match &rule.action {
            Action::Forward(forward) => CompiledAction::Forward(WeightedBackends::compile(
                &forward.backends,
                BackendOptions::for_rule(listener, rule),
                clusters,
                &gateway_tls,
                round_robin,
            )),
            Action::Redirect(redirect) => CompiledAction::redirect(redirect, listener, rule, port_offset),
            Action::Respond(response) => match CompiledResponse::compile(response) {
                Ok(response) => CompiledAction::Respond(Box::new(response)),
                Err(error) => CompiledAction::invalid(rule, &error),
            },
            Action::Fail(failure) => CompiledAction::Fail(failure.into()),
        };

        let mut all_filters = None;
        if !matches!(action, CompiledAction::Fail(_)) {
            match Filters::compile(chain.iter().copied(), scope, &extras, clusters, &gateway_tls) {
                Ok(filters) => all_filters = Some(filters),
                Err(error) => action = CompiledAction::invalid(rule, &error),
            }
        }
        // `all_filters` is `None` if the rule fails every request. There is then no point in calling services. Filters
        // that call none still apply, also to the error response.
        let filters = all_filters.unwrap_or_else(|| {
            let without_services = chain.iter().copied().filter(|filter| filter.clusters().is_empty());
            Filters::compile(without_services, scope, &extras, clusters, &gateway_tls).unwrap_or_default()
        });
        let policy = RoutePolicy {
            filters,
            request_timeout: rule.timeouts.request,
            backend_timeout: rule.timeouts.backend_request,
            retry: rule.retry.clone(),
        };
        let telemetry = RuleTelemetry::compile(rule, statistics);
        CompiledRule { policy, action, telemetry, series: RuleSeries::default() }
    }

    /// A rule that responds 500 to every request, and runs no filter.
    fn invalid(rule: &Arc<Rule>, error: &dyn std::error::Error, statistics: &StateRegistry) -> CompiledRule {
        CompiledRule {
            policy: RoutePolicy::default(),
            action: CompiledAction::invalid(rule, error),
            telemetry: RuleTelemetry::compile(rule, statistics),
            series: RuleSeries::default(),
        }
    }
}

impl CompiledAction {
    fn redirect(redirect: &Redirect, listener: &Listener, rule: &Rule, port_offset: u16) -> CompiledAction {
        let scheme = Scheme::of(&listener.protocol).unwrap_or(Scheme::Http); // L4 listeners have no rules
        let compiled = redirect
            .with_port_of_host(rule, listener.port, port_offset)
            .and_then(|redirect| CompiledRedirect::compile(&redirect, scheme, listener.port, port_offset));
        match compiled {
            Ok(compiled) => CompiledAction::Redirect(Box::new(compiled)),
            Err(error) => CompiledAction::invalid(rule, &error),
        }
    }

    /// Logs why a rule cannot be compiled, and returns the action that fails its requests.
    fn invalid(rule: &Rule, error: &dyn std::error::Error) -> CompiledAction {
        let route = &rule.id.route;
        let rule = rule.id.index;
        tracing::warn!(%route, rule, %error, "invalid rule: its requests get status 500");
        CompiledAction::Fail(ErrorResponse::RULE_INVALID)
    }
}

impl ErrorResponse {
    const RULE_INVALID: ErrorResponse = ErrorResponse { status: 500, reason: Reason::RuleInvalid };
}

impl From<&Failure> for ErrorResponse {
    fn from(failure: &Failure) -> ErrorResponse {
        ErrorResponse { status: failure.status, reason: failure.reason.into() }
    }
}

impl Backend {
    /// A backend that is just a cluster, without filters or options.
    pub(crate) fn plain(key: &ClusterKey, clusters: &Clusters, gateway_tls: &GatewayTls) -> Backend {
        Backend {
            filters: Filters::default(),
            target: CompiledTarget::Cluster(clusters.cluster(key, gateway_tls)),
            options: None,
            index: 0,
        }
    }

    /// Whether an endpoint picker chooses the backend's endpoint. Of a backend's filters, only the picker has a request hook,
    /// so it is enough to test for one.
    #[inline]
    pub(crate) fn has_picker(&self) -> bool {
        self.filters.request_hooks().is_some()
    }

    /// Compiles the backend at `index` in its rule. If its filters are invalid, its requests fail with 500.
    fn compile(
        index: u32,
        backend: &WeightedBackend,
        options: &BackendOptions,
        clusters: &Clusters,
        gateway_tls: &GatewayTls,
    ) -> Backend {
        let Ok(filters) = Filters::for_backend(&backend.filters, clusters, gateway_tls) else {
            return Backend {
                filters: Filters::default(),
                target: CompiledTarget::Fail(ErrorResponse::RULE_INVALID),
                options: None,
                index,
            };
        };
        Backend {
            filters,
            options: options.for_backend(backend),
            index,
            target: match &backend.target {
                Target::Cluster(key) => CompiledTarget::Cluster(clusters.cluster(key, gateway_tls)),
                Target::Fail(failure) => CompiledTarget::Fail(failure.into()),
            },
        }
    }
}

impl WeightedBackends {
    /// Compiles the backends of a rule or L4 route: those of the first priority, with the others as their fallbacks.
    pub(crate) fn compile(
        backends: &[WeightedBackend],
        mut options: BackendOptions,
        clusters: &Clusters,
        gateway_tls: &GatewayTls,
        round_robin: RoundRobinOptions,
    ) -> WeightedBackends {
        let levels = WeightedBackend::levels(backends);
        // A level is the backends of one priority. Each level refers to the next as its fallback, so compile them from the
        // last to the first.
        for level in levels.iter().skip(1).rev() {
            let fallback =
                WeightedBackends::compile_level(level, &options, clusters, gateway_tls, round_robin);
            options.fallback = Some(Arc::new(fallback));
        }

        let primary = levels.first().map_or(&[][..], Vec::as_slice);
        WeightedBackends::compile_level(primary, &options, clusters, gateway_tls, round_robin)
    }

    /// Compiles the backends of one priority. Each comes with its index in the rule.
    fn compile_level(
        level: &[(u32, &WeightedBackend)],
        options: &BackendOptions,
        clusters: &Clusters,
        gateway_tls: &GatewayTls,
        round_robin: RoundRobinOptions,
    ) -> WeightedBackends {
        let backends = level
            .iter()
            .map(|&(index, backend)| Backend::compile(index, backend, options, clusters, gateway_tls))
            .collect();
        let weights: Vec<u64> = level.iter().map(|(_, backend)| u64::from(backend.weight)).collect();
        let failover = options.fallback.clone().map(Failover::new);

        let mut compiled = WeightedBackends::new(backends, &weights, failover, round_robin);
        if level.iter().any(|(_, backend)| backend.picker().is_some()) {
            compiled.choose_randomly();
        }
        compiled
    }

    fn new(
        backends: Vec<Backend>,
        weights: &[u64],
        failover: Option<Failover>,
        options: RoundRobinOptions,
    ) -> WeightedBackends {
        let has_choice = backends.len() > 1 || failover.is_some();
        let round_robin =
            if has_choice { Some(Box::new(RoundRobin::new(weights, failover, options))) } else { None };
        WeightedBackends { round_robin, backends: backends.into_iter().collect() }
    }

    fn choose_randomly(&mut self) {
        if let Some(round_robin) = &mut self.round_robin {
            round_robin.is_random = true;
        }
    }

    /// The backends with their relative weights, without fallbacks.
    pub(super) fn weighted(&self) -> impl Iterator<Item = (&Backend, u64)> {
        // A weight is the length of a backend's range of slots. A single backend has one slot.
        let ends = self.round_robin.as_ref().map_or(&[1][..], |round_robin| &round_robin.ends);
        let starts = [&0].into_iter().chain(ends);
        let weights = ends.iter().zip(starts).map(|(end, start)| end - start);
        self.backends.iter().zip(weights)
    }

    fn failover(&self) -> Option<&Failover> {
        self.round_robin.as_ref()?.failover.as_ref()
    }

    /// The priority levels: these backends, and then each level of their fallbacks.
    pub(super) fn levels(&self) -> impl Iterator<Item = &WeightedBackends> {
        std::iter::successors(Some(self), |level| Some(&*level.failover()?.fallback))
    }

    /// Whether this cluster is one of the backends, at any priority. Backends with a weight of 0 were left out when compiling.
    pub(crate) fn routes_to(&self, cluster: &Arc<Cluster>) -> bool {
        self.levels().flat_map(|level| &level.backends).any(|backend| match &backend.target {
            CompiledTarget::Cluster(backend_cluster) => Arc::ptr_eq(backend_cluster, cluster),
            CompiledTarget::Fail(_) => false,
        })
    }

    /// The backend to which the client has a pinned connection, one that NTLM or Negotiate has authenticated. That backend
    /// overrides the weights. Otherwise the steps of the authentication handshake would go to different backends.
    pub(crate) fn pinned(&self, connections: &PinnedConnections) -> Option<&Backend> {
        if !connections.is_used() {
            return None;
        }
        self.backends.iter().find(|backend| match &backend.target {
            CompiledTarget::Cluster(cluster) => connections.target_in(cluster.id).is_some(),
            CompiledTarget::Fail(_) => false,
        })
    }

    /// The backend for this worker's next request. `None` only if the rule has none.
    pub(crate) fn next(&self, worker: usize) -> Option<&Backend> {
        let by_health = self.failover().and_then(|failover| failover.select(self));
        by_health.or_else(|| self.backends.get(self.next_index(worker)))
    }

    fn next_index(&self, worker: usize) -> usize {
        self.round_robin.as_ref().map_or(0, |round_robin| round_robin.next(worker))
    }
}

impl RoundRobin {
    fn new(weights: &[u64], failover: Option<Failover>, options: RoundRobinOptions) -> RoundRobin {
        // Dividing the weights by their common divisor makes the cycle as short as possible.
        let divisor = weights.iter().copied().fold(0, gcd).max(1);
        let mut total = 0;
        let mut ends = Vec::with_capacity(weights.len());
        for weight in weights {
            total += weight / divisor;
            ends.push(total);
        }

        // Each worker starts one request further into the cycle than the previous worker, so that their first requests do not
        // all go to the same backend.
        let first_number = |worker: usize| (worker as u64 + u64::from(options.start)) % total.max(1);
        let counts = (0..options.workers)
            .map(|worker| Count(AtomicU32::new(u32::try_from(first_number(worker)).unwrap_or(0))))
            .collect();
        RoundRobin { ends: ends.into(), total, stride: stride(total), is_random: false, counts, failover }
    }

    /// The index of the backend for a worker's next request.
    fn next(&self, worker: usize) -> usize {
        // A new `RandomState` has a new key, so its hash of nothing is a random number.
        let position = if self.is_random { RandomState::new().hash_one(()) } else { self.advance(worker) };
        let slot = position % self.total.max(1);
        self.ends.partition_point(|end| *end <= slot)
    }

    /// Counts a worker's request, and returns its number times the stride.
    fn advance(&self, worker: usize) -> u64 {
        let Some(Count(count)) = self.counts.get(worker) else { return 0 };
        let number = u64::from(count.load(Ordering::Relaxed));
        // Wrap at the total. If the counter overflowed instead, it would restart in mid-cycle and repeat some slots.
        let following = if number + 1 >= self.total { 0 } else { number + 1 };
        count.store(u32::try_from(following).unwrap_or(0), Ordering::Relaxed); // no other worker writes it
        number * self.stride
    }
}

/// The smallest number that is coprime to `total` and is at least about 0.618 times `total`.
fn stride(total: u64) -> u64 {
    let golden = total * 618 / 1000;
    (golden.max(1)..).find(|stride| gcd(*stride, total) == 1).unwrap_or(1)
}

fn gcd(a: u64, b: u64) -> u64 {
    if b == 0 { a } else { gcd(b, a % b) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn backends(weights: &[u64]) -> WeightedBackends {
        let response = ErrorResponse { status: 500, reason: Reason::BackendInvalid };
        let backend = || Backend {
            filters: Filters::default(),
            target: CompiledTarget::Fail(response),
            options: None,
            index: 0,
        };
        WeightedBackends::new(
            weights.iter().map(|_| backend()).collect(),
            weights,
            None,
            RoundRobinOptions { workers: 2, start: 0 },
        )
    }

    /// With thousands of rules, a rule is rarely in the cache when its request arrives.
    #[test]
    fn a_rule_with_its_backend_fits_in_two_cache_lines() {
        assert!(size_of::<CompiledRule>() <= 128, "{} bytes", size_of::<CompiledRule>());
    }

    /// The allocator rounds up to size classes, so one more word in either would cost over 1 MB at 40,000 routes.
    #[test]
    fn a_rule_and_its_table_entry_stay_in_their_size_classes() {
        let reference_counts = 2 * size_of::<usize>();
        let rule = reference_counts + size_of::<Rule>();
        let entry = reference_counts + size_of::<portcullis_routing::Entry<CompiledRule>>();
        assert!(rule <= 256 && entry <= 160, "{rule} and {entry} bytes");
    }

    /// Weights are exact over time per worker.
    #[test]
    fn every_backend_gets_exactly_its_share_of_each_cycle() {
        for weights in
            [&[1, 1][..], &[90, 10], &[1, 2, 3], &[7, 1, 1, 1], &[1_000_000, 999_999], &[5, 10, 15]]
        {
            let backends = backends(weights);
            let divisor = weights.iter().copied().fold(0, gcd);
            let total: u64 = weights.iter().sum::<u64>() / divisor;
            for _cycle in 0..2 {
                let mut seen = vec![0u64; weights.len()];
                for _ in 0..total {
                    seen[backends.next_index(0)] += 1;
                }
                let expected: Vec<u64> = weights.iter().map(|weight| weight / divisor).collect();
                assert_eq!(seen, expected);
            }
        }
    }

    /// The bounds are seven standard deviations from the mean.
    #[test]
    fn a_random_choice_keeps_the_shares_and_repeats_the_smaller_backend() {
        let mut backends = backends(&[70, 30]);
        backends.choose_randomly();
        let choices: Vec<usize> = (0..10_000).map(|_| backends.next_index(0)).collect();
        let smaller: usize = choices.iter().sum();
        assert!((2680..=3320).contains(&smaller), "{smaller}");
        assert!(choices.windows(3).any(|window| window == [1, 1, 1]));
    }

    #[test]
    fn backends_are_interleaved_evenly() {
        let backends = backends(&[9, 1]);
        let round_robin: Vec<usize> = (0..40).map(|_| backends.next_index(1)).collect();
        for window in round_robin.windows(12) {
            assert!(window.contains(&1), "{round_robin:?}");
        }
    }
}
