//! Routes that lose requests to others.
//!
//! `a/x 0.1 to b/y at h/p` means that match 1 of rule 0 of route `a/x` loses requests such as `h/p` to route `b/y`.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_model::{
    CallMatch, CatchAll, Listener, ListenerProtocol, Match, Origin, PathMatch, Route, RouteOrder,
    RuleOptions, ValueMatch,
};
use portcullis_routing::{ListenerOverlaps, Overlap, OverlapKind};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::build::{MatchBuilder, exact, listener_of, prefix, regex, route};
use crate::generate::{arb_request, arb_route, cases};
use crate::oracle;

fn listener(hostname: &str, routes: impl IntoIterator<Item = Arc<Route>>) -> Arc<Listener> {
    let mut routes = Vec::from_iter(routes);
    routes.sort_by(|one, other| one.key().cmp(&other.key()));
    listener_of("web", ListenerProtocol::Http, hostname, routes)
}

fn on_host(name: &str, matches: Vec<Match>) -> Arc<Route> {
    Arc::new(route(name, &["h"], vec![matches]))
}

fn all(overlaps: &ListenerOverlaps) -> BTreeMap<Origin, Vec<Overlap>> {
    overlaps.losers().map(|route| (route.clone(), overlaps.of(route).cloned().collect())).collect()
}

fn found_on(listener: &Arc<Listener>) -> BTreeMap<Origin, Vec<Overlap>> {
    let mut overlaps = ListenerOverlaps::default();
    overlaps.update(listener, |_| true);
    all(&overlaps)
}

fn lines(listener: &Arc<Listener>) -> String {
    let mut lines = Vec::new();
    for (route, overlaps) in found_on(listener) {
        for Overlap { host, requests, taker, kind } in overlaps {
            let lost = requests.unwrap();
            let (route, taker) = (route.qualified_name(), taker.qualified_name());
            let place = format!("{route} {}.{}", lost.rule_index, lost.match_index);
            lines.push(format!("{place} to {taker} at {host}{} ({kind:?})", lost.example));
        }
    }
    lines.join("; ")
}

#[test]
fn a_match_loses_to_another_namespace_if_they_share_a_request() {
    let at = |path: &str| format!("a/shop 0.0 to b/team at h{path} (Match)");
    let none = String::new;
    for (shop, team, expected) in [
        (prefix("/"), prefix("/login"), at("/login")),
        (prefix("/a"), exact("/a"), at("/a")),
        (prefix("/"), prefix("/").header("x", "1"), at("/")),
        (prefix("/").method("GET"), prefix("/login"), at("/login")),
        (prefix("/").query("q", "1"), prefix("/").method("POST"), at("/")),
        (prefix("/").header("x", "~[12]"), prefix("/a").header("x", "1"), at("/a")),
        (prefix("/admin"), regex(r"/.*\.js"), at("/admin/.js")),
        (prefix("/api"), regex("/[a-z]+/edit"), at("/api/edit")),
        (prefix("/App"), regex("(?i)/app/.*"), at("/App/x")),
        (prefix("/"), regex(r"/a\bb|/login"), at("/ab")),
        (regex("/a.*"), exact("/ab"), at("/ab")),
        (prefix("/a"), prefix("/b"), none()),
        (prefix("/a"), prefix("/ab"), none()),
        (prefix("/a"), prefix("/A/b"), none()),
        (exact("/a"), exact("/a/b"), none()),
        (regex("/app(/.*)?"), regex("/app2(/.*)?"), none()),
        (prefix("/").method("GET"), prefix("/a").method("POST"), none()),
        (prefix("/").header("x", "1"), prefix("/").header("x", "2"), none()),
        (prefix("/a/"), prefix("/a"), "b/team 0.0 to a/shop at h/a (Identical)".to_owned()),
    ] {
        let case = format!("{shop:?} and {team:?}");
        let routes = [on_host("a/shop", vec![shop]), on_host("b/team", vec![team])];
        assert_eq!(lines(&listener("", routes)), expected, "{case}");
    }
}

#[test]
fn within_a_namespace_only_an_identical_match_of_another_route_counts() {
    let routes = [
        on_host("a/one", vec![prefix("/"), prefix("/")]),
        on_host("a/two", vec![prefix("/api"), prefix("/")]),
    ];
    assert_eq!(lines(&listener("", routes)), "a/two 0.1 to a/one at h/ (Identical)");
}

#[test]
fn a_match_that_gets_no_request_takes_none() {
    let shop = on_host("a/shop", vec![prefix("/"), regex("/login.*")]);
    let routes = [shop, on_host("b/team", vec![prefix("/login")])];
    assert_eq!(lines(&listener("", routes)), "b/team 0.0 to a/shop at h/login (Match)");
}

#[test]
fn a_catch_all_loses_to_the_longer_paths_of_another_namespace() {
    let mut team = route("b/team", &["h"], vec![vec![regex("/.*")]]);
    let options = RuleOptions { catch_all: Some(CatchAll::Root), ..RuleOptions::default() };
    Arc::make_mut(&mut team.rules[0]).options = Some(Arc::new(options));
    let routes = [on_host("a/shop", vec![prefix("/a")]), Arc::new(team)];
    assert_eq!(lines(&listener("", routes)), "b/team 0.0 to a/shop at h/a (Match)");
}

