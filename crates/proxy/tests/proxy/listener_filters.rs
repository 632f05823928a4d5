//! Listener filters (GEP-5224): they run on every request, in list order, before route matching.
//!
//! `ListenerFilters::Ask` is a listener's list of ExternalAuth filters.

use portcullis_model::{
    CallMatch, Cors, ExternalAuth, Failure, FailureReason, Filter, HeaderMatch, HeaderName, ListOrWildcard,
    ListenerFilters, Match, Origins, PathMatch, ValueMatch,
};

use crate::auth::{auth, echo_backend, http_protocol, names, responding};
use crate::support::http2::{Http2, run};
use crate::support::http3::Http3;
use crate::support::model::{cluster_key, forward, prefix, protocol_of};
use crate::support::tls::{Ca, http3};
use crate::support::{Backend, Gateway, Rules, TestProxy, eventually, header_values};

/// An ExternalAuth filter for the service with this name, which may set `x-tenant`.
fn auth_filter(service: &str) -> ExternalAuth {
    let protocol = http_protocol("", &["x-tenant"]);
    ExternalAuth { cluster: cluster_key(service, protocol_of(service)), protocol, ..auth() }
}

/// Matches every request with this header.
fn header_match(name: &str, value: &str) -> Match {
    let header = HeaderMatch { name: HeaderName::new(name).unwrap(), value: ValueMatch::Exact(value.into()) };
    Match { headers: vec![header], ..prefix("/") }
}

/// Routes on the filtered request: `x-tenant: gold` goes to `gold`, everything else to `web`.
fn by_tenant() -> Rules {
    Rules::new().to("/", "gold").matching(vec![header_match("x-tenant", "gold")]).to("/", "web")
}

fn allowing_with(name: &str, value: &str) -> Backend {
    responding(format!("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n{name}: {value}\r\n\r\n").leak())
}

fn denying() -> Backend {
    responding("HTTP/1.1 401 No\r\nContent-Length: 5\r\n\r\nlogin")
}

fn gateway(rules: Rules, filters: Vec<ExternalAuth>, backends: &[(&str, &Backend)]) -> Gateway {
    let gateway = Gateway::new().http("", rules).listener_filters(ListenerFilters::Ask(filters));
    backends.iter().fold(gateway, |gateway, (name, backend)| gateway.backend(name, &[backend.address]))
}

/// A request from the tenant `lead`, which [`by_tenant`] routes to `web`. Its path normalizes to `/b`.
const LEAD_TENANT_REQUEST: &str = "GET /a/../b HTTP/1.1\r\nHost: a\r\nX-Tenant: lead\r\n\r\n";

/// Rules are matched once, after the filters, so a client cannot choose a rule by sending the header itself.
#[test]
fn rules_match_the_filtered_request() {
    let (gold, web) = (echo_backend(), echo_backend());
    for (tenant, expected_backend, other) in [("gold", &gold, &web), ("lead", &web, &gold)] {
        let service = allowing_with("x-tenant", tenant);
        let backends = [("gold", &gold), ("web", &web), ("auth", &service)];
        let running = TestProxy::start(&gateway(by_tenant(), vec![auth_filter("auth")], &backends));
        for claimed in ["gold", "lead"] {
            let request = format!("GET / HTTP/1.1\r\nHost: a\r\nX-Tenant: {claimed}\r\n\r\n");
            assert_eq!(running.send(&request).status, 200);
            assert_eq!(header_values(&expected_backend.head(), "x-tenant"), [tenant]);
        }
        assert!(other.no_more_heads());
    }
}

/// A client's header is removed if the service may set it, even when the service does not.
#[test]
fn a_client_cannot_spoof_the_services_headers() {
    let (gold, web, silent) =
        (echo_backend(), echo_backend(), responding("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"));
    let backends = [("gold", &gold), ("web", &web), ("auth", &silent)];
    let running = TestProxy::start(&gateway(by_tenant(), vec![auth_filter("auth")], &backends));
    assert_eq!(running.send("GET / HTTP/1.1\r\nHost: a\r\nX-Tenant: gold\r\n\r\n").status, 200);
    assert!(header_values(&web.head(), "x-tenant").is_empty() && gold.no_more_heads());
}

/// Each filter sees the changes of the previous ones, and the last change wins.
#[test]
fn filters_run_in_the_order_of_the_list() {
    let (gold, web) = (echo_backend(), echo_backend());
    let (one, two) = (allowing_with("x-tenant", "gold"), allowing_with("x-tenant", "lead"));
    let with_tenant_header =
        |service| ExternalAuth { request_headers: names(&["x-tenant"]), ..auth_filter(service) };
    let backends = [("gold", &gold), ("web", &web), ("one", &one), ("two", &two)];
    for (first, last, expected_backend) in [("one", "two", &web), ("two", "one", &gold)] {
        let filters = vec![with_tenant_header(first), with_tenant_header(last)];
        let running = TestProxy::start(&gateway(by_tenant(), filters, &backends));
        assert_eq!(running.send(LEAD_TENANT_REQUEST).status, 200);
        let heads = [("one", one.head()), ("two", two.head())];
        let head_of = |name: &str| heads.iter().find(|(other, _)| *other == name).unwrap().1.clone();
        assert_eq!(header_values(&head_of(first), "x-tenant"), ["lead"], "as the client sent it");
        assert_eq!(header_values(&head_of(last), "x-tenant"), [if first == "one" { "gold" } else { "lead" }]);
        for head in [head_of(first), head_of(last), expected_backend.head()] {
            assert!(head.starts_with("GET /b HTTP/1.1"), "one canonical path: {head}");
        }
    }
}

