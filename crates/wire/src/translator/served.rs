//! Ports, listeners, routes and their rules.

mod route;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use portcullis_ads::{Resource, ResourceType};
use portcullis_model::{BindAddress, ClusterKey, Listener, ListenerId, Model, Origin, Port};

use super::made::Made;
use crate::body::{ListenerBody, PortBody, Reference};
use crate::{cbor, names, unsupported};
use route::{Carried, MadeRoute};

/// The cached ports, listeners and routes.
#[derive(Default)]
pub(super) struct Served {
    ports: BTreeMap<BindAddress, Made<Port, PortBody>>,
    listeners: BTreeMap<ListenerId, Made<Listener, ListenerBody>>,
    routes: BTreeMap<Reference, MadeRoute>,
    /// The clusters that they use.
    clusters: BTreeSet<ClusterKey>,
}

impl Served {
    /// Updates the cache for a model, reusing what is unchanged.
    pub(super) fn renewed(mut self, model: &Model) -> Served {
        let mut listeners = BTreeMap::new();
        for listener in model.ports.values().flat_map(|port| &port.listeners) {
            if !listeners.contains_key(&listener.id) {
                let known = self.listeners.remove(&listener.id);
                let encode = |body: &ListenerBody| encoded(listener, body);
                let made = Made::anew(known, listener, || ListenerBody::of(listener), encode);
                listeners.insert(listener.id.clone(), made);
            }
        }
        let ports = model.ports.iter().map(|(address, port)| {
            let made =
                Made::anew(self.ports.remove(address), port, || port_body(port), |b| bound(address, port, b));
            (*address, made)
        });
        let ports = ports.collect();
        let routes = routes(&listeners, self.routes);
        let asked = listeners.values().map(|made| &made.source).flat_map(|listener| {
            listener.filters.clusters().chain(listener.tuning.collectors(&listener.access_logs))
        });
        let clusters = routes.values().flat_map(MadeRoute::clusters).chain(asked).cloned().collect();
        Served { ports, listeners, routes, clusters }
    }

    pub(super) fn resources(&self) -> [(ResourceType, Vec<Arc<Resource>>); 4] {
        [
            (ResourceType::NativeRule, self.routes.values().flat_map(MadeRoute::rules).collect()),
            (ResourceType::NativeRoute, self.routes.values().map(MadeRoute::resource).collect()),
            (ResourceType::NativeListener, self.listeners.values().map(Made::resource).collect()),
            (ResourceType::NativePort, self.ports.values().map(Made::resource).collect()),
        ]
    }

    pub(super) fn listeners(&self) -> impl Iterator<Item = &Listener> {
        self.listeners.values().map(|made| &*made.source)
    }

    pub(super) fn clusters(&self) -> &BTreeSet<ClusterKey> {
        &self.clusters
    }
}

fn port_body(port: &Port) -> PortBody {
    PortBody { listeners: port.listeners.iter().map(|listener| names::full(&listener.id).into()).collect() }
}

fn bound(address: &BindAddress, port: &Port, body: &PortBody) -> Arc<Resource> {
    let owners: BTreeSet<Origin> = port.listeners.iter().map(|listener| listener.id.owner.clone()).collect();
    cbor::resource(ResourceType::NativePort, names::listener(address), body, owners.into_iter().collect())
}

fn encoded(listener: &Listener, body: &ListenerBody) -> Arc<Resource> {
    let origins = vec![listener.id.owner.clone()];
    let (kind, name) = (ResourceType::NativeListener, names::full(&listener.id).into());
    if body.filters.is_empty() {
        return cbor::resource(kind, name, body, origins);
    }
    cbor::resource_with_filters(kind, name, Arc::new(body.clone()), origins, unsupported::downgrade_listener)
}

/// The routes of these listeners. One object may have several variants, because a backend that one Gateway must not
/// reach fails only on its listeners. Most have one, which all listeners share.
fn routes(
    listeners: &BTreeMap<ListenerId, Made<Listener, ListenerBody>>,
    mut known: BTreeMap<Reference, MadeRoute>,
) -> BTreeMap<Reference, MadeRoute> {
    let mut forms: HashMap<Origin, Vec<(Carried, Vec<Reference>)>> = HashMap::new();
    for listener in listeners.values() {
        for carried in Carried::by(&listener.source) {
            let forms = forms.entry(carried.origin().clone()).or_default();
            let name = Arc::clone(listener.name());
            match forms.iter_mut().find(|(form, _)| *form == carried) {
                Some((_, listeners)) => listeners.push(name),
                None => forms.push((carried, vec![name])),
            }
        }
    }
    let mut made = BTreeMap::new();
    for (origin, forms) in forms {
        for (number, (carried, listeners)) in forms.into_iter().enumerate() {
            let name = names::route(&origin, number);
            made.insert(Arc::clone(&name), MadeRoute::anew(known.remove(&name), &name, carried, listeners));
        }
    }
    made
}
