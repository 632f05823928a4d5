//! The routing table of one port. It chooses the listener for a connection by its SNI, and for a request by its host.

use std::sync::Arc;

use portcullis_model::{HostPattern, Listener, ListenerProtocol, Port, Route, Rule};

use crate::host_listeners::HostListeners;
use crate::hosts::HostMap;
use crate::listener::Compile;
use crate::{ByListener, ListenerTable};

/// Whether a connection is plaintext or TLS. HTTP and HTTPS listeners on one port do not compete for hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scheme {
    /// Plaintext HTTP.
    Http,
    /// HTTP over TLS or QUIC.
    Https,
}

impl Scheme {
    /// The scheme's name in a URL.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Scheme::Http => "http",
            Scheme::Https => "https",
        }
    }

    /// The port of a URL that names none (RFC 9110 §4.2).
    #[must_use]
    pub const fn default_port(self) -> u16 {
        match self {
            Scheme::Http => 80,
            Scheme::Https => 443,
        }
    }

    /// The scheme of a listener's protocol. `None` for L4 protocols.
    #[must_use]
    pub fn of(protocol: &ListenerProtocol) -> Option<Scheme> {
        match protocol {
            ListenerProtocol::Http => Some(Scheme::Http),
            ListenerProtocol::Https(_) | ListenerProtocol::Http3(_) => Some(Scheme::Https),
            _ => None,
        }
    }
}

/// The request's host belongs to a different listener from the one that the connection's SNI selected. The response
/// is 421 (RFC 9110 §15.5.20), so that the client retries on a new connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the request's host belongs to a different listener than the connection's SNI")]
pub struct Misdirected;

/// The listeners of one port with their rules. `T` is what the engine compiles a rule to.
pub struct PortTable<T> {
    port: Port,
    tables: ByListener<Arc<ListenerTable<T>>>,
    hosts: HostMap<HostListeners<T>>,
    /// Whether two listeners have the same hostname and scheme. A proxy that receives its listeners one by one may
    /// briefly have such a conflict. In a service mesh, conflicts are normal and harmless, because each pod is served
    /// from a table that has only its own listener.
    has_conflict: bool,
}

impl<T> Default for PortTable<T> {
    fn default() -> Self {
        PortTable {
            port: Port::default(),
            tables: ByListener::default(),
            hosts: HostMap::default(),
            has_conflict: false,
        }
    }
}

impl<T> PortTable<T> {
    /// The table of a port.
    ///
    /// `compile` turns a rule into the form that the engine serves. It is called once per rule and listener.
    #[must_use]
    pub fn build(port: &Port, compile: impl Fn(&Listener, &Arc<Route>, &Arc<Rule>) -> T) -> PortTable<T> {
        PortTable::default().update(port, compile)
    }

    /// The table for a new version of the port. Pointer-equal parts are shared with this table and not compiled
    /// again. So `compile` may depend only on the route, the rule, the listener's identity, and certain listener
    /// settings: those for which a change recompiles all of the listener's rules. `compiles_rules_alike` in
    /// `listener.rs` lists them. They include the port, scheme, filter order and backend TLS settings.
    #[must_use]
    pub fn update(
        &self,
        port: &Port,
        compile: impl Fn(&Listener, &Arc<Route>, &Arc<Rule>) -> T,
    ) -> PortTable<T> {
        let compile: Compile<'_, T> = &compile;
        let mut next = PortTable {
            port: port.clone(),
            tables: self.tables.clone(),
            hosts: self.hosts.clone(),
            has_conflict: self.has_conflict,
        };
        let changes = port.since(&self.port);

        // All removals come first, so that a hostname can move from one listener to another.
        for old in changes.iter().filter_map(|change| change.old.as_ref()) {
            next.unindex_listener(old);
        }

        // `change.new` is `None` for a listener that was removed.
        for change in &changes {
            let Some(id) = change.id() else { continue };
            let Some(listener) = &change.new else {
                next.tables.set(id, None);
                continue;
            };
            let table = match self.tables.get(id) {
                Some(previous) => Arc::new(previous.update(listener, compile)),
                None => Arc::new(ListenerTable::build(listener, compile)),
            };
            next.index_listener(&table);
            next.tables.set(id, Some(table));
        }

        // Of two conflicting listeners, only the first is in the index. Removing either one empties their shared slot,
        // although the other still needs it. So while there is a conflict, rebuild the whole index.
        if next.has_conflict {
            next.reindex_hosts();
        }
        next
    }

