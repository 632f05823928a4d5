//! Outlier detection, terminating endpoints, zone preference and slow start.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use portcullis_model::{Endpoint, EndpointAddress, EndpointState, Hints, ListenerProtocol, Locality};
use portcullis_proxy::{Clock, ProxyOptions};
use portcullis_testkit::wait_for;

use crate::support::backend::{closed_port, full_backlog};
use crate::support::model::tcp_route;
use crate::support::{Backend, Client, Gateway, Rules, TEST_TIMEOUT, TestProxy, admin};

/// A backend that responds with its name, or closes the connection on every request while a flag is set.
fn flaky_backend(name: &'static str) -> (Backend, Arc<AtomicBool>) {
    let hangs_up = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&hangs_up);
    let backend = Backend::scripted(move |connection| {
        while connection.request().is_some() && !flag.load(Ordering::SeqCst) {
            connection.respond(name);
        }
    });
    (backend, hangs_up)
}

/// A backend that hangs up on every request.
fn broken() -> Backend {
    Backend::scripted(|connection| {
        connection.request();
    })
}

fn gateway(addresses: &[SocketAddr]) -> Gateway {
    Gateway::new().http("", Rules::new().to("/", "web")).backend("web", addresses)
}

/// A proxy whose outlier detection uses a manual clock.
fn start(gateway: &Gateway) -> (TestProxy, Clock) {
    let clock = Clock::manual();
    (TestProxy::with_options(gateway, ProxyOptions { clock: clock.clone(), ..TestProxy::options() }), clock)
}

/// The statuses and bodies of `count` responses.
fn collect_responses(running: &TestProxy, path: &str, count: usize) -> Vec<(u16, String)> {
    let response = |_| {
        let response = running.client().get("a", path);
        (response.status, response.body)
    };
    (0..count).map(response).collect()
}

/// The number of these requests that fail.
fn failures(running: &TestProxy, path: &str, count: usize) -> usize {
    collect_responses(running, path, count).iter().filter(|(status, _)| *status != 200).count()
}

/// How many of `count` requests the backend `name` serves.
fn served_by(running: &TestProxy, name: &str, count: usize) -> usize {
    collect_responses(running, "/", count).iter().filter(|(_, body)| body == name).count()
}

fn metric(running: &TestProxy, name: &str) -> Option<u64> {
    let metrics = running.metrics();
    metrics.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
}

fn endpoint_in_state(address: SocketAddr, state: EndpointState) -> Endpoint {
    Endpoint { state, ..Endpoint::ready(EndpointAddress::Socket(address)) }
}

/// Five consecutive failures eject an endpoint for 30 s. It is then half-open: one more failure ejects it for twice
/// as long. Once it recovers, slow start raises its share gradually.
#[test]
fn an_endpoint_that_fails_again_and_again_is_ejected_for_longer_each_time() {
    let (good, (bad, hangs_up)) = (Backend::named("good"), flaky_backend("bad"));
    hangs_up.store(true, Ordering::SeqCst);
    let (running, clock) = start(&gateway(&[good.address, bad.address]));
    let ejected = "portcullis_upstream_ejected_endpoints{kind=\"Service\",namespace=\"default\",name=\"web\",\
                   port=\"80\"}";
    assert_eq!(failures(&running, "/", 20), 5);
    assert_eq!(failures(&running, "/", 20), 0);
    assert_eq!(metric(&running, "portcullis_upstream_ejections_total"), Some(1));
    assert_eq!(metric(&running, ejected), Some(1));
    clock.advance(Duration::from_millis(29_999));
    assert_eq!(failures(&running, "/", 20), 0);
    clock.advance(Duration::from_millis(1));
    assert_eq!(metric(&running, ejected), None, "the ejection has expired");
    assert_eq!(failures(&running, "/", 100), 1);
    clock.advance(Duration::from_secs(59));
    assert_eq!(failures(&running, "/", 100), 0);
    assert_eq!(metric(&running, "portcullis_upstream_ejections_total"), Some(2));
    hangs_up.store(false, Ordering::SeqCst);
    clock.advance(Duration::from_secs(1));
    assert!((5..=20).contains(&served_by(&running, "bad", 200)), "slow start: 10% of its 100 requests");
    clock.advance(Duration::from_secs(5));
    assert!((45..=55).contains(&served_by(&running, "bad", 200)), "slow start: 50% of its 100 requests");
    clock.advance(Duration::from_secs(5));
    assert_eq!(served_by(&running, "bad", 200), 100);
}

