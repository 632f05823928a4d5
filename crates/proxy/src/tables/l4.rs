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
    /// The TCP or UDP listener, which takes all of the port's traffic. During an update a port may briefly have two. They are
    /// kept in a list, so that removing one does not lose the other.
    catch_all: Vec<Arc<L4Listener>>,
}

/// A listener with its routes.
pub(crate) struct L4Listener {
    /// The listener without its routes, so that a long connection does not keep old routes alive.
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
            next.catch_all.retain(|other| other.listener.id != *id);

            // The listener was removed, or is not an L4 listener. Only L4 listeners have no HTTP scheme.
            let Some(listener) = change.new.as_ref().filter(|new| Scheme::of(&new.protocol).is_none()) else {
                next.listeners.set(id, None);
                continue;
            };

            let routes =
                L4Table::build(listener.protocol.l4_routes(), self.reusable_routes(listener), |route| {
                    compile(listener, route)
                });
            let l4_listener = Arc::new(L4Listener { listener: Arc::new(listener.without_routes()), routes });
            if matches!(listener.protocol, ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_)) {
                next.catch_all.push(Arc::clone(&l4_listener));
            }
            next.listeners.set(id, Some(l4_listener));
        }
        next
    }

    /// The compiled routes of a listener's previous version, unless its TLS settings for backends have changed.
    fn reusable_routes(&self, listener: &Listener) -> Option<&L4Table<WeightedBackends>> {
        let previous = self.listeners.get(&listener.id)?;
        let has_same_tls = GatewayTls::for_listener(&previous.listener) == GatewayTls::for_listener(listener);
        if has_same_tls { Some(&previous.routes) } else { None }
    }

    /// Whether the port has listeners that terminate TLS or pass it through, and no TCP or UDP listener that would take all
    /// traffic from them.
    pub(crate) fn has_tls_listeners(&self) -> bool {
        // Without a TCP or UDP listener, all of `listeners` are TLS listeners.
        self.catch_all.is_empty() && !self.listeners.is_empty()
    }

    /// The listener with this ID. `None` if it is an HTTP listener.
    pub(crate) fn listener(&self, id: &ListenerId) -> Option<&Arc<L4Listener>> {
        self.listeners.get(id)
    }

    /// The TCP or UDP listener, which takes all traffic.
    pub(crate) fn catch_all(&self) -> Option<&Arc<L4Listener>> {
        self.catch_all.last()
    }
}

impl L4Listener {
    /// The route for a canonical server name.
    pub(crate) fn route(&self, server_name: Option<&str>) -> Option<&Arc<L4Entry<WeightedBackends>>> {
        self.routes.lookup(server_name)
    }
}
