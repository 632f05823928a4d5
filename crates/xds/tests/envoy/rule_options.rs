//! A rule's retry triggers, timeouts, upgrades and telemetry, from the model to a real Envoy.

use std::io::{Read, Write};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use portcullis_ads::ResourceType;
use portcullis_model::{
    Action, BackendUtilization, BindAddress, Cluster, Filter, Hostname, ListenerProtocol, LoadBalancer,
    PathRewrite, Port, Redirect, RequestBuffer, Retry, RetryOptions, RetryTrigger, Route, RuleOptions,
    RuleTracing, SamplingFraction, SpanNames, Tag, TlsOptions, TlsServer, Tracer, Tracing, TrafficPolicy,
    Upgrade,
};
use portcullis_testkit::model::{origin, with_malformed_extras};
use portcullis_testkit::{ListenerBuilder, TestCa, backend};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::clients::{self, HOST};
use crate::gateway::{Gateway, cluster, edited, external_auth, filtered, format, padding, received};
use crate::models::add_cluster;

fn with_options(prefix: &str, options: RuleOptions) -> Arc<Route> {
    edited(prefix, |rule| rule.options = Some(Arc::new(options)))
}

fn allowing(prefix: &str, upgrade: Upgrade) -> Arc<Route> {
    with_options(prefix, RuleOptions { upgrades: Some(vec![upgrade]), ..RuleOptions::default() })
}

/// Extras may hold a part of a protection, so the defaults are no substitute.
#[tokio::test]
#[ignore = "needs Envoy"]
async fn a_rule_whose_extras_cannot_be_parsed_responds_500() {
    let Some(mut gateway) = Gateway::start().await else { return };
    let valid = with_options("/valid", RuleOptions::default());
    gateway.serve(vec![valid, with_options("/malformed", with_malformed_extras())]).await;

    assert_eq!(gateway.get("/valid", &[]).await.status(), 200);
    assert_eq!(gateway.get("/malformed", &[]).await.status(), 500);
}

/// An Ingress redirects to HTTPS like this. The padding makes the virtual host a match tree.
#[tokio::test]
#[ignore = "needs Envoy"]
async fn a_redirect_without_the_final_slash_works_among_many_routes() {
    let Some(mut gateway) = Gateway::start().await else { return };
    let redirect = Redirect {
        scheme: Some("https".into()),
        hostname: Some(Hostname::new("b.test").unwrap()),
        port: None,
        path: Some(PathRewrite::WithoutFinalSlash),
        status: 308,
    };
    let mut routes = padding();
    routes.push(edited("/old", |rule| rule.action = Action::Redirect(redirect)));
    routes.push(filtered("/", Vec::new()));
    gateway.serve(routes).await;

    for (path, location) in [("/old/", "https://b.test/old"), ("/old/?a", "https://b.test/old/?a")] {
        let response = gateway.get(path, &[]).await;
        assert_eq!(response.status(), 308, "{path}");
        assert_eq!(response.headers()["location"], location);
    }
    assert_eq!(gateway.get("/other", &[]).await.status(), 200);
}

/// The maximum backoff also lowers the base interval, which here is an hour.
#[tokio::test]
#[ignore = "needs Envoy"]
async fn only_the_listed_triggers_are_retried() {
    let Some(mut gateway) = Gateway::start().await else { return };
    let attempts = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&attempts);
    let endpoint = backend::spawn(move |mut stream| {
        let mut head = [0; 1024];
        let length = stream.read(&mut head).unwrap();
        counter.fetch_add(1, Ordering::SeqCst);
        if let Some((_, status)) = String::from_utf8_lossy(&head[..length]).split_once("/status/") {
            let _ = write!(
                stream,
                "HTTP/1.1 {} -\r\ncontent-length: 0\r\nconnection: close\r\n\r\n",
                &status[..3]
            );
        }
    });
    gateway.set_endpoints("app", &[endpoint]);
    let cases = [
        (RetryTrigger::ServerError, "status/500", 3),
        (RetryTrigger::GatewayError, "status/500", 1),
        (RetryTrigger::GatewayError, "status/502", 3),
        (RetryTrigger::Conflict, "status/409", 3),
        (RetryTrigger::Conflict, "status/418", 3),
        (RetryTrigger::Reset, "close", 3),
        (RetryTrigger::ConnectFailure, "close", 1),
    ];
    let routes = cases.iter().enumerate().map(|(number, (trigger, ..))| {
        let options = RetryOptions {
            triggers: Some(vec![*trigger]),
            max_backoff: Some(Duration::from_millis(2)),
            ..RetryOptions::default()
        };
        let retry = Retry { codes: vec![418], attempts: 2, backoff: Duration::from_secs(3600), options };
        edited(&format!("/{number}"), |rule| rule.retry = Some(Box::new(retry)))
    });
    gateway.serve(routes.collect()).await;
    for (number, (trigger, path, expected)) in cases.into_iter().enumerate() {
        gateway.get(&format!("/{number}/{path}"), &[]).await;
        assert_eq!(attempts.swap(0, Ordering::SeqCst), expected, "{trigger:?}, {path}");
    }
}

