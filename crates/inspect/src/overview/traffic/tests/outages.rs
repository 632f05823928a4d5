//! Subjects where nothing succeeds, and what only looks like that.

use super::*;

const NONE: [&str; 0] = [];

/// The intervals of a minute.
const MINUTE: usize = 12;

impl Process {
    /// Adds a rejection of the route to the next interval. Its request must be served too.
    fn reject(&mut self, outcome: impl Into<Outcome>) -> &mut Process {
        let series = SeriesKey { route: Some(object("HTTPRoute", "shop")), ..SeriesKey::default() };
        self.report.count(OutcomeKey::new(Stage::Request, series), outcome.into(), 1);
        self
    }

    fn healths(&self) -> Vec<Health> {
        self.monitor.problems(&self.configuration).iter().map(|found| found.problem.health).collect()
    }
}

#[test]
fn three_failures_without_a_success_are_a_problem_however_far_apart() {
    for pause in [0, MINUTE, 60 * MINUTE, 24 * 60 * MINUTE] {
        let mut process = Process::new();
        process.serve(1, &[("app", ok(1))]);
        for _ in 0..3 {
            assert_eq!(process.codes(), NONE, "{pause}");
            process.serve(1, &[("app", errors(1))]).serve(pause, &[]);
        }
        assert_eq!((process.codes(), process.healths()), (vec!["PC0750"], vec![Health::Failing]), "{pause}");
        assert_eq!(process.serve(1, &[("app", ok(1))]).codes(), NONE, "{pause}");
    }
}

#[test]
fn an_outage_says_what_was_seen_whatever_ends_its_requests() {
    let overflow = SeriesReport { refusals: [("upstream_overflow".to_owned(), 1)].into(), ..errors(1) };
    for (request, expected) in [
        (
            errors(1),
            "PC0750 Failing: nothing succeeds: 3 requests to app:80 have failed, mostly with a 5xx status from the backend itself",
        ),
        (
            SeriesReport { refusals_with_5xx: 1, ..overflow },
            "PC0751 Failing: nothing succeeds: 3 requests to app:80 have been refused by a limit, mostly with the reason upstream_overflow",
        ),
        (
            finished(0, 1, 9_000),
            "PC0752 Failing: nothing succeeds: 3 requests to app:80 have got no response before their clients left, mostly with the reason client_closed",
        ),
    ] {
        let problems = Process::new().serve(3, &[("app", request)]).problems();
        assert_eq!(problems, [format!("{expected}, since 00:00:00 UTC, and last at 00:00:15 UTC")]);
    }
}

#[test]
fn challenges_and_denials_are_no_outage_but_other_rejections_are() {
    for (outcome, expected) in [
        (Outcome::from(Reason::BasicAuthDenied), &NONE[..]),
        (Reason::OidcLoginRequired.into(), &NONE),
        (Reason::JwtMissing.into(), &NONE),
        (Reason::AccessDenied.into(), &NONE),
        (Outcome::of_auth_denial(302), &NONE),
        (Outcome::of_auth_denial(401), &NONE),
        (Outcome::of_auth_denial(403), &NONE),
        (Outcome::of_auth_denial(404), &["PC0756"]),
        (Reason::JwtInvalid.into(), &["PC0756"]),
        (Outcome::BackendBadRequest, &["PC0756"]),
    ] {
        let mut process = Process::new();
        for _ in 0..3 {
            process.reject(outcome).serve(1, &[("", finished(4, 1, 1))]);
        }
        assert_eq!(process.codes(), expected, "{outcome:?}");
    }
}

#[test]
fn a_challenge_does_not_end_an_outage() {
    let mut process = Process::new();
    for _ in 0..3 {
        process.reject(Reason::OidcLoginRequired).serve(1, &[("", finished(3, 1, 1))]);
        process.reject(Reason::OidcBadCallback).serve(1, &[("", finished(4, 1, 1))]);
    }
    assert_eq!(process.codes(), ["PC0756"]);
}

#[test]
fn scanners_limits_and_impatient_clients_are_no_outage() {
    let scan = [("app", finished(4, 5, 1)), ("app", errors(1))];
    for traffic in [&scan[..], &[("", rate_limited(1))], &[("app", finished(0, 1, 5))]] {
        assert_eq!(Process::new().serve(5, traffic).codes(), NONE);
    }
    let mut untimed = finished(0, 1, 5);
    untimed.totals.durations = Durations::default();
    assert_eq!(Process::new().serve(5, &[("app", untimed)]).codes(), NONE, "Envoy's durations come later");

    let page_and_icon = [("app", errors(1)), ("app", finished(4, 1, 1))];
    assert_eq!(Process::new().serve(3, &page_and_icon).codes(), ["PC0750"]);
}

