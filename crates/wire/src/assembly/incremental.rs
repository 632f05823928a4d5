//! On the proxy: applies a response to the last model without visiting all routes.
//!
//! That covers changes to HTTP and gRPC routes, their rules, clusters and endpoints. Anything else takes a rebuild
//! ([`super::build`]), which always gives the same model.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use portcullis_ads::ResourceType;
use portcullis_model::{ClusterKey, EndpointsKey, Listener, Model, Port, Route, SharedList};

use super::CompleteModel;
use super::routes::{AttachedRoute, Routes};
use super::store::ResourceStore;
use super::upstreams::{Upstreams, Used};
use crate::body::Reference;
use crate::names;
use crate::references::{AnyRoute, listener_clusters};
use crate::use_counts::UseCounts;

/// What keeps each cluster and its endpoints in the model.
#[derive(Default)]
pub(super) struct UpstreamUses {
    /// How many routes and listeners use each cluster.
    clusters: UseCounts<ClusterKey>,
    /// How many of those clusters each backend has.
    backends: UseCounts<EndpointsKey>,
}

impl UpstreamUses {
    pub(super) fn count(
        listeners: &HashMap<Reference, Arc<Listener>>,
        routes: &HashMap<Reference, AttachedRoute>,
    ) -> UpstreamUses {
        let mut uses = UpstreamUses::default();
        let of_listeners = listeners.values().flat_map(|listener| listener_clusters(listener));
        for key in routes.values().flat_map(|attached| attached.route.clusters()).chain(of_listeners) {
            if uses.clusters.add(key) {
                uses.backends.add(&key.endpoints);
            }
        }
        uses
    }
}

impl CompleteModel {
    /// Applies a change of these resources. `None` if it takes a rebuild.
    pub(super) fn apply_incrementally(
        &mut self,
        kind: ResourceType,
        changed: &[String],
        store: &ResourceStore,
    ) -> Option<()> {
        let changed = changed.iter().map(String::as_str);
        match kind {
            ResourceType::NativeCluster => self.update_clusters(changed, store),
            ResourceType::NativeEndpoints => self.update_endpoints(changed, store),
            ResourceType::NativeRoute => self.update_routes(&changed.collect(), store),
            ResourceType::NativeRule => {
                let routes = changed.map(|rule| Some(names::route_of(rule)?.0));
                self.update_routes(&routes.collect::<Option<_>>()?, store)
            }
            _ => None,
        }
    }

