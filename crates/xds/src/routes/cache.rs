//! A cache of encoded virtual hosts, so that a change rebuilds only those that it touches.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use portcullis_model::{HostPattern, Listener, ListenerId, ListenerProtocol, Route};
use prost::bytes::Bytes;

use super::layout::HostGroup;
use super::{Upstreams, UsedClusters, renew};

#[cfg(test)]
thread_local! {
    /// How many virtual hosts this thread has built.
    pub(crate) static HOSTS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// The virtual hosts of a table, by listener and first hostname.
#[derive(Debug, Default)]
pub(crate) struct VirtualHostCache(HashMap<ListenerId, ListenerHosts>);

/// The virtual hosts of a listener.
#[derive(Debug)]
struct ListenerHosts {
    /// The listener's settings that all its virtual hosts depend on.
    bare: Listener,
    hosts: HashMap<HostPattern, CachedHost>,
}

/// An encoded virtual host, and its inputs other than the listener.
#[derive(Debug)]
struct CachedHost {
    hostnames: Vec<HostPattern>,
    is_list: bool,
    /// Its routes, in matching order.
    routes: Vec<Arc<Route>>,
    used: UsedClusters,
    encoded: Bytes,
}

/// Rebuilds the virtual hosts of one listener. Those that are not requested are evicted.
pub(super) struct CacheUpdate<'k> {
    hosts: &'k mut HashMap<HostPattern, CachedHost>,
    before: HashMap<HostPattern, CachedHost>,
}

impl VirtualHostCache {
    /// Starts rebuilding a listener. Its cached virtual hosts are kept if only its routes changed.
    pub(super) fn renew(&mut self, listener: &Listener) -> CacheUpdate<'_> {
        let bare = bare(listener);
        let empty = || ListenerHosts { bare: bare.clone(), hosts: HashMap::new() };
        let known = self.0.entry(listener.id.clone()).or_insert_with(empty);
        let before = std::mem::take(&mut known.hosts);
        let before = if known.bare == bare { before } else { HashMap::new() };
        known.bare = bare;
        known.hosts.reserve(before.len());
        CacheUpdate { hosts: &mut known.hosts, before }
    }

    /// Evicts the virtual hosts of all other listeners.
    pub(super) fn keep(&mut self, listeners: &[Arc<Listener>]) {
        let ids: HashSet<&ListenerId> = listeners.iter().map(|listener| &listener.id).collect();
        self.0.retain(|id, _| ids.contains(id));
    }
}

impl CacheUpdate<'_> {
    /// The virtual host of the group whose first hostname is `pattern`, from the cache or from `make`.
    pub(super) fn host(
        &mut self,
        pattern: &HostPattern,
        group: &HostGroup<'_>,
        upstreams: &Upstreams<'_>,
        make: impl FnOnce(&Upstreams<'_>) -> Bytes,
    ) -> Bytes {
        let known = self.before.remove(pattern).filter(|known| known.is_of(group));
        if let Some(mut known) = known
            && renew(&mut known.used, upstreams.backends)
        {
            upstreams.record(&known.used, Vec::new());
            let encoded = known.encoded.clone();
            self.hosts.insert(pattern.clone(), known);
            return encoded;
        }
        #[cfg(test)]
        HOSTS.with(|count| count.set(count.get() + 1));
        let own = upstreams.empty_copy();
        let encoded = make(&own);
        let has_missing = own.has_missing();
        let (used, shared) = own.used();
        // Not cached if a missing cluster may appear later, or if a generated cluster holds endpoints.
        if !has_missing && shared.is_empty() {
            let made = CachedHost {
                hostnames: group.hostnames.iter().copied().cloned().collect(),
                is_list: group.is_list,
                routes: routes(group).cloned().collect(),
                used: used.clone(),
                encoded: encoded.clone(),
            };
            self.hosts.insert(pattern.clone(), made);
        }
        upstreams.record(&used, shared);
        encoded
    }
}

/// A listener without its routes, which are compared per virtual host, and without TLS settings, which do not
/// affect them.
fn bare(listener: &Listener) -> Listener {
    Listener {
        protocol: ListenerProtocol::Http,
        routes: Default::default(),
        grpc_routes: Default::default(),
        ..listener.clone()
    }
}

fn routes<'g>(group: &'g HostGroup<'_>) -> impl Iterator<Item = &'g Arc<Route>> {
    group.routes.iter().flat_map(|host| host.routes())
}

impl CachedHost {
    fn is_of(&self, group: &HostGroup<'_>) -> bool {
        self.is_list == group.is_list
            && self.hostnames.iter().eq(group.hostnames.iter().copied())
            && self.routes.iter().map(Arc::as_ptr).eq(routes(group).map(Arc::as_ptr))
    }
}
