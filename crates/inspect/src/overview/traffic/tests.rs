//! Readings every five seconds, and the problems that they give.

use std::sync::Arc;
use std::time::Duration;

use portcullis_model::{HostPattern, Reason};
use portcullis_telemetry::{
    Durations, MissingFigure, OpenRequests, Outcome, OutcomeClass, OutcomeKey, SeriesKey, SeriesReport,
    Stage, TrafficTotals, UnmatchedRequests,
};

use super::*;
use crate::Offline;
use crate::offline::ServingOptions;
use crate::overview::configuration::Configuration;
use crate::overview::{Health, Problem};

mod outages;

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
    report: OutcomeReport,
    now: Moment,
    last_change: Option<Timestamp>,
}

impl Process {
    fn new() -> Process {
        Process::with("")
    }

    /// A process with further manifests.
    fn with(manifests: &str) -> Process {
        let loaded = portcullis_files::read("-".as_ref(), [MANIFESTS, manifests].concat().as_bytes());
        let engine = |_: &_| portcullis_resolve::Engine::native_from_files();
        let offline = Offline::from_loaded(loaded, ServingOptions::default(), engine);
        let now = Moment { timestamp: Timestamp::UNIX_EPOCH, ..Moment::now() };
        let mut monitor = TrafficMonitor::default();
        monitor.record(&OutcomeReport::default(), now, None);
        let configuration = Configuration::new(Arc::new(offline.snapshot()), now.timestamp);
        Process { configuration, monitor, report: OutcomeReport::default(), now, last_change: None }
    }

    /// Intervals in each of which these requests go to these backends of the route. `""` is none.
    fn serve(&mut self, intervals: usize, traffic: &[(&str, SeriesReport)]) -> &mut Process {
        for _ in 0..intervals {
            self.report.traffic.series.iter_mut().for_each(|series| series.open = OpenRequests::default());
            for (backend, added) in traffic {
                let backend = (!backend.is_empty()).then(|| (object("Service", backend), Some(80)));
                let key = SeriesKey { gateway: None, route: Some(object("HTTPRoute", "shop")), backend };
                match self.report.traffic.series.iter_mut().find(|series| series.key == key) {
                    Some(series) => series.add(added),
                    None => self.report.traffic.series.push(SeriesReport { key, ..added.clone() }),
                }
            }
            self.now.instant += READING_INTERVAL;
            self.now.timestamp += READING_INTERVAL;
            self.monitor.record(&self.report, self.now, self.last_change);
        }
        self
    }

    /// Adds requests to the next interval.
    fn unmatched(&mut self, host: &str, requests: u64) -> &mut Process {
        let gateway = Some(object("Gateway", "web"));
        self.report.traffic.unmatched.push(UnmatchedRequests {
            gateway,
            host: Some(host.to_owned()),
            requests,
        });
        self
    }

    /// Adds outcomes to the next interval. Sessions and calls are those of the route.
    fn count(&mut self, stage: Stage, outcome: impl Into<Outcome>, count: u64) -> &mut Process {
        let route = matches!(stage, Stage::Session | Stage::Call).then(|| object("HTTPRoute", "shop"));
        let mut key = OutcomeKey::new(stage, SeriesKey { route, ..SeriesKey::default() });
        key.port = Some(443);
        self.report.count(key, outcome.into(), count);
        self
    }

    fn change(&mut self) -> &mut Process {
        self.last_change = Some(self.now.timestamp);
        self
    }

    /// Records a change of a route that had this hostname.
    fn change_host(&mut self, host: &str) -> &mut Process {
        self.monitor.changed_hosts.add(vec![HostPattern::parse(host)], self.now.timestamp);
        self
    }

    fn codes(&self) -> Vec<&'static str> {
        self.monitor.problems(&self.configuration).iter().map(|found| found.problem.code).collect()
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
        (&[("app", errors(9)), ("app", ok(1))], ""),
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
fn a_problem_keeps_its_start_and_ends_when_requests_go_well_or_have_long_stopped() {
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
    assert_eq!([counts(179, &[]), counts(180, &[])], [1, 0]);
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
    let mut with_timeout = ok(10);
    with_timeout.add(&finished(5, 1, 30_000));
    // Past the time in which a route's waiting requests may be its first long polls.
    let mut older = Process::new();
    older.serve(12, &[("app", ok(10))]).serve(2, &[("app", with_timeout)]);
    assert_eq!(older.serve(3, &[("app", waiting(170, 30))]).problems().len(), 1, "a timeout is not usual");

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
        process.report.traffic.coverage.missing.insert(MissingFigure::Waits);
        process.serve(1, &[("app", ok(10))]).serve(1, first).serve(2, &[("app", in_flight(20))]).problems()
    };
    let hanging = "PC0752 Failing: 20 requests to app:80 are waiting for a response, the oldest for 10 s, since 00:00:10 UTC";
    assert_eq!(after(&[("app", in_flight(20))]), [hanging]);
    assert_eq!(after(&[("app", in_flight(20)), ("app", ok(1_000))]), [hanging]);
    assert_eq!(
        after(&[("app", in_flight(20)), ("app", SeriesReport { response_heads: 20, ..ok(0) })]),
        [""; 0]
    );
}

