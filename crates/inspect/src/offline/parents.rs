//! The listeners that a route's `parentRef` names, and routes whose listeners are not served.

use portcullis_api::field_path::Step;
use portcullis_api::listener::Listener;
use portcullis_api::{Diagnostic, Kind, Object, ObjectKey};
use portcullis_model::HostPattern;
use portcullis_resolve::Resolved;
use portcullis_store::Store;

use super::Offline;
use crate::trace::UnservedRoute;

/// All, or some, of the listeners that a route is attached to are not served.
const NOT_SERVED: [&str; 2] = ["PC0405", "PC0406"];
/// The most routes that `explain` lists.
const MAX_LISTED_ROUTES: usize = 10;

impl Offline {
    /// The routes for a host and listener port that are attached to listeners which are not served.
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
    let matches_host = |hostname: &str| HostPattern::parse(hostname).matches(host);
    let is_addressed = |(_, listener): &(usize, &Listener)| {
        Some(listener.port.get()) == port && listener.hostname.as_deref().is_none_or(matches_host)
    };
    let findings = resolved.diagnostics.values().flat_map(|found| found.iter());
    let routes = findings.filter(|finding| NOT_SERVED.contains(&finding.rule.code)).filter_map(|finding| {
        let route = finding.object.as_ref()?;
        let hostnames = store.get(route)?.route_hostnames();
        let is_for_host = hostnames.is_empty() || hostnames.iter().any(|hostname| matches_host(hostname));
        let (_, listeners) = named_listeners(store, finding)?;
        (is_for_host && listeners.iter().any(is_addressed))
            .then(|| UnservedRoute { route: route.to_string(), message: finding.message.clone() })
    });
    routes.take(MAX_LISTED_ROUTES).collect()
}

/// For a finding at a route's `parentRef`: the parent, and the listeners that the reference names, with their indexes.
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
