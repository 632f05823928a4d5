//! An incrementally updated table equals one built from scratch.

use std::cell::Cell;
use std::sync::Arc;

use portcullis_model::{Listener, ListenerProtocol, Port, Route};
use portcullis_routing::{PortTable, Scheme};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

use crate::agreement::{lookup, verdicts};
use crate::build::{exact, listener_of, port, prefix, route};
use crate::generate::{arb_request, arb_route, cases};

/// A change of one of two listeners.
#[derive(Clone, Debug)]
enum Edit {
    Add(Arc<Route>),
    Replace(Index, Arc<Route>),
    Remove(Index),
    Swap(Index, Index),
}

fn arb_edit() -> impl Strategy<Value = Edit> {
    let fresh = || (0..1_000_usize).prop_flat_map(arb_route);
    prop_oneof![
        3 => fresh().prop_map(Edit::Add),
        2 => (any::<Index>(), fresh()).prop_map(|(at, route)| Edit::Replace(at, route)),
        2 => any::<Index>().prop_map(Edit::Remove),
        1 => (any::<Index>(), any::<Index>()).prop_map(|(one, two)| Edit::Swap(one, two)),
    ]
}

fn apply(edit: &Edit, routes: &mut Vec<Arc<Route>>) {
    let count = routes.len();
    match edit {
        Edit::Add(route) => routes.push(Arc::clone(route)),
        _ if count == 0 => {}
        Edit::Replace(at, route) => routes[at.index(count)] = Arc::clone(route),
        Edit::Remove(at) => drop(routes.remove(at.index(count))),
        Edit::Swap(one, two) => routes.swap(one.index(count), two.index(count)),
    }
    // The names of a listener's routes are distinct.
    let mut seen = std::collections::HashSet::new();
    routes.retain(|route| seen.insert(route.origin.clone()));
}

fn two_listeners(routes: &[Vec<Arc<Route>>; 2]) -> Port {
    port(vec![
        listener_of("one", ListenerProtocol::Http, "", routes[0].clone()),
        listener_of("two", ListenerProtocol::Https(None), "", routes[1].clone()),
    ])
}

proptest! {
    #![proptest_config(cases(150))]

    /// Listeners are added and removed, and take over each other's hostnames, even while the other still has it.
    #[test]
    fn updated_ports_choose_the_first_matching_listener(versions in vec(vec((0..5_usize, 0..4_usize, 0..4_usize), 1..3), 1..20)) {
        let protocols = [ListenerProtocol::Http, ListenerProtocol::Https(None), ListenerProtocol::TlsPassthrough(vec![])];
        let hosts = ["a.com", "b.com", "c.com", "d.com"];
        let (mut listeners, mut updated) = (vec![None; 5], PortTable::default());
        for edits in versions {
            // Each edit replaces the listener in slot `at`. Protocol 3 does not exist, and empties the slot.
            for (at, protocol, host) in edits {
                let name = format!("l{}", 5 - at);
                listeners[at] = protocols.get(protocol).map(|it| listener_of(&name, it.clone(), hosts[host], vec![]));
            }
            let port = port(listeners.iter().flatten().cloned().collect());
            updated = updated.update(&port, |_, _, _| ());
            for host in hosts {
                for (found, fitting) in [
                    (updated.listener_for_host(Scheme::Http, host), &protocols[..1]),
                    (updated.listener_for_host(Scheme::Https, host), &protocols[1..2]),
                    (updated.listener_for_sni(Some(host)), &protocols[1..]),
                ] {
                    let fits = |one: &&Arc<Listener>| one.hostname.to_string() == host && fitting.contains(&one.protocol);
                    prop_assert_eq!(found.map(|table| table.listener()), port.listeners.iter().find(fits));
                }
            }
        }
    }

    #[test]
    fn updates_equal_builds(edits in vec((0..2_usize, arb_edit()), 1..25), requests in vec(arb_request(), 8)) {
        let mut routes = [Vec::new(), Vec::new()];
        let mut updated = PortTable::build(&two_listeners(&routes), |_, _, _| ());
        for (which, edit) in &edits {
            apply(edit, &mut routes[*which]);
            let port = two_listeners(&routes);
            updated = updated.update(&port, |_, _, _| ());
            let fresh = PortTable::build(&port, |_, _, _| ());
            for (one, two) in updated.listeners().iter().zip(fresh.listeners()) {
                for requested in &requests {
                    prop_assert_eq!(lookup(one, requested), lookup(two, requested));
                    prop_assert_eq!(verdicts(one, requested), verdicts(two, requested));
                }
            }
        }
    }
}

