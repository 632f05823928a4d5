//! A cache of encoded virtual hosts.
//!
//! A route table is sent whole after every change, and building all its virtual hosts again would be slow. With this cache,
//! a change rebuilds only the virtual hosts that it touches.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use portcullis_ads::ModuleMap;
use portcullis_model::{HostPattern, Listener, ListenerId, ListenerProtocol, Route};
use prost::bytes::Bytes;

use super::layout::HostGroup;
use super::{UpstreamRecorder, UsedClusters, UsedCredentials, refresh_clusters};

#[cfg(test)]
thread_local! {
    /// How many virtual hosts this thread has built.
    pub(crate) static HOSTS_BUILT: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// The virtual hosts of a table, by listener and first hostname.
#[derive(Debug, Default)]
pub(crate) struct VirtualHostCache(HashMap<ListenerId, ListenerHosts>);

/// The virtual hosts of a listener.
#[derive(Debug)]
struct ListenerHosts {
    /// The listener's settings that all its virtual hosts depend on.
    without_routes: Listener,
    /// The value of the header `x-portcullis-listener`, which marks the requests on this listener's TLS connections. The
    /// listener's virtual hosts respond 421 to requests with any other value.
    connection_name: String,
    /// Whether the listener's virtual hosts have a route for a load balancer's probes.
    responds_to_probes: bool,
    hosts: HashMap<HostPattern, CachedHost>,
}

/// An encoded virtual host, and its inputs other than the listener.
#[derive(Debug)]
struct CachedHost {
    hostnames: Vec<HostPattern>,
    /// Whether the virtual host is a list of routes, rather than a match tree.
    is_list: bool,
    /// The routes that the virtual host was built from, in matching order.
    routes: Vec<Arc<Route>>,
    used: UsedClusters,
    credentials: UsedCredentials,
    modules: ModuleMap,
    encoded: Bytes,
}

/// An update of one listener's virtual hosts. The caller asks `host` for each virtual host that it needs. Cached virtual
/// hosts that it does not ask for are evicted.
pub(super) struct CacheUpdate<'k> {
    /// The listener's entries in the cache, which this update fills again.
    hosts: &'k mut HashMap<HostPattern, CachedHost>,
    /// The entries from before the update that have not been requested yet.
    previous: HashMap<HostPattern, CachedHost>,
}

impl VirtualHostCache {
    /// Starts rebuilding a listener. Its cached virtual hosts are kept if only its routes changed.
    pub(super) fn begin_update(&mut self, listener: &Listener, responds_to_probes: bool) -> CacheUpdate<'_> {
        let without_routes = without_routes(listener);
        let connection_name = crate::names::tls_listener(listener);
        let empty = || ListenerHosts {
            without_routes: without_routes.clone(),
            connection_name: String::new(),
            responds_to_probes,
            hosts: HashMap::new(),
        };
        let cached = self.0.entry(listener.id.clone()).or_insert_with(empty);

        let is_unchanged = cached.without_routes == without_routes
            && cached.connection_name == connection_name
            && cached.responds_to_probes == responds_to_probes;
        let cached_hosts = std::mem::take(&mut cached.hosts);
        let previous = if is_unchanged { cached_hosts } else { HashMap::new() };

        cached.without_routes = without_routes;
        cached.connection_name = connection_name;
        cached.responds_to_probes = responds_to_probes;
        cached.hosts.reserve(previous.len());
        CacheUpdate { hosts: &mut cached.hosts, previous }
    }

    /// Evicts the virtual hosts of all other listeners.
    pub(super) fn retain_listeners(&mut self, listeners: &[Arc<Listener>]) {
        let ids: HashSet<&ListenerId> = listeners.iter().map(|listener| &listener.id).collect();
        self.0.retain(|id, _| ids.contains(id));
    }
}

impl CacheUpdate<'_> {
    /// The encoded virtual host for a group of hostnames, whose first is `pattern`. It comes from the cache, or else from
    /// `make`. Either way, the clusters, Secrets and modules that it refers to are recorded in `upstreams`.
    pub(super) fn host(
        &mut self,
        pattern: &HostPattern,
        group: &HostGroup<'_>,
        upstreams: &UpstreamRecorder<'_>,
        make: impl FnOnce(&UpstreamRecorder<'_>) -> Bytes,
    ) -> Bytes {
        if let Some(mut cached) = self.previous.remove(pattern)
            && cached.is_built_from(group)
            && refresh_clusters(&mut cached.used, upstreams.backends)
        {
            let udp_clusters = Vec::new();
            upstreams.record(&cached.used, udp_clusters, &cached.credentials);
            for code in cached.modules.values() {
                upstreams.use_module(code);
            }
            let encoded = cached.encoded.clone();
            self.hosts.insert(pattern.clone(), cached);
            return encoded;
        }

        #[cfg(test)]
        HOSTS_BUILT.with(|count| count.set(count.get() + 1));

        // A separate recorder collects what this one virtual host refers to. That is cached with the virtual host, so that it
        // can be recorded again on a cache hit.
        let host_upstreams = upstreams.empty_copy();
        let encoded = make(&host_upstreams);
        let modules = host_upstreams.modules();
        for code in modules.values() {
            upstreams.use_module(code);
        }
        let has_missing_cluster = host_upstreams.has_missing_cluster();
        let credentials = host_upstreams.credentials();
        let (used, udp_clusters) = host_upstreams.into_used();

        // There are two kinds of change that the cache would not notice, so a virtual host that they could affect is not
        // cached: a cluster that is missing now may appear later, and a generated UDP cluster lists endpoints, which may
        // change.
        if !has_missing_cluster && udp_clusters.is_empty() {
            let entry = CachedHost {
                hostnames: group.hostnames.iter().copied().cloned().collect(),
                is_list: group.is_list,
                routes: routes(group).cloned().collect(),
                used: used.clone(),
                credentials: credentials.clone(),
                modules,
                encoded: encoded.clone(),
            };
            self.hosts.insert(pattern.clone(), entry);
        }
        upstreams.record(&used, udp_clusters, &credentials);
        encoded
    }
}

/// A copy of a listener with only the settings that all its virtual hosts depend on. Routes are left out, because they are
/// compared for each virtual host. TLS settings are left out, because they matter only through `connection_name`.
fn without_routes(listener: &Listener) -> Listener {
    Listener {
        protocol: ListenerProtocol::Http,
        routes: Default::default(),
        grpc_routes: Default::default(),
        ..listener.clone()
    }
}

/// The routes of a group, in matching order.
fn routes<'g>(group: &'g HostGroup<'_>) -> impl Iterator<Item = &'g Arc<Route>> {
    group.routes.iter().flat_map(|host| host.routes())
}

impl CachedHost {
    /// Whether this virtual host was built from the same hostnames and routes as `group`. Routes are compared by pointer,
    /// because an unchanged route keeps its `Arc` from one model to the next.
    fn is_built_from(&self, group: &HostGroup<'_>) -> bool {
        self.is_list == group.is_list
            && self.hostnames.iter().eq(group.hostnames.iter().copied())
            && self.routes.iter().map(Arc::as_ptr).eq(routes(group).map(Arc::as_ptr))
    }
}
