//! Follows the `parentRefs` of routes in the objects themselves.
//!
//! The proxy's configuration only has the routes that were attached successfully. To tell a user why a route is *not*
//! served, commands must look up the listeners that the route was meant for. This module does that, and also filters
//! out the diagnostics about Gateways that belong to other controllers.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_api::field_path::Step;
use portcullis_api::listener::Listener;
use portcullis_api::{Diagnostic, FieldPath, Kind, Object, ObjectKey};
use portcullis_model::{HostPattern, Model, Origin};
use portcullis_resolve::Resolved;
use portcullis_store::Store;

use super::Offline;
use crate::origin::origin;
use crate::trace::UnservedRoute;

/// The codes that say a route is not served: none of its listeners is served (PC0405), only some of them are (PC0406),
/// or its hosts are reserved for other namespaces (PC0392).
const NOT_SERVED_CODES: [&str; 3] = ["PC0405", "PC0406", "PC0392"];
/// A route does not get some of its hosts, which belong to other namespaces.
const HOSTS_EXCLUDED: &str = "PC0393";
/// The class of a Gateway, or the parent of a ListenerSet or route, does not exist or belongs to another controller.
const NOT_MANAGED_CODES: [&str; 3] = ["PC0303", "PC0344", "PC0404"];
/// The most routes that `explain` lists.
const MAX_LISTED_ROUTES: usize = 10;

impl Offline {
    /// The routes that are meant for this host and listener port, but do not serve it: their listener is not served, or the
    /// host is reserved for other namespaces. At most `MAX_LISTED_ROUTES` are returned.
    pub fn unserved_routes(&self, host: &str, port: Option<u16>) -> Vec<UnservedRoute> {
        unserved_routes(&self.store, self.resolver.resolved(), host, port)
    }
}

/// [`Offline::unserved_routes`] for any store and its resolution.
pub(crate) fn unserved_routes(
    store: &Store,
    resolved: &Resolved,
    host: &str,
    port: Option<u16>,
) -> Vec<UnservedRoute> {
    let permitted_routes = routes_of_listed_host(&resolved.model, host, port);

    let mut routes = Vec::new();
    for finding in resolved.diagnostics.values().flat_map(|diagnostics| diagnostics.iter()) {
        let Some(route) = &finding.object else { continue };
        let is_excluded_from_host = finding.rule.code == HOSTS_EXCLUDED
            && permitted_routes.as_ref().is_some_and(|permitted| !permitted.contains(&origin(route)));
        let is_unserved = NOT_SERVED_CODES.contains(&finding.rule.code) || is_excluded_from_host;

        if is_unserved && is_meant_for(store, route, finding, host, port) {
            routes.push(UnservedRoute { route: route.to_string(), message: finding.message.clone() });
            if routes.len() == MAX_LISTED_ROUTES {
                break;
            }
        }
    }
    routes
}

/// Whether a route would serve this host and port through the `parentRef` that the finding is about.
fn is_meant_for(
    store: &Store,
    route: &ObjectKey,
    finding: &Diagnostic,
    host: &str,
    port: Option<u16>,
) -> bool {
    let Some(route) = store.get(route) else { return false };
    let Some((_, listeners)) = named_listeners(store, finding) else { return false };
    let matches_host = |hostname: &str| HostPattern::parse(hostname).matches(host);

    let hostnames = route.route_hostnames();
    let route_matches = hostnames.is_empty() || hostnames.iter().any(|hostname| matches_host(hostname));
    let listener_matches = listeners.iter().any(|(_, listener)| {
        Some(listener.port.get()) == port && listener.hostname.as_deref().is_none_or(matches_host)
    });
    route_matches && listener_matches
}

