//! The listeners of one port.

use std::sync::Arc;

use portcullis_model::{HostPattern, Listener, ListenerProtocol, Port, Route, Rule};

use crate::hosts::HostMap;
use crate::listener::Compile;
use crate::takers::Takers;
use crate::{ByListener, ListenerTable};

/// Whether a connection is in clear or over TLS. Listeners of the two on one port do not compete for hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scheme {
    /// HTTP in clear.
    Http,
    /// HTTP over TLS or QUIC, which count as one.
    Https,
}

impl Scheme {
    /// The scheme of a listener's protocol; none below HTTP.
    #[must_use]
    pub fn of(protocol: &ListenerProtocol) -> Option<Scheme> {
        match protocol {
            ListenerProtocol::Http => Some(Scheme::Http),
            ListenerProtocol::Https(_) | ListenerProtocol::Http3(_) => Some(Scheme::Https),
            _ => None,
        }
    }
}

/// The request's host is another listener's than the one its connection's SNI chose. The answer is 421
/// (RFC 9110 §15.5.20), so that a client tries again on a connection of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("another listener than the one that the connection was opened for serves the request's host")]
pub struct Misdirected;

/// The listeners of one port with their rules. `T` is what the engine compiles a rule to.
pub struct PortTable<T> {
    port: Port,
    tables: ByListener<Arc<ListenerTable<T>>>,
    hosts: HostMap<Takers<T>>,
    /// Two listeners want the same place. Resolution makes no such port, but a proxy that is sent its listeners one by
    /// one may have it for a moment.
    contested: bool,
}

impl<T> Default for PortTable<T> {
    fn default() -> Self {
        let (tables, hosts) = (ByListener::default(), HostMap::default());
        PortTable { port: Port::default(), tables, hosts, contested: false }
    }
}

impl<T> PortTable<T> {
    /// The table of a port.
    ///
    /// `compile` makes of a rule, as a listener has it, what the engine needs to serve it, once per listener.
    #[must_use]
    pub fn build(port: &Port, compile: impl Fn(&Listener, &Arc<Route>, &Arc<Rule>) -> T) -> PortTable<T> {
        PortTable::default().update(port, compile)
    }

    /// The table of a port's next version. What did not change (the same allocations) is shared with this one,
    /// and not compiled again: `compile` may depend on the listener's identity, port and scheme, and on route
    /// and rule, but on nothing else.
    #[must_use]
    pub fn update(
        &self,
        port: &Port,
        compile: impl Fn(&Listener, &Arc<Route>, &Arc<Rule>) -> T,
    ) -> PortTable<T> {
        let compile: Compile<'_, T> = &compile;
        let (tables, hosts) = (self.tables.clone(), self.hosts.clone());
        let mut next = PortTable { port: port.clone(), tables, hosts, contested: self.contested };
        let changes = port.since(&self.port);
        changes.iter().filter_map(|change| change.old.as_ref()).for_each(|old| next.leave(old));
        for change in &changes {
            let Some(id) = change.id() else { continue };
            let table = change.new.as_ref().map(|listener| match self.tables.get(id) {
                Some(table) => Arc::new(table.update(listener, compile)),
                None => Arc::new(ListenerTable::build(listener, compile)),
            });
            table.iter().for_each(|table| next.enter(table));
            next.tables.set(id, table);
        }
        if next.contested {
            (next.hosts, next.contested) = (HostMap::default(), false);
            let in_order: Vec<_> = next.listeners().into_iter().cloned().collect();
            in_order.iter().for_each(|table| next.enter(table));
        }
        next
    }

    /// The first of two that want a place stays.
    fn enter(&mut self, table: &Arc<ListenerTable<T>>) {
        let Listener { hostname, protocol, .. } = &**table.listener();
        let Some(takers) = self.hosts.get_or_insert_with(hostname, Takers::nobody) else { return };
        for place in takers.places(protocol) {
            self.contested |= place.is_some();
            place.get_or_insert_with(|| Arc::clone(table));
        }
    }

    fn leave(&mut self, listener: &Listener) {
        let Some(takers) = self.hosts.get_mut(&listener.hostname) else { return };
        takers.places(&listener.protocol).for_each(|place| *place = None);
        if takers.is_nobody() {
            self.hosts.remove(&listener.hostname);
        }
    }

    /// All listeners, in the model's order.
    #[must_use]
    pub fn listeners(&self) -> Vec<&Arc<ListenerTable<T>>> {
        self.port.listeners.iter().filter_map(|listener| self.tables.get(&listener.id)).collect()
    }

    /// The listener that takes requests for a canonical host: the most specific of its scheme, alone
    /// (GatewayHTTPListenerIsolation). None: the answer is 404.
    #[must_use]
    pub fn listener_for_host<'t>(&'t self, scheme: Scheme, host: &str) -> Option<&'t Arc<ListenerTable<T>>> {
        self.hosts.find(host, |takers| takers.of(scheme))
    }

    /// Every listener of a scheme whose hostname takes a canonical host, the most specific first.
    pub fn listeners_for_host<'t, 'h>(
        &'t self,
        scheme: Scheme,
        host: &'h str,
    ) -> impl Iterator<Item = &'t Arc<ListenerTable<T>>> + use<'t, 'h, T> {
        self.hosts.matching(host).filter_map(move |takers| takers.of(scheme))
    }

    /// The listener that a TLS connection is for, by the ClientHello's server name (in canonical form), whether HTTP is
    /// inside or not. A connection without one is for the listener without a hostname. None: the connection is closed.
    #[must_use]
    pub fn listener_for_sni<'t>(&'t self, server_name: Option<&str>) -> Option<&'t Arc<ListenerTable<T>>> {
        self.hosts.find(server_name.unwrap_or_default(), |takers| takers.tls.as_ref())
    }

    /// The listener of a request over TLS, which must be that of its connection. Listeners below HTTP take no part. None: no listener takes the
    /// host, the answer is 404.
    ///
    /// # Errors
    /// [`Misdirected`] if another listener takes the host.
    pub fn listener_on_connection<'t>(
        &'t self,
        connection: &Listener,
        host: &str,
    ) -> Result<Option<&'t Arc<ListenerTable<T>>>, Misdirected> {
        let best = self.listener_for_host(Scheme::Https, host);
        if best.is_some_and(|best| best.listener().id != connection.id) { Err(Misdirected) } else { Ok(best) }
    }

    /// The hostnames of a scheme's listeners, in no particular order.
    pub fn hostnames(&self, scheme: Scheme) -> impl Iterator<Item = &HostPattern> {
        let of_scheme =
            self.port.listeners.iter().filter(move |one| Scheme::of(&one.protocol) == Some(scheme));
        of_scheme.map(|listener| &listener.hostname)
    }
}
