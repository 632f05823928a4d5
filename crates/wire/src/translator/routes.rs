//! On the controller: encodes routes, and each of their rules.
//!
//! One route object, such as an HTTPRoute, may resolve differently on different listeners, because policies and blocked
//! backends depend on the listener. Each distinct result is a *variant* of the route. Most objects have one variant,
//! which all their listeners share. Each variant is a resource, and so is each of its rules.
//!
//! A listener *restricts peers* if it trusts the PROXY header, which states the client's address, only from some peers.
//! Older proxies trust that header from anyone, so a client could claim an allowed address. If a rule or route on such
//! a listener has access control, older proxies are therefore sent a *downgraded* version, which refuses all traffic.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::mem;
use std::sync::Arc;

use portcullis_ads::{Resource, ResourceType, Snapshot};
use portcullis_model::{ClusterKey, Difference, Listener, ListenerId, Rule, SharedList};

use super::listeners::ListenerName;
use super::upstreams::UpstreamIndex;
use crate::body::{Reference, RouteBody, RouteTraffic};
use crate::older_proxies::proxy_protocol;
use crate::references::{AnyRoute, RouteKey};
use crate::{cbor, names, older_proxies};

/// The routes of the last model.
#[derive(Default)]
pub(super) struct RouteIndex {
    by_key: HashMap<RouteKey, RouteObject>,
    /// The route objects that the next `update` must encode again, because their listeners or contents have changed.
    stale: BTreeSet<RouteKey>,
    /// The listeners that trust the PROXY header only from some peers.
    restricting_peers: HashSet<ListenerId>,
}

/// One route object, such as an HTTPRoute, with all its variants.
#[derive(Default)]
struct RouteObject {
    /// The listeners that the object is attached to, sorted by ID, each with the route as that listener has it.
    attachments: Vec<(Arc<ListenerName>, AnyRoute)>,
    /// The variants that are encoded, in the order of each variant's first listener.
    variants: Vec<RouteVariant>,
}

/// A route and the listeners that have it.
struct RouteVariant {
    route: AnyRoute,
    listeners: Vec<Reference>,
    /// Whether one of the listeners trusts the PROXY header only from some peers.
    restricts_peers: bool,
}

/// What a rule's resource is made from.
#[derive(Clone, Copy, PartialEq)]
struct RuleSource<'r> {
    rule: &'r Arc<Rule>,
    /// Whether the rule has access control, and is on a listener that restricts peers. Older proxies are then sent
    /// the downgraded version.
    needs_restricted_peers: bool,
}

impl<'r> RuleSource<'r> {
    fn new(rule: &'r Arc<Rule>, restricts_peers: bool) -> RuleSource<'r> {
        RuleSource { rule, needs_restricted_peers: restricts_peers && rule.has_access_control() }
    }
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
        let http_routes = route_lists(versions, |listener| listener.routes.clone());
        let grpc_routes = route_lists(versions, |listener| listener.grpc_routes.clone());
        let l4_routes =
            route_lists(versions, |listener| listener.protocol.l4_routes().iter().cloned().collect());

        self.replace_routes(name, http_routes, AnyRoute::Http);
        self.replace_routes(name, grpc_routes, AnyRoute::Grpc);
        self.replace_routes(name, l4_routes, AnyRoute::L4);
        self.track_peer_restriction(&name.id, new);
    }

    /// Marks a listener's routes as stale if it starts or stops restricting its peers.
    fn track_peer_restriction(&mut self, id: &ListenerId, listener: Option<&Listener>) {
        let restricts_peers =
            listener.is_some_and(|listener| proxy_protocol::restricts_peers(&listener.client));
        let has_changed = if restricts_peers {
            self.restricting_peers.insert(id.clone())
        } else {
            self.restricting_peers.remove(id)
        };
        if !has_changed {
            return;
        }

        for (key, object) in &self.by_key {
            if object.attachments.iter().any(|(name, _)| name.id == *id) {
                self.stale.insert(key.clone());
            }
        }
    }

    /// Records the change of a listener's routes of one kind from `old` to `new`. `any_route` wraps a route of that kind.
    fn replace_routes<T>(
        &mut self,
        listener: &Arc<ListenerName>,
        [old, new]: [SharedList<T>; 2],
        any_route: fn(Arc<T>) -> AnyRoute,
    ) {
        let Difference { gone, new: added } = new.since(&old);
        for route in gone.into_iter().map(any_route) {
            let (attachments, start) = self.attachments_to_edit(route.key(), listener);
            if let Some(offset) = attachments.iter().skip(start).position(|(_, other)| *other == route) {
                attachments.remove(start + offset);
            }
        }

        for route in added.into_iter().map(any_route) {
            let (attachments, start) = self.attachments_to_edit(route.key(), listener);
            attachments.insert(start, (Arc::clone(listener), route));
        }
    }

