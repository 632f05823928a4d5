//! Active health checks, the panic threshold, and fallback backends.
//!
//! `shares(proxy, n)` sends `n` requests, and counts the responses from each of the endpoints `a`, `b` and `c`.

use portcullis_model::{
    Action, HealthCheck, HealthCheckLog, HealthEvent, HttpProbe, Probe, Target, UpstreamProtocol,
};
use portcullis_proxy::EndpointsReport;

use super::*;
use crate::support::admin;
use crate::support::http2_backend::Http2Backend;
use crate::support::model::{cluster_key, forward};

fn http_probe() -> HttpProbe {
    HttpProbe {
        host: None,
        default_host: "default.test".into(),
        method: "GET".into(),
        path: "/health".into(),
        body: Vec::new(),
        expected_statuses: vec![200],
        retriable_statuses: Vec::new(),
        version: None,
        expected_body: Vec::new(),
    }
}

fn check(probe: Probe) -> HealthCheck {
    HealthCheck {
        probe,
        interval: Duration::from_millis(10),
        timeout: TEST_TIMEOUT * 10,
        initial_jitter: None,
        healthy_threshold: 1,
        unhealthy_threshold: 1,
        port: None,
        log: None,
        closes_connections: false,
    }
}

/// A policy without slow start, so that shares are exact.
fn checked_by(check: HealthCheck) -> TrafficPolicy {
    TrafficPolicy { health_check: Some(check), slow_start: Some(Duration::ZERO), ..TrafficPolicy::default() }
}

fn http_checked() -> TrafficPolicy {
    checked_by(check(Probe::Http(http_probe())))
}

/// Waits until exactly these endpoints are unhealthy.
fn await_unhealthy(running: &TestProxy, expected: &[SocketAddr]) {
    let expected: BTreeSet<String> = expected.iter().map(SocketAddr::to_string).collect();
    eventually(|| {
        let report: EndpointsReport =
            serde_json::from_str(&admin(running.proxy.admin().unwrap(), "/endpoints").1).unwrap();
        let endpoints = report.backends.into_iter().flat_map(|backend| backend.endpoints);
        (endpoints.filter(|one| one.unhealthy).map(|one| one.address).collect::<BTreeSet<_>>() == expected)
            .then_some(())
    });
}

/// The first line that a check of this endpoint logs.
fn first_event(gateway: &Gateway, check: HealthCheck) -> serde_json::Value {
    let file = tempfile::NamedTempFile::new().unwrap();
    let events = vec![HealthEvent::FailureSeriesStart, HealthEvent::HealthyTransition];
    let log = HealthCheckLog { events, files: vec![file.path().to_str().unwrap().into()] };
    let _running = start(gateway, &checked_by(HealthCheck { log: Some(log), ..check }));
    eventually(|| {
        serde_json::from_str::<serde_json::Value>(
            std::fs::read_to_string(file.path()).unwrap().lines().next()?,
        )
        .ok()
    })
}

/// Why the first check of this endpoint fails, if it does.
fn first_error(address: SocketAddr, check: HealthCheck) -> Option<String> {
    first_event(&http(&[address]), check)["error"].as_str().map(str::to_owned)
}

#[test]
fn an_endpoint_gets_requests_only_while_it_passes_its_check() {
    let (a, (b, status)) = (Backend::named("a"), with_status("b", 503));
    let running = start(&http(&[a.address, b.address]), &http_checked());
    await_unhealthy(&running, &[b.address]);
    assert_eq!(shares(&running, 10), [10, 0, 0]);
    status.store(200, Ordering::SeqCst);
    await_unhealthy(&running, &[]);
    assert_eq!(shares(&running, 10), [5, 5, 0]);
}

#[test]
fn a_proxy_checks_once_for_all_workers_and_keeps_the_result_over_reloads() {
    let (a, (b, _)) = (Backend::named("a"), with_status("b", 503));
    let gateway = http(&[a.address, b.address]);
    let policy =
        checked_by(HealthCheck { interval: Duration::from_secs(3600), ..check(Probe::Http(http_probe())) });
    let mut running = start(&gateway, &policy);
    await_unhealthy(&running, &[b.address]);
    let expected = "GET /health HTTP/1.1\r\nHost: default.test\r\nUser-Agent: Portcullis/HC\r\nConnection: close\r\n\r\n";
    assert_eq!(b.head(), expected);
    running.apply(&model(&gateway, &TrafficPolicy { load_balancer: LoadBalancer::LeastRequest, ..policy }));
    assert_eq!((shares(&running, 10), b.connections()), ([10, 0, 0], 1));
    running.apply(&gateway.model());
    assert_eq!(shares(&running, 10), [5, 5, 0], "without a check it is healthy");
}

#[test]
fn an_endpoint_that_joins_others_waits_for_its_first_check() {
    let (a, silent) = (Backend::named("a"), Backend::silent());
    let mut running = start(&http(&[a.address]), &http_checked());
    running.apply(&model(&http(&[a.address, silent.address]), &http_checked()));
    assert_eq!(shares(&running, 10), [10, 0, 0]);
}

