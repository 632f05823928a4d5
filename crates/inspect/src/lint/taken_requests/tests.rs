//! Which takings are warnings, which are notes, and that none is missed.

use std::collections::BTreeSet;

use portcullis_model::{HeaderName, HeaderValue};
use portcullis_routing::{PortTable, Request, Verdict};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use crate::lint::lint;
use crate::offline::sample::{ingress, shop};
use crate::offline::{ForCluster, Offline, ServingOptions};

const REGEX: &str = "use-regex: 'true'";
const LOGIN: &str = "auth-type: basic, auth-secret: users";
const PASSWORD: &str = "basicAuth: {users: {name: users}}";
const ALLOW_LIST: &str =
    "authorization: {defaultAction: Deny, rules: [{action: Allow, principal: {clientCIDRs: [10.0.0.0/8]}}]}";

fn route_of(kind: &str, name: &str, host: &str, matched: &str) -> String {
    format!(
        "{{apiVersion: gateway.networking.k8s.io/v1, kind: {kind}, metadata: {{name: {name}}}, spec: {{parentRefs: \
         [{{name: web}}], hostnames: [{host}], rules: [{{{matched} backendRefs: [{{name: app, port: 80}}]}}]}}}}\n---\n"
    )
}

fn route(name: &str, host: &str, matched: &str) -> String {
    route_of("HTTPRoute", name, host, &format!("matches: [{{{matched}}}],"))
}

fn policy_of(kind: &str, name: &str, settings: &str) -> String {
    format!(
        "{{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: SecurityPolicy, metadata: {{name: {name}}}, spec: \
         {{targetRefs: [{{group: gateway.networking.k8s.io, kind: {kind}, name: {name}}}], {settings}}}}}\n---\n"
    )
}

/// The route `guarded` for `shop.test`, with a password.
fn guarded(matched: &str) -> String {
    route("guarded", "shop.test", matched) + &policy_of("HTTPRoute", "guarded", PASSWORD)
}

fn open(matched: &str) -> String {
    route("open", "shop.test", matched)
}

fn regex(pattern: &str) -> String {
    format!("path: {{type: RegularExpression, value: '{pattern}'}}")
}

fn lines(offline: &Offline) -> Vec<String> {
    assert_eq!(offline.admission, []);
    let found = lint(&offline.store, offline.resolver.resolved(), 0, &mut Vec::new()).into_iter();
    let found = found.filter(|found| ["PC0702", "PC0703", "PC0704"].contains(&found.rule.code));
    found.map(|found| format!("{} {}", found.rule.code, found.message.replace("/default/", " "))).collect()
}

fn check(objects: &str) -> Vec<String> {
    lines(&Offline::read_text(&(shop() + objects)))
}

/// Each finding as its code and its sample.
fn samples(objects: &str) -> String {
    let short = |line: &String| format!("{} {}", &line[..6], line.split_once("such as ").unwrap().1);
    check(objects).iter().map(short).collect::<Vec<_>>().join(", ")
}

#[test]
fn the_message_names_both_rules_what_is_lost_and_a_request() {
    let assets = ingress("admin", LOGIN, "/admin") + &ingress("assets", REGEX, r"/.*\.(css|js)$");
    assert_eq!(
        check(&assets),
        [
            "PC0702 Ingress assets (shop.test/.*\\.(css|js)$) takes requests from Ingress admin (shop.test/admin) \
          without its authentication, such as GET http://shop.test/admin.js"
        ]
    );
    let site = route("site", "shop.test", "") + &policy_of("HTTPRoute", "site", ALLOW_LIST);
    assert_eq!(
        check(&(site + &guarded("path: {value: /admin}"))),
        [
            "PC0702 HTTPRoute guarded rule 0 takes requests from HTTPRoute site rule 0 without its authorization, \
          such as GET http://shop.test/admin"
        ]
    );
}

