//! Listener filters (GEP-5224): they run on every request, in list order, before route matching.

use portcullis_model::{
    CallMatch, Cors, ExternalAuth, Failure, FailureReason, Filter, HeaderMatch, HeaderName, Listed,
    ListenerFilters, Match, Origins, PathMatch, ValueMatch,
};

use crate::auth::{auth, by_http, echo_backend, names, responding};
use crate::support::http2::{Http2, run};
use crate::support::http3::Http3;
use crate::support::model::{cluster_key, forward, prefix, requests};
use crate::support::tls::{Authority, http3};
use crate::support::{Backend, Gateway, Rules, Running, eventually, fields};

/// An ExternalAuth filter for the service with this name.
fn auth_filter(service: &str) -> ExternalAuth {
    ExternalAuth { cluster: cluster_key(service, requests(service)), ..auth() }
}

/// Matches every request with this header.
fn having(name: &str, value: &str) -> Match {
    let header = HeaderMatch { name: HeaderName::new(name).unwrap(), value: ValueMatch::Exact(value.into()) };
    Match { headers: vec![header], ..prefix("/") }
}

/// Routes on the filtered request: `x-tenant: gold` goes to `gold`, everything else to `web`.
fn by_tenant() -> Rules {
    Rules::new().to("/", "gold").matching(vec![having("x-tenant", "gold")]).to("/", "web")
}

fn granting(name: &str, value: &str) -> Backend {
    responding(format!("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n{name}: {value}\r\n\r\n").leak())
}

fn refusing() -> Backend {
    responding("HTTP/1.1 401 No\r\nContent-Length: 5\r\n\r\nlogin")
}

fn gateway(rules: Rules, filters: Vec<ExternalAuth>, backends: &[(&str, &Backend)]) -> Gateway {
    let gateway = Gateway::new().http("", rules).filtered(ListenerFilters::Ask(filters));
    backends.iter().fold(gateway, |gateway, (name, backend)| gateway.backend(name, &[backend.address]))
}

const AS_LEAD: &str = "GET /a/../b HTTP/1.1\r\nHost: a\r\nX-Tenant: lead\r\n\r\n";

/// Rules are matched once, after the filters, so a client cannot choose a rule by sending the header itself.
#[test]
fn rules_see_what_the_filters_leave() {
    let (gold, web) = (echo_backend(), echo_backend());
    for (says, taker, other) in [("gold", &gold, &web), ("lead", &web, &gold)] {
        let service = granting("x-tenant", says);
        let backends = [("gold", &gold), ("web", &web), ("auth", &service)];
        let running = Running::start(&gateway(by_tenant(), vec![auth_filter("auth")], &backends));
        for claimed in ["gold", "lead"] {
            let request = format!("GET / HTTP/1.1\r\nHost: a\r\nX-Tenant: {claimed}\r\n\r\n");
            assert_eq!(running.send(&request).status, 200);
            assert_eq!(fields(&taker.head(), "x-tenant"), [says]);
        }
        assert!(other.no_more_heads());
    }
}

/// A client's header is removed if the service may set it, even when the service does not.
#[test]
fn a_client_cannot_spoof_the_services_headers() {
    let (gold, web, silent) =
        (echo_backend(), echo_backend(), responding("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"));
    let listed = ExternalAuth { protocol: by_http("", &["x-tenant"]), ..auth_filter("auth") };
    let backends = [("gold", &gold), ("web", &web), ("auth", &silent)];
    let running = Running::start(&gateway(by_tenant(), vec![listed], &backends));
    assert_eq!(running.send("GET / HTTP/1.1\r\nHost: a\r\nX-Tenant: gold\r\n\r\n").status, 200);
    assert!(fields(&web.head(), "x-tenant").is_empty() && gold.no_more_heads());
}