#[test]
fn below_the_panic_threshold_all_endpoints_are_used() {
    let [(a, _), (b, _), (c, _)] =
        [("a", 200), ("b", 500), ("c", 500)].map(|(name, status)| with_status(name, status));
    let (all, failing) = ([a.address, b.address, c.address], [b.address, c.address]);
    for (endpoints, panic_threshold, expected) in [
        (&all[..], None, [2, 2, 2]),
        (&all, Some(33), [6, 0, 0]),
        (&failing, Some(1), [0, 3, 3]),
        (&failing, Some(0), [0, 0, 0]),
    ] {
        let running = start(&http(endpoints), &TrafficPolicy { panic_threshold, ..http_checked() });
        await_unhealthy(&running, &failing);
        assert_eq!(shares(&running, 6), expected, "{panic_threshold:?}");
    }
}

#[test]
fn an_http_check_sends_its_request_and_examines_status_and_body() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        let body = connection.read_exactly(4);
        connection.write(format!(
            "HTTP/1.1 201 C\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n<\r\n4\r\n{body}\r\n0\r\n\r\n"
        ));
    });
    for (status, body, expected) in [
        (201, "<ping", None),
        (201, "pong", Some("the response lacks the expected payload")),
        (200, "", Some("unexpected status 201")),
    ] {
        let (host, method) = (Some("own.test".into()), "POST".into());
        let (expected_statuses, expected_body) = (vec![status], body.into());
        let probe =
            HttpProbe { host, method, body: "ping".into(), expected_statuses, expected_body, ..http_probe() };
        assert_eq!(first_error(backend.address, check(Probe::Http(probe))).as_deref(), expected);
    }
    assert!(backend.head().starts_with("POST /health HTTP/1.1\r\nHost: own.test\r\n"));
}

#[test]
fn an_http2_backend_is_checked_over_http2_and_the_event_is_logged() {
    let backend = Http2Backend::named("alive");
    let gateway =
        Gateway::new().http("", Rules::new().to("/", "web-h2c")).backend("web-h2c", &[backend.address]);
    let mut event =
        first_event(&gateway, check(Probe::Http(HttpProbe { expected_body: "live".into(), ..http_probe() })));
    let fields = event.as_object_mut().unwrap();
    assert!(fields.remove("timestamp").is_some() && fields.remove("cluster_name").is_some());
    let expected = serde_json::json!({
        "endpoint": backend.address, "health_checker_type": "HTTP", "result": "success", "healthy": true, "error": null,
    });
    assert_eq!(event, expected);
}

#[test]
fn a_check_reads_no_more_than_64_kib_of_a_body() {
    for (padding, expected) in
        [(60 << 10, None), (256 << 10, Some("the response lacks the expected payload"))]
    {
        let backend = Backend::scripted(move |connection| {
            connection.request();
            connection.respond(&format!("{}alive", "-".repeat(padding)));
        });
        let probe = HttpProbe { expected_body: "alive".into(), ..http_probe() };
        assert_eq!(first_error(backend.address, check(Probe::Http(probe))).as_deref(), expected, "{padding}");
    }
}

#[test]
fn an_http2_check_refuses_server_push_and_a_head_over_64_kib() {
    for (padding, expected) in [(1 << 10, "success"), (65 << 10, "failure")] {
        let backend = Http2Backend::handling(&h2::server::Builder::new(), move |mut incoming| async move {
            let pushed = ::http::Request::get("http://default.test/pushed").body(()).unwrap();
            let status = if incoming.respond.push_request(pushed).is_ok() { 500 } else { 200 };
            let head = ::http::Response::builder().status(status).header("x-padding", "a".repeat(padding));
            let _ = incoming.respond.send_response(head.body(()).unwrap(), true);
        });
        let gateway =
            Gateway::new().http("", Rules::new().to("/", "web-h2c")).backend("web-h2c", &[backend.address]);
        assert_eq!(first_event(&gateway, check(Probe::Http(http_probe())))["result"], expected, "{padding}");
    }
}

#[test]
fn a_tcp_check_connects_sends_and_receives_within_its_timeout() {
    let echo = Backend::scripted(|connection| {
        let line = connection.read_until("\n");
        connection.write(line);
    });
    let expecting = |receive: &str| check(Probe::Tcp { send: "ping\n".into(), receive: receive.into() });
    let (silent, closed) = (Backend::scripted(|connection| drop(connection.read_rest())), closed_port());
    for (address, check, expected) in [
        (echo.address, expecting("ing"), None),
        (echo.address, expecting("pong"), Some("the response lacks the expected payload")),
        (closed, expecting(""), Some("cannot connect: connect_refused")),
        (closed, HealthCheck { port: Some(echo.address.port()), ..expecting("ping") }, None),
        (
            silent.address,
            HealthCheck { timeout: Duration::from_millis(20), ..expecting("ping") },
            Some("timeout"),
        ),
    ] {
        assert_eq!(first_error(address, check).as_deref(), expected);
    }
}