#[tokio::test]
#[ignore = "needs Envoy"]
async fn a_rules_stream_timeouts_end_a_request_without_a_response() {
    let Some(mut gateway) = Gateway::start().await else { return };
    gateway.set_endpoints("app", &[backend::spawn(|mut stream| drop(stream.read_to_end(&mut Vec::new())))]);
    let timeout = Duration::from_millis(100);
    let routes = vec![
        with_options("/idle", RuleOptions { stream_idle_timeout: Some(timeout), ..RuleOptions::default() }),
        with_options("/total", RuleOptions { max_stream_duration: Some(timeout), ..RuleOptions::default() }),
    ];
    gateway.serve(routes).await;
    for path in ["/idle", "/total"] {
        let started = Instant::now();
        assert_eq!(gateway.statuses(1, path, &[]).await, [504], "{path}");
        assert!(started.elapsed() >= timeout * 9 / 10, "{path}");
    }
}

/// The backend declines every upgrade with 200.
#[tokio::test]
#[ignore = "needs Envoy"]
async fn only_the_listed_upgrades_reach_the_backend() {
    let Some(mut gateway) = Gateway::start().await else { return };
    let routes = vec![
        allowing("/spdy", Upgrade::Protocol("spdy/3.1".into())),
        filtered("/buffered", vec![Filter::RequestBuffer(RequestBuffer { limit: 10 })]),
        filtered("", Vec::new()),
    ];
    for more_routes in [Vec::new(), padding()] {
        gateway.serve([routes.clone(), more_routes].concat()).await;
        for (path, protocol, expected) in [
            ("/spdy", "SPDY/3.1", 200),
            ("/spdy", "websocket", 403),
            ("/buffered", "websocket", 403),
            ("/", "websocket", 200),
        ] {
            let request = format!(
                "GET {path} HTTP/1.1\r\nhost: app.test\r\nconnection: upgrade\r\nupgrade: {protocol}\r\n\r\n"
            );
            assert_eq!(gateway.send(&request).await.0, expected, "{protocol} at {path}");
        }
        assert_eq!(gateway.statuses(1, "/spdy", &[]).await, [200]);
    }
}

/// The protected rule turns on the check of ambiguous paths, which a request without a path must skip.
#[tokio::test]
#[ignore = "needs Envoy"]
async fn connect_is_served_only_by_a_rule_that_allows_it() {
    const CONNECT: &str = "CONNECT app.test:443 HTTP/1.1\r\nhost: app.test:443\r\n\r\n";
    let Some(mut gateway) = Gateway::start().await else { return };
    gateway
        .serve(vec![allowing("/below", Upgrade::Connect { terminate: true }), filtered("", Vec::new())])
        .await;
    assert_eq!(gateway.send(CONNECT).await.0, 501);
    let with_upgrade = CONNECT.replace("\r\n\r\n", "\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n");
    assert_eq!(gateway.send(&with_upgrade).await.0, 501, "an Upgrade header does not make it an upgrade");
    for (terminate, more_routes) in [(true, Vec::new()), (true, padding()), (false, Vec::new())] {
        let protected = filtered("/admin", vec![Filter::Auth(external_auth())]);
        gateway
            .serve([vec![allowing("", Upgrade::Connect { terminate }), protected], more_routes].concat())
            .await;
        let (status, _, mut tunnel) = gateway.send(CONNECT).await;
        assert_eq!(status, 200);
        // The backend responds to what the tunnel carries, or else has already echoed the CONNECT request.
        let expected = if terminate { "HTTP/1.1 200" } else { "CONNECT app." };
        if terminate {
            tunnel.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
        }
        let mut start = [0; 12];
        tunnel.read_exact(&mut start).await.unwrap();
        assert_eq!(String::from_utf8_lossy(&start), expected);
    }
}

/// The two hostnames share a route table.
#[tokio::test]
#[ignore = "needs Envoy"]
async fn connect_for_another_listeners_host_is_refused() {
    let Some(mut gateway) = Gateway::start().await else { return };
    let (ca, port) = (TestCa::default(), gateway.listener.port);
    let certificates = vec![ca.issue(&[HOST]).to_model(origin("Secret", "web"))];
    let tls = Arc::new(TlsServer {
        by_host: Arc::default(),
        certificates,
        options: TlsOptions::default(),
        clients: None,
    });
    let listeners = [HOST, "other17.test"].map(|host| {
        let listener = ListenerBuilder::new(origin("Gateway", "web"), host).port(port).hostname(host);
        let routes = vec![allowing("", Upgrade::Connect { terminate: true })];
        listener.protocol(ListenerProtocol::Https(Some(Arc::clone(&tls)))).routes(routes).build()
    });
    let address = BindAddress::tcp(Ipv4Addr::LOCALHOST.into(), port);
    gateway.model.ports.insert(address, Arc::new(Port { listeners: listeners.to_vec().into() }));
    gateway.fixture.apply(&gateway.model).await;
    for (host, expected) in [(HOST, "HTTP/1.1 200"), ("other17.test", "HTTP/1.1 403")] {
        let (mut stream, mut start) = (clients::tls(port, &ca, b"http/1.1").await, [0; 12]);
        stream
            .write_all(format!("CONNECT {host}:443 HTTP/1.1\r\nhost: {host}:443\r\n\r\n").as_bytes())
            .await
            .unwrap();
        stream.read_exact(&mut start).await.unwrap();
        assert_eq!(String::from_utf8_lossy(&start), expected);
    }
}

