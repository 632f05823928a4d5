//! Translates a model into Envoy resources, incrementally.

mod cached;
mod locality;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use portcullis_ads::{Event, NackReason, Resource, ResourceType, Snapshot};
use portcullis_model::{BindAddress, Certificate, Endpoints, HostPattern, Model, Origin, Port, Transport};

use crate::backends::Backends;
use crate::clusters::process_limits::{ClusterLimits, DescriptorShares, ProcessLimits};
use crate::endpoints::EndpointLayout;
use crate::patches::{PatchFailure, Patcher};
use crate::routes::{
    self, Scheme, TableSource, UpstreamRecorder, UsedCluster, UsedClusters, VirtualHostCache,
};
use crate::settings::Settings;
use crate::{clusters, endpoints, listeners, names, secrets};
use cached::{CachedResource, ResourceInput};

/// Translates successive models. Unchanged resources are not encoded again, and keep their allocation.
#[derive(Debug)]
pub struct Translator {
    settings: Settings,
    process: ProcessLimits,
    /// Without patches.
    snapshot: Snapshot,
    previous: Cache,
    patcher: Patcher,
}

/// The previous resources and their inputs.
#[derive(Debug, Default)]
struct Cache {
    listeners: BTreeMap<BindAddress, CachedResource>,
    tables: BTreeMap<Arc<str>, CachedResource>,
    secrets: BTreeMap<Origin, (Arc<Certificate>, Arc<Resource>)>,
    clusters: Vec<CachedCluster>,
}

#[derive(Debug)]
struct CachedCluster {
    used: UsedCluster,
    limits: ClusterLimits,
    endpoints: Option<Arc<Endpoints>>,
    resource: Arc<Resource>,
    /// Its EDS resource, unless its endpoints are inline.
    assignment: Option<Arc<Resource>>,
}

impl Translator {
    /// A translator with an empty cache.
    #[must_use]
    pub fn new(settings: Settings) -> Translator {
        Translator {
            settings,
            process: ProcessLimits::default(),
            snapshot: Snapshot::default(),
            previous: Cache::default(),
            patcher: Patcher::default(),
        }
    }

    /// For a process with these limits.
    #[must_use]
    pub fn within(self, process: ProcessLimits) -> Translator {
        Translator { process, ..self }
    }

    /// The resources of a model.
    pub fn update(&mut self, model: &Arc<Model>) -> &Snapshot {
        let old_cache = std::mem::take(&mut self.previous);
        let backends = Backends::new(model);
        let (listeners, tables) = self.listeners_and_tables(&backends, old_cache.listeners, old_cache.tables);
        let cached = || listeners.values().chain(tables.values());
        let used = routes::sort_and_dedup(cached().flat_map(|cached| &cached.used).cloned().collect());
        let udp_clusters: Vec<_> = cached().flat_map(|cached| cached.udp_clusters.clone()).collect();
        let secrets = certificates(model, &used, old_cache.secrets);
        let clusters = self.clusters(&backends, used, old_cache.clusters);
        let assignments: Vec<_> = clusters.iter().filter_map(|cluster| cluster.assignment.clone()).collect();
        let validations = listeners.values().flat_map(|cached| &cached.validations);
        let credentials: BTreeMap<_, _> = tables.values().flat_map(|cached| &cached.credentials).collect();
        let resources = [
            (
                ResourceType::Secret,
                secrets
                    .values()
                    .map(|(_, secret)| secret)
                    .chain(validations)
                    .chain(credentials.into_values())
                    .cloned()
                    .collect(),
            ),
            (
                ResourceType::Cluster,
                self.no_endpoints()
                    .into_iter()
                    .chain(udp_clusters)
                    .chain(clusters.iter().map(|cluster| Arc::clone(&cluster.resource)))
                    .collect(),
            ),
            (ResourceType::Endpoints, assignments),
            (ResourceType::Listener, listeners.values().map(|cached| Arc::clone(&cached.resource)).collect()),
            (ResourceType::Routes, tables.values().map(|cached| Arc::clone(&cached.resource)).collect()),
        ];
        for (kind, resources) in resources {
            self.snapshot.renew(kind, resources);
        }
        self.snapshot.put_modules(tables.values().flat_map(|cached| cached.modules.clone()).collect());
        self.previous = Cache { listeners, tables, secrets, clusters };
        self.patcher.update(model, &self.snapshot)
    }