/// At most half of the endpoints are ejected, and a single one never is.
#[test]
fn ejection_is_limited_to_half_of_the_endpoints() {
    let (good, bad) = (Backend::named("good"), [broken(), broken()]);
    let (running, _) = start(&gateway(&[good.address, bad[0].address, bad[1].address]));
    collect_responses(&running, "/", 60);
    assert_eq!(metric(&running, "portcullis_upstream_ejections_total"), Some(1));
    assert_eq!(failures(&running, "/", 60), 30, "one of the two that fail is left");
    assert!(metric(&running, "portcullis_upstream_ejections_spared_total") > Some(0));
    let (running, _) = start(&gateway(&[bad[0].address]));
    let connections_before = bad[0].connections();
    assert_eq!(failures(&running, "/", 20), 20);
    assert_eq!(bad[0].connections() - connections_before, 20);
    assert_eq!(metric(&running, "portcullis_upstream_ejections_total"), Some(0));
}

/// If removing endpoints leaves more than half of the rest ejected, all are used.
#[test]
fn no_endpoint_is_ejected_when_too_few_are_left() {
    let good = [Backend::named("good"), Backend::named("good")];
    let bad = [flaky_backend("back"), flaky_backend("back")];
    let all = [good[0].address, good[1].address, bad[0].0.address, bad[1].0.address];
    bad.iter().for_each(|(_, hangs_up)| hangs_up.store(true, Ordering::SeqCst));
    let (mut running, _) = start(&gateway(&all));
    collect_responses(&running, "/", 40);
    assert_eq!(metric(&running, "portcullis_upstream_ejections_total"), Some(2));
    assert_eq!(failures(&running, "/", 20), 0);
    bad.iter().for_each(|(_, hangs_up)| hangs_up.store(false, Ordering::SeqCst));
    running.apply(&gateway(&all[2..]).model());
    assert_eq!(served_by(&running, "back", 20), 20);
}

/// An endpoint's health is shared by all rules, and survives configuration changes that keep the endpoint.
#[test]
fn rules_share_endpoint_health() {
    let (good, bad) = (Backend::named("good"), broken());
    let gateway = |addresses: &[SocketAddr]| {
        Gateway::new().http("", Rules::new().to("/a", "web").to("/b", "web")).backend("web", addresses)
    };
    let (mut running, _) = start(&gateway(&[good.address, bad.address]));
    assert_eq!(failures(&running, "/a", 20), 5);
    assert_eq!(failures(&running, "/b", 20), 0);
    let another = Backend::named("another");
    running.apply(&gateway(&[good.address, bad.address, another.address]).model());
    assert_eq!(failures(&running, "/a", 30) + failures(&running, "/b", 30), 0);
    running.apply(&gateway(&[good.address, another.address]).model());
    running.apply(&gateway(&[good.address, bad.address, another.address]).model());
    assert!(failures(&running, "/a", 100) > 0, "a re-added endpoint starts as healthy");
}

