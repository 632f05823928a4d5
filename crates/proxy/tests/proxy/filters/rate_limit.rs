//! Local rate limits.

use std::sync::Arc;

use portcullis_model::{
    Action, ClientIpSource, ClientSelector, Filter, Invertible, LocalRateLimit, PathMatch, Pattern,
    RateLimitRule, RateLimitUnit, SourceSelector, ValueMatch, ValueSelector,
};

use super::{custom, filtered, gateway, name, request, setting};
use crate::auth::{auth, responding};
use crate::filter_order::with_filter_moved;
use crate::support::model::{forward, origin};
use crate::support::{Backend, Rules, TestProxy, eventually};

/// A limit per day, so that no token is added during a test.
pub(super) fn limit(requests: u32, selector: ClientSelector) -> RateLimitRule {
    RateLimitRule {
        policy: origin("BackendTrafficPolicy", "policy"),
        index: 0,
        selector,
        requests,
        unit: RateLimitUnit::Day,
        shadow_mode: false,
        response_headers: None,
    }
}

fn limit_all(requests: u32) -> RateLimitRule {
    limit(requests, ClientSelector::default())
}

pub(super) fn filter(rules: Vec<RateLimitRule>) -> Filter {
    let rules = rules.into_iter().enumerate().map(|(index, rule)| RateLimitRule { index, ..rule });
    Filter::LocalRateLimit(LocalRateLimit { rules: rules.collect() })
}

fn exactly(text: &str, invert: bool) -> ValueSelector {
    ValueSelector::Match(Invertible { condition: ValueMatch::Exact(text.into()), invert })
}

fn by_header(header: &str, selector: ValueSelector) -> ClientSelector {
    ClientSelector { headers: vec![(name(header), selector)], ..ClientSelector::default() }
}

fn by_query(selector: ValueSelector) -> ClientSelector {
    ClientSelector { query: vec![("user".into(), selector)], ..ClientSelector::default() }
}

fn by_source(network: &str, invert: bool) -> ClientSelector {
    let source = SourceSelector { network: network.parse().unwrap(), invert, distinct: true };
    ClientSelector { source: Some(source), ..ClientSelector::default() }
}

/// `STATUS LIMIT/REMAINING`, with `-` for an absent header.
fn quota(running: &TestProxy, start: &str, headers: &str) -> String {
    let response = request(running, start, headers);
    let header = |name| response.header(name).unwrap_or("-");
    format!("{} {}/{}", response.status, header("x-ratelimit-limit"), header("x-ratelimit-remaining"))
}

#[test]
fn requests_beyond_the_limit_get_429_and_the_time_to_the_next_token() {
    let web = Backend::named("web");
    let running = TestProxy::start(&filtered(vec![filter(vec![limit_all(2)])], &web));
    assert_eq!(request(&running, "GET /", "").header("x-ratelimit-reset"), Some("0"));
    assert_eq!([(); 2].map(|()| quota(&running, "GET /", "")), ["200 2/0", "429 2/0"]);

    let limited = request(&running, "GET /", "");
    assert_eq!((&*limited.body, limited.header("content-type")), ("local_rate_limited", Some("text/plain")));
    let reset: u32 = limited.header("x-ratelimit-reset").unwrap().parse().unwrap();
    assert!((43_100..=43_200).contains(&reset), "half a day, not {reset} s");

    let call = request(&running, "POST /", "Content-Type: application/grpc\r\n");
    assert_eq!((call.status, call.header("grpc-status")), (200, Some("14")));
    eventually(|| {
        running.metrics().contains("portcullis_requests_total{reason=\"rate_limited\"} 3\n").then_some(())
    });
}

#[test]
fn the_limit_is_exact_across_workers() {
    let web = Backend::named("web");
    let options = portcullis_proxy::ProxyOptions { workers: 4, ..TestProxy::options() };
    let running = TestProxy::with_options(&filtered(vec![filter(vec![limit_all(50)])], &web), options);
    let clients = [(); 8].map(|()| running.client());
    let threads = clients.map(|mut client| {
        std::thread::spawn(move || (0..20).filter(|_| client.get("a.test", "/").status == 200).count())
    });
    assert_eq!(threads.map(|thread| thread.join().unwrap()).iter().sum::<usize>(), 50);
}