    /// Marks the route object with this key as stale, because the caller changes it. Returns its attachments, and the
    /// index at which those of `listener` start or belong.
    fn attachments_to_edit(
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
            let new_variants = group_into_variants(&object.attachments, &self.restricting_peers);
            let old = mem::replace(&mut object.variants, new_variants);
            let new = &object.variants;
            upstreams.replace_uses(clusters(&old), clusters(new));

            // A variant is named by its position, so the old and the new one at each position are one resource.
            for number in 0..old.len().max(new.len()) {
                let name = names::route(&key, number);
                let versions = [old.get(number), new.get(number)];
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
            AnyRoute::Http(route) | AnyRoute::Grpc(route) => {
                let is_grpc = matches!(self.route, AnyRoute::Grpc(_));
                RouteBody::from_route(route, is_grpc, listeners)
            }
            AnyRoute::L4(route) => RouteBody::from_l4_route(route, listeners),
        }
    }
}

/// Takes one list of routes from the old and from the new version of a listener. A list is empty where the listener
/// does not exist.
fn route_lists<T>(
    versions: [Option<&Listener>; 2],
    list: fn(&Listener) -> SharedList<T>,
) -> [SharedList<T>; 2] {
    versions.map(|listener| listener.map_or_default(list))
}

/// Groups an object's attachments into variants: one for each distinct route, with the listeners that have it.
fn group_into_variants(
    attachments: &[(Arc<ListenerName>, AnyRoute)],
    restricting_peers: &HashSet<ListenerId>,
) -> Vec<RouteVariant> {
    let mut variants: Vec<RouteVariant> = Vec::with_capacity(1);
    for (listener, route) in attachments {
        let name = Arc::clone(&listener.resource);
        let restricts_peers = restricting_peers.contains(&listener.id);
        match variants.iter_mut().find(|variant| variant.route == *route) {
            Some(variant) => {
                variant.listeners.push(name);
                variant.restricts_peers |= restricts_peers;
            }
            None => {
                variants.push(RouteVariant { route: route.clone(), listeners: vec![name], restricts_peers });
            }
        }
    }
    variants
}

fn clusters(variants: &[RouteVariant]) -> impl Iterator<Item = &ClusterKey> {
    variants.iter().flat_map(|variant| variant.route.clusters())
}

/// Encodes the rules that differ between the old and the new version of a variant, and removes those that are gone.
/// `route` is the name of the variant's resource.
fn update_rules(route: &str, versions: [Option<&RouteVariant>; 2], snapshot: &mut Snapshot) {
    let [mut old, new] = versions.map(rule_sources);
    for (index, source) in new {
        if old.remove(&index) != Some(source) {
            snapshot.insert(ResourceType::NativeRule, encode_rule(route, source));
        }
    }

    for index in old.into_keys() {
        snapshot.remove(ResourceType::NativeRule, &names::rule(route, index));
    }
}

/// The rules of a variant by their index; none if the variant does not exist.
fn rule_sources(variant: Option<&RouteVariant>) -> BTreeMap<usize, RuleSource<'_>> {
    let Some(variant) = variant else { return BTreeMap::new() };
    let rules = variant.route.rules().iter();
    rules.map(|rule| (rule.id.index, RuleSource::new(rule, variant.restricts_peers))).collect()
}

/// Encodes or removes the resource of a variant, unless its old and its new version would encode the same.
fn update_route(name: Reference, versions: [Option<&RouteVariant>; 2], snapshot: &mut Snapshot) {
    let [old, new] = versions.map(|variant| variant.map(|variant| (variant.body(), variant.restricts_peers)));
    if old == new {
        return;
    }

    match new {
        Some((body, restricts_peers)) => {
            snapshot.insert(ResourceType::NativeRoute, encode_route(name, body, restricts_peers));
        }
        None => snapshot.remove(ResourceType::NativeRoute, &name),
    }
}

/// Encodes a route, with a downgrade for older proxies if it uses something that they may lack.
fn encode_route(name: Reference, body: RouteBody, restricts_peers: bool) -> Arc<Resource> {
    let kind = ResourceType::NativeRoute;
    let origins = vec![body.origin.clone()];
    if restricts_peers && body.authorized.is_some() {
        return cbor::downgradable_resource(
            kind,
            name,
            Arc::new(body),
            origins,
            proxy_protocol::downgrade_route,
        );
    }

    // These are variants of clusters, not of routes: clusters with a traffic policy, which older proxies cannot decode.
    if matches!(&body.carries, RouteTraffic::Connections(backends) if older_proxies::has_variants(backends)) {
        return cbor::downgradable_resource(
            kind,
            name,
            Arc::new(body),
            origins,
            older_proxies::downgrade_route,
        );
    }

    cbor::resource(kind, name, &body, origins)
}

/// Encodes a rule of the route resource called `route`, with a downgrade for older proxies if it may need one.
fn encode_rule(route: &str, source: RuleSource<'_>) -> Arc<Resource> {
    let RuleSource { rule, needs_restricted_peers } = source;
    let origins = vec![rule.id.route.clone()];
    let kind = ResourceType::NativeRule;
    let name = names::rule(route, rule.id.index);
    if needs_restricted_peers {
        return cbor::downgradable_resource(
            kind,
            name,
            Arc::clone(rule),
            origins,
            proxy_protocol::downgrade_rule,
        );
    }

    if !older_proxies::may_downgrade_rule(rule) {
        return cbor::resource(kind, name, rule, origins);
    }
    cbor::downgradable_resource(kind, name, Arc::clone(rule), origins, older_proxies::downgrade_rule)
}