/// Error statuses and timeouts are not connection failures, and one response resets the failure count.
#[test]
fn error_statuses_and_timeouts_eject_no_endpoint() {
    let backend = || {
        Backend::scripted(|connection| {
            while let Some(head) = connection.request() {
                match head.split(' ').nth(1).unwrap() {
                    "/busy" => connection.write("HTTP/1.1 503 Busy\r\nContent-Length: 0\r\n\r\n"),
                    "/gateway" => connection.write("HTTP/1.1 502 Down\r\nContent-Length: 0\r\n\r\n"),
                    "/cut" => return,
                    "/half" => return connection.write("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n"),
                    "/slow" => drop(connection.read_rest()),
                    _ => connection.respond("ok"),
                }
            }
        })
    };
    let backends = [backend(), backend()];
    let rules = Rules::new().to("/", "web").to("/slow", "web").timeouts(None, Some(20));
    let gateway = Gateway::new().http("", rules).backend("web", &[backends[0].address, backends[1].address]);
    let (running, _) = start(&gateway);
    for path in ["/busy", "/gateway", "/slow"] {
        assert_eq!(failures(&running, path, 20), 20, "{path}");
    }
    for _ in 0..20 {
        let mut client = running.client();
        client.send("GET /half HTTP/1.1\r\nHost: a\r\n\r\n");
        client.read_rest(); // the head, if it comes before the reset
    }
    for _ in 0..5 {
        assert_eq!(failures(&running, "/cut", 8), 8, "four failures for each endpoint");
        assert_eq!(failures(&running, "/", 2), 0, "then one success for each");
    }
    assert_eq!(metric(&running, "portcullis_upstream_ejections_total"), Some(0));
}

/// A refused connection counts against the endpoint, even though another endpoint serves the request.
#[test]
fn an_endpoint_that_refuses_connections_is_ejected() {
    let good = Backend::named("good");
    let (running, _) = start(&gateway(&[closed_port(), good.address]));
    assert_eq!(failures(&running, "/", 40), 0);
    assert_eq!(metric(&running, "portcullis_upstream_connect_failures_total"), Some(5));
    let tcp = Gateway::new().l4_listener("", ListenerProtocol::Tcp(vec![tcp_route(&[("app", 1)])]));
    let (running, _) = start(&tcp.backend("app", &[closed_port(), good.address]));
    for _ in 0..40 {
        assert_eq!(running.client().get("a", "/").body, "good");
    }
    assert_eq!(metric(&running, "portcullis_upstream_connect_failures_total"), Some(5));
}

/// After a failed connect even an ejected endpoint is tried, which is better than an error.
#[test]
fn an_ejected_endpoint_is_the_last_resort() {
    let (good, (back, hangs_up)) = (Backend::named("good"), flaky_backend("back"));
    hangs_up.store(true, Ordering::SeqCst);
    let (mut running, _) = start(&gateway(&[good.address, back.address]));
    assert_eq!(failures(&running, "/", 20), 5);
    hangs_up.store(false, Ordering::SeqCst);
    running.apply(&gateway(&[closed_port(), back.address]).model());
    assert_eq!(served_by(&running, "back", 20), 20);
}

/// Slow start: a new endpoint starts with a tenth of its share. The initial endpoints get their full share.
#[test]
fn a_new_endpoint_has_a_slow_start() {
    let (old, new) = (Backend::named("old"), Backend::named("new"));
    let (mut running, clock) = start(&gateway(&[old.address]));
    running.apply(&gateway(&[old.address, new.address]).model());
    assert!((5..=20).contains(&served_by(&running, "new", 200)));
    clock.advance(Duration::from_secs(5));
    assert!((45..=55).contains(&served_by(&running, "new", 200)));
    clock.advance(Duration::from_secs(5));
    assert_eq!(served_by(&running, "new", 200), 100);
    let (running, _) = start(&gateway(&[old.address, new.address]));
    assert_eq!(served_by(&running, "new", 20), 10);
}

/// A backend that responds at once except to `/late`, echoes on upgraded connections, and reports when an idle
/// connection closes.
fn terminating_backend() -> (Backend, Receiver<()>, std::sync::mpsc::Sender<()>) {
    let (ended, idle_closed) = channel();
    let (release, released) = channel();
    let released = std::sync::Mutex::new(released);
    let backend = Backend::scripted(move |connection| {
        while let Some(head) = connection.request() {
            if head.starts_with("GET /late") {
                released.lock().unwrap().recv().unwrap();
                return connection.respond("late");
            }
            if head.contains("websocket") {
                connection.write(
                    "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n",
                );
                let received = connection.read_exactly(4);
                return connection.write(received.to_uppercase());
            }
            connection.respond("ending");
        }
        let _ = ended.send(());
    });
    (backend, idle_closed, release)
}