/// A local response ends the request: no further filter runs, no rule is matched and nothing is forwarded.
#[test]
fn a_local_response_ends_the_request() {
    let (web, service, never) = (echo_backend(), denying(), echo_backend());
    let backends = [("web", &web), ("auth", &service), ("never", &never)];
    let filters = vec![auth_filter("auth"), auth_filter("never")];
    let running = TestProxy::start(&gateway(Rules::new().to("/only", "web"), filters, &backends));
    let mut client = running.client();
    for path in ["/only", "/of-no-rule"] {
        let response = client.get("a", path);
        assert_eq!((response.status, response.body.as_str()), (401, "login"), "{path}");
        service.head();
    }
    assert!(web.no_more_heads() && never.no_more_heads());
    eventually(|| running.metrics().contains("reason=\"auth_denied\"} 2").then_some(()));
}

/// Filters run on every request, including preflights and those that match no rule. The same filter on a rule runs
/// again.
#[test]
fn filters_run_on_every_request_and_those_of_rules_again() {
    let (web, service) = (echo_backend(), allowing_with("x-user", "ann"));
    let cors = Cors {
        origins: Origins::Any,
        credentials: false,
        methods: ListOrWildcard::All,
        request_headers: ListOrWildcard::All,
        exposed_headers: ListOrWildcard::All,
        max_age: Some(5),
    };
    let rules = Rules::new().to("/twice", "web").filters(vec![Filter::Auth(auth_filter("auth"))]);
    let rules = rules.to("/cors", "web").filters(vec![Filter::Cors(cors)]);
    let backends = [("web", &web), ("auth", &service)];
    let running = TestProxy::start(&gateway(rules, vec![auth_filter("auth")], &backends));
    let mut client = running.client();
    assert_eq!(client.get("a", "/of-no-rule").status, 404);
    assert!(service.head().starts_with("GET /of-no-rule "));
    assert_eq!(client.get("a", "/twice").status, 200);
    assert!((0..2).all(|_| service.head().starts_with("GET /twice ")));
    client.send(
        "OPTIONS /cors HTTP/1.1\r\nHost: a\r\nOrigin: https://b\r\nAccess-Control-Request-Method: GET\r\n\r\n",
    );
    assert_eq!(client.read_response().status, 200);
    assert!(service.head().starts_with("OPTIONS /cors "));
    assert!(service.no_more_heads());
}

/// A service cannot change the listener or the host. Other listeners' requests are not filtered.
#[test]
fn filters_cannot_change_the_host_or_listener() {
    let (web, other) = (echo_backend(), Backend::named("other"));
    let service = allowing_with("host", "other.test");
    let listed = ExternalAuth { protocol: http_protocol("", &["host", "x-user"]), ..auth_filter("auth") };
    let gateway = Gateway::new()
        .http("other.test", Rules::new().to("/", "other"))
        .http("", Rules::new().to("/", "web"))
        .listener_filters(ListenerFilters::Ask(vec![listed]))
        .backend("web", &[web.address])
        .backend("other", &[other.address])
        .backend("auth", &[service.address]);
    let running = TestProxy::start(&gateway);
    let mut client = running.client();
    let response = client.get("a.test", "/");
    assert_eq!(header_values(&response.body, "host"), ["a.test"]);
    service.head();
    assert_eq!(client.get("other.test", "/").body, "other");
    assert!(service.no_more_heads());
}

/// An unresolved filter fails every request, with a gRPC status for gRPC calls.
#[test]
fn an_unresolved_filter_fails_every_request() {
    let web = echo_backend();
    let failure = Failure { status: 500, reason: FailureReason::FilterUnresolved, message: "".into() };
    let gateway = Gateway::new()
        .grpc("", Rules::new().to("/", "web"), Rules::new().grpc_rule("", "", forward(&[("web", 1)])))
        .listener_filters(ListenerFilters::Fail(failure))
        .backend("web", &[web.address]);
    let running = TestProxy::start(&gateway);
    let mut client = running.client();
    assert_eq!(client.get("a", "/").status, 500);
    assert_eq!(client.get("a", "/of-no-rule").status, 500);
    client.send(
        "POST /a.B/C HTTP/1.1\r\nHost: a\r\nContent-Type: application/grpc\r\nContent-Length: 0\r\n\r\n",
    );
    let response = client.read_response();
    assert_eq!((response.status, response.header("grpc-status")), (200, Some("14")));
    assert!(web.no_more_heads());
    eventually(|| running.metrics().contains("reason=\"filter_unresolved\"} 3").then_some(()));
}

