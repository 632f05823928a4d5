//! From a model to resources, keeping what did not change.

mod made;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_model::{
    BindAddress, Certificate, Endpoints, EndpointsKey, HostPattern, Model, Origin, Port, Transport,
};

use crate::resource::{Resource, ResourceType, Snapshot};
use crate::routes::{self, KnownHosts, Scheme, Source, Upstreams, UsedCluster, UsedClusters};
use crate::settings::Settings;
use crate::{clusters, endpoints, listeners, names, secrets};
use made::{Made, MadeFrom};

/// Translates one model after the other. What a change did not touch is the same allocation in the next snapshot, and is not
/// encoded again.
#[derive(Debug)]
pub struct Translator {
    settings: Settings,
    model: Arc<Model>,
    snapshot: Snapshot,
    known: Known,
}

/// What was made last, and from what.
#[derive(Debug, Default)]
struct Known {
    listeners: BTreeMap<BindAddress, Made>,
    tables: BTreeMap<Arc<str>, Made>,
    secrets: BTreeMap<Origin, (Arc<Certificate>, Arc<Resource>)>,
    clusters: BTreeMap<Arc<str>, MadeCluster>,
}

#[derive(Debug)]
struct MadeCluster {
    used: UsedCluster,
    /// Its endpoints, where they are part of it.
    named: Option<Arc<Endpoints>>,
    resource: Arc<Resource>,
}

impl Translator {
    /// Begins with nothing.
    #[must_use]
    pub fn new(settings: Settings) -> Translator {
        let (model, snapshot) = (Arc::new(Model::default()), Snapshot::default());
        Translator { settings, model, snapshot, known: Known::default() }
    }

    /// The resources of a model.
    pub fn update(&mut self, model: &Arc<Model>) -> &Snapshot {
        let before = std::mem::take(&mut self.known);
        let (listeners, tables) = self.served(model, before.listeners, before.tables);
        let made = || listeners.values().chain(tables.values());
        let used: UsedClusters = made().flat_map(|made| made.used.clone()).collect();
        let shared: Vec<_> = made().flat_map(|made| made.shared.clone()).collect();
        let secrets = certificates(model, &used, before.secrets);
        let clusters = self.clusters(model, used, before.clusters);
        let assigned = self.assigned(model, &clusters);
        let resources = [
            (ResourceType::Secret, secrets.values().map(|(_, secret)| Arc::clone(secret)).collect()),
            (
                ResourceType::Cluster,
                self.no_endpoints()
                    .into_iter()
                    .chain(shared)
                    .chain(clusters.values().map(|cluster| Arc::clone(&cluster.resource)))
                    .collect(),
            ),
            (ResourceType::Endpoints, assigned),
            (ResourceType::Listener, listeners.values().map(|made| Arc::clone(&made.resource)).collect()),
            (ResourceType::Routes, tables.values().map(|made| Arc::clone(&made.resource)).collect()),
        ];
        for (kind, resources) in resources {
            self.snapshot.renew(kind, resources);
        }
        self.known = Known { listeners, tables, secrets, clusters };
        self.model = Arc::clone(model);
        &self.snapshot
    }

