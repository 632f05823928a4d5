//! Decides whether a redirect leads to a host that this configuration serves itself.
//!
//! `--port-offset` adds a number to the port of every listener. A redirect to one of our own hosts must add it to the
//! port in `Location` too. A redirect to a foreign host must not.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::{HostPattern, Hostname, RedirectHost};

use crate::attachment::route_attachment::{CommonRouteSpec, RouteParent};
use crate::base::memo::Query;
use crate::base::view::View;

/// Whether this configuration serves the `hostname` to which a rule of `route` redirects. `None` if that is unknown:
/// neither a route nor a listener of `route`'s parents names the host, but a route without hostnames may serve it.
pub(super) fn classify(view: &View<'_>, route: &ObjectKey, hostname: &Hostname) -> Option<RedirectHost> {
    let host = HostPattern::Exact(hostname.clone());

    // The patterns that would name the host: the host itself, and the wildcards that cover it.
    let patterns: Vec<HostPattern> = host.covering().filter(|pattern| *pattern != HostPattern::Any).collect();
    if patterns.iter().any(|pattern| any_route_has_hostname(view, pattern.clone())) {
        return Some(RedirectHost::Own);
    }

    // No route names the host. Only a route without hostnames could still serve it.
    if !any_route_has_hostname(view, HostPattern::Any) {
        return Some(RedirectHost::Foreign);
    }

    // A route without hostnames serves the hostnames of its listeners, so check whether a listener names the host.
    if parent_listener_has_hostname(view, route, &patterns) { Some(RedirectHost::Own) } else { None }
}

fn any_route_has_hostname(view: &View<'_>, pattern: HostPattern) -> bool {
    *view.get(&HasRoute { pattern })
}

/// Whether a parent of the route has a listener with one of these hostnames.
fn parent_listener_has_hostname(view: &View<'_>, route: &ObjectKey, hostnames: &[HostPattern]) -> bool {
    let Some(spec) = CommonRouteSpec::read(view, route) else { return false };
    let references = spec.all_parents(view, route);
    let mut parents = references.iter().filter_map(|reference| RouteParent::from_reference(reference, route));
    parents.any(|parent| parent.listeners(view).iter().any(|listener| hostnames.contains(&listener.hostname)))
}

/// Query: whether a route or an Ingress has exactly this hostname. This is a query of its own because its result rarely
/// changes. Most edits of routes and Ingresses therefore do not cause the rules with redirects to be resolved again.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct HasRoute {
    pattern: HostPattern,
}

impl Query for HasRoute {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        let name: Arc<str> = match &self.pattern {
            // The store lists routes without hostnames under the empty name.
            HostPattern::Any => Arc::default(),
            named => named.to_string().into(),
        };
        !view.routes_of(&name).is_empty() || !view.ingresses_of(&name).is_empty()
    }
}
