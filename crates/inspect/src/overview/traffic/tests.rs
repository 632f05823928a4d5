//! Readings every five seconds, and the problems that they give.

use std::sync::Arc;
use std::time::Duration;

use portcullis_telemetry::{
    Durations, MissingFigure, OpenRequests, SeriesKey, SeriesReport, TrafficTotals, UnmatchedRequests,
};

use super::*;
use crate::Offline;
use crate::offline::ServingOptions;
use crate::overview::configuration::Configuration;
use crate::overview::{Health, Problem};

const MANIFESTS: &str = "
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: portcullis}
spec: {controllerName: portcullis.dev/gateway-controller}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: web}
spec: {gatewayClassName: portcullis, listeners: [{name: http, protocol: HTTP, port: 80}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop}
spec:
  parentRefs: [{name: web}]
  hostnames: [shop.test]
  rules: [{backendRefs: [{name: app, port: 80}, {name: canary, port: 80}]}]
---
{apiVersion: v1, kind: Service, metadata: {name: app}, spec: {ports: [{port: 80}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: canary}, spec: {ports: [{port: 80}]}}
";

fn object(kind: &str, name: &str) -> Origin {
    Origin { kind: kind.into(), namespace: "default".into(), name: name.into() }
}

/// The requests that end in one interval, all after the same time.
fn finished(class: usize, requests: u64, millis: u64) -> SeriesReport {
    let durations: Durations = (0..requests).map(|_| Duration::from_millis(millis)).collect();
    let mut totals = TrafficTotals { durations, ..TrafficTotals::default() };
    totals.responses[class] = requests;
    SeriesReport { totals, ..SeriesReport::default() }
}

fn ok(requests: u64) -> SeriesReport {
    finished(2, requests, 10)
}

fn errors(requests: u64) -> SeriesReport {
    finished(5, requests, 10)
}

fn failures(requests: u64, reason: &str) -> SeriesReport {
    SeriesReport { failures: [(reason.to_owned(), requests)].into(), ..errors(requests) }
}

/// Ten failures whose status has this class.
fn without_5xx(class: usize, reason: &str) -> SeriesReport {
    SeriesReport { totals: finished(class, 10, 10).totals, failures_without_5xx: 10, ..failures(10, reason) }
}

fn rate_limited(requests: u64) -> SeriesReport {
    SeriesReport { refusals: [("rate_limited".to_owned(), requests)].into(), ..finished(4, requests, 1) }
}

fn waiting(requests: u64, seconds: u64) -> SeriesReport {
    let longest_wait = Duration::from_secs(seconds);
    let open = OpenRequests { in_flight: requests, waiting: requests, overdue: requests, longest_wait };
    SeriesReport { open, ..SeriesReport::default() }
}

fn in_flight(requests: u64) -> SeriesReport {
    SeriesReport { open: OpenRequests { in_flight: requests, ..OpenRequests::default() }, ..ok(0) }
}

/// A process with the route `shop`. Its clock starts at midnight.
struct Process {
    configuration: Configuration,
    monitor: TrafficMonitor,
    report: TrafficReport,
    now: Moment,
}

impl Process {
    fn new() -> Process {
        let loaded = portcullis_files::read("-".as_ref(), MANIFESTS.as_bytes());
        let engine = |_: &_| portcullis_resolve::Engine::native_from_files();
        let offline = Offline::from_loaded(loaded, ServingOptions::default(), engine);
        let now = Moment { timestamp: Timestamp::UNIX_EPOCH, ..Moment::now() };
        let mut monitor = TrafficMonitor::default();
        monitor.record(&TrafficReport::default(), now);
        let configuration = Configuration::new(Arc::new(offline.snapshot()), now.timestamp);
        Process { configuration, monitor, report: TrafficReport::default(), now }
    }

    /// Intervals in each of which these requests go to these backends of the route. `""` is none.
    fn serve(&mut self, intervals: usize, traffic: &[(&str, SeriesReport)]) -> &mut Process {
        for _ in 0..intervals {
            self.report.series.iter_mut().for_each(|series| series.open = OpenRequests::default());
            for (backend, added) in traffic {
                let backend = (!backend.is_empty()).then(|| (object("Service", backend), Some(80)));
                let key = SeriesKey { gateway: None, route: Some(object("HTTPRoute", "shop")), backend };
                match self.report.series.iter_mut().find(|series| series.key == key) {
                    Some(series) => series.add(added),
                    None => self.report.series.push(SeriesReport { key, ..added.clone() }),
                }
            }
            self.now.instant += READING_INTERVAL;
            self.now.timestamp += READING_INTERVAL;
            self.monitor.record(&self.report, self.now);
        }
        self
    }

    /// Adds requests to the next interval.
    fn unmatched(&mut self, host: &str, requests: u64) -> &mut Process {
        let gateway = Some(object("Gateway", "web"));
        self.report.unmatched.push(UnmatchedRequests { gateway, host: Some(host.to_owned()), requests });
        self
    }

    fn problems(&self) -> Vec<String> {
        let problems = self.monitor.problems(&self.configuration).into_iter();
        let line = |Problem { code, health, message, .. }| {
            format!(
                "{code} {health:?}: {}",
                message.replace("about 1970-01-01 ", "").replace("Service/default/", "")
            )
        };
        problems.map(|found| line(found.problem)).collect()
    }
}

#[test]
fn errors_and_refusals_are_a_problem_from_ten_requests_and_their_share_on() {
    let cases: [(&[(&str, SeriesReport)], &str); 11] = [
        (&[("app", errors(9))], ""),
        (&[("app", errors(10)), ("app", ok(191))], ""),
        (
            &[("app", errors(10)), ("app", ok(190))],
            "PC0750 Degraded: 5% of the requests to app:80 (10 of 200) fail, mostly with a 5xx status from the backend itself",
        ),
        (
            &[("app", errors(4)), ("app", failures(6, "timeout"))],
            "PC0750 Failing: 100% of the requests to app:80 (10 of 10) fail, mostly with the reason timeout",
        ),
        (
            &[("canary", errors(10)), ("app", ok(990))],
            "PC0750 Degraded: 100% of the requests to canary:80 (10 of 10) fail, mostly with a 5xx status from the backend itself",
        ),
        // Those that end before a backend is chosen are a share of the route's.
        (&[("", failures(10, "auth_failed")), ("app", ok(990))], ""),
        (
            &[("", without_5xx(4, "auth_failed"))],
            "PC0750 Failing: 100% of the requests (10 of 10) fail, mostly with the reason auth_failed",
        ),
        (&[("app", without_5xx(2, "idle"))], ""),
        (&[("", rate_limited(19)), ("app", ok(81))], ""),
        (
            &[("", rate_limited(95)), ("app", ok(5))],
            "PC0751 Failing: 95% of the requests (95 of 100) are refused by a limit, mostly with the reason rate_limited",
        ),
        (&[("app", finished(4, 100, 10))], ""),
    ];
    for (traffic, expected) in cases {
        let problems = Process::new().serve(1, traffic).problems().join("\n");
        assert_eq!(problems.trim_end_matches(", since 00:00:00 UTC"), expected);
    }
}

#[test]
fn a_refusal_with_a_5xx_status_is_no_error_too() {
    let refusals = [("upstream_overflow".to_owned(), 20)].into();
    let refused = SeriesReport { refusals, refusals_with_5xx: 20, ..errors(20) };
    let expected = "PC0751 Failing: 100% of the requests to app:80 (20 of 20) are refused by a limit, mostly with the \
                    reason upstream_overflow, since 00:00:00 UTC";
    assert_eq!(Process::new().serve(1, &[("app", refused)]).problems(), [expected]);
}

#[test]
fn a_problem_keeps_its_start_and_ends_when_requests_go_well_or_stop() {
    let failing = || {
        let mut process = Process::new();
        process.serve(12, &[("app", ok(1_000))]).serve(24, &[("app", errors(10))]);
        process
    };
    let expected = "PC0750 Failing: 100% of the requests to app:80 (120 of 120) fail, mostly with a 5xx status from the \
                    backend itself, since 00:01:00 UTC";
    assert_eq!(failing().problems(), [expected]);
    let counts = |intervals, traffic: &[_]| failing().serve(intervals, traffic).problems().len();
    assert_eq!([counts(1, &[("app", ok(10))]), counts(2, &[("app", ok(10))])], [1, 0]);
    assert_eq!([counts(11, &[]), counts(12, &[])], [1, 0]);
}

#[test]
fn waiting_requests_are_a_problem_unless_they_are_few_or_as_long_as_usual() {
    let after = |usual, now| Process::new().serve(2, &[("app", usual)]).serve(3, &[("app", now)]).problems();
    let hanging = "PC0752 Failing: 170 requests to app:80 are waiting for a response, the oldest for 6 s, since 00:00:09 UTC";
    assert_eq!(after(ok(10), waiting(170, 6)), [hanging]);
    assert_eq!(after(ok(10), waiting(2, 600)), [""; 0]);
    let long_polls = || finished(2, 10, 30_000);
    assert_eq!(after(long_polls(), waiting(170, 30)), [""; 0]);
    assert_eq!(after(long_polls(), waiting(170, 70)).len(), 1);
    assert_eq!(after(finished(5, 1, 30_000), waiting(170, 30)).len(), 1, "a timeout is not usual");

    let slow = "PC0752 Degraded: the requests to app:80 take 1.9 s, and usually 9.7 ms, since 00:00:10 UTC";
    assert_eq!(after(ok(10), finished(2, 10, 2_000)), [slow]);
    assert_eq!(after(finished(2, 10, 500), finished(2, 10, 2_000)), [""; 0]);
    assert_eq!(after(finished(2, 10, 1), finished(2, 10, 500)), [""; 0]);

    let abandoned = "PC0752 Failing: 100% of the requests to app:80 (30 of 30) get no response before their clients \
                     leave, mostly with the reason client_closed, since 00:00:10 UTC";
    assert_eq!(after(ok(10), finished(0, 10, 2_000)), [abandoned]);
}

#[test]
fn without_waits_requests_in_flight_are_a_problem_only_if_they_cannot_be_streams() {
    let after = |first: &[_]| {
        let mut process = Process::new();
        process.report.coverage.missing.insert(MissingFigure::Waits);
        process.serve(1, first).serve(2, &[("app", in_flight(20))]).problems()
    };
    let hanging = "PC0752 Failing: 20 requests to app:80 are waiting for a response, the oldest for 10 s, since 00:00:05 UTC";
    assert_eq!(after(&[("app", in_flight(20))]), [hanging]);
    assert_eq!(after(&[("app", in_flight(20)), ("app", ok(1_000))]), [hanging]);
    assert_eq!(
        after(&[("app", in_flight(20)), ("app", SeriesReport { response_heads: 20, ..ok(0) })]),
        [""; 0]
    );
}

#[test]
fn unmatched_requests_are_a_share_of_their_hosts_or_for_an_address_of_all() {
    let cases = [
        ("shop.test", 500, "33% of the requests for shop.test (500 of 1,500)"),
        ("shop.test", 50, ""),
        ("gone.test", 10, "100% of the requests for gone.test (10 of 10)"),
        ("gone.test", 9, ""),
        ("[::1]", 50, ""),
        ("192.0.2.1", 500, "33% of the requests, all for 192.0.2.1, (500 of 1,500)"),
    ];
    for (host, requests, expected) in cases {
        let problems = Process::new().unmatched(host, requests).serve(1, &[("app", ok(1_000))]).problems();
        let rest = " match no listener or rule, mostly with the reason no_rule, since 00:00:00 UTC";
        let problems = problems.join("\n").replace(rest, "").replace("PC0753 Degraded: ", "");
        assert_eq!(problems, expected);
    }
    let mut process = Process::new();
    assert_eq!(process.unmatched("gone.test", 100).serve(2, &[]).problems().len(), 1);
    assert_eq!(process.serve(1, &[]).problems(), [""; 0]);
}

#[test]
fn a_problem_leads_to_the_tap_of_its_requests() {
    let mut process = Process::new();
    process.serve(1, &[("app", errors(10))]);
    let [found] = &process.monitor.problems(&process.configuration)[..] else { panic!() };
    let command = "`portcullis tap --route default/shop --backend Service/default/app:80 --status 5xx` shows the requests";
    assert_eq!(found.problem.hint.split_once("; ").map(|(_, rest)| rest), Some(command));
    assert_eq!(
        (found.problem.health, &found.problem.object),
        (Health::Failing, &Some(object("HTTPRoute", "shop")))
    );
}
