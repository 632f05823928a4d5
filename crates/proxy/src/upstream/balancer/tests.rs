//! Tests of least request, with a fixed seed.

use portcullis_model::EndpointAddress;

use super::*;
use crate::upstream::health::HealthState::{self, Ejected, Healthy, SlowStart};

const PICKS: usize = 8_000;

/// Endpoints with these states and numbers of active requests.
fn balancer(endpoints: &[(HealthState, u32)]) -> Balancer {
    let mut all = EndpointGroup::default();
    for (index, (state, active)) in endpoints.iter().enumerate() {
        let health = Health::standalone_in(&EndpointAddress::Unix("x".into()), *state);
        (0..*active).for_each(|_| health.active.increment());
        all.healths.push(health);
        all.indexes.push(index);
    }
    Balancer { all, zones: None }
}

/// Each endpoint's share of the selections, rounded to a multiple of 5 %, or `None` if it gets none at all.
fn shares(endpoints: &[(HealthState, u32)]) -> Vec<Option<usize>> {
    let share = |count: usize| (count > 0).then_some((count * 20 + PICKS / 2) / PICKS * 5);
    counts(endpoints).into_iter().map(share).collect()
}

fn counts(endpoints: &[(HealthState, u32)]) -> Vec<usize> {
    let policy = &TrafficPolicy { load_balancer: LoadBalancer::LeastRequest, ..TrafficPolicy::default() };
    let (balancer, random, clock) = (balancer(endpoints), &Random::seeded(1), &Clock::manual());
    let mut counts = vec![0; endpoints.len()];
    for turn in 0..PICKS {
        let ctx = PickContext {
            policy,
            default_algorithm: DefaultAlgorithm::RoundRobin,
            key: None,
            turn,
            has_fallback: false,
            random,
            clock,
        };
        counts[balancer.pick(&ctx).unwrap()] += 1;
    }
    counts
}

#[test]
fn the_least_busy_of_up_to_eight_endpoints_is_always_picked() {
    for len in 1..=8 {
        for least in 0..len {
            let endpoints: Vec<_> =
                (0..len).map(|index| (Healthy, if index == least { 2 } else { 3 })).collect();
            assert_eq!(counts(&endpoints)[least], PICKS, "{least} of {len}");
        }
    }
}

#[test]
fn ties_are_spread_evenly_wherever_the_busy_endpoints_are() {
    let shares = shares(&[9, 9, 1, 1, 9, 1, 1].map(|active| (Healthy, active)));
    assert_eq!(shares, [None, None, Some(25), Some(25), None, Some(25), Some(25)]);
}

#[test]
fn a_large_group_compares_eight_endpoints() {
    let rivals = |first, len| least_request_rivals(first, len, &Random::seeded(1)).collect::<Vec<_>>();
    assert_eq!(rivals(6, 8), [7, 0, 1, 2, 3, 4, 5]);
    assert_eq!([9, 10_000].map(|len| rivals(0, len).len()), [7, 7]);
    // It is among the eight in 1 - (39 / 40) * (38 / 39)^7 = 19 % of the selections.
    let mut endpoints = [(Healthy, 1); 40];
    endpoints[0].1 = 0;
    assert_eq!(shares(&endpoints)[0], Some(20));
}

#[test]
fn an_idle_endpoint_is_not_picked_while_it_is_ejected() {
    let endpoints = [(Ejected { until: 1 << 40 }, 0), (Healthy, 2), (Healthy, 1)];
    assert_eq!(counts(&endpoints), [0, 0, PICKS]);
}

#[test]
fn in_panic_mode_ejected_endpoints_are_compared_too() {
    assert_eq!(counts(&[2, 1, 3].map(|active| (Ejected { until: 1 << 40 }, active))), [0, PICKS, 0]);
}

#[test]
fn an_idle_endpoint_in_slow_start_gets_a_tenth_of_its_share() {
    assert_eq!(shares(&[(SlowStart { since: 0 }, 0), (Healthy, 5)]), [Some(5), Some(95)]);
}

#[test]
fn endpoints_are_compared_if_all_are_in_slow_start() {
    assert_eq!(counts(&[2, 1, 3].map(|active| (SlowStart { since: 0 }, active))), [0, PICKS, 0]);
}

#[test]
fn an_idle_endpoint_whose_last_request_failed_gets_only_its_own_turns() {
    let healths = balancer(&[(Healthy, 5), (Healthy, 0)]).all.healths;
    let pick = |first| least_request(&healths, first, &Random::seeded(1), || |_: &Health| true).unwrap();
    assert_eq!([0, 1].map(pick), [1, 1]);
    healths[1].failed();
    assert_eq!([0, 1].map(pick), [0, 1]);
}
