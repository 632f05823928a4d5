//! The routes of a TLS, TCP or UDP listener.

use std::sync::Arc;

use portcullis_model::L4Route;

use crate::hosts::HostMap;

/// The routes of an L4 listener, by SNI. `T` is what the engine (the proxy that uses the table) compiles a route to.
///
/// TCP and UDP have no SNI. On such a listener every route matches every connection, so the oldest route wins.
pub struct L4Table<T> {
    routes: Vec<Arc<L4Entry<T>>>,
    hosts: HostMap<Arc<L4Entry<T>>>,
}

/// A route with what the engine has compiled it to.
pub struct L4Entry<T> {
    /// The route.
    pub route: Arc<L4Route>,
    /// What the engine has compiled the route to.
    pub compiled: T,
}

impl<T> L4Table<T> {
    /// Builds the table of a listener's routes. Routes that are pointer-equal to those in `previous` are shared and
    /// not compiled again.
    #[must_use]
    pub fn build(
        routes: &[Arc<L4Route>],
        previous: Option<&L4Table<T>>,
        compile: impl Fn(&Arc<L4Route>) -> T,
    ) -> L4Table<T> {
        let previous_entries = previous.map_or(&[][..], |table| &table.routes);
        let reusable: hashbrown::HashMap<*const L4Route, &Arc<L4Entry<T>>, foldhash::fast::RandomState> =
            previous_entries.iter().map(|entry| (Arc::as_ptr(&entry.route), entry)).collect();

        let reuse_or_compile = |route: &Arc<L4Route>| match reusable.get(&Arc::as_ptr(route)) {
            Some(entry) => Arc::clone(entry),
            None => Arc::new(L4Entry { route: Arc::clone(route), compiled: compile(route) }),
        };
        let mut entries: Vec<Arc<L4Entry<T>>> = routes.iter().map(reuse_or_compile).collect();
        entries.sort_by(|one, other| one.route.seniority(&other.route));

        let mut hosts = HostMap::default();
        for entry in &entries {
            for hostname in &entry.route.hostnames {
                hosts.get_or_insert_with(hostname, || Arc::clone(entry)); // the oldest is inserted first and wins
            }
        }
        L4Table { routes: entries, hosts }
    }

    /// The route for a connection's canonical SNI: the one with the most specific hostname, then the oldest. A
    /// connection without SNI matches only routes without hostnames.
    #[must_use]
    pub fn lookup(&self, server_name: Option<&str>) -> Option<&Arc<L4Entry<T>>> {
        self.hosts.matching(server_name.unwrap_or_default()).next()
    }

    /// The routes, the oldest first.
    pub fn routes(&self) -> impl Iterator<Item = &Arc<L4Route>> {
        self.routes.iter().map(|entry| &entry.route)
    }
}

#[cfg(test)]
mod tests {
    use portcullis_model::{Age, HostPattern, Origin};

    use super::*;

    fn route(name: &str, age: i64, hostnames: &[&str]) -> Arc<L4Route> {
        Arc::new(L4Route {
            origin: Origin { kind: "TLSRoute".into(), namespace: "n".into(), name: name.into() },
            age: Age::created_at(age),
            hostnames: hostnames.iter().map(|name| HostPattern::parse(name)).collect(),
            backends: Vec::new(),
            authorization: None,
            effective_policy: None,
            security_policy: None,
        })
    }

    fn selected(routes: &[Arc<L4Route>], server_name: Option<&str>) -> Option<String> {
        let table = L4Table::build(routes, None, |_| ());
        table.lookup(server_name).map(|entry| entry.route.origin.name.to_string())
    }

    /// The route's own hostname decides, then age, then the name.
    #[test]
    fn the_most_specific_hostname_wins_then_the_oldest_route() {
        let routes = [
            route("young", 2, &["a.test"]),
            route("old", 1, &["a.test", "*.wide.test"]),
            route("z", 1, &["*.deep.wide.test", "any.test"]),
            route("b", 1, &["any.test"]),
        ];
        for (name, expected) in [
            ("a.test", Some("old")),
            ("x.wide.test", Some("old")),
            ("x.deep.wide.test", Some("z")),
            ("any.test", Some("b")),
            ("wide.test", None),
        ] {
            assert_eq!(selected(&routes, Some(name)).as_deref(), expected, "{name}");
        }
        assert_eq!(selected(&routes, None), None);
    }

    /// Without SNI only the oldest route is used.
    #[test]
    fn the_oldest_route_wins_without_sni() {
        let routes = [route("young", 2, &[""]), route("old", 1, &[""])];
        assert_eq!(selected(&routes, None).as_deref(), Some("old"));
    }

    #[test]
    fn an_unchanged_route_is_not_recompiled() {
        let (one, other) = (route("one", 1, &[""]), route("other", 2, &[""]));
        let previous = L4Table::build(&[Arc::clone(&one)], None, |_| 1);
        let after = L4Table::build(&[one, other], Some(&previous), |_| 2);
        assert_eq!(after.lookup(None).map(|entry| entry.compiled), Some(1));
    }
}
