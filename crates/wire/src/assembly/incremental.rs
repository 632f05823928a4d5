//! On the proxy: applies a response to the last model without visiting all routes.
//!
//! A full rebuild ([`super::build`]) visits every route, which is wasteful when one route among thousands changes. So
//! changes to HTTP and gRPC routes, their rules, clusters and endpoints are applied in place. The result is always the
//! same model that a rebuild would give. The functions here return `None` if a change needs a rebuild after all.
//!
//! A cluster is *unusable* if it was rejected or its TLS settings cannot be built. The model then lacks the cluster, and
//! the rules that would use it respond 500.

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

/// Counts the users of clusters and endpoints, so that each can be removed from the model when its last user goes.
#[derive(Default)]
pub(super) struct UpstreamUses {
    /// How many routes and listeners use each cluster.
    clusters: UseCounts<ClusterKey>,
    /// How many of the used clusters take their endpoints from each backend.
    backends: UseCounts<EndpointsKey>,
}

impl UpstreamUses {
    pub(super) fn count(
        listeners: &HashMap<Reference, Arc<Listener>>,
        routes: &HashMap<Reference, AttachedRoute>,
    ) -> UpstreamUses {
        let mut uses = UpstreamUses::default();
        let route_clusters = routes.values().flat_map(|attached| attached.route.clusters());
        let listener_clusters = listeners.values().flat_map(|listener| listener_clusters(listener));
        for key in route_clusters.chain(listener_clusters) {
            // A backend is counted once for each of its clusters, at the cluster's first use.
            if uses.clusters.add(key) {
                uses.backends.add(&key.endpoints);
            }
        }
        uses
    }
}

/// What happens to a route in a listener's list.
#[derive(Clone, Copy)]
enum Edit {
    Add,
    Remove,
}

