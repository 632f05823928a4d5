use portcullis_telemetry::{Outcome, OutcomeKey, SeriesKey, Stage, TrafficReport, UnmatchedRequests};
use portcullis_testkit::model::origin;

use super::*;
use crate::traffic::limits::MAX_UNMATCHED_HOSTS;
use crate::traffic::tests::{native_json, ports, summary};

/// A fleet with a clock of its own. No pod is contacted.
struct Fixture {
    fleet: FleetTraffic,
    now: Instant,
}

fn pod(name: &str) -> ProxyTarget {
    let source = Source::NativePod(([127, 0, 0, 1], 0).into());
    ProxyTarget { name: name.into(), source, is_terminating: name == "terminating" }
}

fn counted(route: &str, responses: u64, in_flight: u64) -> TrafficReport {
    serde_json::from_str(&native_json(route, responses, in_flight)).unwrap()
}

impl Fixture {
    fn new(pods: &[&str]) -> Self {
        let mut fixture = Self { fleet: FleetTraffic::default(), now: Instant::now() };
        fixture.set(&["shop"], pods);
        fixture
    }

    fn set(&mut self, routes: &[&str], pods: &[&str]) {
        let proxies = Some(pods.iter().copied().map(pod).collect());
        self.fleet.set_targets(FleetTargets { ports: ports(routes), proxies }, self.now);
    }

    fn record(&mut self, name: &str, result: Result<TrafficReport, ReadError>) {
        self.now += Duration::from_secs(1);
        self.fleet.start_due(Duration::ZERO, self.now);
        let reading = Reading {
            result: result.map(Into::into),
            response_time: Duration::ZERO,
            decoding_time: Duration::ZERO,
        };
        self.fleet.record(name, reading, self.now);
    }

    fn report(&self) -> TrafficReport {
        let (mut totals, mut coverage) = Default::default();
        self.fleet.report(&mut totals, &mut coverage, self.now);
        totals.into_report(coverage).traffic
    }

    fn unread(&self) -> Vec<String> {
        self.report().coverage.unread.iter().map(|pod| format!("{}: {}", pod.name, pod.reason)).collect()
    }
}

#[test]
fn counts_grow_by_what_pods_add_and_never_decrease() {
    let mut fixture = Fixture::new(&["a", "b"]);
    for (pod, result, expected) in [
        // Neither brings its past.
        ("a", Ok(counted("shop", 1_000, 1)), "web shop app in-flight=1"),
        ("b", Ok(counted("shop", 2_000, 2)), "web shop app in-flight=3"),
        ("a", Ok(counted("shop", 1_010, 1)), "web shop app 2xx=10 in-flight=3"),
        ("b", Ok(counted("shop", 2_005, 2)), "web shop app 2xx=15 in-flight=3"),
        // It restarts.
        ("a", Ok(counted("shop", 3, 0)), "web shop app 2xx=18 in-flight=2"),
        ("b", Err(ReadError::Malformed), "web shop app 2xx=18"),
        ("b", Ok(counted("shop", 2_007, 4)), "web shop app 2xx=20 in-flight=4"),
    ] {
        fixture.record(pod, result);
        assert_eq!(summary(&fixture.report()), [expected]);
    }
    fixture.set(&["shop"], &["a"]);
    assert_eq!(summary(&fixture.report()), ["web shop app 2xx=20"]);

    fixture.now += STALE_AFTER;
    assert_eq!(fixture.unread(), ["a: it is still being read"]);
    fixture.record("a", Ok(counted("shop", 9_000, 0)));
    assert_eq!(summary(&fixture.report()), ["web shop app 2xx=20"], "a long gap causes no spike");
}

#[test]
fn an_old_reading_of_envoy_does_not_make_a_responding_backend_look_hanging() {
    for (missing, responses, expected) in [
        (None, 1, "web shop app in-flight=4"),
        (Some(MissingFigure::Waits), 0, "web shop app in-flight=4"),
        (Some(MissingFigure::Waits), 1, ""),
    ] {
        let mut fixture = Fixture::new(&["a"]);
        let mut report = counted("shop", responses, 4);
        report.coverage.missing.extend(missing);
        fixture.record("a", Ok(report));
        assert_eq!(summary(&fixture.report()), ["web shop app in-flight=4"]);
        fixture.now += IN_FLIGHT_VALIDITY;
        assert_eq!(summary(&fixture.report()).concat(), expected);
    }
}

#[test]
fn a_route_that_comes_back_does_not_bring_its_past() {
    let mut fixture = Fixture::new(&["a"]);
    fixture.record("a", Ok(counted("shop", 100, 0)));
    fixture.set(&[], &["a"]);
    fixture.record("a", Ok(counted("shop", 100, 0)));
    assert_eq!(summary(&fixture.report()), [""; 0]);
    fixture.set(&["shop"], &["a"]);
    fixture.record("a", Ok(counted("shop", 101, 0)));
    assert_eq!(summary(&fixture.report()), ["web shop app 2xx=1"]);
}