#[test]
fn a_rule_counts_only_the_requests_that_it_selects() {
    let methods = |invert, names: &[&str]| ClientSelector {
        methods: names.iter().map(|name| Invertible { condition: Arc::from(*name), invert }).collect(),
        ..ClientSelector::default()
    };
    let path = |condition, invert| ClientSelector {
        path: Some(Invertible { condition, invert }),
        ..Default::default()
    };
    let digits = ValueSelector::Match(Invertible {
        condition: ValueMatch::Regex(Pattern::new("[0-9]+").unwrap()),
        invert: false,
    });
    let both =
        ClientSelector { methods: methods(false, &["PUT"]).methods, ..by_header("x", exactly("a", false)) };
    let get = |headers| ("GET /", headers);
    let web = Backend::named("web");
    for (selector, selected, other) in [
        (by_header("x", exactly("a", false)), get("X: a\r\n"), get("X: a\r\nX: b\r\n")),
        (by_header("x", exactly("a", true)), get(""), get("X: a\r\n")),
        (by_header("x", digits), get("X: 12\r\n"), get("X: 12a\r\n")),
        (by_header("x", ValueSelector::Distinct), get("X: any\r\n"), get("")),
        (by_query(exactly("a", false)), ("GET /?user=%61", ""), ("GET /?user=b&user=a", "")),
        (methods(false, &["PUT", "DELETE"]), ("DELETE /", ""), get("")),
        (methods(true, &["GET"]), ("DELETE /", ""), get("")),
        (path(PathMatch::Prefix("/api".into()), false), ("GET /x/../%61pi/v1?q", ""), ("GET /apis", "")),
        (path(PathMatch::Exact("/free".into()), true), get(""), ("GET /free?q", "")),
        (both, ("PUT /", "X: a\r\n"), get("X: a\r\n")),
    ] {
        let running = TestProxy::start(&filtered(vec![filter(vec![limit(1, selector.clone())])], &web));
        let quotas = [selected, selected, other].map(|(start, headers)| quota(&running, start, headers));
        // As in Envoy, a request that no rule selects reports a limit of `u32::MAX`.
        assert_eq!(quotas, ["200 1/0", "429 1/0", "200 4294967295/4294967294"], "{selector:?}");
    }
}

#[test]
fn a_network_selects_the_clients_inside_it_or_outside_it() {
    let web = Backend::named("web");
    for (network, invert, status) in [
        ("127.0.0.0/8", false, 429),
        ("127.0.0.0/8", true, 200),
        ("10.0.0.0/8", false, 200),
        ("::/0", true, 429),
    ] {
        let running =
            TestProxy::start(&filtered(vec![filter(vec![limit(0, by_source(network, invert))])], &web));
        assert_eq!(request(&running, "GET /", "").status, status, "{network} {invert}");
    }
}

#[test]
fn distinct_addresses_are_those_that_the_listener_detects() {
    let web = Backend::named("web");
    let gateway = filtered(vec![filter(vec![limit(1, by_source("192.0.2.0/24", false))])], &web);
    let running = TestProxy::start(
        &gateway.client_options(|options| options.client_ip.source = ClientIpSource::TrustedHops(1)),
    );
    let statuses = ["192.0.2.1", "192.0.2.9, 192.0.2.1", "192.0.2.2"]
        .map(|forwarded| request(&running, "GET /", &format!("X-Forwarded-For: {forwarded}\r\n")).status);
    assert_eq!(statuses, [200, 429, 200]);
}

#[test]
fn each_distinct_value_has_its_own_bucket() {
    let web = Backend::named("web");
    let selector = ClientSelector {
        query: by_query(ValueSelector::Distinct).query,
        ..by_header("x", ValueSelector::Distinct)
    };
    let running = TestProxy::start(&filtered(vec![filter(vec![limit(1, selector)])], &web));
    let statuses =
        [("a", "bc"), ("a", "bc"), ("ab", "c"), ("a", "c"), ("a\r\nX: other", "bc")].map(|(header, user)| {
            request(&running, &format!("GET /?user={user}"), &format!("X: {header}\r\n")).status
        });
    assert_eq!(statuses, [200, 429, 200, 200, 429]);
}

#[test]
fn every_selecting_rule_counts_and_the_default_rule_only_counts_the_rest() {
    let web = Backend::named("web");
    let rules = vec![
        limit_all(10),
        limit(3, by_header("org", exactly("o", false))),
        limit(2, by_header("user", exactly("u", false))),
    ];
    let running = TestProxy::start(&filtered(vec![filter(rules)], &web));
    let both = "Org: o\r\nUser: u\r\n";
    assert_eq!(
        [both, "Org: o\r\n", "Org: o\r\n", both, ""].map(|headers| quota(&running, "GET /", headers)),
        ["200 2/1", "200 3/1", "200 3/0", "429 3/0", "200 10/9"]
    );
}

#[test]
fn shadow_mode_counts_and_never_rejects() {
    let web = Backend::named("web");
    let shadow = RateLimitRule { shadow_mode: true, ..limit(1, by_source("0.0.0.0/0", false)) };
    let enforced = limit(3, by_header("x", exactly("a", true)));
    let running = TestProxy::start(&filtered(vec![filter(vec![shadow, enforced])], &web));
    assert_eq!([(); 4].map(|()| quota(&running, "GET /", "")), ["200 1/0", "200 1/0", "200 1/0", "429 3/0"]);
}

#[test]
fn a_rule_overrides_whether_the_listener_sends_the_headers() {
    let web = Backend::named("web");
    for (listener_omits, response_headers, expected) in
        [(true, None, "200 -/-"), (true, Some(true), "200 5/4"), (false, Some(false), "200 -/-")]
    {
        let gateway = filtered(vec![filter(vec![RateLimitRule { response_headers, ..limit_all(5) }])], &web);
        let mut running = TestProxy::start(&gateway);
        running.apply(
            &gateway
                .with_last(|listener| {
                    Arc::make_mut(&mut listener.client).headers.omit_rate_limit_headers = listener_omits;
                })
                .model(),
        );
        assert_eq!(quota(&running, "GET /", ""), expected);
    }
}

