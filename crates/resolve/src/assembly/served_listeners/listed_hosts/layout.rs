//! Which declared listener of a port serves which listed name.

use std::collections::{BTreeMap, HashMap};

use portcullis_model::{HostPattern, Listener, ListenerProtocol, Port};

use crate::attachment::host_owners::{HostOwners, Owner};

/// What each declared listener of a port is split into.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Layout {
    /// Parallel to the declared listeners.
    pub(super) parts: Vec<Parts>,
}

/// The parts of a listener by hostname. One has its own, and serves the hosts that the others leave.
pub(super) type Parts = BTreeMap<HostPattern, Part>;

/// A listener of the model that is copied from a declared one.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Part {
    /// Its index on the port.
    pub(super) index: usize,
    /// Whether it serves nothing, because only other namespaces have a listener for its name.
    pub(super) is_closed: bool,
    /// The listed hosts whose handshakes go to a TLS listener. One hostname cannot have an HTTPS listener as well, so a
    /// request for them on a connection for another host arrives here.
    pub(super) misdirected: Vec<HostPattern>,
}

/// What a listener is selected by. Listeners compete for a host only with those that are selected in the same way.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Selector {
    Host,
    ServerName,
}

impl Selector {
    fn of(listener: &Listener) -> Option<Selector> {
        match listener.protocol {
            ListenerProtocol::Http => Some(Selector::Host),
            ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_) => None,
            _ => Some(Selector::ServerName),
        }
    }
}

impl Layout {
    pub(super) fn new(port: &Port, owners: &HostOwners) -> Layout {
        let part = |index, is_closed| Part { index, is_closed, misdirected: Vec::new() };
        let declared = || port.listeners.iter().enumerate();
        let own_parts =
            declared().map(|(index, listener)| [(listener.hostname.clone(), part(index, false))].into());
        let mut layout = Layout { parts: own_parts.collect() };
        let by_hostname: HashMap<_, _> = declared()
            .filter_map(|(index, one)| Some(((Selector::of(one)?, one.hostname.clone()), (index, one))))
            .collect();
        let mut next_index = port.listeners.len();
        for name in owners.names() {
            for selector in [Selector::Host, Selector::ServerName] {
                let covering = || name.covering().filter_map(|broader| by_hostname.get(&(selector, broader)));
                let permitted =
                    covering().find(|(_, one)| owners.owner(name, &one.id.owner.namespace) != Owner::Others);
                let Some((source, _)) = permitted.or_else(|| covering().next()) else { continue };
                if let Some(parts) = layout.parts.get_mut(*source).filter(|parts| !parts.contains_key(name)) {
                    parts.insert(name.clone(), part(next_index, permitted.is_none()));
                    next_index += 1;
                }
            }
        }
        layout.mark_misdirected(port, owners);
        layout
    }

    /// The number of listeners in the model.
    pub(super) fn len(&self) -> usize {
        self.parts.iter().map(Parts::len).sum()
    }

    fn mark_misdirected(&mut self, port: &Port, owners: &HostOwners) {
        let mut of_https: HashMap<&HostPattern, &mut Vec<HostPattern>> = HashMap::new();
        let mut of_tls: Vec<&HostPattern> = Vec::new();
        for (listener, parts) in port.listeners.iter().zip(&mut self.parts) {
            for (hostname, part) in parts {
                match listener.protocol {
                    ListenerProtocol::Http | ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_) => {}
                    ListenerProtocol::TlsTerminate(..) | ListenerProtocol::TlsPassthrough(_)
                        if !part.is_closed =>
                    {
                        of_tls.push(hostname);
                    }
                    _ => {
                        of_https.insert(hostname, &mut part.misdirected);
                    }
                }
            }
        }
        for hostname in of_tls.into_iter().filter(|hostname| owners.namespaces(hostname).is_some()) {
            let broader = hostname.covering().find(|broader| of_https.contains_key(broader));
            if let Some(misdirected) = broader.and_then(|broader| of_https.get_mut(&broader)) {
                misdirected.push(hostname.clone());
            }
        }
    }
}