/// The routes that may serve a host which the Gateway reserves for certain namespaces. Such a host gets a generated
/// copy of its listener, with only the routes of those namespaces. `None` if the host is not reserved.
fn routes_of_listed_host<'m>(
    model: &'m Model,
    host: &str,
    port: Option<u16>,
) -> Option<BTreeSet<&'m Origin>> {
    let ports = model.ports.values().chain(model.fleets.values().flat_map(|ports| ports.values()));
    let listeners = ports.flat_map(|port| &port.listeners);
    let for_host =
        listeners.filter(|listener| Some(listener.port) == port && listener.hostname.matches(host));
    let copies: Vec<_> = for_host.filter(|listener| listener.id.listed_host().is_some()).collect();

    // Only the copies with the most specific hostname get the host.
    let best = copies.iter().map(|listener| listener.hostname.rank()).max()?;
    let mut routes = BTreeSet::new();
    for listener in copies.into_iter().filter(|listener| listener.hostname.rank() == best) {
        routes.extend(listener.routes.iter().chain(&listener.grpc_routes).map(|route| &route.origin));
        routes.extend(listener.protocol.l4_routes().iter().map(|route| &route.origin));
    }
    Some(routes)
}

/// For a diagnostic on one of a route's `parentRefs`: the parent that the reference names, and the parent's listeners
/// that it selects, each with its index.
pub(super) fn named_listeners<'a>(
    store: &'a Store,
    finding: &Diagnostic,
) -> Option<(ObjectKey, Vec<(usize, &'a Listener)>)> {
    let route = finding.object.as_ref()?;
    let Some(Step::Index(index)) = finding.path.steps().last() else { return None };
    let reference = store.get(route)?.route_parents()?.get(*index)?;

    let kind = Kind::of(reference.group.as_str(), reference.kind.as_str())?;
    let namespace = reference.namespace.as_ref().map_or(&*route.namespace, |namespace| namespace.as_str());
    let parent = ObjectKey::new(kind, namespace, reference.name.as_str());
    let listeners = match store.get(&parent)? {
        Object::Gateway(gateway) => &gateway.spec.listeners,
        Object::ListenerSet(set) => &set.spec.listeners,
        _ => return None,
    };

    let named = listeners.iter().enumerate().filter(|(_, listener)| {
        reference.section_name.as_ref().is_none_or(|section| *section == listener.name)
            && reference.port.is_none_or(|port| port == listener.port)
    });
    Some((parent, named.collect()))
}

/// Drops the diagnostics that only say that a class or parent belongs to another controller. If all parents of a route
/// belong to other controllers, the route is not our concern, so all its other diagnostics are dropped too.
pub(crate) fn remove_findings_of_other_controllers(store: &Store, findings: &mut Vec<Diagnostic>) {
    // For each object, the fields that name a class or parent of another controller.
    let mut foreign_parents: BTreeMap<ObjectKey, BTreeSet<FieldPath>> = BTreeMap::new();
    findings.retain(|finding| {
        let Some(key) = &finding.object else { return true };
        if !is_of_another_controller(store, finding) {
            return true;
        }
        foreign_parents.entry(key.clone()).or_default().insert(finding.path.clone());
        false
    });

    findings.retain(|finding| {
        let Some(key) = &finding.object else { return true };
        let Some(foreign) = foreign_parents.get(key) else { return true };
        let Some(parents) = store.get(key).and_then(Object::route_parents) else { return true };
        let has_only_foreign_parents = foreign.len() == parents.len();
        !has_only_foreign_parents
    });
}

/// Whether a finding only says that an object's class or parent, which exists, is not managed here.
fn is_of_another_controller(store: &Store, finding: &Diagnostic) -> bool {
    let Some(key) = &finding.object else { return false };
    if !NOT_MANAGED_CODES.contains(&finding.rule.code) {
        return false;
    }
    // The same codes are used if the class or parent does not exist. That is a real problem, so check that it exists.
    match store.get(key) {
        Some(Object::Gateway(gateway)) => store
            .list(Kind::GatewayClass)
            .any(|class| *class.key().name == *gateway.spec.gateway_class_name.as_str()),
        Some(Object::ListenerSet(_)) => store.get(&gateway_of(store, key)).is_some(),
        _ => named_listeners(store, finding).is_some(),
    }
}

/// The parent of a ListenerSet, or else the object itself.
pub(crate) fn gateway_of(store: &Store, owner: &ObjectKey) -> ObjectKey {
    let Some(Object::ListenerSet(set)) = store.get(owner) else { return owner.clone() };
    let parent = &set.spec.parent_ref;
    let namespace = parent.namespace.as_ref().map_or(&*owner.namespace, |namespace| namespace.as_str());
    ObjectKey::new(Kind::Gateway, namespace, parent.name.as_str())
}
