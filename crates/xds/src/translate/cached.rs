//! A cached resource with its input, so that it is not built again.

use std::sync::Arc;

use portcullis_ads::Resource;
use portcullis_model::{HostPattern, Listener, Locality};

use crate::backends::Backends;
use crate::routes::{
    UpstreamRecorder, UsedCluster, UsedClusters, VirtualHostCache, is_same_arc, refresh_clusters,
};

/// A cached listener or route table.
#[derive(Debug)]
pub(super) struct CachedResource {
    input: Input,
    pub(super) resource: Arc<Resource>,
    /// The clusters that it uses.
    pub(super) used: UsedClusters,
    /// The weighted UDP clusters generated for it.
    pub(super) udp_clusters: Vec<Arc<Resource>>,
    /// A listener's client validation Secrets.
    pub(super) validations: Vec<Arc<Resource>>,
    /// The virtual hosts of a route table.
    hosts: VirtualHostCache,
}

/// The input of a resource: its listeners, and the hostnames of the others on its port.
#[derive(Debug)]
pub(super) struct Input {
    pub(super) listeners: Vec<Arc<Listener>>,
    pub(super) port_hostnames: Arc<[HostPattern]>,
}

impl CachedResource {
    /// Reuses `previous` if its input is unchanged and it has no generated cluster, which would hold endpoints.
    /// Otherwise builds a new one, reusing its cached virtual hosts.
    pub(super) fn update(
        previous: Option<CachedResource>,
        input: Input,
        backends: &Backends<'_>,
        locality: &Locality,
        make: impl FnOnce(&Input, &UpstreamRecorder<'_>, &mut VirtualHostCache) -> Option<Arc<Resource>>,
    ) -> Option<CachedResource> {
        let mut hosts = VirtualHostCache::default();
        if let Some(mut previous) = previous {
            if previous.input.is_same(&input)
                && previous.udp_clusters.is_empty()
                && refresh_clusters(&mut previous.used, backends)
            {
                return Some(previous);
            }
            hosts = previous.hosts;
        }
        // `tuning` holds the listener's options, such as telemetry settings.
        let statistics = input.listeners.first().map(|listener| listener.tuning.statistics);
        let upstreams = UpstreamRecorder::new(backends, locality, statistics.unwrap_or_default());
        let resource = make(&input, &upstreams, &mut hosts)?;
        let validations = upstreams.validations();
        let (used, udp_clusters) = upstreams.into_used();
        Some(CachedResource { input, resource, used, udp_clusters, validations, hosts })
    }
}

impl Input {
    fn is_same(&self, other: &Input) -> bool {
        let is_same_arc = |(one, other): (&Arc<Listener>, &Arc<Listener>)| Arc::ptr_eq(one, other);
        self.listeners.len() == other.listeners.len()
            && self.listeners.iter().zip(&other.listeners).all(is_same_arc)
            && self.port_hostnames == other.port_hostnames
    }
}

impl UsedCluster {
    /// Whether it is the same cluster with the same client certificate, TLS defaults and statistics.
    pub(super) fn is_same(&self, other: &UsedCluster) -> bool {
        Arc::ptr_eq(&self.cluster, &other.cluster)
            && is_same_arc(&self.client_certificate, &other.client_certificate)
            && self.tls_defaults == other.tls_defaults
            && self.statistics == other.statistics
    }
}