    /// Rebuilds the index by hostname from all listeners, in the model's order.
    fn reindex_hosts(&mut self) {
        self.hosts = HostMap::default();
        self.has_conflict = false;

        let tables: Vec<_> = self.listeners().into_iter().cloned().collect();
        for table in &tables {
            self.index_listener(table);
        }
    }

    /// Indexes a listener by hostname. If two conflict, the first wins.
    fn index_listener(&mut self, table: &Arc<ListenerTable<T>>) {
        let Listener { hostname, protocol, .. } = &**table.listener();
        let Some(listeners) = self.hosts.get_or_insert_with(hostname, HostListeners::empty) else { return };
        for slot in listeners.slots(protocol) {
            if slot.is_some() {
                self.has_conflict = true;
            } else {
                *slot = Some(Arc::clone(table));
            }
        }
    }

    /// Removes a listener from the index by hostname.
    fn unindex_listener(&mut self, listener: &Listener) {
        let Some(listeners) = self.hosts.get_mut(&listener.hostname) else { return };
        for slot in listeners.slots(&listener.protocol) {
            *slot = None;
        }
        if listeners.is_empty() {
            self.hosts.remove(&listener.hostname);
        }
    }

    /// All listeners, in the model's order.
    #[must_use]
    pub fn listeners(&self) -> Vec<&Arc<ListenerTable<T>>> {
        self.port.listeners.iter().filter_map(|listener| self.tables.get(&listener.id)).collect()
    }

    /// The listener of this scheme whose hostname is the most specific match for a canonical host. Less specific
    /// listeners are never tried (Gateway API's `GatewayHTTPListenerIsolation`). If there is none, the response is 404.
    #[must_use]
    pub fn listener_for_host<'t>(&'t self, scheme: Scheme, host: &str) -> Option<&'t Arc<ListenerTable<T>>> {
        self.hosts.find(host, |listeners| listeners.for_scheme(scheme))
    }

    /// Every listener of a scheme whose hostname matches a canonical host, the most specific first.
    pub fn listeners_for_host<'t, 'h>(
        &'t self,
        scheme: Scheme,
        host: &'h str,
    ) -> impl Iterator<Item = &'t Arc<ListenerTable<T>>> + use<'t, 'h, T> {
        self.hosts.matching(host).filter_map(move |listeners| listeners.for_scheme(scheme))
    }

    /// The HTTPS or TLS listener for a connection's canonical SNI. A connection without SNI goes to the listener
    /// without a hostname. If there is none, the connection is closed.
    #[must_use]
    pub fn listener_for_sni<'t>(&'t self, server_name: Option<&str>) -> Option<&'t Arc<ListenerTable<T>>> {
        self.hosts.find(server_name.unwrap_or_default(), |listeners| listeners.tls.as_ref())
    }

    /// The listener for a request over TLS. It must be `sni_listener`, the listener that the connection's SNI selected.
    /// Only HTTPS listeners are considered. `None` if none of them matches the host, and the response is then 404.
    ///
    /// # Errors
    /// [`Misdirected`] if a different listener matches the host.
    pub fn listener_on_connection<'t>(
        &'t self,
        sni_listener: &Listener,
        host: &str,
    ) -> Result<Option<&'t Arc<ListenerTable<T>>>, Misdirected> {
        let best = self.listener_for_host(Scheme::Https, host);
        if best.is_some_and(|best| best.listener().id != sni_listener.id) {
            Err(Misdirected)
        } else {
            Ok(best)
        }
    }

    /// The hostnames of a scheme's listeners, in no particular order.
    pub fn hostnames(&self, scheme: Scheme) -> impl Iterator<Item = &HostPattern> {
        let listeners =
            self.port.listeners.iter().filter(move |listener| Scheme::of(&listener.protocol) == Some(scheme));
        listeners.map(|listener| &listener.hostname)
    }
}
