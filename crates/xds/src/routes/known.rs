//! Virtual hosts as they were made last, so that a change of one is not the work of all.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use portcullis_model::{HostPattern, Listener, ListenerId, ListenerProtocol, Route};
use prost::bytes::Bytes;

use super::layout::HostGroup;
use super::{Upstreams, UsedClusters, renew};

#[cfg(test)]
thread_local! {
    /// How many virtual hosts this thread has made.
    pub(crate) static HOSTS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// The virtual hosts of a table, by listener and first hostname.
#[derive(Debug, Default)]
pub(crate) struct KnownHosts(HashMap<ListenerId, OfListener>);

/// The virtual hosts of a listener.
#[derive(Debug)]
struct OfListener {
    /// It, as far as they follow from it whatever their hostnames are.
    bare: Listener,
    hosts: HashMap<HostPattern, KnownHost>,
}

/// A virtual host in its encoded form, and what it follows from beside its listener.
#[derive(Debug)]
struct KnownHost {
    hostnames: Vec<HostPattern>,
    is_list: bool,
    /// The routes that it holds, in the order in which they are looked at.
    routes: Vec<Arc<Route>>,
    used: UsedClusters,
    encoded: Bytes,
}

/// The virtual hosts of one listener while they are made once more. Those that are not asked for are forgotten.
pub(super) struct Renewal<'k> {
    hosts: &'k mut HashMap<HostPattern, KnownHost>,
    before: HashMap<HostPattern, KnownHost>,
}

impl KnownHosts {
    /// Begins with the virtual hosts of a listener: with what is known of them, if it is as it was but for its routes.
    pub(super) fn renew(&mut self, listener: &Listener) -> Renewal<'_> {
        let bare = bare(listener);
        let empty = || OfListener { bare: bare.clone(), hosts: HashMap::new() };
        let known = self.0.entry(listener.id.clone()).or_insert_with(empty);
        let before = std::mem::take(&mut known.hosts);
        let before = if known.bare == bare { before } else { HashMap::new() };
        known.bare = bare;
        known.hosts.reserve(before.len());
        Renewal { hosts: &mut known.hosts, before }
    }

    /// Forgets the virtual hosts of listeners that are none of these.
    pub(super) fn keep(&mut self, listeners: &[Arc<Listener>]) {
        let ids: HashSet<&ListenerId> = listeners.iter().map(|listener| &listener.id).collect();
        self.0.retain(|id, _| ids.contains(id));
    }
}

impl Renewal<'_> {
    /// The virtual host of a group that begins with `pattern`: as it is known, or as `make` makes it.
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
            upstreams.note(&known.used, Vec::new());
            let encoded = known.encoded.clone();
            self.hosts.insert(pattern.clone(), known);
            return encoded;
        }
        #[cfg(test)]
        HOSTS.with(|count| count.set(count.get() + 1));
        let own = upstreams.anew();
        let encoded = make(&own);
        let lacks = own.lacks();
        let (used, shared) = own.used();
        // What is not there now may be there later, and what was made for the host holds endpoints.
        if !lacks && shared.is_empty() {
            let made = KnownHost {
                hostnames: group.hostnames.iter().copied().cloned().collect(),
                is_list: group.is_list,
                routes: routes(group).cloned().collect(),
                used: used.clone(),
                encoded: encoded.clone(),
            };
            self.hosts.insert(pattern.clone(), made);
        }
        upstreams.note(&used, shared);
        encoded
    }
}

/// A listener without its routes, of which each virtual host has its own, and without its TLS, which is nothing of theirs.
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

impl KnownHost {
    fn is_of(&self, group: &HostGroup<'_>) -> bool {
        self.is_list == group.is_list
            && self.hostnames.iter().eq(group.hostnames.iter().copied())
            && self.routes.iter().map(Arc::as_ptr).eq(routes(group).map(Arc::as_ptr))
    }
}
