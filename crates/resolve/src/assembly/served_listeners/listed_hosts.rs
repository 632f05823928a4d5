//! Gives each *listed name* a listener of its own. A listed name is a hostname that
//! [host ownership](crate::attachment::host_owners) reserves for certain namespaces.
//!
//! A route from another namespace, such as one for a wildcard, must not get the traffic of a listed name. We ensure that
//! with a rule that every engine already follows: the listener with the most specific hostname gets all requests and
//! handshakes for a host (GatewayHTTPListenerIsolation). So we copy a *declared* listener, one that a Gateway or
//! ListenerSet defines. The copy has the listed name as its hostname, and has only the routes and certificates of the
//! namespaces that own the name. The precedence among those routes is unchanged.
//!
//! The copy is made even while no other namespace competes for the name. Otherwise another namespace could create or
//! delete a route, and thereby move the owner's connections from one listener to another.
//!
//! [`layout`] decides which listener is copied for which name, and [`parts`] fills the copies.

mod layout;
mod parts;

use std::collections::HashMap;
use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::{Listener, ListenerId, Port, SharedList, Transport};

use super::ports::PortsOf;
use crate::attachment::host_owners::{HostOwners, host_owners};
use crate::base::aggregate::AggregateOf;
use crate::base::memo::{Changes, Query};
use crate::base::view::View;
use layout::Layout;
use parts::Splitter;

/// Query: a TCP port of these Gateways, with a listener for each listed name. `None` if they have no such port, or no
/// host owners.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct SplitPortOf {
    pub(super) gateways: Arc<[ObjectKey]>,
    pub(super) port: u16,
}

/// A port with its listed names split off, and what an incremental update needs.
#[derive(PartialEq)]
pub(super) struct SplitPort {
    /// The port with only the listeners that objects declare.
    declared: Arc<Port>,
    owners: Arc<HostOwners>,
    layout: Arc<Layout>,
    /// The declared listeners in their order, and then those of listed names.
    pub(super) port: Arc<Port>,
}

impl SplitPortOf {
    /// The port before it is split.
    fn declared(&self, view: &View<'_>) -> Option<Arc<Port>> {
        let ports = view.get(&AggregateOf(PortsOf { gateways: Arc::clone(&self.gateways) }));
        ports.combined.get(&(self.port, Transport::Tcp)).map(|merged| Arc::clone(&merged.port))
    }
}

impl Query for SplitPortOf {
    type Value = Option<SplitPort>;

    const INCREMENTAL: bool = true;

    fn compute(&self, view: &View<'_>) -> Option<SplitPort> {
        let declared = self.declared(view)?;
        let owners = host_owners(view, self.gateways.first()?)?;
        let layout = Layout::new(&declared, &owners);

        // Each declared listener is split into *parts*: itself, and its copies for listed names. The layout has given each
        // part its index on the port, and the part goes into the slot with that index.
        let mut listeners = vec![None; layout.len()];
        for (source, parts) in declared.listeners.iter().zip(&layout.parts) {
            let splitter = Splitter { owners: &owners, source, parts };
            for (index, listener) in splitter.split(view) {
                if let Some(slot) = listeners.get_mut(index) {
                    *slot = Some(listener);
                }
            }
        }
        let port = Arc::new(Port { listeners: listeners.into_iter().flatten().collect() });
        Some(SplitPort { declared, owners, layout: Arc::new(layout), port })
    }

    /// If only HTTP and gRPC routes have changed, updates just the listeners of their hosts. After any other change, this
    /// returns `None`, and the port is split afresh.
    fn update_incrementally(
        &self,
        view: &View<'_>,
        old: &Self::Value,
        changed: &Changes,
    ) -> Option<Self::Value> {
        changed.only::<AggregateOf<PortsOf>>()?;
        let old = old.as_ref()?;
        let declared = self.declared(view)?;
        if declared.listeners.len() != old.declared.listeners.len() {
            return None;
        }

        let mut port = Arc::clone(&old.port);
        let versions = old.declared.listeners.iter().zip(&declared.listeners);
        for ((old_source, source), parts) in versions.zip(&old.layout.parts) {
            if Arc::ptr_eq(old_source, source) {
                continue;
            }
            if without_http_routes(old_source) != without_http_routes(source) {
                return None;
            }
            let splitter = Splitter { owners: &old.owners, source, parts };
            splitter.update_routes(old_source, &mut Arc::make_mut(&mut port).listeners);
        }

        let owners = Arc::clone(&old.owners);
        Some(Some(SplitPort { declared, owners, layout: Arc::clone(&old.layout), port }))
    }

    /// Keeps the old allocation of each unchanged listener, because engines compare pointers to detect changes.
    fn reuse(new: &mut Self::Value, old: &Self::Value) {
        let (Some(new), Some(old)) = (new, old) else { return };
        if new.port == old.port {
            new.port.clone_from(&old.port);
            return;
        }

        let old_listeners: HashMap<&ListenerId, &Arc<Listener>> =
            old.port.listeners.iter().map(|listener| (&listener.id, listener)).collect();
        let listeners = new.port.listeners.iter().map(|listener| match old_listeners.get(&listener.id) {
            Some(&unchanged) if unchanged == listener => Arc::clone(unchanged),
            _ => Arc::clone(listener),
        });
        new.port = Arc::new(Port { listeners: listeners.collect() });
    }
}

/// A copy of a listener without its HTTPRoutes and GRPCRoutes.
fn without_http_routes(listener: &Listener) -> Listener {
    Listener { routes: SharedList::new(), grpc_routes: SharedList::new(), ..listener.clone() }
}
