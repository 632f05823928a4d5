//! Translates a model (Portcullis's proxy-independent configuration) into Envoy resources.
//!
//! Most changes affect few resources. So the translator keeps each resource together with its inputs, and builds it again
//! only if those inputs have changed.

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
    /// The resources of the last update, without patches.
    snapshot: Snapshot,
    previous: Cache,
    patcher: Patcher,
}

/// The previous resources and their inputs.
#[derive(Debug, Default)]
struct Cache {
    listeners: BTreeMap<BindAddress, CachedResource>,
    tables: BTreeMap<Arc<str>, CachedResource>,
    secrets: CachedCertificates,
    clusters: Vec<CachedCluster>,
}

/// Each certificate in use with its Secret, by the object that it comes from.
type CachedCertificates = BTreeMap<Origin, (Arc<Certificate>, Arc<Resource>)>;

/// An encoded cluster and its endpoints, with the inputs that they were built from.
#[derive(Debug)]
struct CachedCluster {
    used: UsedCluster,
    limits: ClusterLimits,
    endpoints: Option<Arc<Endpoints>>,
    resource: Arc<Resource>,
    /// The cluster's EDS resource. `None` if its endpoints are inline, or it has none.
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

    /// Makes the translator fit its clusters to an Envoy process with these limits.
    #[must_use]
    pub fn within(self, process: ProcessLimits) -> Translator {
        Translator { process, ..self }
    }

    /// Translates a model, and returns its resources with the patches applied.
    pub fn update(&mut self, model: &Arc<Model>) -> &Snapshot {
        let old_cache = std::mem::take(&mut self.previous);
        let backends = Backends::new(model);

        // Listeners and route tables come first, because they determine which clusters and certificates are needed.
        let (listeners, tables) = self.listeners_and_tables(&backends, old_cache.listeners, old_cache.tables);
        let used_by_all = listeners.values().chain(tables.values()).flat_map(|cached| &cached.used);
        let used = routes::sort_and_dedup(used_by_all.cloned().collect());
        let secrets = certificates(model, &used, old_cache.secrets);
        let clusters = self.clusters(&backends, used, old_cache.clusters);

        let cache = Cache { listeners, tables, secrets, clusters };
        self.renew_snapshot(&cache);
        self.previous = cache;
        self.patcher.update(model, &self.snapshot)
    }

    /// Replaces the contents of the snapshot by the resources in `cache`.
    fn renew_snapshot(&mut self, cache: &Cache) {
        let Cache { listeners, tables, secrets, clusters } = cache;

        let certificates = secrets.values().map(|(_, secret)| secret);
        let validations = listeners.values().flat_map(|cached| &cached.validations);
        let credentials: BTreeMap<_, _> = tables.values().flat_map(|cached| &cached.credentials).collect();
        let all_secrets = certificates.chain(validations).chain(credentials.into_values());
        self.snapshot.renew(ResourceType::Secret, all_secrets.cloned());

        let no_endpoints = self.no_endpoints();
        let udp_clusters = listeners.values().chain(tables.values()).flat_map(|cached| &cached.udp_clusters);
        let backend_clusters = clusters.iter().map(|cluster| &cluster.resource);
        let all_clusters = std::iter::once(&no_endpoints).chain(udp_clusters).chain(backend_clusters);
        self.snapshot.renew(ResourceType::Cluster, all_clusters.cloned());

        self.snapshot
            .renew(ResourceType::Endpoints, clusters.iter().filter_map(|cluster| cluster.assignment.clone()));
        self.snapshot
            .renew(ResourceType::Listener, listeners.values().map(|cached| Arc::clone(&cached.resource)));
        self.snapshot.renew(ResourceType::Routes, tables.values().map(|cached| Arc::clone(&cached.resource)));
        self.snapshot.put_modules(tables.values().flat_map(|cached| cached.modules.clone()).collect());
    }

    /// The EnvoyPatchPolicies that the last update left out.
    #[must_use]
    pub fn patch_failures(&self) -> &[PatchFailure] {
        self.patcher.failures()
    }

