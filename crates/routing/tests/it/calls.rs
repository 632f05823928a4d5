//! GRPCRoutes: GRPCRouteRule.matches, and their precedence over HTTPRoutes.
//!
//! A result such as `r 1.0` means route `r`, rule 1, match 0.

use std::sync::Arc;

use portcullis_model::{Age, CallMatch, Listener, Match, PathMatch, Route};
use portcullis_routing::{Criterion, ListenerTable, PortTable, Verdict};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use crate::build::{
    MatchBuilder, aged_route, listener_of, matching_rule_with, port, prefix, route, table, value,
    with_request,
};
use crate::generate::cases;
use crate::oracle;

/// A match on a gRPC service and method. An empty name matches anything, and a leading `~` makes it a regular
/// expression.
fn call(service: &str, method: &str) -> Match {
    let name = |name: &str| (!name.is_empty()).then(|| value(name));
    let path = PathMatch::Call(CallMatch { service: name(service), method: name(method) });
    Match { path, method: None, headers: vec![], query: vec![], cookies: Vec::new() }
}

fn listener(http: Vec<Route>, grpc: Vec<Route>) -> Arc<Listener> {
    let shared = |routes: Vec<Route>| routes.into_iter().map(Arc::new).collect();
    let listener = listener_of("web", portcullis_model::ListenerProtocol::Http, "", shared(http));
    Arc::new(Listener { grpc_routes: shared(grpc).into(), ..Arc::unwrap_or_clone(listener) })
}

const GRPC: (&str, &str) = ("content-type", "application/grpc");

/// The rule that a call matches, as `route rule.match`.
fn matching_rule(listener: &Arc<Listener>, path: &str) -> Option<String> {
    matching_rule_with(listener, &format!("POST h{path}"), &[GRPC])
}

/// Every rule in the list matches the call, and the last must win.
fn assert_last_wins(matches: Vec<Match>, path: &str) {
    let last = matches.len() - 1;
    let route = route("r", &[], matches.into_iter().map(|one| vec![one]).collect());
    assert_eq!(matching_rule(&listener(vec![], vec![route]), path), Some(format!("r {last}.0")));
}

#[test]
fn service_then_method_then_headers() {
    assert_last_wins(vec![call("", ""), call("", "Get"), call("a.C", ""), call("a.C", "Get")], "/a.C/Get");
    assert_last_wins(vec![call("", "GetEverything"), call("a", "")], "/a/GetEverything");
    assert_last_wins(vec![call("a", ""), call("a", "").header("content-type", "~.*")], "/a/Get");
    // a regular expression counts by its own characters
    assert_last_wins(vec![call("~a.", "Get"), call("abc", ""), call("~a[b]c", "")], "/abc/Get");
}

#[test]
fn a_call_may_match_no_rule() {
    let listener = listener(vec![], vec![route("r", &[], vec![vec![call("a.C", "Get")]])]);
    for path in ["/a.C/Put", "/a.D/Get", "/a.C", "/a.C/Get/x", "/"] {
        assert_eq!(matching_rule(&listener, path), None, "{path}");
    }
}

/// GRPCMethodMatch, type Exact: service and method must match in full, not by prefix or suffix.
#[test]
fn names_are_compared_whole() {
    let only = |matched| listener(vec![], vec![route("r", &[], vec![vec![matched]])]);
    for (matched, fits, misses) in [
        (call("a.Echo", "Echo"), "/a.Echo/Echo", ["/a.Echo/EchoTwo", "/a.Echo/EchoThree", "/a.Echo/MyEcho"]),
        (call("a.Echo", "Echo"), "/a.Echo/Echo", ["/a.Echo2/Echo", "/b.a.Echo/Echo", "/a.Echo/echo"]),
        (call("", "Echo"), "/x.Y/Echo", ["/x.Y/EchoTwo", "/Echo/x", "/x.Y/Echo/"]),
        (call("a.Echo", ""), "/a.Echo/Any", ["/a.EchoTwo/Any", "/a/Echo", "/A.Echo/Any"]),
        (call("~a.Echo", "~Echo"), "/a.Echo/Echo", ["/a.EchoTwo/Echo", "/a.Echo/EchoTwo", "/xa.Echo/Echo"]),
    ] {
        let listener = only(matched);
        assert_eq!(matching_rule(&listener, fits).as_deref(), Some("r 0.0"), "{fits}");
        for path in misses {
            assert_eq!(matching_rule(&listener, path), None, "{path}");
        }
    }
}