#[test]
fn a_narrower_hostname_takes_nothing_unless_the_listener_has_no_other() {
    let routes = || {
        let broad = route("a/shop", &["*.test"], vec![vec![prefix("/a")]]);
        [broad, route("b/team", &["h.test"], vec![vec![prefix("/")]])].map(Arc::new)
    };
    assert_eq!(lines(&listener("", routes())), "");
    assert_eq!(lines(&listener("h.test", routes())), "a/shop 0.0 to b/team at h.test/a (Hostname)");
}

#[test]
fn a_grpc_route_takes_calls_from_an_http_route() {
    let call = CallMatch { service: Some(ValueMatch::Exact("a.B".into())), method: None };
    let grpc = on_host("b/team", vec![Match { path: PathMatch::Call(call), ..prefix("/") }]);
    let http = listener("", [on_host("a/shop", vec![prefix("/"), prefix("/other")])]);
    let both = Arc::new(Listener { grpc_routes: vec![grpc].into(), ..Listener::clone(&http) });
    assert_eq!(lines(&both), "a/shop 0.0 to b/team at h/a.B/x (Match)");
}

#[test]
fn neither_its_own_routes_nor_those_of_the_gateways_namespace_hide_a_taker() {
    let mut routes = vec![on_host("a/shop", vec![prefix("/")]), on_host("b/team", vec![prefix("/z")])];
    for index in 0..200 {
        routes.push(on_host(&format!("a/r{index}"), vec![prefix(&format!("/a{index}"))]));
        routes.push(on_host(&format!("default/r{index}"), vec![prefix(&format!("/d{index}"))]));
    }
    assert_eq!(lines(&listener("", routes)), "a/shop 0.0 to b/team at h/z (Match)");
}

/// Batches of edits, each of which replaces or removes a numbered route.
fn arb_edits(routes: usize) -> impl Strategy<Value = Vec<Vec<(usize, Option<Arc<Route>>)>>> {
    let edit =
        (0..routes).prop_flat_map(|number| (Just(number), prop::option::weighted(0.8, arb_route(number))));
    vec(vec(edit, 1..12), 1..20)
}

proptest! {
    #![proptest_config(cases(100))]

    /// A listener with an exact hostname puts all routes on one host, where they exceed the bounds of the search.
    #[test]
    fn an_update_equals_a_rebuild(batches in arb_edits(60), is_exact: bool, is_as_written: bool) {
        let route_order = if is_as_written { RouteOrder::AsWritten } else { RouteOrder::BySpecificity };
        let mut routes = BTreeMap::new();
        let mut overlaps = ListenerOverlaps::default();
        for batch in batches {
            routes.extend(batch);
            let next = listener(if is_exact { "x.a.b" } else { "" }, routes.values().flatten().cloned());
            let next = Arc::new(Listener { route_order, ..Listener::clone(&next) });
            let before = all(&overlaps);
            let changed = overlaps.update(&next, |_| true);
            let after = all(&overlaps);
            prop_assert_eq!(&after, &found_on(&next));
            for route in before.keys().chain(after.keys()) {
                prop_assert!(before.get(route) == after.get(route) || changed.contains(route));
            }
        }
    }

    /// Among literal paths, a match is reported if a request for it goes to another namespace.
    #[test]
    fn no_taking_among_literal_paths_is_missed(
        routes in (arb_route(0), arb_route(1), arb_route(2)),
        requests in vec(arb_request(), 30),
    ) {
        let routes = <[_; 3]>::from(routes).map(|route| Arc::new(with_literal_paths(&route)));
        let listener = listener("x.a.b", routes);
        let found = found_on(&listener);
        for mut requested in requests {
            "x.a.b".clone_into(&mut requested.host);
            let ranked = oracle::ranked(&listener, &requested);
            let mut matching = ranked.iter().filter(|(_, fits)| *fits).map(|(rank, _)| rank.id());
            let Some((((winner, _), ..), ((namespace, name), rule, index))) = matching.next().zip(matching.next())
            else {
                continue;
            };
            let losses = found.iter().filter(|(route, _)| *route.namespace == namespace && *route.name == name);
            let mut places = losses.flat_map(|(_, all)| all).filter_map(|overlap| overlap.requests.as_ref());
            let is_reported = places.any(|lost| (lost.rule_index, lost.match_index) == (rule, index));
            prop_assert!(winner == namespace || is_reported, "{:?} for {:?}", (name, rule, index), requested);
        }
        let is_foreign = |route: &Origin, overlap: &Overlap| overlap.taker.namespace != route.namespace;
        for (route, overlaps) in &found {
            prop_assert!(overlaps.iter().all(|one| one.kind == OverlapKind::Identical || is_foreign(route, one)));
        }
    }
}

/// Without the regular expressions, for which the search is not complete.
fn with_literal_paths(route: &Route) -> Route {
    let is_literal = |matched: &Match| {
        let headers = matched.headers.iter().map(|header| &header.value);
        let cookies = matched.cookies.iter().map(|cookie| &cookie.value);
        let mut values = headers.chain(cookies).chain(matched.query.iter().map(|query| &query.value));
        !matches!(matched.path, PathMatch::Regex(_))
            && values.all(|value| matches!(value, ValueMatch::Exact(_)))
    };
    let mut route = route.clone();
    for rule in &mut route.rules {
        Arc::make_mut(rule).matches.retain(is_literal);
    }
    route
}
