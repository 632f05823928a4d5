//! Gives each name that [host ownership](crate::attachment::host_owners) lists a listener of its own.
//!
//! The most specific listener gets all requests and handshakes for its hosts (GatewayHTTPListenerIsolation). So a copy
//! of a listener that has only one name, and only the routes and certificates of that name's namespaces, reserves it on
//! any engine and leaves the precedence among those routes as it is. The copy exists whether or not another namespace
//! competes, so that no object of theirs moves connections between listeners.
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

/// Query: a TCP port of these Gateways, with a listener for each listed name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct SplitPortOf {
    pub(super) gateways: Arc<[ObjectKey]>,
    pub(super) port: u16,
}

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
        let mut listeners = vec![None; layout.len()];
        for (source, parts) in declared.listeners.iter().zip(&layout.parts) {
            for (index, listener) in (Splitter { owners: &owners, source, parts }).split(view) {
                if let Some(slot) = listeners.get_mut(index) {
                    *slot = Some(listener);
                }
            }
        }
        let port = Arc::new(Port { listeners: listeners.into_iter().flatten().collect() });
        Some(SplitPort { declared, owners, layout: Arc::new(layout), port })
    }

    /// An edit of HTTP routes touches only the listeners of their hosts.
    fn update_incrementally(
        &self,
        view: &View<'_>,
        old: &Self::Value,
        changed: &Changes,
    ) -> Option<Self::Value> {
        changed.only::<AggregateOf<PortsOf>>()?;
        let old = old.as_ref()?;
        let declared =
            self.declared(view).filter(|new| new.listeners.len() == old.declared.listeners.len())?;
        let mut port = Arc::clone(&old.port);
        let versions = old.declared.listeners.iter().zip(&declared.listeners);
        for ((earlier, source), parts) in versions.zip(&old.layout.parts) {
            if Arc::ptr_eq(earlier, source) {
                continue;
            }
            if without_routes(earlier) != without_routes(source) {
                return None;
            }
            let splitter = Splitter { owners: &old.owners, source, parts };
            splitter.update_routes(earlier, &mut Arc::make_mut(&mut port).listeners);
        }
        let owners = Arc::clone(&old.owners);
        Some(Some(SplitPort { declared, owners, layout: Arc::clone(&old.layout), port }))
    }

    /// Engines compare pointers to detect that a listener is unchanged.
    fn reuse(new: &mut Self::Value, old: &Self::Value) {
        let (Some(new), Some(old)) = (new, old) else { return };
        if new.port == old.port {
            return new.port.clone_from(&old.port);
        }
        let earlier: HashMap<&ListenerId, &Arc<Listener>> =
            old.port.listeners.iter().map(|listener| (&listener.id, listener)).collect();
        let shared = |listener: &Arc<Listener>| {
            let same = earlier.get(&listener.id).copied().filter(|earlier| *earlier == listener);
            Arc::clone(same.unwrap_or(listener))
        };
        new.port = Arc::new(Port { listeners: new.port.listeners.iter().map(shared).collect() });
    }
}

fn without_routes(listener: &Listener) -> Listener {
    Listener { routes: SharedList::new(), grpc_routes: SharedList::new(), ..listener.clone() }
}
