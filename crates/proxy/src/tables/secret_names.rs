//! Collects the names of the query parameters from which any rule reads credentials, so that logs can hide their values.
//!
//! Normally a request's own rule says what to hide. But a request that gets a redirect, or matches no rule, may carry
//! credentials that are meant for another rule. That rule is often on another port, as with a redirect from HTTP to HTTPS.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_model::{Listener, ListenerChange, Route, SecretParameters, SharedList};

/// The names on one port, each with the number of rules that read it. The counts let an update look only at the routes that
/// changed.
#[derive(Clone, Default)]
pub(super) struct SecretNames(BTreeMap<Arc<str>, usize>);

impl SecretNames {
    /// The names after these changes to the port.
    pub(super) fn update(&self, changes: &[ListenerChange]) -> SecretNames {
        let mut counts = self.0.clone();
        for ListenerChange { old, new } in changes {
            let old_lists = route_lists(old.as_deref());
            let new_lists = route_lists(new.as_deref());
            for (old_routes, new_routes) in old_lists.iter().zip(new_lists) {
                let difference = new_routes.since(old_routes);
                for name in secret_names_in(&difference.new) {
                    *counts.entry(name).or_default() += 1;
                }
                for name in secret_names_in(&difference.gone) {
                    counts.entry(name).and_modify(|count| *count = count.saturating_sub(1));
                }
            }
        }

        counts.retain(|_, count| *count > 0);
        SecretNames(counts)
    }

    /// The parameters of all these ports. `None` if there are none.
    pub(super) fn union<'p>(ports: impl Iterator<Item = &'p SecretNames>) -> Option<SecretParameters> {
        let names: BTreeSet<Arc<str>> = ports.flat_map(|port| port.0.keys().cloned()).collect();
        if names.is_empty() { None } else { Some(SecretParameters::Named(names)) }
    }
}

/// A listener's HTTPRoutes and its GRPCRoutes. Both are empty if there is no listener.
fn route_lists(listener: Option<&Listener>) -> [SharedList<Route>; 2] {
    listener.map_or_default(|listener| [listener.routes.clone(), listener.grpc_routes.clone()])
}

/// The names of the secret parameters that these routes' rules read.
///
/// A rule that fails every request treats all parameters as secret. Such a rule is left out. Otherwise a fault in one route
/// would hide the queries in the logs of all others.
fn secret_names_in(routes: &[Arc<Route>]) -> impl Iterator<Item = Arc<str>> {
    routes.iter().flat_map(|route| &route.rules).flat_map(|rule| match SecretParameters::of(rule) {
        Some(SecretParameters::Named(names)) => names,
        Some(SecretParameters::All) | None => BTreeSet::new(),
    })
}
