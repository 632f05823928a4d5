//! Round robin that respects outlier ejection, active health checks and slow start, without keeping a schedule.
//!
//! Each selection has a running number, its turn. Turn `t` belongs to endpoint `t % len`, in round `t / len`. An
//! endpoint that is unavailable declines all its turns, and one in slow start accepts only a growing share of them.
//! Declined turns rotate among the other endpoints.

use std::ops::Deref;

use super::Health;
use crate::clock::Clock;

/// 2^32 divided by the golden ratio. Its successive multiples, wrapping around, are spread evenly over all 32-bit values.
const GOLDEN_RATIO_STEP: usize = 0x9e37_79b9;

/// Round robin over endpoints: each healthy one gets one turn per round.
pub(in crate::upstream) struct RoundRobin<'e, H> {
    pub(in crate::upstream) endpoints: &'e [H],
    pub(in crate::upstream) clock: &'e Clock,
}

impl<H: Deref<Target: AsRef<Health>>> RoundRobin<'_, H> {
    /// The endpoint for turn number `turn`. `None` if there is no endpoint.
    pub(in crate::upstream) fn pick(&self, turn: usize) -> Option<usize> {
        let index = turn.checked_rem(self.endpoints.len())?;
        if self.health(index)?.is_healthy() {
            return Some(index);
        }
        Some(self.reassign(index, turn / self.endpoints.len()))
    }

    #[inline]
    fn health(&self, index: usize) -> Option<&Health> {
        self.endpoints.get(index).map(|endpoint| (**endpoint).as_ref())
    }

    /// Decides who takes the turn of the endpoint at `index`, which is unavailable or in slow start. If that endpoint
    /// declines, the turn goes to another. Which one changes with each round, so that no single endpoint gets a double load.
    #[cold]
    fn reassign(&self, index: usize, round: usize) -> usize {
        let now = self.clock.now();
        if self.accepts_turn(index, round, now) {
            return index;
        }

        let len = self.endpoints.len();
        let candidates = || (0..len).filter(|other| *other != index && self.accepts_turn(*other, round, now));
        let nth = round.wrapping_add(index).checked_rem(candidates().count()).unwrap_or(0);
        if let Some(substitute) = candidates().nth(nth) {
            return substitute;
        }

        // Every endpoint has declined this round. That can happen if all are in slow start, and then each takes its own
        // turn after all. If this one is unavailable, any available endpoint will do. If there is none, this one is
        // returned although it is unavailable.
        if !self.is_unavailable(index, now) {
            return index;
        }
        (0..len).find(|other| !self.is_unavailable(*other, now)).unwrap_or(index)
    }

    /// Whether an endpoint takes its turn of this round.
    fn accepts_turn(&self, index: usize, round: usize, now: u64) -> bool {
        let Some(health) = self.health(index) else { return false };
        // `share` is a fraction of 2^32. Mapping the rounds evenly onto 0..2^32 makes the endpoint accept just that
        // fraction of them, spread over time and not in one block.
        let position = (round.wrapping_mul(GOLDEN_RATIO_STEP) & 0xffff_ffff) as u64;
        !health.fails_health_check() && position < health.state(now).share(now, health.slow_start())
    }

    /// Whether an endpoint is ejected or fails its health check.
    pub(in crate::upstream) fn is_unavailable(&self, index: usize, now: u64) -> bool {
        self.health(index).is_some_and(|health| !health.is_available(now))
    }

    /// The endpoint for a retry, after the one at `index` has failed. The endpoints after `index` are searched in order,
    /// wrapping around, for the best of these kinds:
    ///
    /// 1. untried and available, and its last request did not fail;
    /// 2. untried and available;
    /// 3. untried but unavailable, only with `allows_unavailable`;
    /// 4. available;
    /// 5. any.
    pub(in crate::upstream) fn pick_for_retry(
        &self,
        index: usize,
        was_tried: impl Fn(usize) -> bool,
        allows_unavailable: bool,
    ) -> usize {
        let now = self.clock.now();
        let len = self.endpoints.len();
        let following = || (1..=len).map(|step| index.wrapping_add(step).checked_rem(len).unwrap_or(0));

        let mut first_failing = None;
        for other in following() {
            if was_tried(other) || self.is_unavailable(other, now) {
                continue;
            }
            if !self.health(other).is_some_and(Health::is_failing) {
                return other;
            }
            first_failing = first_failing.or(Some(other));
        }
        if let Some(failing) = first_failing {
            return failing;
        }

        if allows_unavailable && let Some(untried) = following().find(|other| !was_tried(*other)) {
            return untried;
        }
        let available = following().find(|other| !self.is_unavailable(*other, now));
        available.or_else(|| following().next()).unwrap_or(index)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Weak};
    use std::time::Duration;

    use portcullis_model::EndpointAddress;
    use proptest::prelude::*;

    use super::super::{HealthPolicy, HealthState};
    use super::*;
    use crate::limits::Limits;

    fn healths(states: &[HealthState]) -> Vec<Arc<Health>> {
        let policy = HealthPolicy::new(&Limits::default());
        let address = EndpointAddress::Unix("x".into());
        states.iter().map(|one| Arc::new(Health::new(&address, *one, policy, &Weak::new()))).collect()
    }

    /// The number of turns that each endpoint gets in `rounds` rounds.
    fn count_turns(states: &[HealthState], rounds: usize, clock: &Clock) -> Vec<usize> {
        let endpoints = healths(states);
        let round_robin = RoundRobin { endpoints: &endpoints, clock };
        let mut counts = vec![0; states.len()];
        for turn in 0..rounds * states.len() {
            counts[round_robin.pick(turn).unwrap()] += 1;
        }
        counts
    }

    const EJECTED: HealthState = HealthState::Ejected { until: 1 << 40 };

    proptest! {
        /// Ejected endpoints get nothing and the others share evenly. If all are ejected, all are used.
        #[test]
        fn healthy_endpoints_share_evenly(ejected in prop::collection::vec(any::<bool>(), 1..9)) {
            let states: Vec<HealthState> =
                ejected.iter().map(|ejected| if *ejected { EJECTED } else { HealthState::Healthy }).collect();
            let healthy = ejected.iter().filter(|ejected| !**ejected).count();
            let rounds = healthy.max(1) * 6;
            let each = (rounds * ejected.len()).checked_div(healthy).unwrap_or(rounds);
            let expected: Vec<usize> = ejected.iter().map(|ejected| if *ejected && healthy > 0 { 0 } else { each }).collect();
            prop_assert_eq!(count_turns(&states, rounds, &Clock::manual()), expected);
        }

        /// The share grows linearly during slow start, from one tenth. The others split the remainder.
        #[test]
        fn a_share_grows_linearly_during_slow_start(others in 1..6usize, elapsed_ms in 0..10_000u64) {
            const ROUNDS: usize = 1000;
            let clock = Clock::manual();
            clock.advance(Duration::from_millis(elapsed_ms));
            let mut states = vec![HealthState::Healthy; others];
            states.push(HealthState::SlowStart { since: 0 });
            let counts = count_turns(&states, ROUNDS, &clock);
            let share = (elapsed_ms as usize * ROUNDS / 10_000).max(ROUNDS / 10);
            prop_assert!(counts[others].abs_diff(share) <= 5, "{} is not {share}", counts[others]);
            let each = ROUNDS + (ROUNDS - share) / others;
            for count in &counts[..others] {
                prop_assert!(count.abs_diff(each) <= ROUNDS / 20, "{count} is not {each}");
            }
        }

        /// The order of preference is untried and healthy, then untried and ejected as a last resort, then healthy.
        #[test]
        fn a_retry_prefers_an_untried_endpoint(
            // For each endpoint: whether it is ejected, and whether it was tried.
            given in prop::collection::vec((any::<bool>(), any::<bool>()), 1..7),
            at in any::<prop::sample::Index>(),
            last_resort in any::<bool>(),
        ) {
            let states: Vec<HealthState> =
                given.iter().map(|(ejected, _)| if *ejected { EJECTED } else { HealthState::Healthy }).collect();
            let (endpoints, clock) = (healths(&states), Clock::manual());
            let at = at.index(given.len());
            let was_tried = |index: usize| given[index].1;
            let chosen = RoundRobin { endpoints: &endpoints, clock: &clock }.pick_for_retry(at, was_tried, last_resort);
            let order: Vec<usize> = (1..=given.len()).map(|step| (at + step) % given.len()).collect();
            let preferences: [&dyn Fn(usize) -> bool; 4] = [
                &|index| !was_tried(index) && !given[index].0,
                &|index| last_resort && !was_tried(index),
                &|index| !given[index].0,
                &|_| true,
            ];
            let expected = preferences.iter().find_map(|requirement| order.iter().find(|index| requirement(**index)));
            prop_assert_eq!(Some(&chosen), expected);
        }
    }

    /// Slow start is skipped when all endpoints are new, as after a full rollout.
    #[test]
    fn endpoints_share_evenly_if_all_are_new() {
        let states = [HealthState::SlowStart { since: 0 }; 3];
        let clock = Clock::manual();
        clock.advance(Duration::from_secs(3));
        assert_eq!(count_turns(&states, 300, &clock), [300; 3]);
        let with_one_ejected = [HealthState::SlowStart { since: 0 }, EJECTED];
        assert_eq!(count_turns(&with_one_ejected, 100, &clock), [200, 0]);
    }

    /// Neighbours often fail together, because they are on one node.
    #[test]
    fn a_retry_passes_over_endpoints_whose_last_request_failed() {
        let endpoints = healths(&[HealthState::Healthy; 4]);
        let round_robin = RoundRobin { endpoints: &endpoints, clock: &Clock::manual() };
        let picks = [0, 1, 2, 3].map(|failed| {
            endpoints[failed].failed();
            round_robin.pick_for_retry(0, |index| index == 0, true)
        });
        assert_eq!(picks, [1, 2, 3, 1]);
    }
}
