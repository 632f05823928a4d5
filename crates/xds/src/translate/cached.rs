//! Reuses an Envoy listener or route table from the previous translation instead of encoding it again.
//!
//! These resources refer to clusters by name, so most changes to a backend do not affect them. One is reused if all
//! of these hold, and is rebuilt otherwise:
//!
//! 1. It is built from the same Gateway listeners, which include their routes ([`ResourceInput`]).
//! 2. No weighted UDP cluster was generated with it. Such a cluster contains its endpoints, whose changes are not
//!    tracked here.
//! 3. Every cluster that it refers to still exists under the same name, and agrees with its previous version in the few
//!    settings that listeners and route tables depend on ([`refresh_clusters`]).

use std::sync::Arc;

use portcullis_ads::{ModuleMap, Resource};
use portcullis_model::{HostPattern, Listener, Locality};

use crate::backends::Backends;
use crate::routes::{UpstreamRecorder, UsedClusters, UsedCredentials, VirtualHostCache, refresh_clusters};

/// An encoded Envoy listener or route table, with its input and the resources that it depends on.
#[derive(Debug)]
pub(super) struct CachedResource {
    input: ResourceInput,
    pub(super) resource: Arc<Resource>,
    /// The clusters that the resource uses.
    pub(super) used: UsedClusters,
    /// The weighted UDP clusters that were generated for a listener.
    pub(super) udp_clusters: Vec<Arc<Resource>>,
    /// The credentials that a route table injects.
    pub(super) credentials: UsedCredentials,
    /// The modules that a route table runs.
    pub(super) modules: ModuleMap,
    /// A listener's client validation Secrets.
    pub(super) validations: Vec<Arc<Resource>>,
    /// The encoded virtual hosts of a route table. When the table is rebuilt, the unchanged ones are reused.
    hosts: VirtualHostCache,
}

/// What a resource is built from.
#[derive(Debug)]
pub(super) struct ResourceInput {
    /// The Gateway listeners that the resource serves.
    pub(super) listeners: Vec<Arc<Listener>>,
    /// For a route table behind TLS, the hostnames of all such listeners on its port. Otherwise empty.
    pub(super) port_hostnames: Arc<[HostPattern]>,
}

impl CachedResource {
    /// Returns `previous` if it can be reused, and otherwise what `build` returns.
    pub(super) fn update(
        previous: Option<CachedResource>,
        input: ResourceInput,
        backends: &Backends<'_>,
        locality: &Locality,
        build: impl FnOnce(&ResourceInput, &UpstreamRecorder<'_>, &mut VirtualHostCache) -> Option<Arc<Resource>>,
    ) -> Option<CachedResource> {
        let mut hosts = VirtualHostCache::default();
        if let Some(mut previous) = previous {
            if previous.try_reuse(&input, backends) {
                return Some(previous);
            }
            hosts = previous.hosts;
        }

        // `tuning` holds the listener's options, such as telemetry settings.
        let statistics = input.listeners.first().map(|listener| listener.tuning.statistics);
        let upstreams = UpstreamRecorder::new(backends, locality, statistics.unwrap_or_default());
        let resource = build(&input, &upstreams, &mut hosts)?;

        let validations = upstreams.validations();
        let credentials = upstreams.credentials();
        let modules = upstreams.modules();
        let (used, udp_clusters) = upstreams.into_used();
        Some(CachedResource { input, resource, used, udp_clusters, credentials, modules, validations, hosts })
    }

    /// Whether the resource can be reused, by the three conditions at the top of this file. If so, `used` has been updated to
    /// the clusters of the new model.
    fn try_reuse(&mut self, input: &ResourceInput, backends: &Backends<'_>) -> bool {
        self.input.is_same(input)
            && self.udp_clusters.is_empty()
            && refresh_clusters(&mut self.used, backends)
    }
}

impl ResourceInput {
    /// Compares listeners by pointer: one that did not change keeps its `Arc` from one model to the next.
    fn is_same(&self, other: &ResourceInput) -> bool {
        self.listeners.iter().map(Arc::as_ptr).eq(other.listeners.iter().map(Arc::as_ptr))
            && self.port_hostnames == other.port_hostnames
    }
}