#[test]
fn a_rule_that_takes_requests_without_their_protections_is_a_warning() {
    let admin = || guarded("path: {value: /admin}");
    let wildcard = route("guarded", "'*.test'", "") + &policy_of("HTTPRoute", "guarded", PASSWORD);
    for (objects, expected) in [
        (admin() + &open(&regex(r"/.*\.js")), "GET http://shop.test/admin/.js"),
        (admin() + &open(&regex(r"/admin/.*\.js")), "GET http://shop.test/admin/.js"),
        (guarded("path: {value: /a}") + &ingress("all", REGEX, "/(.*)"), "GET http://shop.test/a"),
        (ingress("admin", LOGIN, "/admin") + &open("path: {value: /admin}"), "GET http://shop.test/admin"),
        (admin() + &open("path: {value: /admin}, method: POST"), "POST http://shop.test/admin"),
        (
            guarded("") + &open("headers: [{name: x-beta, type: RegularExpression, value: 'y.+'}]"),
            "GET http://shop.test/ -H 'x-beta: ya'",
        ),
        (guarded("queryParams: [{name: a, value: b}]") + &open("method: PUT"), "PUT http://shop.test/?a=b"),
        (wildcard + &open(""), "GET http://shop.test/"),
        (
            guarded("") + &route_of("GRPCRoute", "calls", "shop.test", ""),
            "POST http://shop.test/ -H 'content-type: application/grpc'",
        ),
        // The longer text wins, although it names no part of the expression's paths.
        (
            ingress("php", &format!("{REGEX}, {LOGIN}"), r"/.*\.php")
                + &ingress("files", "", "/uploaded-files"),
            "GET http://shop.test/uploaded-files.php",
        ),
    ] {
        assert_eq!(samples(&objects), format!("PC0702 {expected}"), "{objects}");
    }
}

#[test]
fn a_longer_literal_path_is_a_note() {
    let only_get = "authorization: {defaultAction: Deny, rules: [{action: Allow, \
                    principal: {clientCIDRs: [0.0.0.0/0, '::/0']}, operation: {methods: [GET]}}]}";
    let site = || ingress("site", &format!("{REGEX}, {LOGIN}"), "/(.*)");
    for (objects, expected) in [
        (guarded("") + &open("path: {value: /public}"), "/public"),
        (guarded("") + &open("path: {value: /token}") + &policy_of("HTTPRoute", "open", only_get), "/token"),
        (guarded("") + &open("path: {type: Exact, value: /}"), "/"),
        (guarded("") + &open(&regex("/public/[0-9]+")), "/public/0"),
        (ingress("docs", LOGIN, "/docs") + &ingress("faq", "", "/docs/faq"), "/docs/faq"),
        (site() + &ingress("public", "", "/public(/|$)(.*)"), "/public"),
    ] {
        assert_eq!(samples(&objects), format!("PC0703 GET http://shop.test{expected}"), "{objects}");
    }
}

#[test]
fn nothing_is_reported_unless_a_request_loses_a_protection() {
    let admin = || guarded("path: {value: /admin}");
    let scripts = || open(&regex(r"/.*\.js"));
    for objects in [
        admin() + &open(""),
        admin() + &open(&regex(r"/static/.*\.js")),
        admin() + &route("open", "other.test", "path: {value: /admin}"),
        admin() + &scripts() + &policy_of("HTTPRoute", "open", PASSWORD),
        route("admin", "shop.test", "path: {value: /admin}")
            + &scripts()
            + &policy_of("Gateway", "web", PASSWORD),
        guarded("method: GET") + &open("path: {value: /a}, method: POST"),
    ] {
        assert_eq!(check(&objects), [""; 0], "{objects}");
    }
}

#[test]
fn a_redirect_to_https_counts_unless_a_load_balancer_has_ended_tls() {
    let redirect = route("redirect", "", "").replace(
        "backendRefs: [{name: app, port: 80}]",
        "filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]",
    );
    assert_eq!(samples(&(redirect.clone() + &open(""))), "PC0702 GET http://shop.test/");
    assert_eq!(samples(&(redirect + &open("headers: [{name: x-forwarded-proto, value: https}]"))), "");
}

#[test]
fn a_listener_takes_a_host_from_a_route_that_names_it_on_a_broader_listener() {
    let listeners =
        "{name: http, protocol: HTTP, port: 80}, {name: shop, protocol: HTTP, port: 80, hostname: shop.test}";
    let gateway = shop().replace("{name: http, protocol: HTTP, port: 80}", listeners);
    let on = |section: &str, route: String| {
        route.replace("{name: web}", &format!("{{name: web, sectionName: {section}}}"))
    };
    for (host, expected) in [("shop.test", 1), ("'*.test'", 0)] {
        let protected = on("http", route("guarded", host, "")) + &policy_of("HTTPRoute", "guarded", PASSWORD);
        let offline = Offline::read_text(&format!("{gateway}{protected}{}", on("shop", open(""))));
        assert_eq!(lines(&offline).len(), expected, "{host}");
    }
}