    /// The EnvoyPatchPolicies that the last update left out.
    #[must_use]
    pub fn patch_failures(&self) -> &[PatchFailure] {
        self.patcher.failures()
    }

    /// Handles an event of the xDS server. Returns whether Envoy has rejected a patched resource, which the next update
    /// replaces by one without that policy's patches.
    pub fn withdraws_patch(&mut self, event: &Event) -> bool {
        let Event::Refused { kind, resource, reason: NackReason::Invalid, message, .. } = event else {
            return false;
        };
        self.patcher.reject(*kind, resource, message)
    }

    /// The listeners and route tables, reusing those whose input is unchanged.
    fn listeners_and_tables(
        &self,
        backends: &Backends<'_>,
        mut listeners: BTreeMap<BindAddress, CachedResource>,
        mut tables: BTreeMap<Arc<str>, CachedResource>,
    ) -> (BTreeMap<BindAddress, CachedResource>, BTreeMap<Arc<str>, CachedResource>) {
        let (settings, locality) = (&self.settings, &self.settings.locality);
        let (mut new_listeners, mut new_tables) = (BTreeMap::new(), BTreeMap::new());
        for (address, port) in &backends.model.ports {
            let input = ResourceInput {
                listeners: port.listeners.iter().cloned().collect(),
                port_hostnames: Arc::default(),
            };
            let build = |_: &ResourceInput, upstreams: &UpstreamRecorder<'_>, _: &mut VirtualHostCache| {
                listeners::resource(address, port, settings, upstreams)
            };
            let cached = CachedResource::update(listeners.remove(address), input, backends, locality, build);
            new_listeners.extend(cached.map(|cached| (*address, cached)));
            if address.transport == Transport::Udp {
                continue; // HTTP/3 uses the tables of the TCP port
            }
            for (name, input, tls) in tables_of(address, port) {
                let build = |input: &ResourceInput,
                             upstreams: &UpstreamRecorder<'_>,
                             hosts: &mut VirtualHostCache| {
                    Some(table(&name, input, tls, settings, upstreams, hosts))
                };
                let cached = CachedResource::update(tables.remove(&name), input, backends, locality, build);
                new_tables.extend(cached.map(|cached| (name, cached)));
            }
        }
        (new_listeners, new_tables)
    }

    fn no_endpoints(&self) -> Option<Arc<Resource>> {
        let previous = self.snapshot.get(ResourceType::Cluster, names::NO_ENDPOINTS);
        Some(previous.map_or_else(clusters::no_endpoints, Arc::clone))
    }

    fn clusters(
        &self,
        backends: &Backends<'_>,
        used: UsedClusters,
        previous: Vec<CachedCluster>,
    ) -> Vec<CachedCluster> {
        let mut previous: HashMap<Arc<str>, CachedCluster> =
            previous.into_iter().map(|cached| (Arc::clone(&cached.resource.name), cached)).collect();
        let shares = DescriptorShares::new(&self.process, &used);
        used.into_iter()
            .map(|(name, used)| self.cluster(&name, used, previous.remove(&name).as_ref(), backends, &shares))
            .collect()
    }

    /// A cluster and its endpoints, each reused if its input is unchanged.
    fn cluster(
        &self,
        name: &Arc<str>,
        used: UsedCluster,
        previous: Option<&CachedCluster>,
        backends: &Backends<'_>,
        shares: &DescriptorShares<'_>,
    ) -> CachedCluster {
        let endpoints = backends.endpoints(
            &used.cluster.key.endpoints,
            previous.and_then(|previous| previous.endpoints.as_ref()),
        );
        let with_same_endpoints =
            previous.filter(|previous| routes::is_same_arc(&previous.endpoints, &endpoints));
        let assign = || {
            let eds_endpoints =
                endpoints.as_ref().filter(|endpoints| !endpoints::has_dns_names(endpoints))?;
            Some(endpoints::resource(&used.cluster, eds_endpoints, &self.settings.locality))
        };
        let has_same_layout = |previous: &&CachedCluster| {
            EndpointLayout::from_policy(&previous.used.cluster.policy)
                == EndpointLayout::from_policy(&used.cluster.policy)
        };
        let assignment = with_same_endpoints
            .filter(has_same_layout)
            .map_or_else(assign, |previous| previous.assignment.clone());
        // A cluster that uses EDS does not contain its endpoints, so it can be reused when only they change.
        let still_uses_eds =
            previous.filter(|previous| previous.assignment.is_some() && assignment.is_some());
        let limits = shares.limits_for(&used, endpoints.as_deref().filter(|_| assignment.is_none()));
        let is_current =
            |previous: &&CachedCluster| previous.used.is_same(&used) && previous.limits == limits;
        let resource = match with_same_endpoints.or(still_uses_eds).filter(is_current) {
            Some(previous) => Arc::clone(&previous.resource),
            None => clusters::resource(name, &used, endpoints.as_deref(), &self.settings, limits),
        };
        CachedCluster { used, limits, endpoints, resource, assignment }
    }
}

