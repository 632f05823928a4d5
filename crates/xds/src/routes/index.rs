//! The routes of a listener by hostname, so that those of one host are found without a look at all others.

use std::collections::HashMap;
use std::sync::Arc;

use portcullis_model::{HostPattern, Route, SharedList};

/// Routes by each of their hostnames, as they stand in the listener.
pub(super) struct Index<'r>(HashMap<&'r HostPattern, Vec<&'r Arc<Route>>>);

impl<'r> Index<'r> {
    pub(super) fn of(routes: &'r SharedList<Route>) -> Index<'r> {
        let mut index: HashMap<&HostPattern, Vec<&Arc<Route>>> = HashMap::with_capacity(routes.len());
        for route in routes {
            for hostname in &route.hostnames {
                let under = index.entry(hostname).or_default();
                if !under.last().is_some_and(|last| Arc::ptr_eq(last, route)) {
                    under.push(route); // a hostname may be named twice
                }
            }
        }
        Index(index)
    }

    /// The routes for hostnames that take all hosts of a pattern, those of one hostname together, the most specific first.
    pub(super) fn covering(&self, pattern: &HostPattern) -> Vec<&[&'r Arc<Route>]> {
        if self.0.is_empty() {
            return Vec::new();
        }
        pattern.covering().filter_map(|hostname| self.0.get(&hostname).map(Vec::as_slice)).collect()
    }
}