#[test]
fn an_older_tcp_route_takes_the_connections_of_a_protected_one() {
    let gateway = shop().replace("protocol: HTTP, port: 80", "protocol: TCP, port: 5432");
    let route = |name| route_of("TCPRoute", name, "", "").replace("hostnames: [], ", "");
    let objects = route("all") + &route("db") + &policy_of("TCPRoute", "db", ALLOW_LIST);
    assert_eq!(
        lines(&Offline::read_text(&(gateway + &objects))),
        ["PC0702 TCPRoute all takes connections from TCPRoute db without its authorization, \
          such as tcp://any-host:5432"]
    );
}

#[test]
fn a_search_that_is_too_costly_or_impossible_is_a_warning() {
    for pattern in ["/[ab]*a[ab]{20}", "/.*%20.*"] {
        assert_eq!(
            check(&(guarded("") + &open(&regex(pattern)))),
            ["PC0704 not all requests for shop.test could be examined, so a rule may take some from \
              HTTPRoute guarded rule 0 or from another protected rule"],
            "{pattern}"
        );
    }
}

#[test]
fn the_fleets_of_a_cluster_are_searched_too() {
    let text = shop() + &guarded("path: {value: /admin}") + &open(&regex(r"/.*\.js"));
    let loaded = portcullis_files::read("-".as_ref(), text.as_bytes());
    let unknown = portcullis_files::UnknownFields::new();
    let cluster = ForCluster::new((loaded, unknown), false, ServingOptions::default()).unwrap();
    assert_eq!(lines(&cluster.offline).len(), 1);
}

/// The routes `r0` and so on that the proxy's table finds for a request, with the protected `guarded` behind them.
fn takers(offline: &Offline) -> BTreeSet<String> {
    let port = offline.resolver.resolved().model.ports.values().next().unwrap();
    let table = PortTable::build(port, |_, _, _| ());
    let header = [(HeaderName::new("x").unwrap(), HeaderValue::new(b"1").unwrap())];
    let mut takers = BTreeSet::new();
    for path in
        ["/", "/a", "/A", "/a/b", "/a/c", "/a.js", "/a/.js", "/a/b/.js", "/ab", "/c", "/.js", "/A/.js"]
    {
        for (method, headers) in [("GET", &header[..0]), ("GET", &header), ("PUT", &[]), ("PUT", &header)] {
            let traced =
                table.listeners()[0].lookup_traced(&Request::new("shop.test", path, "", method, headers));
            let mut losers = traced.tried.iter().filter(|tried| matches!(tried.verdict, Verdict::Lost(_)));
            if losers.any(|tried| tried.entry.rule().is_protected()) {
                let winner = traced.matched.unwrap().entry().rule();
                if !winner.is_protected() {
                    takers.insert(winner.id.route.name.to_string());
                }
            }
        }
    }
    takers
}

#[test]
fn a_taking_that_the_proxys_table_shows_is_never_missed() {
    let literal =
        ["path: {value: /}", "path: {value: /a}", "path: {value: /a/b}", "path: {type: Exact, value: /a}"];
    let expressions = [r"/.*\.js", "(?i)/a.*", "/a/.+", "/[a-c]"].map(regex);
    let paths: Vec<String> = literal.map(str::to_owned).into_iter().chain(expressions).collect();
    let conditions = select(vec!["", ", method: PUT", ", headers: [{name: x, value: '1'}]"]);
    let any_route = (select(vec!["shop.test", "'*.test'", ""]), select(paths), conditions);
    let config = Config { cases: 300, failure_persistence: None, ..Config::default() };
    let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let result = runner.run(&prop::collection::vec(any_route, 2..5), |routes| {
        let mut text = shop() + &policy_of("HTTPRoute", "r1", PASSWORD);
        for (index, (host, path, condition)) in routes.iter().enumerate() {
            text += &route(&format!("r{index}"), host, &format!("{path}{condition}"));
        }
        let offline = Offline::read_text(&text);
        let found = lines(&offline);
        // Only a rule that has a note can stand for another.
        let has_note = found.iter().any(|line| line.starts_with("PC0703"));
        for taker in takers(&offline) {
            let is_named = found.iter().any(|line| line.contains(&format!("{taker} rule 0 takes")));
            prop_assert!(is_named || has_note, "{taker} is not in {found:?}");
        }
        Ok(())
    });
    result.unwrap();
}
