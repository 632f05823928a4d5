//! Fault injection.

use std::time::{Duration, Instant};

use portcullis_model::{AbortStatus, FaultAbort, FaultDelay, FaultInjection, Filter, SamplingFraction};

use super::{filtered, request};
use crate::support::{Backend, TestProxy, eventually};

pub(super) fn abort(status: AbortStatus, share: SamplingFraction) -> Filter {
    Filter::Fault(FaultInjection { delay: None, abort: Some(FaultAbort { status, share }) })
}

fn delay(duration: Duration, share: SamplingFraction) -> Filter {
    Filter::Fault(FaultInjection { delay: Some(FaultDelay { duration, share }), abort: None })
}

#[test]
fn an_aborted_request_gets_the_status_in_its_own_protocol() {
    const GRPC: &str = "Content-Type: application/grpc\r\n";
    let web = Backend::named("web");
    for (status, headers, expected) in [
        (AbortStatus::Http(501), "", (501, None, "fault filter abort")),
        (AbortStatus::Http(503), GRPC, (200, Some("14"), "")),
        (AbortStatus::Grpc(5), GRPC, (200, Some("5"), "")),
        (AbortStatus::Grpc(5), "", (200, None, "fault filter abort")),
    ] {
        let running = TestProxy::start(&filtered(vec![abort(status, SamplingFraction::ALL)], &web));
        let response = request(&running, "POST /", headers);
        assert_eq!((response.status, response.header("grpc-status"), &*response.body), expected);
    }
    assert_eq!(web.connections(), 0);
}

#[test]
fn only_the_sampled_requests_are_affected() {
    let web = Backend::named("web");
    for unsampled in [
        abort(AbortStatus::Http(500), SamplingFraction::NONE),
        delay(Duration::from_secs(3600), SamplingFraction::NONE),
    ] {
        assert_eq!(request(&TestProxy::start(&filtered(vec![unsampled], &web)), "GET /", "").body, "web");
    }
    let half = abort(AbortStatus::Http(500), SamplingFraction::new(1, 2).unwrap());
    let running = TestProxy::start(&filtered(vec![half], &web));
    let mut client = running.client();
    let aborted = (0..200).filter(|_| client.get("a.test", "/").status == 500).count();
    assert!((50..=150).contains(&aborted), "{aborted} is seven standard deviations from 100");
}

#[test]
fn a_delayed_request_is_forwarded_afterwards() {
    let (web, duration) = (Backend::named("web"), Duration::from_millis(150));
    let running = TestProxy::start(&filtered(vec![delay(duration, SamplingFraction::ALL)], &web));
    let started = Instant::now();
    assert_eq!(request(&running, "GET /", "").body, "web");
    assert!(started.elapsed() >= duration);
}

#[test]
fn a_delay_ends_when_the_client_cancels() {
    let web = Backend::named("web");
    let running =
        TestProxy::start(&filtered(vec![delay(Duration::from_secs(3600), SamplingFraction::ALL)], &web));
    let mut client = running.client();
    client.send("GET / HTTP/1.1\r\nHost: a.test\r\n\r\n");
    socket2::SockRef::from(&client.stream).set_linger(Some(Duration::ZERO)).unwrap();
    eventually(|| running.metrics().contains("portcullis_connections_open 1\n").then_some(()));
    drop(client);
    eventually(|| running.metrics().contains("portcullis_connections_open 0\n").then_some(()));
    assert_eq!(web.connections(), 0);
}