    fn update_endpoints<'n>(
        &mut self,
        changed: impl Iterator<Item = &'n str>,
        store: &ResourceStore,
    ) -> Option<()> {
        for name in changed.filter(|name| self.looked_up.endpoints.contains(*name)) {
            let current = store.endpoints.get(ResourceType::NativeEndpoints, name).ok()??;
            if self.model.endpoints.get(&current.key) != Some(current) {
                let endpoints = &mut Arc::make_mut(&mut self.model).endpoints;
                Arc::make_mut(endpoints).insert(current.key.clone(), Arc::clone(current));
            }
        }
        Some(())
    }

    /// A cluster that becomes usable or unusable changes the rules that use it, and so takes a rebuild.
    fn update_clusters<'n>(
        &mut self,
        changed: impl Iterator<Item = &'n str>,
        store: &ResourceStore,
    ) -> Option<()> {
        let (mut upstreams, mut replacements) = (Upstreams::new(store, Some(&self.model)), Vec::new());
        for name in changed.filter(|name| self.looked_up.clusters.contains(*name)) {
            let key = &store.clusters.get(ResourceType::NativeCluster, name).ok()??.key;
            let (old, new) = (self.model.clusters.get(key)?, upstreams.cluster(key).ok()??);
            if !Arc::ptr_eq(old, new) {
                replacements.push((key.clone(), Arc::clone(new)));
            }
        }
        if !replacements.is_empty() {
            Arc::make_mut(&mut Arc::make_mut(&mut self.model).clusters).extend(replacements);
        }
        Some(())
    }

    /// Changes nothing unless it succeeds, so that a failed rebuild leaves the last complete model.
    fn update_routes(&mut self, changed: &BTreeSet<&str>, store: &ResourceStore) -> Option<()> {
        let (mut built, used) = self.build_routes(changed, store)?;
        let listeners = self.edited_listeners(changed, &built)?;
        self.replace_listeners(listeners);
        built.values().flat_map(|new| new.route.clusters()).for_each(|key| self.add_use(key, &used));
        for name in changed {
            let old = match built.remove_entry(*name) {
                Some((name, new)) => self.routes.insert(name, new),
                None => self.routes.remove(*name),
            };
            old.iter().flat_map(|old| old.route.clusters()).for_each(|key| self.remove_use(key));
        }
        Some(())
    }

    /// Those of the routes that are attached to a listener of the model, and what they use.
    ///
    /// `None` while any cluster is unusable: rules do not name such a cluster, so its users are not counted.
    fn build_routes(
        &self,
        changed: &BTreeSet<&str>,
        store: &ResourceStore,
    ) -> Option<(HashMap<Reference, AttachedRoute>, Used)> {
        let mut upstreams = Upstreams::new(store, Some(&self.model));
        let mut routes = Routes::new(store, Some(&self.routes));
        for name in changed {
            let Ok(Some(body)) = store.routes.get(ResourceType::NativeRoute, name) else { continue };
            if body.listeners.iter().any(|listener| self.listeners.contains_key(listener)) {
                routes.get(&Reference::from(*name), &mut upstreams).ok()?;
            }
        }
        let used = upstreams.take_used();
        let are_usable = upstreams.looked_up.clusters.len() == used.clusters.len()
            && self.looked_up.clusters.len() == self.model.clusters.len();
        are_usable.then(|| (routes.attached(), used))
    }

    /// Copies of the affected listeners, with the `built` routes in place of the `changed` ones.
    ///
    /// `None` if a listener has two variants of one route, as it may between two responses.
    fn edited_listeners(
        &self,
        changed: &BTreeSet<&str>,
        built: &HashMap<Reference, AttachedRoute>,
    ) -> Option<HashMap<Reference, Listener>> {
        let mut edited: HashMap<Reference, Listener> = HashMap::new();
        let detached = changed.iter().filter_map(|name| self.routes.get(*name)).map(|old| (old, false));
        for (attached, is_added) in detached.chain(built.values().map(|new| (new, true))) {
            for (name, current) in
                attached.listeners.iter().filter_map(|one| self.listeners.get_key_value(one))
            {
                let listener = edited.entry(Arc::clone(name)).or_insert_with(|| Listener::clone(current));
                let (list, route) = list_for(listener, &attached.route)?;
                match (list.search(|other| other.key().cmp(&route.key())), is_added) {
                    (Err(index), true) => list.insert(index, Arc::clone(route)),
                    (Ok(index), false) if Arc::ptr_eq(list.get(index)?, route) => list.remove(index),
                    _ => return None,
                }
            }
        }
        Some(edited)
    }

    /// Puts the listeners that differ into their ports. Addresses that shared a port still do.
    fn replace_listeners(&mut self, edited: HashMap<Reference, Listener>) {
        // By the address of the old allocation, which its ports keep alive.
        let mut listeners: BTreeMap<*const Listener, Arc<Listener>> = BTreeMap::new();
        for (name, new) in edited {
            if let Some(current) = self.listeners.get_mut(&name).filter(|current| ***current != new) {
                let new = Arc::new(new);
                listeners.insert(Arc::as_ptr(current), Arc::clone(&new));
                *current = new;
            }
        }
        if listeners.is_empty() {
            return;
        }
        let (mut ports, mut edited_ports) = (self.model.ports.clone(), BTreeMap::new());
        for port in ports.values_mut() {
            let edited =
                edited_ports.entry(Arc::as_ptr(port)).or_insert_with(|| with_listeners(port, &listeners));
            *port = Arc::clone(edited);
        }
        Arc::make_mut(&mut self.model).ports = ports;
    }

    fn add_use(&mut self, key: &ClusterKey, used: &Used) {
        if !self.uses.clusters.add(key) {
            return;
        }
        let Model { clusters, endpoints, .. } = Arc::make_mut(&mut self.model);
        self.looked_up.clusters.insert(key.to_string());
        Arc::make_mut(clusters).update(key.clone(), |_| used.clusters.get(key).cloned());
        let key = &key.endpoints;
        if self.uses.backends.add(key) {
            self.looked_up.endpoints.insert(names::endpoints(key));
            Arc::make_mut(endpoints).update(key.clone(), |_| used.endpoints.get(key).cloned());
        }
    }

    fn remove_use(&mut self, key: &ClusterKey) {
        if !self.uses.clusters.remove(key) {
            return;
        }
        let Model { clusters, endpoints, .. } = Arc::make_mut(&mut self.model);
        self.looked_up.clusters.remove(&key.to_string());
        Arc::make_mut(clusters).update(key.clone(), |_| None);
        let key = &key.endpoints;
        if self.uses.backends.remove(key) {
            self.looked_up.endpoints.remove(&names::endpoints(key));
            Arc::make_mut(endpoints).update(key.clone(), |_| None);
        }
    }
}

/// The listener's list for a route's kind, which is sorted by key, and the route. `None` for an L4 route.
fn list_for<'l, 'r>(
    listener: &'l mut Listener,
    route: &'r AnyRoute,
) -> Option<(&'l mut SharedList<Route>, &'r Arc<Route>)> {
    match route {
        AnyRoute::Http(route) => Some((&mut listener.routes, route)),
        AnyRoute::Grpc(route) => Some((&mut listener.grpc_routes, route)),
        AnyRoute::L4(_) => None,
    }
}

/// A port with its listeners replaced, or the same allocation if it has none of them.
fn with_listeners(port: &Arc<Port>, replacements: &BTreeMap<*const Listener, Arc<Listener>>) -> Arc<Port> {
    let mut edited = Arc::clone(port);
    for (index, listener) in port.listeners.iter().enumerate() {
        if let Some(new) = replacements.get(&Arc::as_ptr(listener)) {
            Arc::make_mut(&mut edited).listeners.replace(index, Arc::clone(new));
        }
    }
    edited
}