#[tokio::test]
#[ignore = "needs Envoy"]
async fn load_reports_reach_the_client_only_if_they_are_kept() {
    let Some(mut gateway) = Gateway::start().await else { return };
    let endpoint = backend::spawn(|mut stream| {
        let _ = stream.read(&mut [0; 1024]);
        let report = "endpoint-load-metrics: TEXT cpu_utilization=0.5";
        let _ =
            write!(stream, "HTTP/1.1 200 -\r\n{report}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
    });
    let (routes, period) = (vec![filtered("", Vec::new())], Duration::from_secs(1));
    for keep_response_headers in [false, true] {
        let load_balancer = LoadBalancer::BackendUtilization(Box::new(BackendUtilization {
            blackout_period: period,
            expiration_period: period,
            update_period: period,
            error_penalty_percent: 100,
            metric_names: Vec::new(),
            keep_response_headers,
            out_of_band: None,
        }));
        let policy = Arc::new(TrafficPolicy { load_balancer, ..TrafficPolicy::default() });
        add_cluster(
            &mut gateway.model,
            Cluster { policy, ..Cluster::new(cluster("app"), None) },
            &[endpoint],
        );
        gateway.serve(routes.clone()).await;
        let response = gateway.get("/", &[]).await;
        assert_eq!(
            (response.status().as_u16(), response.headers().contains_key("endpoint-load-metrics")),
            (200, keep_response_headers)
        );
    }
}

#[tokio::test]
#[ignore = "needs Envoy"]
async fn a_rule_overrides_some_of_the_listeners_tracing() {
    let Some(mut gateway) = Gateway::start().await else { return };
    // `tuning` holds the listener's options.
    Arc::make_mut(&mut gateway.listener.tuning).tracing = Some(Tracing {
        collector: cluster("other"),
        tracer: Tracer::Zipkin { wide_ids: false, shares_spans: false },
        service_name: "web".into(),
        client_share: SamplingFraction::NONE,
        random_share: SamplingFraction::NONE,
        overall_share: SamplingFraction::ALL,
        tags: [].into(),
        span_names: None,
    });
    let traced = |prefix, tracing| {
        with_options(prefix, RuleOptions { tracing: Some(tracing), ..RuleOptions::default() })
    };
    let named = RuleTracing {
        tags: [("team".into(), Tag::Literal("shop".into()))].into(),
        span_names: Some(SpanNames { request: format("in"), attempt: format("out") }),
        ..RuleTracing::default()
    };
    let sampled = RuleTracing { random_share: Some(SamplingFraction::ALL), ..RuleTracing::default() };
    gateway.serve(vec![traced("/sampled", sampled), traced("/named", named)]).await;
    for (path, expected) in [("/sampled", "1"), ("/named", "0")] {
        assert_eq!(received(&gateway.get(path, &[]).await, "x-b3-sampled"), Some(expected), "{path}");
    }
    let snapshot = gateway.fixture.translator.update(&Arc::new(gateway.model.clone()));
    let table = snapshot.of(ResourceType::Routes).next().unwrap().json().unwrap();
    let tracing = &table["virtual_hosts"][0]["routes"][1]["tracing"];
    assert_eq!(
        [&tracing["operation"], &tracing["upstream_operation"], &tracing["custom_tags"][0]["tag"]],
        ["in", "out", "team"]
    );
}

#[tokio::test]
#[ignore = "needs Envoy"]
async fn a_rule_with_a_stat_name_has_its_own_statistics() {
    let Some(mut gateway) = Gateway::start().await else { return };
    let named =
        with_options("/shop", RuleOptions { stat_name: Some("shop".into()), ..RuleOptions::default() });
    gateway.serve(vec![named, filtered("", Vec::new())]).await;
    for path in ["/shop", "/shop", "/"] {
        gateway.get(path, &[]).await;
    }
    let (_, stats) =
        gateway.fixture.envoy.admin().get("/stats?filter=route.shop.upstream_rq_total").await.unwrap();
    let stats = String::from_utf8_lossy(&stats);
    assert!(stats.ends_with(".route.shop.upstream_rq_total: 2\n"), "{stats}");
}