/// EndpointConditions `terminating`: no new requests, idle connections are closed, and in-flight requests finish.
#[test]
fn a_terminating_endpoint_gets_no_new_requests_and_finishes_in_flight_ones() {
    let (old, idle_closed, release) = terminating_backend();
    let new = Backend::named("new");
    let (mut running, _) = start(&gateway(&[old.address]));
    let mut websocket = running.client();
    websocket.send("GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n");
    assert_eq!(websocket.head().status, 101);
    let mut late = running.client();
    late.send("GET /late HTTP/1.1\r\nHost: a\r\n\r\n");
    let is_late = |head: &str| head.starts_with("GET /late");
    while !is_late(&old.head()) {}
    assert_eq!(served_by(&running, "ending", 3), 3);
    let instances = vec![
        endpoint_in_state(old.address, EndpointState::Draining),
        endpoint_in_state(new.address, EndpointState::Ready),
    ];
    let gateway = Gateway::new().http("", Rules::new().to("/", "web")).instances("web", instances.clone());
    running.apply(&gateway.model());
    idle_closed.recv_timeout(TEST_TIMEOUT).expect("the idle connection is closed");
    assert_eq!(served_by(&running, "new", 20), 20);
    release.send(()).unwrap();
    assert_eq!(late.read_response().body, "late");
    websocket.send("ping");
    assert_eq!(websocket.read_exactly(4), "PING");
    // While no endpoint is ready, terminating ones are used.
    running.apply(
        &Gateway::new()
            .http("", Rules::new().to("/", "web"))
            .instances("web", instances[..1].to_vec())
            .model(),
    );
    assert_eq!(served_by(&running, "ending", 3), 3);
}

/// No request fails while endpoints are added, terminated and removed.
#[test]
fn endpoint_churn_under_load_fails_no_request() {
    let backends = [Backend::named("a"), Backend::named("b"), Backend::named("c")];
    let gateway = |round: usize| {
        let state = |index: usize| match (index + round) % 3 {
            0 => EndpointState::Draining,
            _ => EndpointState::Ready,
        };
        let present = backends.iter().enumerate().filter(|(index, _)| (index + round) % 4 != 3);
        let instances =
            present.map(|(index, backend)| endpoint_in_state(backend.address, state(index))).collect();
        Gateway::new().http("", Rules::new().to("/", "web")).instances("web", instances)
    };
    let mut running =
        TestProxy::with_options(&gateway(0), ProxyOptions { workers: 2, ..TestProxy::options() });
    let address = running.address();
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let clients: Vec<_> = (0..4)
            .map(|_| {
                scope.spawn(|| {
                    let mut client = Client::connect(address);
                    let mut served = 0;
                    while !done.load(Ordering::SeqCst) || served == 0 {
                        assert_eq!(client.get("a", "/").status, 200);
                        served += 1;
                    }
                })
            })
            .collect();
        for round in 1..60 {
            running.apply(&gateway(round).model());
            assert_eq!(running.client().get("a", "/").status, 200);
        }
        done.store(true, Ordering::SeqCst);
        clients.into_iter().for_each(|client| client.join().unwrap());
    });
}