    /// Handles an event of the xDS server. Returns `true` if the event says that Envoy has rejected a resource that an
    /// EnvoyPatchPolicy changed. The caller should then call `update` again, which leaves out that policy's patches.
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
        mut old_listeners: BTreeMap<BindAddress, CachedResource>,
        mut old_tables: BTreeMap<Arc<str>, CachedResource>,
    ) -> (BTreeMap<BindAddress, CachedResource>, BTreeMap<Arc<str>, CachedResource>) {
        let settings = &self.settings;
        let mut listeners = BTreeMap::new();
        let mut tables = BTreeMap::new();
        for (address, port) in &backends.model.ports {
            if let Some(cached) = listener(address, port, old_listeners.remove(address), backends, settings) {
                listeners.insert(*address, cached);
            }
            if address.transport == Transport::Udp {
                continue; // HTTP/3 uses the tables of the TCP port
            }

            for TablePlan { name, input, is_tls } in tables_of(address, port) {
                let scheme = Scheme { tls: is_tls, port_offset: settings.port_offset };
                let cached = CachedResource::update(
                    old_tables.remove(&name),
                    input,
                    backends,
                    &settings.locality,
                    |input, upstreams, hosts| Some(table(&name, input, scheme, settings, upstreams, hosts)),
                );
                if let Some(cached) = cached {
                    tables.insert(name, cached);
                }
            }
        }
        (listeners, tables)
    }

    /// The cluster without endpoints, to which routes send the requests that must get 503. It never changes, so it is built
    /// only once.
    fn no_endpoints(&self) -> Arc<Resource> {
        let previous = self.snapshot.get(ResourceType::Cluster, names::NO_ENDPOINTS);
        previous.map_or_else(clusters::no_endpoints, Arc::clone)
    }

    /// The `used` clusters with their endpoints, reusing the `previous` ones where possible.
    fn clusters(
        &self,
        backends: &Backends<'_>,
        used: UsedClusters,
        previous: Vec<CachedCluster>,
    ) -> Vec<CachedCluster> {
        let mut previous_by_name: HashMap<Arc<str>, CachedCluster> =
            previous.into_iter().map(|cached| (Arc::clone(&cached.resource.name), cached)).collect();
        let shares = DescriptorShares::new(&self.process, &used);

        let mut clusters = Vec::with_capacity(used.len());
        for (name, used) in used {
            let previous = previous_by_name.remove(&name);
            clusters.push(self.cluster(&name, used, previous.as_ref(), backends, &shares));
        }
        clusters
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
        let previous_endpoints = previous.and_then(|previous| previous.endpoints.as_ref());
        let endpoints = backends.endpoints(&used.cluster.key.endpoints, previous_endpoints);
        let has_same_endpoints =
            previous.is_some_and(|previous| routes::is_same_arc(&previous.endpoints, &endpoints));

        let assignment = match previous {
            Some(previous)
                if has_same_endpoints
                    && previous.layout() == EndpointLayout::from_policy(&used.cluster.policy) =>
            {
                previous.assignment.clone()
            }
            _ => self.assignment(&used, endpoints.as_deref()),
        };
        let uses_eds = assignment.is_some();
        let inline_endpoints = if uses_eds { None } else { endpoints.as_deref() };
        let limits = shares.limits_for(&used, inline_endpoints);

        // A cluster that uses EDS does not contain its endpoints, so it can be reused when only they change.
        let reusable = previous.filter(|previous| {
            let still_uses_eds = uses_eds && previous.assignment.is_some();
            (has_same_endpoints || still_uses_eds)
                && previous.used.is_same(&used)
                && previous.limits == limits
        });
        let resource = match reusable {
            Some(previous) => Arc::clone(&previous.resource),
            None => clusters::resource(name, &used, endpoints.as_deref(), &self.settings, limits),
        };
        CachedCluster { used, limits, endpoints, resource, assignment }
    }

    /// The EDS resource of a cluster. `None` if it has no endpoints, or has DNS names, which EDS does not accept.
    fn assignment(&self, used: &UsedCluster, backend_endpoints: Option<&Endpoints>) -> Option<Arc<Resource>> {
        let backend_endpoints = backend_endpoints?;
        if endpoints::has_dns_names(backend_endpoints) {
            return None;
        }
        Some(endpoints::resource(&used.cluster, backend_endpoints, &self.settings.locality))
    }
}

