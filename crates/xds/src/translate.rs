//! Translates a model into Envoy resources, incrementally.

mod made;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use portcullis_ads::{Resource, ResourceType, Snapshot};
use portcullis_model::{BindAddress, Certificate, Endpoints, HostPattern, Model, Origin, Port, Transport};

use crate::backends::Backends;
use crate::routes::{self, KnownHosts, Scheme, Source, Upstreams, UsedCluster, UsedClusters};
use crate::settings::Settings;
use crate::{clusters, endpoints, listeners, names, secrets};
use made::{Made, MadeFrom};

/// Translates successive models. Unchanged resources are not encoded again, and keep their allocation.
#[derive(Debug)]
pub struct Translator {
    settings: Settings,
    snapshot: Snapshot,
    known: Known,
}

/// The previous resources and their inputs.
#[derive(Debug, Default)]
struct Known {
    listeners: BTreeMap<BindAddress, Made>,
    tables: BTreeMap<Arc<str>, Made>,
    secrets: BTreeMap<Origin, (Arc<Certificate>, Arc<Resource>)>,
    clusters: Vec<MadeCluster>,
}

#[derive(Debug)]
struct MadeCluster {
    used: UsedCluster,
    endpoints: Option<Arc<Endpoints>>,
    resource: Arc<Resource>,
    /// Its EDS resource, unless its endpoints are inline.
    assignment: Option<Arc<Resource>>,
}

impl Translator {
    /// A translator with an empty cache.
    #[must_use]
    pub fn new(settings: Settings) -> Translator {
        Translator { settings, snapshot: Snapshot::default(), known: Known::default() }
    }

    /// The resources of a model.
    pub fn update(&mut self, model: &Arc<Model>) -> &Snapshot {
        let before = std::mem::take(&mut self.known);
        let backends = Backends::of(model);
        let (listeners, tables) = self.served(&backends, before.listeners, before.tables);
        let made = || listeners.values().chain(tables.values());
        let used = routes::distinct(made().flat_map(|made| &made.used).cloned().collect());
        let shared: Vec<_> = made().flat_map(|made| made.shared.clone()).collect();
        let secrets = certificates(model, &used, before.secrets);
        let clusters = self.clusters(&backends, used, before.clusters);
        let assigned: Vec<_> = clusters.iter().filter_map(|cluster| cluster.assignment.clone()).collect();
        let validations = listeners.values().flat_map(|made| &made.validations);
        let resources = [
            (
                ResourceType::Secret,
                secrets.values().map(|(_, secret)| secret).chain(validations).cloned().collect(),
            ),
            (
                ResourceType::Cluster,
                self.no_endpoints()
                    .into_iter()
                    .chain(shared)
                    .chain(clusters.iter().map(|cluster| Arc::clone(&cluster.resource)))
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
        &self.snapshot
    }

    /// The listeners and route tables, reusing those whose input is unchanged.
    fn served(
        &self,
        backends: &Backends<'_>,
        mut listeners: BTreeMap<BindAddress, Made>,
        mut tables: BTreeMap<Arc<str>, Made>,
    ) -> (BTreeMap<BindAddress, Made>, BTreeMap<Arc<str>, Made>) {
        let (settings, at) = (&self.settings, &self.settings.locality);
        let (mut bound, mut routed) = (BTreeMap::new(), BTreeMap::new());
        for (address, port) in &backends.model.ports {
            let from =
                MadeFrom { listeners: port.listeners.iter().cloned().collect(), others: Arc::default() };
            let make = |_: &MadeFrom, upstreams: &Upstreams<'_>, _: &mut KnownHosts| {
                listeners::resource(address, port, settings, upstreams)
            };
            let made = Made::anew(listeners.remove(address), from, backends, at, make);
            bound.extend(made.map(|made| (*address, made)));
            if address.transport == Transport::Udp {
                continue; // HTTP/3 uses the tables of the TCP port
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
                let made = Made::anew(tables.remove(&name), from, backends, at, make);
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
        backends: &Backends<'_>,
        used: UsedClusters,
        known: Vec<MadeCluster>,
    ) -> Vec<MadeCluster> {
        let mut known: HashMap<Arc<str>, MadeCluster> =
            known.into_iter().map(|made| (Arc::clone(&made.resource.name), made)).collect();
        used.into_iter()
            .map(|(name, used)| self.cluster(&name, used, known.remove(&name).as_ref(), backends))
            .collect()
    }

    /// A cluster and its endpoints, each reused if its input is unchanged.
    fn cluster(
        &self,
        name: &Arc<str>,
        used: UsedCluster,
        known: Option<&MadeCluster>,
        backends: &Backends<'_>,
    ) -> MadeCluster {
        let endpoints =
            backends.endpoints(&used.cluster.key.endpoints, known.and_then(|known| known.endpoints.as_ref()));
        let unmoved = known.filter(|known| routes::same(&known.endpoints, &endpoints));
        let assign = || {
            let apart = endpoints.as_ref().filter(|endpoints| !endpoints::has_names(endpoints))?;
            Some(endpoints::resource(apart, &self.settings.locality))
        };
        let assignment = unmoved.map_or_else(assign, |known| known.assignment.clone());
        let stays_apart = known.filter(|known| known.assignment.is_some() && assignment.is_some());
        let resource = match unmoved.or(stays_apart).filter(|known| known.used.is(&used)) {
            Some(known) => Arc::clone(&known.resource),
            None => clusters::resource(name, &used, endpoints.as_deref(), &self.settings),
        };
        MadeCluster { used, endpoints, resource, assignment }
    }
}

fn table(
    name: &Arc<str>,
    from: &MadeFrom,
    scheme: Scheme,
    upstreams: &Upstreams<'_>,
    hosts: &mut KnownHosts,
) -> Arc<Resource> {
    let (listeners, others) = (from.listeners.clone(), Arc::clone(&from.others));
    let mut source = Source { listeners, others, scheme, clusters: Vec::new() };
    let table = source.table(name, upstreams, hosts);
    source.clusters = upstreams.clusters();
    Arc::new(table.with_table_recovery(Arc::new(source)))
}

/// The server and client certificates in use.
fn certificates(
    model: &Model,
    used: &UsedClusters,
    mut known: BTreeMap<Origin, (Arc<Certificate>, Arc<Resource>)>,
) -> BTreeMap<Origin, (Arc<Certificate>, Arc<Resource>)> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let served = listeners.filter_map(|listener| listener.protocol.tls()).flat_map(|tls| &tls.certificates);
    let shown = used.iter().filter_map(|(_, used)| used.client.as_ref());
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

/// The route tables of an address: the name and input of each, and whether it is for TLS.
fn tables_of(address: &BindAddress, port: &Port) -> Vec<(Arc<str>, MadeFrom, bool)> {
    let mut tables = Vec::new();
    let clear = listeners::in_clear(port);
    if !clear.is_empty() {
        let listeners = clear.into_iter().map(Arc::clone).collect();
        tables.push((names::clear_routes(address), MadeFrom { listeners, others: Arc::default() }, false));
    }
    let over_tls = listeners::over_tls(port);
    let hostnames: Arc<[HostPattern]> = over_tls.iter().map(|listener| listener.hostname.clone()).collect();
    let mut shared: BTreeMap<Arc<str>, Vec<_>> = BTreeMap::new();
    for listener in over_tls {
        shared.entry(names::tls_routes(address, listener)).or_default().push(Arc::clone(listener));
    }
    let table = |(name, listeners)| (name, MadeFrom { listeners, others: Arc::clone(&hostnames) }, true);
    tables.extend(shared.into_iter().map(table));
    tables
}