/// KEP-2433: endpoints hinted for the proxy's zone are preferred, if the zone is known.
#[test]
fn endpoints_for_the_proxys_zone_are_preferred() {
    let backends = [Backend::named("a"), Backend::named("b")];
    let hints_for = |zone: &str| Hints { zones: vec![zone.into()], nodes: Vec::new() };
    let instances = vec![
        Endpoint { hints: hints_for("a"), ..endpoint_in_state(backends[0].address, EndpointState::Ready) },
        Endpoint { hints: hints_for("b"), ..endpoint_in_state(backends[1].address, EndpointState::Ready) },
    ];
    let gateway = Gateway::new().http("", Rules::new().to("/", "web")).instances("web", instances);
    let at = |zone: &str| Locality { zone: Some(zone.into()), node: None };
    let running =
        TestProxy::with_options(&gateway, ProxyOptions { locality: at("a"), ..TestProxy::options() });
    assert_eq!(served_by(&running, "a", 10), 10);
    running.proxy.locate(at("b"));
    assert_eq!(served_by(&running, "b", 10), 10);
    running.proxy.locate(Locality::default());
    assert_eq!((served_by(&running, "a", 10), served_by(&running, "b", 10)), (5, 5));
}

/// The admin endpoint lists the endpoints.
#[test]
fn endpoints_are_listed_with_their_state() {
    let (good, bad, gone) = (Backend::named("good"), broken(), Backend::named("gone"));
    let instances = vec![
        endpoint_in_state(good.address, EndpointState::Ready),
        endpoint_in_state(bad.address, EndpointState::Ready),
        endpoint_in_state(gone.address, EndpointState::Draining),
    ];
    let gateway = Gateway::new().http("", Rules::new().to("/", "web")).instances("web", instances);
    let (running, clock) = start(&gateway);
    collect_responses(&running, "/", 20);
    clock.advance(Duration::from_millis(12_300));
    let (status, listed) = admin(running.proxy.admin().unwrap(), "/endpoints");
    let listed: serde_json::Value = serde_json::from_str(&listed).unwrap();
    let mut endpoints = vec![
        serde_json::json!({"address": good.address.to_string(), "state": "ready", "used": true}),
        serde_json::json!({"address": bad.address.to_string(), "state": "ready", "used": false,
            "ejectedForSeconds": 18}),
        serde_json::json!({"address": gone.address.to_string(), "state": "draining", "used": false}),
    ];
    endpoints.sort_by_key(|endpoint| endpoint["address"].as_str().unwrap().parse::<SocketAddr>().unwrap());
    let expected = serde_json::json!({"backends": [{
        "kind": "Service", "namespace": "default", "name": "web", "port": 80, "protocol": "TCP",
        "endpoints": endpoints,
    }]});
    assert_eq!(status, 200);
    assert_eq!(
        listed["backends"].as_array().unwrap().iter().find(|one| one["protocol"] == "TCP"),
        expected["backends"].get(0)
    );
}

#[test]
fn an_endpoint_is_listed_with_the_age_of_its_last_failure_until_it_responds() {
    let (backend, hangs_up) = flaky_backend("web");
    let (running, clock) = start(&gateway(&[backend.address]));
    let age = || {
        let report = running.proxy.endpoints().read().unwrap();
        report
            .backends
            .iter()
            .flat_map(|backend| &backend.endpoints)
            .find_map(|one| one.seconds_since_failure)
    };
    hangs_up.store(true, Ordering::SeqCst);
    for seconds in [70, 3] {
        assert_eq!(failures(&running, "/", 1), 1);
        clock.advance(Duration::from_secs(seconds));
        assert_eq!(age(), Some(seconds));
    }
    hangs_up.store(false, Ordering::SeqCst);
    assert_eq!((failures(&running, "/", 1), age()), (0, None));
}

#[test]
fn a_vanished_endpoint_is_ejected_although_no_request_waits_for_the_connect_timeout() {
    let good = Backend::named("good");
    let (_backlog, vanished) = full_backlog();
    let rules = Rules::new().to("/", "web").timeouts(Some(200), None);
    let gateway = Gateway::new().http("", rules).backend("web", &[good.address, vanished]);
    let running = TestProxy::with_limits(&gateway, |limits| limits.connect_timeout = Duration::from_secs(1));
    wait_for("it is ejected", || {
        running.client().get("a", "/");
        metric(&running, "portcullis_upstream_ejections_total") == Some(1)
    });
}