#[test]
fn a_pod_reports_only_on_what_its_fleet_serves() {
    let own = counted("shop", 1, 1).series.remove(0).key;
    let foreign_backend = Some((origin("Backend", "other"), None));
    for key in [
        SeriesKey { gateway: Some(origin("Gateway", "other")), ..own.clone() },
        SeriesKey { route: Some(origin("HTTPRoute", "other")), ..own.clone() },
        SeriesKey { backend: foreign_backend.clone(), ..own.clone() },
        SeriesKey { route: None, backend: foreign_backend, ..own },
    ] {
        let mut fixture = Fixture::new(&["a"]);
        fixture.record("a", Ok(TrafficReport::default()));
        let mut report = counted("shop", 1, 1);
        report.series[0].key = key.clone();
        report.unmatched =
            vec![UnmatchedRequests { gateway: Some(origin("Gateway", "other")), host: None, requests: 1 }];
        fixture.record("a", Ok(report));
        assert_eq!(summary(&fixture.report()), [""; 0], "{key:?}");
    }
}

#[test]
fn what_a_pod_can_name_freely_is_bounded() {
    let mut fixture = Fixture::new(&["a"]);
    fixture.record("a", Ok(TrafficReport::default()));
    let mut report = counted("shop", 1, 0);
    report.series[0].failures = [("<b>".to_owned(), 1), ("x".repeat(33), 1), ("idle".to_owned(), 1)].into();
    let unmatched = |number| UnmatchedRequests {
        gateway: Some(origin("Gateway", "web")),
        host: Some(format!("{number}.test")),
        requests: 1,
    };
    report.unmatched = (0..MAX_UNMATCHED_HOSTS + 7).map(unmatched).collect();
    fixture.record("a", Ok(report));
    let lines = summary(&fixture.report());
    assert_eq!(lines[..2], ["web shop app 2xx=1 failed:idle=1", "web - unmatched=7"]);
    assert_eq!(lines.len(), 2 + MAX_UNMATCHED_HOSTS);
}

#[test]
fn pods_that_are_left_out_are_in_the_coverage() {
    let mut fixture = Fixture::new(&["terminating"]);
    fixture.record("terminating", Err(ReadError::Malformed));
    assert_eq!(fixture.unread(), [""; 0]);

    fixture.fleet.set_targets(FleetTargets { ports: ports(&[]), proxies: None }, fixture.now);
    assert_eq!(
        fixture.unread(),
        ["pods: they are not listed yet, or the controller may not list and watch pods"]
    );

    let names: Vec<String> = (0..=MAX_PROXIES).map(|number| number.to_string()).collect();
    fixture.set(&[], &names.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(fixture.unread()[0], "pods: only 200 of the fleet's 201 pods are read");
    assert_eq!(fixture.fleet.start_due(Duration::ZERO, fixture.now).len(), MAX_PROXIES);
}

#[test]
fn the_pause_grows_with_the_cost_of_a_reading() {
    for (response_millis, decoding_millis, pause_millis) in
        [(1, 1, 500), (100, 1, 2_000), (1, 200, 4_000), (3_000, 1, 30_000)]
    {
        let Fixture { mut fleet, now } = Fixture::new(&["a"]);
        let decoding_time = Duration::from_millis(decoding_millis);
        assert_eq!(fleet.start_due(decoding_time, now).len(), 1);
        assert_eq!(fleet.start_due(decoding_time, now).len(), 0, "it is being read");
        let response_time = Duration::from_millis(response_millis);
        fleet.record(
            "a",
            Reading { result: Ok(OutcomeReport::default()), response_time, decoding_time },
            now,
        );
        let mut due_after =
            |millis| fleet.start_due(fleet.decoding_time(), now + Duration::from_millis(millis)).len();
        assert_eq!([due_after(pause_millis - 1), due_after(pause_millis)], [0, 1]);
    }
}

#[test]
fn outcomes_are_summed_over_pods_for_what_the_fleet_serves() {
    let mut fixture = Fixture::new(&["a", "b"]);
    let key = |route| {
        let series = SeriesKey {
            gateway: Some(origin("Gateway", "web")),
            route: Some(origin("HTTPRoute", route)),
            backend: None,
        };
        OutcomeKey::new(Stage::Call, series)
    };
    let mut with_bad_host = key("shop");
    with_bad_host.host = Some("\u{1b}[2J".to_owned());
    // The last follows a restart.
    for (pod, count) in [("a", 100), ("b", 100), ("a", 103), ("b", 110), ("b", 1)] {
        let mut report = OutcomeReport::default();
        for key in [key("shop"), key("other"), with_bad_host.clone()] {
            report.count(key, Outcome::AuthSkipped, count);
        }
        let reading =
            Reading { result: Ok(report), response_time: Duration::ZERO, decoding_time: Duration::ZERO };
        fixture.fleet.record(pod, reading, fixture.now);
    }
    let sums = fixture.fleet.totals.into_report(TrafficCoverage::default()).counts;
    assert_eq!(sums, [(key("shop"), [("auth_skipped".to_owned(), 14)].into())].into());
}