impl UsedCluster {
    /// Whether two uses of a cluster with the same name yield the same Envoy cluster. The other fields are part of the name,
    /// and so need no comparison.
    fn is_same(&self, other: &UsedCluster) -> bool {
        Arc::ptr_eq(&self.cluster, &other.cluster)
            && routes::is_same_arc(&self.client_certificate, &other.client_certificate)
            && self.tls_defaults == other.tls_defaults
            && self.statistics == other.statistics
    }
}

/// The Envoy listener of a port: `previous` if that can be reused, or else a new one. `None` if the port offset
/// overflows the port range.
fn listener(
    address: &BindAddress,
    port: &Port,
    previous: Option<CachedResource>,
    backends: &Backends<'_>,
    settings: &Settings,
) -> Option<CachedResource> {
    let input =
        ResourceInput { listeners: port.listeners.iter().cloned().collect(), port_hostnames: Arc::default() };
    CachedResource::update(previous, input, backends, &settings.locality, |_, upstreams, _| {
        listeners::resource(address, port, settings, upstreams)
    })
}

/// Builds a route table, and attaches its input, from which it can be rebuilt if Envoy rejects it.
fn table(
    name: &Arc<str>,
    input: &ResourceInput,
    scheme: Scheme,
    settings: &Settings,
    upstreams: &UpstreamRecorder<'_>,
    hosts: &mut VirtualHostCache,
) -> Arc<Resource> {
    let mut source = TableSource {
        listeners: input.listeners.clone(),
        port_hostnames: Arc::clone(&input.port_hostnames),
        scheme,
        upstream_scope: settings.upstreams.clone(),
        clusters: Vec::new(),
    };
    let table = source.table(name, upstreams, hosts);

    // Which clusters the table uses is known only now that it is built.
    source.clusters = upstreams.clusters();
    Arc::new(table.with_table_recovery(Arc::new(source)))
}

/// The server and client certificates in use, each with its Secret. A Secret is reused if its certificate is unchanged.
fn certificates(model: &Model, used: &UsedClusters, mut previous: CachedCertificates) -> CachedCertificates {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let server_certificates = listeners.flat_map(|listener| {
        let served = listener.protocol.tls().into_iter().flat_map(|tls| tls.all_certificates());
        served.chain(&listener.acme_challenge)
    });
    let client_certificates = used.iter().filter_map(|(_, used)| used.client_certificate.as_ref());
    let by_origin: BTreeMap<&Origin, &Arc<Certificate>> = server_certificates
        .chain(client_certificates)
        .map(|certificate| (certificate.origin(), certificate))
        .collect();

    let entries = by_origin.into_iter().map(|(origin, certificate)| {
        let entry = match previous.remove(origin) {
            Some((old_certificate, secret)) if Arc::ptr_eq(&old_certificate, certificate) => {
                (old_certificate, secret)
            }
            _ => (Arc::clone(certificate), secrets::resource(certificate)),
        };
        (origin.clone(), entry)
    });
    entries.collect()
}

/// A route table that a port needs.
struct TablePlan {
    name: Arc<str>,
    input: ResourceInput,
    is_tls: bool,
}

/// The route tables of an address: one for its plaintext listeners, and those that its TLS listeners share.
fn tables_of(address: &BindAddress, port: &Port) -> Vec<TablePlan> {
    let mut tables = Vec::new();
    let plaintext = listeners::plaintext(port);
    if !plaintext.is_empty() {
        let listeners = plaintext.into_iter().map(Arc::clone).collect();
        let input = ResourceInput { listeners, port_hostnames: Arc::default() };
        tables.push(TablePlan { name: names::plaintext_routes(address), input, is_tls: false });
    }

    let over_tls = listeners::over_tls(port);
    let hostnames: Arc<[HostPattern]> = over_tls.iter().map(|listener| listener.hostname.clone()).collect();
    let mut by_table: BTreeMap<Arc<str>, Vec<_>> = BTreeMap::new();
    for listener in over_tls {
        by_table.entry(names::tls_routes(address, listener)).or_default().push(Arc::clone(listener));
    }
    for (name, listeners) in by_table {
        let input = ResourceInput { listeners, port_hostnames: Arc::clone(&hostnames) };
        tables.push(TablePlan { name, input, is_tls: true });
    }
    tables
}
