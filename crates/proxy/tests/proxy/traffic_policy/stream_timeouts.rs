//! The stream idle timeout and the maximum stream duration, of a listener and of a rule.

use std::time::Instant;

use portcullis_model::RuleOptions;
use portcullis_testkit::repeat_if_stalled;

use super::*;

const SHORT: Option<Duration> = Some(Duration::from_millis(50));

/// The idle timeout and the maximum duration.
type Timeouts = (Option<Duration>, Option<Duration>);

fn gateway(
    backend: &Backend,
    of_listener: Timeouts,
    (stream_idle_timeout, max_stream_duration): Timeouts,
) -> Gateway {
    let options = RuleOptions { stream_idle_timeout, max_stream_duration, ..RuleOptions::default() };
    let rules = Rules::new()
        .to("/", "web")
        .timeouts(Some(1000), None)
        .with_last(|rule| rule.options = Some(options.into()));
    with_timeouts(Gateway::new().http("", rules).backend("web", &[backend.address]), of_listener)
}

fn with_timeouts(gateway: Gateway, timeouts: Timeouts) -> Gateway {
    gateway.with_last(|listener| {
        let client = Arc::make_mut(&mut listener.client);
        (client.timeouts.stream_idle, client.connection.max_stream_duration) = timeouts;
    })
}

#[test]
fn the_timeouts_of_a_rule_override_those_of_its_listener() {
    repeat_if_stalled(Duration::from_secs(1), || {
        let zero = Some(Duration::ZERO);
        for (of_listener, of_rule, reason) in [
            ((SHORT, None), (None, None), "idle"),
            ((None, SHORT), (None, None), "max_duration"),
            ((zero, None), (SHORT, None), "idle"),
            ((None, zero), (None, SHORT), "max_duration"),
            ((SHORT, SHORT), (zero, zero), "request_timeout"),
        ] {
            let backend = Backend::silent();
            let running = TestProxy::start(&gateway(&backend, of_listener, of_rule));
            assert_eq!(running.client().get("a", "/").status, 504);
            await_reason(&running, reason);
        }
    });
}

#[test]
fn a_new_timeout_of_the_listener_applies_to_its_unchanged_routes() {
    let backend = Backend::silent();
    let before = Gateway::to(backend.address);
    let mut running = TestProxy::start(&before);
    running.apply(&with_timeouts(before, (SHORT, None)).model());
    assert_eq!(running.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nstall").status, 408);
}

#[test]
fn data_restarts_the_idle_timeout_but_not_the_maximum_duration() {
    repeat_if_stalled(Duration::from_millis(200), || {
        let backend = Backend::scripted(|connection| {
            connection.request();
            connection.write("HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\n");
            for _ in 0..100 {
                connection.write("x");
                std::thread::sleep(Duration::from_millis(10));
            }
        });
        let timeouts = (Some(Duration::from_millis(500)), Some(Duration::from_millis(800)));
        let running = TestProxy::start(&gateway(&backend, (None, None), timeouts));
        let mut client = running.client();
        client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
        client.read_rest();
        await_reason(&running, "max_duration");
    });
}

#[test]
fn both_timeouts_end_an_upgraded_connection() {
    repeat_if_stalled(Duration::from_millis(500), || {
        let backend = Backend::scripted(|connection| {
            connection.request();
            connection.write("HTTP/1.1 101 S\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n");
            connection.read_rest();
        });
        let time = Duration::from_millis(500);
        for timeouts in [(Some(time), None), (None, Some(time))] {
            let running = TestProxy::start(&gateway(&backend, (None, None), timeouts));
            let mut client = running.client();
            let began = Instant::now();
            client.send("GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n");
            assert_eq!((client.head().status, client.read_rest().as_str()), (101, ""));
            assert!(began.elapsed() >= time);
        }
    });
}