/// Each filter sees the changes of the previous ones, and the last change wins.
#[test]
fn filters_run_in_the_order_of_the_list() {
    let (gold, web) = (echo_backend(), echo_backend());
    let (one, two) = (granting("x-tenant", "gold"), granting("x-tenant", "lead"));
    let seeing = |service| ExternalAuth { request_headers: names(&["x-tenant"]), ..auth_filter(service) };
    let backends = [("gold", &gold), ("web", &web), ("one", &one), ("two", &two)];
    for (first, last, taker) in [("one", "two", &web), ("two", "one", &gold)] {
        let filters = vec![seeing(first), seeing(last)];
        let running = Running::start(&gateway(by_tenant(), filters, &backends));
        assert_eq!(running.send(AS_LEAD).status, 200);
        let heads = [("one", one.head()), ("two", two.head())];
        let head_of = |name: &str| heads.iter().find(|(other, _)| *other == name).unwrap().1.clone();
        assert_eq!(fields(&head_of(first), "x-tenant"), ["lead"], "as the client sent it");
        assert_eq!(fields(&head_of(last), "x-tenant"), [if first == "one" { "gold" } else { "lead" }]);
        for head in [head_of(first), head_of(last), taker.head()] {
            assert!(head.starts_with("GET /b HTTP/1.1"), "one canonical path: {head}");
        }
    }
}

/// A local response ends the request: no further filter runs, no rule is matched and nothing is forwarded.
#[test]
fn a_local_response_ends_the_request() {
    let (web, service, never) = (echo_backend(), refusing(), echo_backend());
    let backends = [("web", &web), ("auth", &service), ("never", &never)];
    let filters = vec![auth_filter("auth"), auth_filter("never")];
    let running = Running::start(&gateway(Rules::new().to("/only", "web"), filters, &backends));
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
    let (web, service) = (echo_backend(), granting("x-user", "ann"));
    let cors = Cors {
        origins: Origins::Any,
        credentials: false,
        methods: Listed::All,
        request_headers: Listed::All,
        exposed_headers: Listed::All,
        max_age: 5,
    };
    let rules = Rules::new().to("/twice", "web").filters(vec![Filter::Auth(auth_filter("auth"))]);
    let rules = rules.to("/cors", "web").filters(vec![Filter::Cors(cors)]);
    let backends = [("web", &web), ("auth", &service)];
    let running = Running::start(&gateway(rules, vec![auth_filter("auth")], &backends));
    let mut client = running.client();
    assert_eq!(client.get("a", "/of-no-rule").status, 404);
    assert!(service.head().starts_with("GET /of-no-rule "));
    assert_eq!(client.get("a", "/twice").status, 200);
    assert!((0..2).all(|_| service.head().starts_with("GET /twice ")));
    client.send(
        "OPTIONS /cors HTTP/1.1\r\nHost: a\r\nOrigin: https://b\r\nAccess-Control-Request-Method: GET\r\n\r\n",
    );
    assert_eq!(client.read_response().status, 204);
    assert!(service.head().starts_with("OPTIONS /cors "));
    assert!(service.no_more_heads());
}