#[test]
fn invalid_client_certificates_are_an_outage_unless_another_is_accepted() {
    let invalid = Outcome::ClientCertificateInvalid;
    let after = |outcome: Outcome, accepted| {
        Process::new()
            .count(Stage::Handshake, outcome, 3)
            .count(Stage::Handshake, Reason::Ok, accepted)
            .serve(1, &[])
            .codes()
    };
    assert_eq!(after(invalid, 0), ["PC0756"]);
    assert_eq!(after(invalid, 1), NONE);
    assert_eq!(after(Reason::ClientCertificate.into(), 0), NONE, "clients without a certificate");
}

#[test]
fn a_port_without_a_gateway_is_that_of_its_only_listener() {
    let mut process = Process::with(
        "---\n{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: other}, \
         spec: {gatewayClassName: portcullis, listeners: [{name: tcp, protocol: TCP, port: 443}]}}",
    );
    process.count(Stage::Connection, Outcome::ClientCertificateInvalid, 3).serve(1, &[]);
    let [found] = &process.monitor.problems(&process.configuration)[..] else { panic!() };
    assert_eq!(found.problem.object, Some(object("Gateway", "other")));

    let mut gateways = Arc::clone(&process.configuration.gateways);
    process.monitor.mark_listeners(&mut gateways, &process.configuration);
    let healths = Vec::from_iter(gateways.iter().map(|gateway| gateway.listeners[0].health));
    assert_eq!(healths, [Health::Failing, Health::Healthy]);
}

#[test]
fn an_outage_is_only_a_warning_if_another_backend_serves_or_a_change_is_untried() {
    let mut process = Process::new();
    assert_eq!(process.serve(3, &[("canary", errors(1)), ("app", ok(1))]).healths(), [Health::Degraded]);

    let mut process = Process::new();
    process.serve(3, &[("app", errors(1))]).serve(1, &[]).change();
    assert_eq!(process.serve(1, &[]).healths(), [Health::Degraded]);
    assert_eq!(process.serve(1, &[("app", errors(1))]).healths(), [Health::Failing]);

    assert_eq!(Process::new().serve(3, &[("given-up", errors(1))]).codes(), NONE);
}

#[test]
fn an_applications_404s_are_a_problem_only_if_they_have_taken_the_place_of_steady_successes() {
    for (served, pause, expected) in
        [(MINUTE, 0, &["PC0756"][..]), (MINUTE, 1, &NONE), (2, 0, &NONE), (0, 0, &NONE)]
    {
        let mut process = Process::new();
        process.serve(served, &[("app", ok(1))]).serve(pause, &[]);
        for _ in 0..2 * MINUTE {
            process.reject(Outcome::BackendNotFound).serve(1, &[("app", finished(4, 1, 1))]);
        }
        assert_eq!(process.codes(), expected, "{served} {pause}");
    }
}

#[test]
fn a_new_stream_ends_an_outage() {
    assert_eq!(
        Process::new().serve(3, &[("app", errors(1))]).serve(1, &[("app", in_flight(1))]).codes(),
        NONE
    );
}

#[test]
fn a_removed_host_is_a_problem_for_an_hour() {
    let after = |minutes: usize| {
        // A route without hostnames, on another port, does not serve the host.
        let mut process = Process::with(
            "---\n{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: db}, \
             spec: {gatewayClassName: portcullis, listeners: [{name: tcp, protocol: TCP, port: 5432}]}}\n\
             ---\n{apiVersion: gateway.networking.k8s.io/v1alpha2, kind: TCPRoute, metadata: {name: db}, \
             spec: {parentRefs: [{name: db}], rules: [{backendRefs: [{name: app, port: 80}]}]}}",
        );
        process.change_host("gone.test").serve(minutes * MINUTE, &[]);
        process.unmatched("gone.test", 3).serve(1, &[]).codes()
    };
    assert_eq!([after(59), after(60)], [vec!["PC0753"], vec![]]);
}

#[test]
fn maintenance_is_told_from_fault_injection_and_ends_with_its_policy() {
    let policy = |page: &str| {
        format!(
            "---\n{{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: BackendTrafficPolicy, metadata: {{name: p}}, spec: {{\
             targetRefs: [{{group: gateway.networking.k8s.io, kind: Gateway, name: web}}], \
             faultInjection: {{abort: {{httpStatus: 503, percentage: 100}}}}, {page}}}}}"
        )
    };
    let page = "responseOverride: [{match: {statusCodes: [{type: Value, value: 503}]}, \
                response: {body: {type: Inline, inline: later}}}]";
    for (manifests, expected) in [
        (policy(page), vec![("PC0911", Health::Degraded)]),
        (policy(""), vec![("PC0750", Health::Failing)]),
        (String::new(), vec![]),
    ] {
        let mut process = Process::with(&manifests);
        process.serve(1, &[("", failures(20, "fault_abort"))]);
        assert_eq!(Vec::from_iter(process.codes().into_iter().zip(process.healths())), expected);
    }
}