/// GRPCRouteMatch: a match without a method matches every method that has its headers.
#[test]
fn headers_alone_match_every_method() {
    let matched = call("", "").header("x-version", "2");
    let listener = listener(vec![], vec![route("r", &[], vec![vec![matched]])]);
    for path in ["/a.B/C", "/d.E/F"] {
        let with_version =
            |value| matching_rule_with(&listener, &format!("POST h{path}"), &[GRPC, ("x-version", value)]);
        assert_eq!((with_version("2").as_deref(), with_version("1")), (Some("r 0.0"), None), "{path}");
        assert_eq!(matching_rule(&listener, path), None, "{path}");
    }
}

/// The two kinds are never merged. Calls try GRPCRoutes first, then HTTPRoutes; other requests see only HTTPRoutes.
#[test]
fn calls_try_grpc_routes_before_http_routes() {
    let http = || route("http", &[], vec![vec![prefix("/a/Get").header("content-type", "~.*")]]);
    let grpc = || route("grpc", &[], vec![vec![call("", "Get")]]);
    let both = listener(vec![http()], vec![grpc()]);
    assert_eq!(matching_rule(&both, "/a/Get").as_deref(), Some("grpc 0.0"));
    for kind in ["application/grpc+proto", "Application/gRPC", "application/grpc-web"] {
        let requested = matching_rule_with(&both, "POST h/a/Get", &[("content-type", kind)]);
        assert_eq!(requested.as_deref(), Some("grpc 0.0"), "{kind}");
    }
    let json = [("content-type", "application/json")];
    assert_eq!(matching_rule_with(&both, "POST h/a/Get", &json).as_deref(), Some("http 0.0"));
    let other = listener(vec![http()], vec![route("grpc", &[], vec![vec![call("", "Put")]])]);
    assert_eq!(matching_rule(&other, "/a/Get").as_deref(), Some("http 0.0"));
    assert_eq!(matching_rule_with(&listener(vec![], vec![grpc()]), "POST h/a/Get", &json), None);
}

/// Even under a less specific hostname a GRPCRoute comes first, and the trace says why.
#[test]
fn the_kind_decides_before_the_hostname() {
    let http = route("http", &["h"], vec![vec![prefix("/")]]);
    let listener = listener(vec![http], vec![route("grpc", &[], vec![vec![call("", "")]])]);
    let table = table(&listener);
    with_request("POST h/a/Get", &[GRPC], |request| {
        let verdicts: Vec<_> = table.lookup_traced(request).tried.iter().map(|tried| tried.verdict).collect();
        assert_eq!(verdicts, [Verdict::Won, Verdict::Lost(Criterion::Kind)]);
    });
}

/// A call in canonical form.
#[derive(Clone, Debug)]
struct TestRequest {
    host: &'static str,
    service: &'static str,
    method: &'static str,
    /// The value of the header `x`, if it is sent.
    x: Option<&'static str>,
}

/// The oracle's match for a call.
fn oracle_result(listener: &Listener, requested: &TestRequest) -> Option<String> {
    let of_calls = Listener { routes: listener.grpc_routes.clone(), ..listener.clone() };
    let requested = oracle::TestRequest {
        host: requested.host.into(),
        path: format!("/{}/{}", requested.service, requested.method),
        query: String::new(),
        method: "POST".into(),
        headers: requested.x.map(|x| ("x".into(), x.into())).into_iter().collect(),
    };
    let ((namespace, name), rule, matched) = oracle::best(&of_calls, &requested)?;
    Some(format!("{namespace}/{name} {rule}.{matched}"))
}