#[test]
fn unmatched_requests_are_a_share_of_their_hosts_and_those_for_addresses_are_ignored() {
    let cases = [
        ("shop.test", 500, "33% of the requests for shop.test (500 of 1,500)"),
        ("shop.test", 50, ""),
        ("gone.test", 10, "100% of the requests for gone.test (10 of 10)"),
        ("gone.test", 2, ""),
        ("made-up.test", 500, ""),
        ("[::1]", 50, ""),
        ("192.0.2.1", 500, ""),
    ];
    for (host, requests, expected) in cases {
        let mut process = Process::new();
        process.change_host("gone.test").unmatched(host, requests);
        let problems = process.serve(1, &[("app", ok(1_000))]).problems();
        let rest = " match no listener or rule, mostly with the reason no_rule, since 00:00:00 UTC";
        let problems = problems.join("\n").replace(rest, "").replace("PC0753 Degraded: ", "");
        assert_eq!(problems, expected);
    }
    let mut process = Process::new();
    assert_eq!(process.unmatched("shop.test", 100).serve(2, &[]).problems().len(), 1);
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

#[test]
fn every_outcome_raises_the_problem_of_its_class_with_its_own_advice() {
    use OutcomeClass::{Failed, Refused, Rejected, Unchecked, Unmatched};
    for outcome in Outcome::all() {
        for (stage, is_changed) in
            [(Stage::Connection, false), (Stage::Session, true), (Stage::Request, false)]
        {
            let mut process = Process::new();
            process.count(stage, Reason::Ok, 10).serve(1, &[]);
            if is_changed {
                process.change();
            }
            process.count(stage, outcome, 10).serve(1, &[]);
            let expected = match (outcome.class(), stage) {
                (Failed, Stage::Request) => Some("PC0750"),
                (Refused, Stage::Request) => Some("PC0751"),
                (Failed | Refused, _) => Some("PC0755"),
                (Unchecked, _) => Some("PC0754"),
                (Rejected, Stage::Connection) if outcome.can_be_outage() => Some("PC0756"),
                (Rejected | Unmatched, _) if is_changed => Some("PC0756"),
                _ => None,
            };
            let problems = process.monitor.problems(&process.configuration);
            let found =
                Vec::from_iter(problems.iter().map(|found| (found.problem.code, found.advice.as_str())));
            assert_eq!(
                found,
                Vec::from_iter(expected.map(|code| (code, outcome.advice()))),
                "{outcome:?} {stage:?}"
            );
        }
    }
}

#[test]
fn one_unchecked_request_is_a_problem() {
    let problems =
        Process::new().count(Stage::Call, Outcome::AuthSkipped, 1).serve(1, &[("app", ok(50))]).problems();
    let expected = "PC0754 Degraded: 2% of the requests (1 of 50) pass unchecked, mostly with the reason auth_skipped, since 00:00:00 UTC";
    assert_eq!(problems, [expected]);
}

#[test]
fn rejections_are_a_problem_only_if_they_have_taken_the_place_of_served_requests_after_a_change() {
    let served = [("app", ok(20))];
    let rejected = [("app", finished(4, 1_000, 1))];
    let both = [served[0].clone(), rejected[0].clone()];
    let none = [""; 0];
    let new = Process::new;

    assert_eq!(new().serve(2, &served).change().serve(1, &both).serve(100, &rejected).codes(), ["PC0756"]);
    assert_eq!(
        new().serve(2, &served).change().serve(2, &rejected).serve(2, &served).codes(),
        none,
        "undone"
    );
    assert_eq!(new().serve(2, &served).change().serve(3, &both).codes(), none, "a scanner");
    assert_eq!(
        new().serve(2, &served).change().serve(20, &[]).serve(2, &rejected).codes(),
        none,
        "a scanner at night"
    );
    assert_eq!(new().change().serve(20, &served).serve(2, &rejected).codes(), none, "an old change");
    assert_eq!(
        new().serve(2, &served).serve(1, &rejected).change().serve(2, &rejected).codes(),
        none,
        "a later change"
    );
    assert_eq!(new().change().serve(3, &rejected).codes(), none, "it has never served");
    assert_eq!(new().serve(2, &served).change().serve(2, &[("", rate_limited(50))]).codes(), ["PC0751"]);
}

#[test]
fn the_first_long_polls_are_undecided_for_a_minute() {
    let mut process = Process::new();
    process.serve(6, &[("app", waiting(50, 30))]);
    assert_eq!((process.codes(), process.monitor.undecided_requests()), (vec![], 50));
    assert_eq!(process.serve(7, &[("app", waiting(50, 65))]).codes(), ["PC0752"]);

    // Some of their clients always leave.
    let polls = [("app", waiting(50, 30)), ("app", finished(2, 10, 30_000)), ("app", finished(0, 1, 9_000))];
    assert_eq!(Process::new().serve(30, &polls).codes(), [""; 0]);
}

#[test]
fn requests_for_addresses_are_taken_out_of_those_whose_hosts_are_not_known() {
    for (for_addresses, expected) in [(500, &[][..]), (100, &["PC0753"])] {
        let mut process = Process::new();
        process.report.traffic.unmatched.push(UnmatchedRequests { gateway: None, host: None, requests: 500 });
        process.change_host("gone.test").count(Stage::Request, Outcome::BareAddress, for_addresses);
        assert_eq!(process.serve(1, &[("app", ok(100))]).codes(), expected);
    }
}
