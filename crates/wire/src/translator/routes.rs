//! On the controller: encodes routes, and each of their rules.
//!
//! One route object may have several variants, because policies and blocked backends depend on the listener. Most have
//! one, which all their listeners share.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::mem;
use std::sync::Arc;

use portcullis_ads::{Resource, ResourceType, Snapshot};
use portcullis_model::{ClusterKey, Difference, Listener, Rule, SharedList};

use super::listeners::ListenerName;
use super::upstreams::UpstreamIndex;
use crate::body::{Reference, RouteBody, RouteTraffic};
use crate::references::{AnyRoute, RouteKey};
use crate::{cbor, names, older_proxies};

/// The routes of the last model.
#[derive(Default)]
pub(super) struct RouteIndex {
    by_key: HashMap<RouteKey, RouteObject>,
    /// The objects whose attachments have changed since the last update.
    stale: BTreeSet<RouteKey>,
}

#[derive(Default)]
struct RouteObject {
    /// Its listeners in order, each with the route that it has.
    attachments: Vec<(Arc<ListenerName>, AnyRoute)>,
    /// What is encoded, in the order of each variant's first listener.
    variants: Vec<RouteVariant>,
}

/// A route and the listeners that have it.
struct RouteVariant {
    route: AnyRoute,
    listeners: Vec<Reference>,
}

impl RouteIndex {
    /// Records the routes that a listener has lost and gained.
    pub(super) fn replace_listener(
        &mut self,
        name: &Arc<ListenerName>,
        old: Option<&Listener>,
        new: Option<&Listener>,
    ) {
        let versions = [old, new];
        let http_routes = lists(versions, |listener| listener.routes.clone());
        let grpc_routes = lists(versions, |listener| listener.grpc_routes.clone());
        let l4_routes = lists(versions, |listener| listener.protocol.l4_routes().iter().cloned().collect());
        self.replace_routes(name, http_routes, AnyRoute::Http);
        self.replace_routes(name, grpc_routes, AnyRoute::Grpc);
        self.replace_routes(name, l4_routes, AnyRoute::L4);
    }

    fn replace_routes<T>(
        &mut self,
        listener: &Arc<ListenerName>,
        [old, new]: [SharedList<T>; 2],
        any_route: fn(Arc<T>) -> AnyRoute,
    ) {
        let Difference { gone, new } = new.since(&old);
        for route in gone.into_iter().map(any_route) {
            let (attachments, start) = self.attachments_from(route.key(), listener);
            if let Some(offset) = attachments.iter().skip(start).position(|(_, other)| *other == route) {
                attachments.remove(start + offset);
            }
        }
        for route in new.into_iter().map(any_route) {
            let (attachments, start) = self.attachments_from(route.key(), listener);
            attachments.insert(start, (Arc::clone(listener), route));
        }
    }

    /// Marks an object as stale. Returns its attachments, and the index at which those of a listener start.
    fn attachments_from(
        &mut self,
        key: RouteKey,
        listener: &ListenerName,
    ) -> (&mut Vec<(Arc<ListenerName>, AnyRoute)>, usize) {
        self.stale.insert(key.clone());
        let attachments = &mut self.by_key.entry(key).or_default().attachments;
        let start = attachments.partition_point(|(other, _)| other.id < listener.id);
        (attachments, start)
    }

    /// Updates the resources of the stale objects, and the clusters that they use.
    pub(super) fn update(&mut self, upstreams: &mut UpstreamIndex, snapshot: &mut Snapshot) {
        for key in mem::take(&mut self.stale) {
            let Some(object) = self.by_key.get_mut(&key) else { continue };
            let old = mem::replace(&mut object.variants, variants(&object.attachments));
            let new = &object.variants;
            upstreams.replace_uses(clusters(&old), clusters(new));
            for number in 0..old.len().max(new.len()) {
                let (name, versions) = (names::route(&key, number), [old.get(number), new.get(number)]);
                update_rules(&name, versions, snapshot);
                update_route(name, versions, snapshot);
            }
            if new.is_empty() {
                self.by_key.remove(&key);
            }
        }
    }
}

impl RouteVariant {
    fn body(&self) -> RouteBody {
        let listeners = self.listeners.clone();
        match &self.route {
            AnyRoute::Http(route) => RouteBody::from_route(route, false, listeners),
            AnyRoute::Grpc(route) => RouteBody::from_route(route, true, listeners),
            AnyRoute::L4(route) => RouteBody::from_l4_route(route, listeners),
        }
    }
}

/// One list of routes in each version of a listener. It is empty where the listener does not exist.
fn lists<T>(versions: [Option<&Listener>; 2], list: fn(&Listener) -> SharedList<T>) -> [SharedList<T>; 2] {
    versions.map(|listener| listener.map(list).unwrap_or_default())
}

/// The distinct routes among an object's attachments.
fn variants(attachments: &[(Arc<ListenerName>, AnyRoute)]) -> Vec<RouteVariant> {
    let mut variants: Vec<RouteVariant> = Vec::with_capacity(1);
    for (listener, route) in attachments {
        let name = Arc::clone(&listener.resource);
        match variants.iter_mut().find(|variant| variant.route == *route) {
            Some(variant) => variant.listeners.push(name),
            None => variants.push(RouteVariant { route: route.clone(), listeners: vec![name] }),
        }
    }
    variants
}

fn clusters(variants: &[RouteVariant]) -> impl Iterator<Item = &ClusterKey> {
    variants.iter().flat_map(|variant| variant.route.clusters())
}

/// Encodes the rules that differ between the old and the new version of a variant.
fn update_rules(route: &str, versions: [Option<&RouteVariant>; 2], snapshot: &mut Snapshot) {
    let [mut old, new] = versions.map(|variant| {
        let rules = variant.into_iter().flat_map(|variant| variant.route.rules());
        rules.map(|rule| (rule.id.index, rule)).collect::<BTreeMap<_, _>>()
    });
    for (index, rule) in new {
        if old.remove(&index) != Some(rule) {
            snapshot.insert(ResourceType::NativeRule, encode_rule(route, rule));
        }
    }
    old.into_keys().for_each(|index| snapshot.remove(ResourceType::NativeRule, &names::rule(route, index)));
}

fn update_route(name: Reference, versions: [Option<&RouteVariant>; 2], snapshot: &mut Snapshot) {
    match versions.map(|variant| variant.map(RouteVariant::body)) {
        [old, new] if old == new => {}
        [_, Some(body)] => snapshot.insert(ResourceType::NativeRoute, encode_route(name, body)),
        [_, None] => snapshot.remove(ResourceType::NativeRoute, &name),
    }
}

fn encode_route(name: Reference, body: RouteBody) -> Arc<Resource> {
    let (kind, origins) = (ResourceType::NativeRoute, vec![body.origin.clone()]);
    if matches!(&body.carries, RouteTraffic::Connections(backends) if older_proxies::has_variants(backends)) {
        return cbor::resource_with_filters(
            kind,
            name,
            Arc::new(body),
            origins,
            older_proxies::downgrade_route,
        );
    }
    cbor::resource(kind, name, &body, origins)
}

fn encode_rule(route: &str, rule: &Arc<Rule>) -> Arc<Resource> {
    let origins = vec![rule.id.route.clone()];
    let (kind, name) = (ResourceType::NativeRule, names::rule(route, rule.id.index));
    if !older_proxies::may_downgrade_rule(rule) {
        return cbor::resource(kind, name, rule, origins);
    }
    cbor::resource_with_filters(kind, name, Arc::clone(rule), origins, older_proxies::downgrade_rule)
}