impl CompleteModel {
    /// Applies a change of the resources with these names. `None` if that needs a rebuild.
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
                // A rule's name starts with the name of its route. A changed rule is handled by rebuilding that route.
                let routes = changed.map(|rule| Some(names::route_of(rule)?.0));
                self.update_routes(&routes.collect::<Option<_>>()?, store)
            }
            _ => None,
        }
    }

    /// Replaces the endpoints that the model uses. `None` if any of them is missing or rejected.
    fn update_endpoints<'n>(
        &mut self,
        changed: impl Iterator<Item = &'n str>,
        store: &ResourceStore,
    ) -> Option<()> {
        for name in changed.filter(|name| self.looked_up.endpoints.contains(*name)) {
            // The first `?` returns if the resource is missing, and the second if it was rejected.
            let current = store.endpoints.get(ResourceType::NativeEndpoints, name).ok()??;
            if self.model.endpoints.get(&current.key) != Some(current) {
                let endpoints = &mut Arc::make_mut(&mut self.model).endpoints;
                Arc::make_mut(endpoints).insert(current.key.clone(), Arc::clone(current));
            }
        }
        Some(())
    }

    /// Replaces the clusters that the model uses. A cluster that becomes usable or unusable changes the rules that use
    /// it, and so needs a rebuild.
    fn update_clusters<'n>(
        &mut self,
        changed: impl Iterator<Item = &'n str>,
        store: &ResourceStore,
    ) -> Option<()> {
        let mut upstreams = Upstreams::new(store, Some(&self.model));
        let mut replacements = Vec::new();
        for name in changed.filter(|name| self.looked_up.clusters.contains(*name)) {
            // Each `?` here means that the cluster is missing or unusable, either now or in the last model.
            let key = &store.clusters.get(ResourceType::NativeCluster, name).ok()??.key;
            let old = self.model.clusters.get(key)?;
            let new = upstreams.cluster(key).ok()??;
            if !Arc::ptr_eq(old, new) {
                replacements.push((key.clone(), Arc::clone(new)));
            }
        }

        if !replacements.is_empty() {
            Arc::make_mut(&mut Arc::make_mut(&mut self.model).clusters).extend(replacements);
        }
        Some(())
    }

    /// Adds, replaces or removes the routes with these names. If it returns `None`, it has changed nothing. The rebuild that
    /// follows may fail too, and the last complete model must then be intact.
    fn update_routes(&mut self, changed: &BTreeSet<&str>, store: &ResourceStore) -> Option<()> {
        let (mut built, used) = self.build_routes(changed, store)?;
        let listeners = self.edited_listeners(changed, &built)?;
        self.replace_listeners(listeners);

        // Uses are added before any is removed, so that a cluster which is still needed stays in the model.
        for key in built.values().flat_map(|new| new.route.clusters()) {
            self.add_use(key, &used);
        }
        for name in changed {
            let old = match built.remove_entry(*name) {
                Some((name, new)) => self.routes.insert(name, new),
                None => self.routes.remove(*name),
            };
            let Some(old) = old else { continue };
            for key in old.route.clusters() {
                self.remove_use(key);
            }
        }
        Some(())
    }

    /// Builds those of the changed routes that are attached to a listener of the model. Also returns what they use.
    ///
    /// `None` while any cluster is unusable. A built rule has a 500 response in place of such a cluster, so the users
    /// of the cluster cannot be counted.
    fn build_routes(
        &self,
        changed: &BTreeSet<&str>,
        store: &ResourceStore,
    ) -> Option<(HashMap<Reference, AttachedRoute>, Used)> {
        let mut upstreams = Upstreams::new(store, Some(&self.model));
        let mut routes = Routes::new(store, Some(&self.routes));
        for name in changed {
            // A route that was removed or rejected is not built, and so leaves the model.
            let Ok(Some(body)) = store.routes.get(ResourceType::NativeRoute, name) else { continue };
            if body.listeners.iter().any(|listener| self.listeners.contains_key(listener)) {
                routes.get(&Reference::from(*name), &mut upstreams).ok()?;
            }
        }

        // Every cluster that is looked up is in `looked_up`, but only the usable ones are in `used` or in the model. So
        // all clusters are usable if the two counts are equal. This must hold both for the new routes and for the
        // existing model.
        let used = upstreams.take_used();
        let are_usable = upstreams.looked_up.clusters.len() == used.clusters.len()
            && self.looked_up.clusters.len() == self.model.clusters.len();
        are_usable.then(|| (routes.attached(), used))
    }

    /// Copies of the affected listeners, with the `built` routes in place of the `changed` ones.
    ///
    /// `None` if one of the routes is an L4 route, or if a listener would have two routes with the same key. The latter can
    /// happen because the controller may send one route as several resources, for different listeners. Between two
    /// responses, two of those resources may name the same listener.
    fn edited_listeners(
        &self,
        changed: &BTreeSet<&str>,
        built: &HashMap<Reference, AttachedRoute>,
    ) -> Option<HashMap<Reference, Listener>> {
        let mut edited: HashMap<Reference, Listener> = HashMap::new();
        let removals =
            changed.iter().filter_map(|name| self.routes.get(*name)).map(|old| (old, Edit::Remove));
        let additions = built.values().map(|new| (new, Edit::Add));
        for (attached, edit) in removals.chain(additions) {
            for (name, current) in
                attached.listeners.iter().filter_map(|name| self.listeners.get_key_value(name))
            {
                let listener = edited.entry(Arc::clone(name)).or_insert_with(|| Listener::clone(current));
                let (list, route) = list_for(listener, &attached.route)?;
                match (edit, list.search(|other| other.key().cmp(&route.key()))) {
                    (Edit::Add, Err(index)) => list.insert(index, Arc::clone(route)),
                    (Edit::Remove, Ok(index)) if Arc::ptr_eq(list.get(index)?, route) => list.remove(index),
                    _ => return None,
                }
            }
        }
        Some(edited)
    }

    /// Puts the listeners that differ into their ports. Addresses that shared a port still do.
    fn replace_listeners(&mut self, edited: HashMap<Reference, Listener>) {
        // The new listeners, by the pointer to the old listener that each replaces. The ports keep the old listeners
        // alive, so no new allocation can get one of these pointers.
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

        let mut ports = self.model.ports.clone();
        let mut edited_ports = BTreeMap::new();
        for port in ports.values_mut() {
            let edited =
                edited_ports.entry(Arc::as_ptr(port)).or_insert_with(|| with_listeners(port, &listeners));
            *port = Arc::clone(edited);
        }
        Arc::make_mut(&mut self.model).ports = ports;
    }

    /// Counts a use of a cluster. The first use copies the cluster and its endpoints from `used` into the model.
    fn add_use(&mut self, key: &ClusterKey, used: &Used) {
        if !self.uses.clusters.add(key) {
            return;
        }
        let Model { clusters, endpoints, .. } = Arc::make_mut(&mut self.model);
        self.looked_up.clusters.insert(key.to_string());
        Arc::make_mut(clusters).update(key.clone(), |_| used.clusters.get(key).cloned());

        let backend = &key.endpoints;
        if self.uses.backends.add(backend) {
            self.looked_up.endpoints.insert(names::endpoints(backend));
            Arc::make_mut(endpoints).update(backend.clone(), |_| used.endpoints.get(backend).cloned());
        }
    }

    /// Ends a use of a cluster. After the last use, the cluster is removed from the model. So are its endpoints, unless
    /// another cluster shares them.
    fn remove_use(&mut self, key: &ClusterKey) {
        if !self.uses.clusters.remove(key) {
            return;
        }
        let Model { clusters, endpoints, .. } = Arc::make_mut(&mut self.model);
        self.looked_up.clusters.remove(&key.to_string());
        Arc::make_mut(clusters).update(key.clone(), |_| None);

        let backend = &key.endpoints;
        if self.uses.backends.remove(backend) {
            self.looked_up.endpoints.remove(&names::endpoints(backend));
            Arc::make_mut(endpoints).update(backend.clone(), |_| None);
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