#[test]
fn a_grpc_check_asks_whether_the_service_is_serving() {
    let backend = Http2Backend::handling(&h2::server::Builder::new(), async |mut incoming| {
        assert_eq!(incoming.request.uri().path(), "/grpc.health.v1.Health/Check");
        let status = if incoming.body().await == b"\0\0\0\0\x04\x0a\x02up" { 1 } else { 2 };
        let mut response = incoming.respond.send_response(::http::Response::new(()), false).unwrap();
        response.send_data(vec![0, 0, 0, 0, 2, 0x08, status].into(), false).unwrap();
        let ok = (::http::HeaderName::from_static("grpc-status"), ::http::HeaderValue::from(0));
        response.send_trailers([ok].into_iter().collect()).unwrap();
    });
    let error_for = |service: &str| {
        first_error(backend.address, check(Probe::Grpc { authority: None, service: service.into() }))
    };
    assert_eq!((error_for("up"), error_for("down")), (None, Some("the gRPC service is not serving".into())));
}

/// The backend `web`, with `spare` as its fallback.
pub(super) fn with_fallback() -> Rules {
    Rules::new().rule("/", forward(&[("web", 1), ("spare", 1)])).with_last(|rule| {
        let Action::Forward(forward) = &mut rule.action else { unreachable!() };
        forward.backends[1].is_fallback = true;
    })
}

/// With an overprovisioning factor of 1.4, as in Envoy, a backend with half of its endpoints healthy keeps 70 % of
/// the requests.
#[test]
fn a_fallback_backend_takes_the_share_that_lacks_healthy_endpoints() {
    let [(a, status_a), (b, status_b), (c, _)] = NAMES.map(|name| with_status(name, 200));
    let gateway = Gateway::new().http("", with_fallback());
    let running = start(
        &gateway.backend("web", &[a.address, b.address]).backend("spare", &[c.address]),
        &http_checked(),
    );
    assert_eq!(shares(&running, 10), [5, 5, 0]);
    status_a.store(500, Ordering::SeqCst);
    await_unhealthy(&running, &[a.address]);
    assert_eq!(shares(&running, 100), [0, 70, 30]);
    status_b.store(500, Ordering::SeqCst);
    await_unhealthy(&running, &[a.address, b.address]);
    assert_eq!(shares(&running, 10), [0, 0, 10]);
}

/// For each check, a rule for `/NAME` with a cluster of its own, which never panics.
fn model_with_checks(backend: &Backend, checks: &[(&str, HealthCheck)]) -> Arc<Model> {
    let mut rules = Rules::new();
    let mut clusters = Vec::new();
    for (name, check) in checks {
        let mut key = cluster_key("web", UpstreamProtocol::Http1);
        key.variant = Some((*name).into());
        rules = rules.to(&format!("/{name}"), "web").with_last(|rule| {
            let Action::Forward(forward) = &mut rule.action else { unreachable!() };
            forward.backends[0].target = Target::Cluster(key.clone());
        });
        let policy = Arc::new(TrafficPolicy { panic_threshold: Some(0), ..checked_by(check.clone()) });
        clusters.push(Arc::new(Cluster { policy, ..Cluster::new(key, None) }));
    }
    let mut model = Model::clone(&Gateway::new().http("", rules).backend("web", &[backend.address]).model());
    for cluster in clusters {
        Arc::make_mut(&mut model.clusters).insert(cluster.key.clone(), cluster);
    }
    Arc::new(model)
}

#[test]
fn equal_checks_share_one_probe() {
    let once = |host: Option<&str>, default_host: &str| {
        let probe =
            HttpProbe { host: host.map(Into::into), default_host: default_host.into(), ..http_probe() };
        HealthCheck { interval: Duration::from_secs(3600), ..check(Probe::Http(probe)) }
    };
    let checks = [
        ("a", once(None, "one.test")),
        ("b", HealthCheck { healthy_threshold: 7, ..once(None, "one.test") }),
        ("c", once(Some("one.test"), "c.test")),
        ("d", once(None, "other.test")),
    ];
    let (backend, _) = with_status("a", 500);
    let running = start_model(&model_with_checks(&backend, &checks), options(1));
    for (name, _) in &checks {
        eventually(|| running.client().get("a", &format!("/{name}")).status == 503);
    }

    // A last request marks the end of the heads.
    Client::connect(backend.address).get("a", "/end");
    let heads = std::iter::repeat_with(|| backend.head()).take_while(|head| !head.starts_with("GET /end"));
    assert_eq!(heads.filter(|head| head.starts_with("GET /health")).count(), 2);
}

#[test]
fn a_shared_probe_outlives_the_check_that_started_it() {
    let checks = ["a", "b"].map(|name| (name, check(Probe::Http(http_probe()))));
    let (backend, status) = with_status("a", 500);
    let mut running = start_model(&model_with_checks(&backend, &checks[..1]), options(1));
    running.apply(&model_with_checks(&backend, &checks));
    eventually(|| running.client().get("a", "/b").status == 503);
    running.apply(&model_with_checks(&backend, &checks[1..]));
    status.store(200, Ordering::SeqCst);
    eventually(|| running.client().get("a", "/b").status == 200);
}
