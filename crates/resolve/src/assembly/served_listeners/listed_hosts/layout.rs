//! Which declared listener of a port serves which listed name.
//!
//! A *declared* listener is one that a Gateway or ListenerSet defines. A *listed name* is a hostname that is reserved for
//! certain namespaces, its owners. Each listed name is served by a copy of a declared listener, which has only the
//! owners' routes. So a declared listener is split into *parts*: one for each of its listed names, and one for the rest.

use std::collections::{BTreeMap, HashMap};

use portcullis_model::{HostPattern, Listener, ListenerProtocol, Port};

use crate::attachment::host_owners::{HostOwners, Owner};

/// What each declared listener of a port is split into.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Layout {
    /// The parts of each declared listener, in the order of the port's listeners.
    pub(super) parts: Vec<Parts>,
}

/// The parts of a listener, by hostname. One part has the listener's own hostname, and serves the hosts that no other
/// part serves.
pub(super) type Parts = BTreeMap<HostPattern, Part>;

/// A listener of the model that is copied from a declared one.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Part {
    /// The part's index among the port's listeners in the model.
    pub(super) index: usize,
    /// Whether the part serves nothing. That happens if the only listeners that cover its name belong to namespaces that do
    /// not own the name. The part then exists only to keep the name's traffic away from those listeners.
    pub(super) is_closed: bool,
    /// The listed names for which this HTTPS part responds with 421 (Misdirected Request).
    ///
    /// These names are served by a listener with the protocol TLS, so they cannot have an HTTPS part of their own. But a
    /// client can open a connection for another host, and then send a request for such a name on it. That request arrives
    /// at this part, whose routes must not get it.
    pub(super) misdirected: Vec<HostPattern>,
}

/// What selects a listener: the `Host` header for plaintext HTTP, and the SNI for everything over TLS. Listeners compete
/// for a host only with those that are selected in the same way.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Selector {
    Host,
    ServerName,
}

impl Selector {
    /// How a listener is selected. `None` for TCP and UDP listeners, which have no hostname.
    fn for_listener(listener: &Listener) -> Option<Selector> {
        match listener.protocol {
            ListenerProtocol::Http => Some(Selector::Host),
            ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_) => None,
            _ => Some(Selector::ServerName),
        }
    }
}

/// The declared listeners of a port, each with its index, by how they are selected and by their hostname.
type DeclaredListeners<'p> = HashMap<(Selector, HostPattern), (usize, &'p Listener)>;

/// The declared listener that is copied for a listed name.
struct Source {
    index: usize,
    /// Whether the listener's namespace may serve the name.
    is_permitted: bool,
}

impl Source {
    /// Finds the listener to copy for `name`: the most specific one that covers the name, and whose namespace may serve
    /// it. If only listeners of other namespaces cover the name, the most specific of those is returned as not permitted.
    /// Its copy will serve nothing, and only keeps the traffic away. `None` if no listener covers the name.
    fn find(
        name: &HostPattern,
        selector: Selector,
        declared: &DeclaredListeners<'_>,
        owners: &HostOwners,
    ) -> Option<Source> {
        let mut unpermitted_source = None;
        for broader in name.covering() {
            let Some(&(index, listener)) = declared.get(&(selector, broader)) else { continue };
            if owners.owner(name, &listener.id.owner.namespace) != Owner::Others {
                return Some(Source { index, is_permitted: true });
            }
            if unpermitted_source.is_none() {
                unpermitted_source = Some(Source { index, is_permitted: false });
            }
        }
        unpermitted_source
    }
}

impl Layout {
    /// Lays out a port. The declared listeners keep their indexes, and the parts for listed names follow them.
    pub(super) fn new(port: &Port, owners: &HostOwners) -> Layout {
        let mut layout = Layout { parts: Vec::with_capacity(port.listeners.len()) };
        let mut declared = DeclaredListeners::new();
        for (index, listener) in port.listeners.iter().enumerate() {
            let own_part = Part { index, is_closed: false, misdirected: Vec::new() };
            layout.parts.push(Parts::from([(listener.hostname.clone(), own_part)]));
            if let Some(selector) = Selector::for_listener(listener) {
                declared.insert((selector, listener.hostname.clone()), (index, listener));
            }
        }

        let mut next_index = port.listeners.len();
        for name in owners.names() {
            for selector in [Selector::Host, Selector::ServerName] {
                let Some(source) = Source::find(name, selector, &declared, owners) else { continue };
                let Some(parts) = layout.parts.get_mut(source.index) else { continue };
                // A listener whose own hostname is the name needs no copy.
                if !parts.contains_key(name) {
                    let part =
                        Part { index: next_index, is_closed: !source.is_permitted, misdirected: Vec::new() };
                    parts.insert(name.clone(), part);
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

    /// Fills in `Part::misdirected`. Each listed name that a TLS listener serves is added to the HTTPS part that would get
    /// its requests, which is the most specific one that covers it.
    fn mark_misdirected(&mut self, port: &Port, owners: &HostOwners) {
        let mut https_parts: HashMap<&HostPattern, &mut Part> = HashMap::new();
        let mut tls_hostnames: Vec<&HostPattern> = Vec::new();
        for (listener, parts) in port.listeners.iter().zip(&mut self.parts) {
            for (hostname, part) in parts {
                match listener.protocol {
                    ListenerProtocol::Http | ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_) => {}
                    ListenerProtocol::TlsTerminate(..) | ListenerProtocol::TlsPassthrough(_)
                        if !part.is_closed =>
                    {
                        tls_hostnames.push(hostname);
                    }
                    // These are the parts of HTTPS and HTTP/3 listeners, and the closed parts of TLS listeners. The model
                    // represents a closed part as an HTTPS listener without a certificate, so that its handshakes fail.
                    _ => {
                        https_parts.insert(hostname, part);
                    }
                }
            }
        }

        for hostname in tls_hostnames {
            let is_listed = owners.namespaces(hostname).is_some();
            if is_listed
                && let Some(broader) = hostname.covering().find(|broader| https_parts.contains_key(broader))
                && let Some(part) = https_parts.get_mut(&broader)
            {
                part.misdirected.push(hostname.clone());
            }
        }
    }
}