fn found(table: &ListenerTable<()>, requested: &TestRequest) -> Option<String> {
    let mut fields = vec![GRPC];
    fields.extend(requested.x.map(|x| ("x", x)));
    with_request(
        &format!("POST {}/{}/{}", requested.host, requested.service, requested.method),
        &fields,
        |request| {
            let traced = table.lookup_traced(request);
            let won = traced.tried.iter().filter(|tried| tried.verdict == Verdict::Won).count();
            assert_eq!(won, usize::from(traced.matched.is_some()));
            table.lookup(request).map(|found| {
                let rule = &found.entry().rule().id;
                let name = format!("{}/{}", rule.route.namespace, rule.route.name);
                format!("{name} {}.{}", rule.index, found.match_index())
            })
        },
    )
}

fn arb_match() -> impl Strategy<Value = Match> {
    let service = select(&["", "", "a", "a.b", "c", "~a.*", "~[ac]", "~.*b"][..]);
    let method = select(&["", "", "x", "xy", "~x.*", "~[x-z]+"][..]);
    let header = option::weighted(0.3, select(&["1", "~[12]"][..]));
    (service, method, header).prop_map(|(service, method, header)| match header {
        Some(value) => call(service, method).header("x", value),
        None => call(service, method),
    })
}

fn arb_route(number: usize) -> impl Strategy<Value = Arc<Route>> {
    let host = select(&["", "*.b", "a.b", "b"][..]);
    let age = prop_oneof![Just(Age::UNKNOWN), (1..3_i64).prop_map(Age::created_at)];
    let name = select(&["m/b", "m/a", "n/a"][..]);
    (name, age, vec(host, 0..3), vec(vec(arb_match(), 1..3), 1..4)).prop_map(
        move |(name, age, hosts, rules)| Arc::new(aged_route(&format!("{name}{number}"), age, &hosts, rules)),
    )
}

fn arb_routes() -> impl Strategy<Value = Vec<Arc<Route>>> {
    (0..8_usize).prop_flat_map(|count| (0..count).map(arb_route).collect::<Vec<_>>())
}

fn arb_call() -> impl Strategy<Value = TestRequest> {
    let host = select(&["a.b", "x.b", "b", "other"][..]);
    let service = select(&["a", "a.b", "c", "d"][..]);
    let x = option::of(select(&["1", "2"][..]));
    (host, service, select(&["x", "xy", "z", "w"][..]), x)
        .prop_map(|(host, service, method, x)| TestRequest { host, service, method, x })
}

proptest! {
    #![proptest_config(cases(400))]

    /// The table agrees with the oracle for any rules and any call, also after an update.
    #[test]
    fn lookup_agrees_with_the_oracle(
        before in arb_routes(),
        after in arb_routes(),
        kept in any::<u8>(),
        calls in vec(arb_call(), 20),
    ) {
        let grpc_listener = |routes: Vec<Arc<Route>>| {
            Arc::new(Listener { grpc_routes: routes.into(), ..Arc::unwrap_or_clone(listener(vec![], vec![])) })
        };
        let keeps = |(index, _): &(usize, &Arc<Route>)| kept & (1 << index) != 0;
        let some: Vec<_> = before.iter().enumerate().filter(keeps).map(|(_, route)| Arc::clone(route)).collect();
        let (old, new) = (grpc_listener(before), grpc_listener(some.into_iter().chain(after).collect()));
        let first = PortTable::build(&port(vec![Arc::clone(&old)]), |_, _, _| ());
        let second = first.update(&port(vec![Arc::clone(&new)]), |_, _, _| ());
        for requested in &calls {
            prop_assert_eq!(found(first.listeners()[0], requested), oracle_result(&old, requested), "{:?}", requested);
            prop_assert_eq!(found(second.listeners()[0], requested), oracle_result(&new, requested), "{:?}", requested);
        }
    }
}
