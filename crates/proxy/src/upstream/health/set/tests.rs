//! Which endpoints are ejected, for how long, and that enough remain.
//!
//! With the default limits, five consecutive failures eject an endpoint for 30 seconds, doubling up to 300.

use std::collections::BTreeSet;
use std::time::Duration;

use portcullis_model::{Endpoint, EndpointAddress, Origin, Transport};
use proptest::prelude::*;

use super::*;
use crate::limits::Limits;

/// An endpoint set with a manual clock.
struct Fixture {
    set: Arc<EndpointSet>,
    clock: Clock,
}

impl Fixture {
    fn new() -> Fixture {
        let (clock, key) = (Clock::manual(), key());
        let set =
            EndpointSet::new(key, HealthPolicy::new(&Limits::default()), clock.clone(), &Arc::default());
        Fixture { set, clock }
    }

    fn update(&self, ports: &BTreeSet<u16>) {
        let endpoint = |port: &u16| Endpoint::ready(EndpointAddress::Socket(([10, 0, 0, 1], *port).into()));
        let endpoints = Endpoints { key: key(), endpoints: ports.iter().map(endpoint).collect() };
        self.set.update(&Arc::new(endpoints), &Locality::default());
    }

    /// The health of each endpoint.
    fn healths(&self) -> Vec<Arc<Health>> {
        self.set.healths().into_iter().map(|(health, _)| health).collect()
    }

    fn ejected(&self) -> usize {
        let now = self.clock.now();
        let is_ejected = |health: &Arc<Health>| matches!(health.state(now), HealthState::Ejected { .. });
        self.healths().iter().filter(|health| is_ejected(health)).count()
    }

    fn fail(&self, index: usize, times: usize) {
        let healths = self.healths();
        (0..times).for_each(|_| healths[index].failed());
    }
}

fn key() -> EndpointsKey {
    let origin = Origin { kind: "Service".into(), namespace: "default".into(), name: "web".into() };
    EndpointsKey { origin, port: 80, transport: Transport::Tcp }
}

/// The ejection time doubles up to the maximum, and resets after that long without an ejection.
#[test]
fn ejection_time_doubles_until_the_endpoint_stays_healthy() {
    let fixture = Fixture::new();
    fixture.update(&BTreeSet::from([1, 2]));
    let ejection_seconds = |fixture: &Fixture| {
        let mut seconds = 0;
        while fixture.ejected() > 0 {
            fixture.clock.advance(Duration::from_secs(1));
            seconds += 1;
        }
        seconds
    };
    fixture.fail(0, 4);
    assert_eq!(fixture.ejected(), 0);
    fixture.fail(0, 1);
    let times: Vec<u64> = (0..6)
        .map(|_| {
            let time = ejection_seconds(&fixture);
            fixture.fail(0, 1); // half-open: one failure is enough
            time
        })
        .collect();
    assert_eq!(times, [30, 60, 120, 240, 300, 300]);
    assert_eq!(ejection_seconds(&fixture), 300);
    fixture.healths()[0].succeeded();
    fixture.clock.advance(Duration::from_secs(299));
    fixture.fail(0, 5);
    assert_eq!(ejection_seconds(&fixture), 300);
    fixture.healths()[0].succeeded();
    fixture.clock.advance(Duration::from_secs(300));
    fixture.fail(0, 5);
    assert_eq!(ejection_seconds(&fixture), 30);
}

#[derive(Clone, Debug)]
enum Event {
    Fail(prop::sample::Index, usize),
    Succeed(prop::sample::Index),
    AdvanceSeconds(u64),
    SetEndpoints(BTreeSet<u16>),
}

fn event() -> impl Strategy<Value = Event> {
    let endpoint = || any::<prop::sample::Index>();
    prop_oneof![
        6 => (endpoint(), 1..8usize).prop_map(|(index, times)| Event::Fail(index, times)),
        3 => endpoint().prop_map(Event::Succeed),
        2 => (1..400u64).prop_map(Event::AdvanceSeconds),
        1 => prop::collection::btree_set(1..8u16, 1..7).prop_map(Event::SetEndpoints),
    ]
}

proptest! {
    /// At most half are ejected, none for more than five minutes, and none for the first time before five
    /// consecutive failures.
    #[test]
    fn at_most_half_are_ejected_and_none_without_cause(events in prop::collection::vec(event(), 1..60)) {
        let fixture = Fixture::new();
        fixture.update(&BTreeSet::from([1, 2, 3, 4, 5]));
        // By endpoint ID: its consecutive failures, and whether it was ever ejected.
        let mut history = std::collections::HashMap::<u64, (usize, bool)>::new();
        for event in events {
            let healths = fixture.healths();
            let ids: Vec<u64> = healths.iter().map(|health| health.id).collect();
            match event {
                Event::Fail(index, times) => {
                    let index = index.index(ids.len());
                    fixture.fail(index, times);
                    history.entry(ids[index]).or_default().0 += times;
                }
                Event::Succeed(index) => {
                    let index = index.index(ids.len());
                    healths[index].succeeded();
                    history.entry(ids[index]).or_default().0 = 0;
                }
                Event::AdvanceSeconds(seconds) => fixture.clock.advance(Duration::from_secs(seconds)),
                Event::SetEndpoints(ports) => fixture.update(&ports),
            }
            let now = fixture.clock.now();
            prop_assert!(fixture.ejected() <= fixture.healths().len() / 2);
            for health in fixture.healths() {
                if let HealthState::Ejected { until } = health.state(now) {
                    prop_assert!(until <= now + 300_000);
                    let row = history.entry(health.id).or_default();
                    prop_assert!(row.1 || row.0 >= 5, "{row:?}");
                    row.1 = true;
                }
            }
        }
        fixture.clock.advance(Duration::from_secs(300));
        prop_assert_eq!(fixture.ejected(), 0);
    }
}
