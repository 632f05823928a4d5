//! Retry triggers, and the limits on retries.

use portcullis_model::{
    CircuitBreaker, Retry, RetryBudget, RetryLimit, RetryOptions, RetryTrigger, SamplingFraction,
};

use super::health_checks::with_fallback;
use super::overload::{BREAKER, limited_by};
use super::*;

fn retry(attempts: u32, triggers: &[RetryTrigger]) -> Retry {
    let options = RetryOptions { triggers: Some(triggers.to_vec()), ..RetryOptions::default() };
    Retry { codes: Vec::new(), attempts, backoff: Duration::ZERO, options }
}

fn retrying(retry: Retry, addresses: &[SocketAddr]) -> Gateway {
    Gateway::new().http("", Rules::new().to("/", "web").retry(retry)).backend("web", addresses)
}

#[test]
fn only_what_a_trigger_names_is_retried() {
    use RetryTrigger::{
        Conflict, ConnectFailure, GatewayError, GrpcStatus, Reset, ResetBeforeRequest, ServerError,
    };
    // The status line and headers of the first response. Without any, the connection is closed instead.
    for (trigger, first, expected) in [
        (ServerError, "500 S", 200),
        (ServerError, "", 200),
        (GatewayError, "500 S", 500),
        (GatewayError, "504 S", 200),
        (Conflict, "409 S", 200),
        (GrpcStatus(8), "201 S\r\ngrpc-status: 8", 200),
        (GrpcStatus(8), "201 S\r\ngrpc-status: 14", 201),
        (Reset, "", 200),
        (Reset, "503 S", 503),
        (ResetBeforeRequest, "", 502),
        (ConnectFailure, "", 502),
    ] {
        let backend =
            Backend::scripted(move |connection| match (connection.request(), connection.number, first) {
                (_, 0, "") => {}
                (_, 0, _) => connection.write(format!("HTTP/1.1 {first}\r\nContent-Length: 0\r\n\r\n")),
                _ => connection.respond("second"),
            });
        let running = TestProxy::start(&retrying(retry(1, &[trigger]), &[backend.address]));
        assert_eq!(running.client().get("a", "/").status, expected, "{trigger:?} {first:?}");
    }
    for (trigger, expected) in [(ConnectFailure, 4), (ResetBeforeRequest, 4), (Conflict, 2)] {
        let backend = Backend::named("a");
        let running = TestProxy::start(&retrying(retry(1, &[trigger]), &[backend.address, closed_port()]));
        assert_eq!(shares(&running, 4)[0], expected, "{trigger:?}");
    }
}

#[test]
fn at_the_limit_of_concurrent_retries_the_client_gets_the_response() {
    let proportional = |share, min_concurrency| RetryLimit::Proportional { share, min_concurrency };
    for (retries, attempts) in [
        (RetryLimit::Fixed(0), 1),
        (RetryLimit::Fixed(1), 3),
        (proportional(SamplingFraction::NONE, 0), 1),
        (proportional(SamplingFraction::NONE, 1), 3),
        (proportional(SamplingFraction::ALL, 0), 3),
    ] {
        let (backend, _) = with_status("a", 500);
        let gateway = retrying(retry(2, &[RetryTrigger::ServerError]), &[backend.address]);
        let running = start(&gateway, &limited_by(CircuitBreaker { retries, ..BREAKER }));
        for _ in 0..2 {
            assert_eq!(running.client().get("a", "/").status, 500);
            (0..attempts).for_each(|_| drop(backend.head()));
            assert!(backend.no_more_heads(), "{retries:?}");
        }
    }
}

/// GEP-3388: a request whose retry the budget refuses gets 503. One that is retried gets the backend's second 500.
#[test]
fn the_retry_budget_counts_over_all_workers_and_over_reloads() {
    let (backend, _) = with_status("a", 500);
    let gateway = retrying(retry(1, &[RetryTrigger::ServerError]), &[backend.address]);
    let (interval, min_interval) = (Duration::from_secs(10), Duration::from_secs(1));
    let budget = RetryBudget { percent: 25, interval, min_count: 1, min_interval };
    let (policy, options) =
        (TrafficPolicy { retry_budget: Some(budget), ..TrafficPolicy::default() }, options(2));
    let clock = options.clock.clone();
    let mut running = TestProxy::unconfigured(options);
    let mut next_status = || {
        running.apply(&model(&gateway, &policy));
        running.client().get("a", "/").status
    };
    // The minimum rate allows the first retry. The sixth request has the second: 2 of 8 attempts are 25 %.
    assert_eq!([(); 7].map(|()| next_status()), [500, 503, 503, 503, 503, 500, 503]);
    clock.advance(min_interval);
    assert_eq!([(); 2].map(|()| next_status()), [500, 503]);
}

#[test]
fn a_request_moves_to_the_fallback_after_the_attempts_per_priority() {
    for (attempts_per_priority, expected) in [(0, ("a", 4)), (1, ("c", 1)), (2, ("c", 2))] {
        let ((failing, _), spare) = (with_status("a", 500), Backend::named("c"));
        let mut retry = retry(3, &[RetryTrigger::ServerError]);
        retry.options.attempts_per_priority = attempts_per_priority;
        let gateway = Gateway::new().http("", with_fallback().retry(retry));
        let running =
            TestProxy::start(&gateway.backend("web", &[failing.address]).backend("spare", &[spare.address]));
        assert_eq!((running.client().get("a", "/").body.as_str(), failing.connections()), expected);
    }
}
