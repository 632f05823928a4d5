//! Enough matches on one path, or regular expressions on one host, that they are indexed and not scanned.
//!
//! The oracle is a naive implementation that tries every match. A header value that starts with `~` is a regular
//! expression.

use std::cell::Cell;
use std::sync::Arc;

use portcullis_model::{ListenerProtocol, Match, Route, RouteOrder};
use portcullis_routing::{HeaderSource, ListenerTable, PortTable, Preflight, Request};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use crate::agreement::assert_agreement;
use crate::build::{MatchBuilder, listener_of, port, prefix, regex, route, table};
use crate::generate::cases;
use crate::oracle::TestRequest;

fn arb_match() -> impl Strategy<Value = Match> {
    let piece =
        select(&["/user", "/users", "/item", "/[a-z]+", "/(user|item)", "(/item)?", "/(?i:USER)"][..]);
    let value = || option::weighted(0.85, select(&["1", "2", "3", "1,2", "~[23]"][..]));
    (option::of(vec(piece, 1..4)), value(), value()).prop_map(|(pieces, one, two)| {
        let path = pieces.map_or_else(|| prefix("/"), |pieces| regex(&pieces.concat()));
        let headers = one.map(|one| ("x-one", one)).into_iter().chain(two.map(|two| ("x-two", two)));
        headers.fold(path, |matched, (name, value)| matched.header(name, value))
    })
}

fn arb_request() -> impl Strategy<Value = TestRequest> {
    let field = (select(&["x-one", "x-two"][..]), select(&["1", "2", "3"][..]));
    (vec(select(&["/user", "/users", "/item", "/x"][..]), 1..4), vec(field, 1..4)).prop_map(
        |(path, fields)| TestRequest {
            host: "a.test".into(),
            path: path.concat(),
            query: String::new(),
            method: "GET".into(),
            headers: fields.into_iter().map(|(name, value)| (name.into(), value.into())).collect(),
        },
    )
}

fn numbered((number, matches): (usize, Vec<Match>)) -> Arc<Route> {
    Arc::new(route(&format!("r{number:04}"), &[], vec![matches]))
}

proptest! {
    #![proptest_config(cases(60))]

    #[test]
    fn lookup_agrees_with_the_oracle_as_routes_are_added_and_removed(
        routes in vec(vec(arb_match(), 1..4), 50),
        versions in vec(vec(any::<bool>(), 50), 4),
        order in select(&[RouteOrder::BySpecificity, RouteOrder::AsWritten][..]),
        requests in vec(arb_request(), 10),
    ) {
        let routes: Vec<_> = routes.into_iter().enumerate().map(numbered).collect();
        let mut updated = PortTable::default();
        for present in versions {
            let routes = routes.iter().zip(present).filter(|(_, present)| *present).map(|(route, _)| Arc::clone(route));
            let mut listener = listener_of("web", ListenerProtocol::Http, "", routes.collect());
            Arc::make_mut(&mut listener).route_order = order;
            updated = updated.update(&port(vec![listener]), |_, _, _| ());
            for table in updated.listeners() {
                requests.iter().for_each(|requested| assert_agreement(table, requested));
            }
        }
    }
}

/// The request headers of tenant 999, with a count of header lookups.
#[derive(Default)]
struct CountingHeaders(Cell<usize>);

impl HeaderSource for CountingHeaders {
    fn values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a [u8]> {
        self.0.set(self.0.get() + 1);
        let fields = [("x-stage", "live"), ("x-tenant", "999")].into_iter();
        fields.filter(move |(field, _)| *field == name).map(|(_, value)| value.as_bytes())
    }
}

fn table_of_1000_routes(matched: impl Fn(usize) -> Match) -> Arc<ListenerTable<()>> {
    let routes = (0..1_000).map(|number| numbered((number, vec![matched(number)])));
    table(&listener_of("web", ListenerProtocol::Http, "", routes.collect()))
}

fn winner<'t>(table: &'t ListenerTable<()>, request: &Request<'_, CountingHeaders>) -> Option<&'t str> {
    table.lookup(request).map(|matched| &*matched.entry().route().origin.name)
}

#[test]
fn a_tenant_is_found_without_trying_the_others() {
    let table = table_of_1000_routes(|number| {
        prefix("/").header("x-stage", "live").header("x-tenant", &number.to_string())
    });
    let headers = CountingHeaders::default();
    assert_eq!(winner(&table, &Request::new("a.test", "/", "", "GET", &headers)), Some("r0999"));
    assert_eq!(
        headers.0.get(),
        22,
        "both headers: for the first eight matches, for the index, for one match under each"
    );
}

#[test]
fn a_header_announced_by_a_preflight_matches_any_value() {
    let table = table_of_1000_routes(|number| {
        prefix("/").header(&format!("x-{}", number / 500), &number.to_string())
    });
    let (headers, preflight) =
        (CountingHeaders::default(), Preflight { method: "GET", headers: b"Z,,X-1 , a,b,c" });
    assert_eq!(
        winner(&table, &Request::new("a.test", "/", "", "OPTIONS", &headers).announced(preflight)),
        Some("r0500")
    );
}

#[test]
fn a_path_that_repeats_a_literal_has_its_pattern_tried_once() {
    let table = table_of_1000_routes(|number| regex(&format!(".*/t{number}/.*")).header("x-absent", "1"));
    let (headers, path) = (CountingHeaders::default(), "/t777/".repeat(100));
    assert_eq!(winner(&table, &Request::new("a.test", &path, "", "GET", &headers)), None);
    assert_eq!(headers.0.get(), 1);
}