/// Listener filters also run on HTTP/3 requests.
#[test]
fn requests_over_http3_are_filtered_too() {
    let (gold, web, service) =
        (Backend::named("gold"), Backend::named("web"), allowing_with("x-tenant", "gold"));
    let ca = Ca::new();
    let gateway = Gateway::new()
        .listener("a.test", http3(ca.https(&["a.test"])), by_tenant())
        .listener_filters(ListenerFilters::Ask(vec![auth_filter("auth")]))
        .backend("gold", &[gold.address])
        .backend("web", &[web.address])
        .backend("auth", &[service.address]);
    let running = TestProxy::start(&gateway);
    let client = Http3::connect(running.quic(), "a.test", ca.client(&["h3"])).unwrap();
    assert_eq!(client.get("a.test", "/").text(), "gold");
    assert!(service.head().starts_with("GET / HTTP/1.1\r\n"));
}

/// Listener filters also run over TLS and HTTP/2, and on gRPC calls, which GRPCRoutes match after the filters have
/// run.
#[test]
fn http2_grpc_and_tls_requests_are_filtered_too() {
    let (gold, web, service) =
        (Backend::named("gold"), Backend::named("web"), allowing_with("x-tenant", "gold"));
    let any_call = PathMatch::Call(CallMatch::default());
    let golden_call = Match { path: any_call, ..header_match("x-tenant", "gold") };
    let gateway = Gateway::new()
        .grpc(
            "",
            Rules::new().to("/", "web"),
            Rules::new().grpc_rule("", "", forward(&[("gold", 1)])).matching(vec![golden_call]),
        )
        .listener_filters(ListenerFilters::Ask(vec![auth_filter("auth")]))
        .backend("gold", &[gold.address])
        .backend("web", &[web.address])
        .backend("auth", &[service.address]);
    let running = TestProxy::start(&gateway);
    run(async {
        let mut client = Http2::connect(running.address()).await;
        assert_eq!(client.get("a", "/").await.body, "web");
        let call = http::Request::post("http://a/a.B/C").header("te", "trailers");
        let call = call.header("content-type", "application/grpc").header("x-tenant", "lead");
        assert_eq!(client.send(call.body(()).unwrap()).await.unwrap().body, "gold");
        assert_eq!(header_values(&gold.head(), "x-tenant"), ["gold"]);
    });
    let ca = Ca::new();
    let gateway = Gateway::new()
        .listener("a.test", ca.https(&["a.test"]), by_tenant())
        .listener_filters(ListenerFilters::Ask(vec![auth_filter("auth")]))
        .backend("gold", &[gold.address])
        .backend("web", &[web.address])
        .backend("auth", &[service.address]);
    let running = TestProxy::start(&gateway);
    let mut client = ca.connect(running.address(), "a.test").unwrap();
    assert_eq!(client.get("a.test", "/").body, "gold");
    client.send("GET / HTTP/1.1\r\nHost: b.test\r\n\r\n");
    assert_eq!(client.read_response().status, 404, "a host that matches no listener is not filtered");
}

/// The body is buffered once, sent to each service that is configured for it, and then forwarded.
#[test]
fn the_body_reaches_each_service_and_then_the_backend() {
    let (web, one, two) = (echo_backend(), echo_backend(), echo_backend());
    let with_body_limit = |service, body_limit| ExternalAuth { body_limit, ..auth_filter(service) };
    let filters = vec![with_body_limit("one", 8), with_body_limit("two", 5)];
    let backends = [("web", &web), ("one", &one), ("two", &two)];
    let running = TestProxy::start(&gateway(Rules::new().to("/", "web"), filters, &backends));
    let response = running.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello");
    assert!(response.body.ends_with("\r\n\r\nhello"), "{}", response.body);
    for service in [&one, &two] {
        assert_eq!(header_values(&service.head(), "content-length"), ["5"]);
    }
    let longer = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 6\r\n\r\nhello!";
    assert_eq!(running.send(longer).status, 413, "the smallest body limit applies");
}

/// Like rule changes, filter changes apply to open connections.
#[test]
fn filters_change_under_open_connections() {
    let (web, service) = (Backend::named("web"), denying());
    let backends = [("web", &web), ("auth", &service)];
    let filtered = |filters| gateway(Rules::new().to("/", "web"), filters, &backends).model();
    let mut running = TestProxy::start(&Gateway::to(web.address));
    let mut client = running.client();
    for _ in 0..5 {
        running.apply(&filtered(vec![auth_filter("auth")]));
        assert_eq!(client.get("a", "/").status, 401);
        running.apply(&filtered(Vec::new()));
        assert_eq!(client.get("a", "/").body, "web");
    }
}
