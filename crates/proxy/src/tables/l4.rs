//! The compiled routes of a port's L4 listeners.

use std::sync::Arc;

use portcullis_model::{L4Route, Listener, ListenerChange, ListenerId, ListenerProtocol};
use portcullis_routing::{ByListener, L4Entry, L4Table, Scheme};

use crate::tables::rule::WeightedBackends;
use crate::upstream::GatewayTls;

/// The L4 listeners of a port.
#[derive(Clone, Default)]
pub(crate) struct L4Port {
    listeners: ByListener<Arc<L4Listener>>,
    /// The TCP or UDP listener, which takes all traffic. If there are briefly two, the one that stays must not be
    /// lost.
    everything: Vec<Arc<L4Listener>>,
}

/// A listener with its routes.
pub(crate) struct L4Listener {
    pub(crate) listener: Arc<Listener>,
    routes: L4Table<WeightedBackends>,
}

impl L4Port {
    /// The next version; listeners and routes that did not change are shared with this one.
    pub(crate) fn update(
        &self,
        changes: &[ListenerChange],
        compile: impl Fn(&Listener, &Arc<L4Route>) -> WeightedBackends,
    ) -> L4Port {
        let mut next = self.clone();
        for change in changes {
            let Some(id) = change.id() else { continue };
            let below = change.new.as_ref().filter(|new| Scheme::of(&new.protocol).is_none());
            let served = below.map(|listener| {
                let known = self.listeners.get(id);
                let known = known.filter(|known| GatewayTls::of(&known.listener) == GatewayTls::of(listener));
                let (routes, known) = (listener.protocol.l4_routes(), known.map(|known| &known.routes));
                let routes = L4Table::build(routes, known, |route| compile(listener, route));
                Arc::new(L4Listener { listener: Arc::clone(listener), routes })
            });
            next.everything.retain(|other| other.listener.id != *id);
            if below.is_some_and(|new| {
                matches!(new.protocol, ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_))
            }) {
                next.everything.extend(served.clone());
            }
            next.listeners.set(id, served);
        }
        next
    }

    /// Whether some listener terminates TLS or passes it through.
    pub(crate) fn takes_tls(&self) -> bool {
        self.everything.is_empty() && !self.listeners.is_empty()
    }

    /// The listener with this ID. `None` if it is an HTTP listener.
    pub(crate) fn listener(&self, id: &ListenerId) -> Option<&Arc<L4Listener>> {
        self.listeners.get(id)
    }

    /// The TCP or UDP listener, which takes all traffic.
    pub(crate) fn everything(&self) -> Option<&Arc<L4Listener>> {
        self.everything.last()
    }
}

impl L4Listener {
    /// The route for a canonical server name.
    pub(crate) fn route(&self, server_name: Option<&str>) -> Option<&Arc<L4Entry<WeightedBackends>>> {
        self.routes.lookup(server_name)
    }
}
