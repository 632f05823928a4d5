//! Catch-alls have one precedence within their namespace, and another between namespaces.

use std::sync::Arc;

use portcullis_model::{CatchAll, ListenerProtocol, Route, RouteOrder, RuleId, RuleOptions};
use portcullis_routing::{PortTable, in_order, order_between_namespaces};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use crate::agreement::with_request;
use crate::build::{listener_of, port, table};
use crate::generate::{arb_request, arb_routes, cases};
use crate::oracle::{self, TestRequest};

/// Gives the routes one hostname, and marks their rules in turn.
fn marked(routes: Vec<Arc<Route>>, marks: &[Option<CatchAll>]) -> Vec<Arc<Route>> {
    let mut marks = marks.iter().copied().cycle();
    let mark = |mut route: Arc<Route>| {
        let edited = Arc::make_mut(&mut route);
        edited.hostnames = vec![portcullis_model::HostPattern::Any];
        for (rule, catch_all) in edited.rules.iter_mut().zip(&mut marks) {
            Arc::make_mut(rule).options = Some(Arc::new(RuleOptions { catch_all, ..RuleOptions::default() }));
        }
        route
    };
    routes.into_iter().map(mark).collect()
}

/// The plain oracle, twice: for the namespace without the catch-alls, and then within that namespace with them.
fn expected(routes: &[Arc<Route>], order: RouteOrder, request: &TestRequest) -> Option<oracle::Id> {
    let best = |routes: Vec<Arc<Route>>| {
        let mut listener = listener_of("web", ListenerProtocol::Http, "", routes);
        Arc::make_mut(&mut listener).route_order = order;
        oracle::best(&listener, request)
    };
    let only = |tier: Option<CatchAll>, route: &Arc<Route>| {
        let rules = route.rules.iter().filter(|rule| rule.catch_all() == tier).cloned().collect();
        Arc::new(Route { rules, ..Route::clone(route) })
    };
    let mut by_age = routes.to_vec();
    by_age.sort_by_key(|route| (route.age, format!("{}/{}", route.origin.namespace, route.origin.name)));
    let oldest = |tier| by_age.iter().find_map(|route| best(vec![only(Some(tier), route)]));
    let named = best(routes.iter().map(|route| only(None, route)).collect());
    let tiers = [CatchAll::Root, CatchAll::Alias, CatchAll::Fallback];
    let ((namespace, _), ..) = named.or_else(|| tiers.into_iter().find_map(oldest))?;
    best(routes.iter().filter(|route| *route.origin.namespace == namespace).cloned().collect())
}

fn id_of(rule: &RuleId, match_index: usize) -> oracle::Id {
    ((rule.route.namespace.to_string(), rule.route.name.to_string()), rule.index, match_index)
}

proptest! {
    #![proptest_config(cases(400))]

    /// That holds for a table, also after an update, and for the order that lists are made from.
    #[test]
    fn the_first_match_decides_the_namespace_and_its_own_order_the_rule(
        routes in arb_routes(10),
        marks in vec(select(&[None, None, Some(CatchAll::Root), Some(CatchAll::Alias), Some(CatchAll::Fallback)][..]), 7),
        order in select(&[RouteOrder::BySpecificity, RouteOrder::AsWritten][..]),
        requests in vec(arb_request(), 20),
    ) {
        let routes = marked(routes, &marks);
        let listener_with = |routes: &[Arc<Route>]| {
            let mut listener = listener_of("web", ListenerProtocol::Http, "", routes.to_vec());
            Arc::make_mut(&mut listener).route_order = order;
            listener
        };
        let kept = &routes[routes.len() / 3..];
        let before = PortTable::build(&port(vec![listener_with(&routes)]), |_, _, _| ());
        let updated = before.update(&port(vec![listener_with(kept)]), |_, _, _| ());
        let built = table(&listener_with(kept));
        let own_order = in_order(order, kept);
        let between = order_between_namespaces(order, &own_order);
        for requested in &requests {
            let found = with_request(requested, |request| {
                let [of_built, of_updated] = [&built, updated.listeners()[0]].map(|table| {
                    table.lookup(request).map(|found| id_of(&found.entry().rule().id, found.match_index()))
                });
                let first = between.iter().map(|at| &own_order[*at]).find(|one| one.matches(request));
                let namespace = first.map(|one| &one.route.origin.namespace);
                let mut own = own_order.iter().filter(|one| Some(&one.route.origin.namespace) == namespace);
                let of_list = own.find(|one| one.matches(request)).map(|one| id_of(&one.rule.id, one.match_index));
                [of_built, of_updated, of_list]
            });
            let expected = expected(kept, order, requested);
            prop_assert_eq!(found, [expected.clone(), expected.clone(), expected]);
        }
    }
}