impl UsedCluster {
    /// Whether it is the same cluster with the same client certificate, TLS defaults and statistics.
    fn is_same(&self, other: &UsedCluster) -> bool {
        Arc::ptr_eq(&self.cluster, &other.cluster)
            && routes::is_same_arc(&self.client_certificate, &other.client_certificate)
            && self.tls_defaults == other.tls_defaults
            && self.statistics == other.statistics
    }
}

fn table(
    name: &Arc<str>,
    input: &ResourceInput,
    tls: bool,
    settings: &Settings,
    upstreams: &UpstreamRecorder<'_>,
    hosts: &mut VirtualHostCache,
) -> Arc<Resource> {
    let (listeners, port_hostnames) = (input.listeners.clone(), Arc::clone(&input.port_hostnames));
    let (scheme, upstream_scope) =
        (Scheme { tls, port_offset: settings.port_offset }, settings.upstreams.clone());
    let mut source = TableSource { listeners, port_hostnames, scheme, upstream_scope, clusters: Vec::new() };
    let table = source.table(name, upstreams, hosts);
    source.clusters = upstreams.clusters();
    Arc::new(table.with_table_recovery(Arc::new(source)))
}

/// The server and client certificates in use.
fn certificates(
    model: &Model,
    used: &UsedClusters,
    mut previous: BTreeMap<Origin, (Arc<Certificate>, Arc<Resource>)>,
) -> BTreeMap<Origin, (Arc<Certificate>, Arc<Resource>)> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let server_certificates = listeners.flat_map(|listener| {
        let served = listener.protocol.tls().into_iter().flat_map(|tls| tls.all_certificates());
        served.chain(&listener.acme_challenge)
    });
    let client_certificates = used.iter().filter_map(|(_, used)| used.client_certificate.as_ref());
    let all: BTreeMap<&Origin, &Arc<Certificate>> = server_certificates
        .chain(client_certificates)
        .map(|certificate| (certificate.origin(), certificate))
        .collect();
    let cached = |(origin, certificate): (&Origin, &Arc<Certificate>)| {
        let is_same_arc = |(previous, _): &(Arc<Certificate>, _)| Arc::ptr_eq(previous, certificate);
        let cached = previous.remove(origin).filter(is_same_arc);
        let cached = cached.unwrap_or_else(|| (Arc::clone(certificate), secrets::resource(certificate)));
        (origin.clone(), cached)
    };
    all.into_iter().map(cached).collect()
}

/// The route tables of an address: the name and input of each, and whether it is for TLS.
fn tables_of(address: &BindAddress, port: &Port) -> Vec<(Arc<str>, ResourceInput, bool)> {
    let mut tables = Vec::new();
    let plaintext = listeners::plaintext(port);
    if !plaintext.is_empty() {
        let listeners = plaintext.into_iter().map(Arc::clone).collect();
        tables.push((
            names::plaintext_routes(address),
            ResourceInput { listeners, port_hostnames: Arc::default() },
            false,
        ));
    }
    let over_tls = listeners::over_tls(port);
    let hostnames: Arc<[HostPattern]> = over_tls.iter().map(|listener| listener.hostname.clone()).collect();
    let mut by_table: BTreeMap<Arc<str>, Vec<_>> = BTreeMap::new();
    for listener in over_tls {
        by_table.entry(names::tls_routes(address, listener)).or_default().push(Arc::clone(listener));
    }
    let table =
        |(name, listeners)| (name, ResourceInput { listeners, port_hostnames: Arc::clone(&hostnames) }, true);
    tables.extend(by_table.into_iter().map(table));
    tables
}