    /// The listeners and route tables, which are as before where they are made from the same.
    fn served(
        &self,
        model: &Model,
        mut listeners: BTreeMap<BindAddress, Made>,
        mut tables: BTreeMap<Arc<str>, Made>,
    ) -> (BTreeMap<BindAddress, Made>, BTreeMap<Arc<str>, Made>) {
        let (settings, at) = (&self.settings, &self.settings.locality);
        let (mut bound, mut routed) = (BTreeMap::new(), BTreeMap::new());
        for (address, port) in &model.ports {
            let from = MadeFrom { listeners: port.listeners.clone(), others: Vec::new() };
            let make = |_: &MadeFrom, upstreams: &Upstreams<'_>, _: &mut KnownHosts| {
                listeners::resource(address, port, settings, upstreams)
            };
            let made = Made::anew(listeners.remove(address), from, model, at, make);
            bound.extend(made.map(|made| (*address, made)));
            if address.transport == Transport::Udp {
                continue; // requests come over TCP
            }
            for (name, from, tls) in tables_of(address, port) {
                let make = |from: &MadeFrom, upstreams: &Upstreams<'_>, hosts: &mut KnownHosts| {
                    Some(table(
                        &name,
                        from,
                        Scheme { tls, port_offset: settings.port_offset },
                        upstreams,
                        hosts,
                    ))
                };
                let made = Made::anew(tables.remove(&name), from, model, at, make);
                routed.extend(made.map(|made| (name, made)));
            }
        }
        (bound, routed)
    }

    fn no_endpoints(&self) -> Option<Arc<Resource>> {
        let known = self.snapshot.get(ResourceType::Cluster, names::NO_ENDPOINTS);
        Some(known.map_or_else(clusters::no_endpoints, Arc::clone))
    }

    fn clusters(
        &self,
        model: &Model,
        used: UsedClusters,
        mut known: BTreeMap<Arc<str>, MadeCluster>,
    ) -> BTreeMap<Arc<str>, MadeCluster> {
        let made = |(name, used): (Arc<str>, UsedCluster)| {
            let endpoints = model.endpoints.get(&used.cluster.key.endpoints);
            let named = endpoints.filter(|endpoints| endpoints::has_names(endpoints)).cloned();
            let same = |known: &MadeCluster| known.used.is(&used) && routes::same(&known.named, &named);
            let made = known.remove(&name).filter(same).unwrap_or_else(|| {
                let endpoints = endpoints.map(|endpoints| &**endpoints);
                let resource = clusters::resource(&name, &used, endpoints, &self.settings);
                MadeCluster { used, named, resource }
            });
            (name, made)
        };
        used.into_iter().map(made).collect()
    }

    /// Where the backends are that say so apart.
    fn assigned(&self, model: &Model, clusters: &BTreeMap<Arc<str>, MadeCluster>) -> Vec<Arc<Resource>> {
        let apart = clusters.values().filter(|cluster| cluster.named.is_none());
        let assigned = apart.filter_map(|cluster| {
            let key = &cluster.used.cluster.key.endpoints;
            Some(self.assignment(key, model.endpoints.get(key)?))
        });
        assigned.collect()
    }

    /// The endpoints of a backend; as before, if they are the same allocation as before.
    fn assignment(&self, key: &EndpointsKey, known: &Arc<Endpoints>) -> Arc<Resource> {
        let same = self.model.endpoints.get(key).is_some_and(|before| Arc::ptr_eq(before, known));
        let before = self.snapshot.get(ResourceType::Endpoints, &names::endpoints(key));
        match before.filter(|_| same) {
            Some(before) => Arc::clone(before),
            None => endpoints::resource(known, &self.settings.locality),
        }
    }
}

fn table(
    name: &Arc<str>,
    from: &MadeFrom,
    scheme: Scheme,
    upstreams: &Upstreams<'_>,
    hosts: &mut KnownHosts,
) -> Arc<Resource> {
    let (listeners, others) = (from.listeners.clone(), from.others.clone());
    let mut source = Source { listeners, others, scheme, clusters: Vec::new() };
    let table = source.table(name, upstreams, hosts);
    source.clusters = upstreams.clusters();
    Arc::new(Resource { source: Some(Arc::new(source)), ..table })
}

/// The certificates that are shown to anybody.
fn certificates(
    model: &Model,
    used: &UsedClusters,
    mut known: BTreeMap<Origin, (Arc<Certificate>, Arc<Resource>)>,
) -> BTreeMap<Origin, (Arc<Certificate>, Arc<Resource>)> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let served = listeners.filter_map(|listener| listener.protocol.tls()).flat_map(|tls| &tls.certificates);
    let shown = used.values().filter_map(|used| used.client.as_ref());
    let all: BTreeMap<&Origin, &Arc<Certificate>> =
        served.chain(shown).map(|certificate| (certificate.origin(), certificate)).collect();
    let made = |(origin, certificate): (&Origin, &Arc<Certificate>)| {
        let same = |(known, _): &(Arc<Certificate>, _)| Arc::ptr_eq(known, certificate);
        let made = known.remove(origin).filter(same);
        let made = made.unwrap_or_else(|| (Arc::clone(certificate), secrets::resource(certificate)));
        (origin.clone(), made)
    };
    all.into_iter().map(made).collect()
}

/// The tables of an address: what they are called, what they follow from, and whether over TLS.
fn tables_of(address: &BindAddress, port: &Port) -> Vec<(Arc<str>, MadeFrom, bool)> {
    let mut tables = Vec::new();
    let clear = listeners::in_clear(port);
    if !clear.is_empty() {
        let listeners = clear.into_iter().map(Arc::clone).collect();
        tables.push((names::clear_routes(address), MadeFrom { listeners, others: Vec::new() }, false));
    }
    let over_tls = listeners::over_tls(port);
    let hostnames: Vec<HostPattern> = over_tls.iter().map(|listener| listener.hostname.clone()).collect();
    for listener in over_tls {
        let made_from = MadeFrom { listeners: vec![Arc::clone(listener)], others: hostnames.clone() };
        tables.push((names::tls_routes(address, listener), made_from, true));
    }
    tables
}