#[test]
fn buckets_survive_edits_until_their_rate_changes() {
    let web = Backend::named("web");
    let mut running = TestProxy::start(&filtered(vec![filter(vec![limit_all(3)])], &web));
    assert_eq!(quota(&running, "GET /", ""), "200 3/2");
    running.apply(
        &filtered(vec![filter(vec![limit_all(3)]), Filter::RequestHeaders(setting("x", "y"))], &web).model(),
    );
    assert_eq!(quota(&running, "GET /", ""), "200 3/1");
    running.apply(&filtered(vec![filter(vec![limit_all(4)])], &web).model());
    assert_eq!(quota(&running, "GET /", ""), "200 4/3");
}

#[test]
fn each_route_rule_has_its_own_buckets_and_direct_responses_are_not_limited() {
    let web = Backend::named("web");
    let limited = || vec![filter(vec![limit_all(1)])];
    let direct = Action::Respond(Box::new(custom(None, "")));
    let rules = Rules::new().to("/a", "web").filters(limited()).to("/b", "web").filters(limited());
    let running = TestProxy::start(&gateway(rules.rule("/c", direct).filters(limited()), &web));
    assert_eq!(
        ["GET /a", "GET /a", "GET /b", "GET /c", "GET /c"].map(|start| quota(&running, start, "")),
        ["200 1/0", "429 1/0", "200 1/0", "200 -/-", "200 -/-"]
    );
}

#[test]
fn filter_order_decides_whether_denied_requests_are_counted() {
    let (web, service) = (Backend::named("web"), responding("HTTP/1.1 401 No\r\nContent-Length: 0\r\n\r\n"));
    let gateway = filtered(vec![filter(vec![limit_all(1)]), Filter::Auth(auth())], &web)
        .backend("auth", &[service.address]);
    let mut running = TestProxy::start(&gateway);
    assert_eq!([(); 2].map(|()| quota(&running, "GET /", "")), ["401 -/-", "401 -/-"]);
    running.apply(&with_filter_moved(&gateway.model(), "local_ratelimit", "ext_authz"));
    assert_eq!([(); 2].map(|()| quota(&running, "GET /", "")), ["401 1/0", "429 1/0"]);
}

fn by_path(condition: PathMatch, invert: bool) -> ClientSelector {
    ClientSelector { path: Some(Invertible { condition, invert }), ..ClientSelector::default() }
}

#[test]
fn another_spelling_of_a_path_does_not_evade_its_rules_limit() {
    let web = Backend::named("web");
    let limited = || vec![filter(vec![limit_all(0)])];
    let shadowed = vec![filter(vec![RateLimitRule { shadow_mode: true, ..limit_all(0) }])];
    let (app, direct) = (|| forward(&[("web", 1)]), Action::Respond(Box::new(custom(None, "direct"))));
    // Each case: the filters of `/login`, the filters and action of `/`, and the status of other spellings.
    for (of_login, of_root, action, expected) in [
        (limited(), Vec::new(), app(), 400),
        (limited(), vec![filter(vec![limit_all(9)])], app(), 400),
        (limited(), limited(), app(), 429),
        (limited(), Vec::new(), direct, 200),
        (shadowed, Vec::new(), app(), 200),
    ] {
        let rules = Rules::new().rule("/login", app()).filters(of_login).rule("/", action).filters(of_root);
        let running = TestProxy::start(&gateway(rules, &web));
        for path in ["//login", "/login;x", "/x/..%2Flogin"] {
            assert_eq!(request(&running, &format!("GET {path}"), "").status, expected, "{path}");
        }
    }
}

#[test]
fn another_spelling_of_a_path_does_not_evade_a_path_selector() {
    let web = Backend::named("web");
    let prefix = |path: &str, invert| by_path(PathMatch::Prefix(path.into()), invert);
    let regex = by_path(PathMatch::Regex(Pattern::new("/v[12]/login").unwrap()), false);
    // Each case: the limits, and paths with their statuses.
    for (limits, requests) in [
        (
            vec![limit(0, by_path(PathMatch::Exact("/login".into()), false))],
            [("/%6cogin", 429), ("/login;x", 400), ("//other", 200)],
        ),
        (vec![limit(0, prefix("/api", false))], [("/api/a%2Fb", 429), ("//api/a", 400), ("//apis", 200)]),
        (vec![limit(0, prefix("/free", true))], [("//free", 429), ("/free/..%2Fa", 400), ("/free//a", 200)]),
        (vec![limit(0, regex)], [("/v1/login", 429), ("/v1//login", 400), ("//other", 200)]),
        (
            vec![limit_all(0), limit(9, prefix("/free", false))],
            [("/a%2Fb", 429), ("/free/..%2Fa", 400), ("/free//a", 200)],
        ),
    ] {
        let running = TestProxy::start(&filtered(vec![filter(limits)], &web));
        for (path, expected) in requests {
            assert_eq!(request(&running, &format!("GET {path}"), "").status, expected, "{path}");
        }
    }
}