/// A service cannot change the listener or the host. Other listeners' requests are not filtered.
#[test]
fn the_host_and_the_listener_stay() {
    let (web, other) = (echo_backend(), Backend::named("other"));
    let service = granting("host", "other.test");
    let listed = ExternalAuth { protocol: by_http("", &["host", "x-user"]), ..auth_filter("auth") };
    let gateway = Gateway::new()
        .http("other.test", Rules::new().to("/", "other"))
        .http("", Rules::new().to("/", "web"))
        .filtered(ListenerFilters::Ask(vec![listed]))
        .backend("web", &[web.address])
        .backend("other", &[other.address])
        .backend("auth", &[service.address]);
    let running = Running::start(&gateway);
    let mut client = running.client();
    let response = client.get("a.test", "/");
    assert_eq!(fields(&response.body, "host"), ["a.test"]);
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
        .grpc("", Rules::new().to("/", "web"), Rules::new().call("", "", forward(&[("web", 1)])))
        .filtered(ListenerFilters::Fail(failure))
        .backend("web", &[web.address]);
    let running = Running::start(&gateway);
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

/// The same over QUIC.
#[test]
fn requests_over_http3_are_filtered_too() {
    let (gold, web, service) = (Backend::named("gold"), Backend::named("web"), granting("x-tenant", "gold"));
    let authority = Authority::new();
    let gateway = Gateway::new()
        .listener("a.test", http3(authority.https(&["a.test"])), by_tenant())
        .filtered(ListenerFilters::Ask(vec![auth_filter("auth")]))
        .backend("gold", &[gold.address])
        .backend("web", &[web.address])
        .backend("auth", &[service.address]);
    let running = Running::start(&gateway);
    let client = Http3::connect(running.quic(), "a.test", authority.client(&["h3"])).unwrap();
    assert_eq!(client.get("a.test", "/").text(), "gold");
    assert!(service.head().starts_with("GET / HTTP/1.1\r\n"));
}

/// The same over TLS and HTTP/2, and for gRPC calls, which GRPCRoutes match after the filters have run.
#[test]
fn streams_are_filtered_as_requests_are() {
    let (gold, web, service) = (Backend::named("gold"), Backend::named("web"), granting("x-tenant", "gold"));
    let any_call = PathMatch::Call(CallMatch::default());
    let golden_call = Match { path: any_call, ..having("x-tenant", "gold") };
    let gateway = Gateway::new()
        .grpc(
            "",
            Rules::new().to("/", "web"),
            Rules::new().call("", "", forward(&[("gold", 1)])).matching(vec![golden_call]),
        )
        .filtered(ListenerFilters::Ask(vec![auth_filter("auth")]))
        .backend("gold", &[gold.address])
        .backend("web", &[web.address])
        .backend("auth", &[service.address]);
    let running = Running::start(&gateway);
    run(async {
        let mut client = Http2::connect(running.address()).await;
        assert_eq!(client.get("a", "/").await.body, "web");
        let call = http::Request::post("http://a/a.B/C").header("te", "trailers");
        let call = call.header("content-type", "application/grpc").header("x-tenant", "lead");
        assert_eq!(client.send(call.body(()).unwrap()).await.unwrap().body, "gold");
        assert_eq!(fields(&gold.head(), "x-tenant"), ["gold"]);
    });
    let authority = Authority::new();
    let gateway = Gateway::new()
        .listener("a.test", authority.https(&["a.test"]), by_tenant())
        .filtered(ListenerFilters::Ask(vec![auth_filter("auth")]))
        .backend("gold", &[gold.address])
        .backend("web", &[web.address])
        .backend("auth", &[service.address]);
    let running = Running::start(&gateway);
    let mut client = authority.connect(running.address(), "a.test").unwrap();
    assert_eq!(client.get("a.test", "/").body, "gold");
    client.send("GET / HTTP/1.1\r\nHost: b.test\r\n\r\n");
    assert_eq!(client.read_response().status, 404, "another listener's host is not asked about");
}

/// The body is buffered once, sent to each service that is configured for it, and then forwarded.
#[test]
fn a_body_is_shown_to_each_and_then_sent() {
    let (web, one, two) = (echo_backend(), echo_backend(), echo_backend());
    let showing = |service, body_limit| ExternalAuth { body_limit, ..auth_filter(service) };
    let filters = vec![showing("one", 8), showing("two", 5)];
    let backends = [("web", &web), ("one", &one), ("two", &two)];
    let running = Running::start(&gateway(Rules::new().to("/", "web"), filters, &backends));
    let response = running.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello");
    assert!(response.body.ends_with("\r\n\r\nhello"), "{}", response.body);
    for service in [&one, &two] {
        assert_eq!(fields(&service.head(), "content-length"), ["5"]);
    }
    let longer = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 6\r\n\r\nhello!";
    assert_eq!(running.send(longer).status, 413, "no filter is shown a part of a body");
}

/// Like rule changes, filter changes apply to open connections.
#[test]
fn filters_change_under_open_connections() {
    let (web, service) = (Backend::named("web"), refusing());
    let backends = [("web", &web), ("auth", &service)];
    let filtered = |filters| gateway(Rules::new().to("/", "web"), filters, &backends).model();
    let mut running = Running::start(&Gateway::to(web.address));
    let mut client = running.client();
    for _ in 0..5 {
        running.apply(&filtered(vec![auth_filter("auth")]));
        assert_eq!(client.get("a", "/").status, 401);
        running.apply(&filtered(Vec::new()));
        assert_eq!(client.get("a", "/").body, "web");
    }
}