/// Of a change among many, only the rules that changed are compiled, and an unchanged listener's table is the
/// same allocation.
#[test]
fn an_update_compiles_only_changed_rules() {
    let numbered = |number: usize, path: &str| {
        let name = format!("r{number}");
        Arc::new(route(&name, &["a.com", "*.b.com"], vec![vec![prefix(path)], vec![exact(path)]]))
    };
    let mut routes: Vec<_> = (0..2_000).map(|number| numbered(number, &format!("/p{number}"))).collect();
    let quiet = listener_of("quiet", ListenerProtocol::Https(None), "", routes.clone());
    let with = |routes: &[Arc<Route>]| -> Port {
        port(vec![
            listener_of("busy", ListenerProtocol::Http, "", routes.to_vec()),
            Arc::clone(&quiet) as Arc<Listener>,
        ])
    };
    let compiled = Cell::new(0);
    let count = |_: &Listener, _: &Arc<Route>, _: &Arc<portcullis_model::Rule>| {
        compiled.set(compiled.get() + 1);
    };
    let before = PortTable::build(&with(&routes), count);
    assert_eq!(compiled.replace(0), 2 * 2 * 2_000);
    routes[1_000] = numbered(1_000, "/new");
    let after = before.update(&with(&routes), count);
    assert_eq!(compiled.get(), 2);
    assert!(Arc::ptr_eq(before.listeners()[1], after.listeners()[1]));
    let found = |port: &PortTable<()>, line: &str| {
        crate::build::with_request(line, &[], |request| {
            let table = port.listener_for_host(Scheme::Http, request.host).unwrap();
            table.lookup(request).map(|found| found.entry().rule().id.route.name.to_string())
        })
    };
    for line in ["GET a.com/new/x", "GET y.b.com/new"] {
        assert_eq!(found(&after, line).as_deref(), Some("r1000"));
        assert_eq!(found(&before, line), None);
    }
    assert_eq!(found(&after, "GET a.com/p1000"), None);
    assert_eq!(found(&before, "GET a.com/p1000").as_deref(), Some("r1000"));
    assert_eq!(found(&after, "GET a.com/p1999").as_deref(), Some("r1999"));
}

/// Compiled rules may depend on the listener's port and scheme, so changing either recompiles all of them.
#[test]
fn a_changed_scheme_recompiles() {
    let routes = vec![Arc::new(route("r", &[], vec![vec![prefix("/")]]))];
    let plaintext = port(vec![listener_of("l", ListenerProtocol::Http, "", routes.clone())]);
    let over_tls = port(vec![listener_of("l", ListenerProtocol::Https(None), "", routes)]);
    let scheme =
        |listener: &Listener, _: &Arc<Route>, _: &Arc<portcullis_model::Rule>| Scheme::of(&listener.protocol);
    let table = PortTable::build(&plaintext, scheme).update(&over_tls, scheme);
    let compiled = crate::build::with_request("GET a/", &[], |request| {
        *table.listeners()[0].lookup(request).unwrap().entry().compiled()
    });
    assert_eq!(compiled, Some(Scheme::Https));
}

/// A listener keeps its table when its position in the port's list changes.
#[test]
fn a_reordered_listener_is_not_recompiled() {
    let listener = |name: &str, host: &str| {
        let routes = vec![Arc::new(route("r", &[], vec![vec![prefix("/")]]))];
        listener_of(name, ListenerProtocol::Http, host, routes)
    };
    let (one, two) = (listener("one", "a.com"), listener("two", "b.com"));
    let before = PortTable::build(&port(vec![Arc::clone(&one), Arc::clone(&two)]), |_, _, _| ());
    let after = before.update(&port(vec![two, one]), |_, _, _| panic!("nothing is new"));
    assert!(Arc::ptr_eq(before.listeners()[0], after.listeners()[1]));
    assert!(Arc::ptr_eq(before.listeners()[1], after.listeners()[0]));
}

/// Redirects use the listener's port, so a listener on a new port is recompiled.
#[test]
fn a_changed_port_recompiles() {
    let one = listener_of(
        "l",
        ListenerProtocol::Http,
        "",
        vec![Arc::new(route("r", &[], vec![vec![prefix("/")]]))],
    );
    let moved = Arc::new(Listener { port: 8080, ..Listener::clone(&one) });
    let compile = |listener: &Listener, _: &Arc<Route>, _: &Arc<portcullis_model::Rule>| listener.port;
    let table = PortTable::build(&port(vec![one]), compile).update(&port(vec![moved]), compile);
    let compiled = crate::build::with_request("GET a/", &[], |request| {
        *table.listeners()[0].lookup(request).unwrap().entry().compiled()
    });
    assert_eq!(compiled, 8080);
}
