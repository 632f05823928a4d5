//! Whether the hostname of a redirect is served by this configuration, so that the port offset applies to it.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::{HostPattern, Hostname, RedirectHost};

use crate::attachment::route_attachment::{CommonRouteSpec, RouteParent};
use crate::base::memo::Query;
use crate::base::view::View;

/// For a redirect of `route`. `None` if nothing names the host, but a route for all hosts may serve it.
pub(super) fn of(view: &View<'_>, route: &ObjectKey, hostname: &Hostname) -> Option<RedirectHost> {
    let host = HostPattern::Exact(hostname.clone());
    let has_route = |pattern| *view.get(&HasRoute { pattern });
    let patterns: Vec<HostPattern> = host.covering().filter(|pattern| *pattern != HostPattern::Any).collect();
    if patterns.iter().cloned().any(has_route) {
        Some(RedirectHost::Own)
    } else if !has_route(HostPattern::Any) {
        Some(RedirectHost::Foreign)
    } else {
        has_listener(view, route, &patterns).then_some(RedirectHost::Own)
    }
}

/// Whether a parent of the route has a listener with one of these hostnames.
fn has_listener(view: &View<'_>, route: &ObjectKey, hostnames: &[HostPattern]) -> bool {
    let Some(spec) = CommonRouteSpec::read(view, route) else { return false };
    let references = spec.all_parents(view, route);
    let mut parents = references.iter().filter_map(|reference| RouteParent::of(reference, route));
    parents.any(|parent| parent.listeners(view).iter().any(|listener| hostnames.contains(&listener.hostname)))
}

/// Query: whether a route or an Ingress has exactly this hostname. Its result spares the redirects most changes of those.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct HasRoute {
    pattern: HostPattern,
}

impl Query for HasRoute {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        let name: Arc<str> = match &self.pattern {
            HostPattern::Any => Arc::default(),
            named => named.to_string().into(),
        };
        !view.routes_of(&name).is_empty() || !view.ingresses_of(&name).is_empty()
    }
}
