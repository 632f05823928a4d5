//! Property tests: lookups and traces agree with the naive reference implementation in `oracle.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_model::{ListenerProtocol, RouteOrder};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use crate::agreement::{assert_agreement, with_request};
use crate::build::{listener_of, table};
use crate::generate::{arb_request, arb_routes, cases};

proptest! {
    #![proptest_config(cases(400))]

    /// The table's result and every verdict in its trace agree with the oracle, for any rules and any request.
    #[test]
    fn lookup_agrees_with_the_oracle(routes in arb_routes(10), requests in vec(arb_request(), 20)) {
        let listener = listener_of("web", ListenerProtocol::Http, "", routes);
        let table = table(&listener);
        for requested in &requests {
            assert_agreement(&table, requested);
        }
    }
}

proptest! {
    #![proptest_config(cases(400))]

    /// The same where rules are tried as they are written (EnvoyProxy `preserveRouteOrder`).
    #[test]
    fn lookup_agrees_with_the_oracle_as_written(routes in arb_routes(10), requests in vec(arb_request(), 20)) {
        let mut listener = listener_of("web", ListenerProtocol::Http, "", routes);
        Arc::make_mut(&mut listener).route_order = RouteOrder::AsWritten;
        let table = table(&listener);
        for requested in &requests {
            assert_agreement(&table, requested);
        }
    }
}

/// The generator reaches every criterion and every outcome.
#[test]
fn the_generator_reaches_every_verdict() {
    let mut runner = TestRunner::deterministic();
    let mut verdict_counts: BTreeMap<String, usize> = BTreeMap::new();
    for _ in 0..2_000 {
        let mut make = |most| (arb_routes(most), arb_request()).new_tree(&mut runner).unwrap().current();
        let (routes, requested) = make(10);
        let table = table(&listener_of("web", ListenerProtocol::Http, "", routes));
        with_request(&requested, |request| {
            for tried in table.lookup_traced(request).tried {
                let verdict = format!("{:?}", tried.verdict);
                let verdict = verdict.split([' ', '"', '{']).next().unwrap_or_default();
                *verdict_counts.entry(verdict.to_owned()).or_default() += 1;
            }
        });
    }
    println!("{verdict_counts:#?}");
    let expected = [
        "Lost(Age)",
        "Lost(Cookies)",
        "Lost(Headers)",
        "Lost(Hostname)",
        "Lost(MatchOrder)",
        "Lost(Method)",
        "Lost(Name)",
        "Lost(PathKind)",
        "Lost(PathLength)",
        "Lost(Query)",
        "Lost(RuleOrder)",
        "Unmatched(Cookie(CookieMatch",
        "Unmatched(Header(HeaderMatch",
        "Unmatched(Method(",
        "Unmatched(Path)",
        "Unmatched(Query(QueryMatch",
        "Won",
    ];
    assert_eq!(verdict_counts.keys().collect::<Vec<_>>(), expected);
}
