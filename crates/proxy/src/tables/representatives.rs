//! Picks a few *representative* listeners that stand in for the thousands that a port may have. Questions such as which
//! protocols the port speaks, or which access logs it writes, can then be answered from those few.
//!
//! Listeners that agree in protocol, access logs and client certificate are of one *kind*, and each kind has one
//! representative. The representatives are kept as a `Port` of their own, and updated from the changes to the real port, so
//! that an edit rarely has to visit all listeners.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_model::{AccessLog, Certificate, Listener, ListenerChange, Port};

/// What distinguishes representatives.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Kind<'l> {
    protocol: &'l str,
    access_logs: &'l Arc<[AccessLog]>,
    /// The certificate with which the logs' collectors are reached, by its address in memory.
    client_certificate: Option<*const Certificate>,
}

fn kind(listener: &Listener) -> Kind<'_> {
    Kind {
        protocol: listener.protocol.as_str(),
        access_logs: &listener.access_logs,
        client_certificate: listener.client_certificate.as_ref().map(Arc::as_ptr),
    }
}

/// One listener of each kind in `port`, starting with its first. `previous` is this function's last result, not the
/// whole previous port, and `changes` are the port's changes since then.
///
/// All listeners are visited only if the changes add a kind or remove a representative, if another listener has become
/// the first, or if `order_matters`.
pub(super) fn representatives(port: &Port, previous: &Port, changes: &[ListenerChange]) -> Port {
    // Try the incremental update first. It does not notice when listeners are reordered. So use its result only if that
    // still starts with the port's first listener, and the order of the other representatives does not matter.
    let first = |port: &Port| port.listeners.first().map(Arc::as_ptr);
    if let Some(representatives) = updated(previous, changes)
        && first(&representatives) == first(port)
        && !order_matters(&representatives)
    {
        return representatives;
    }

    let mut seen_kinds = BTreeSet::new();
    let first_of_each_kind = port.listeners.iter().filter(|listener| seen_kinds.insert(kind(listener)));
    Port { listeners: first_of_each_kind.cloned().collect() }
}

/// Whether the order of the representatives matters. A log collector is contacted with the client certificate of the first
/// listener that logs to it. So the order matters if the listeners that log have different certificates.
fn order_matters(representatives: &Port) -> bool {
    let logging =
        representatives.listeners.iter().filter(|representative| !representative.access_logs.is_empty());
    let certificates: BTreeSet<_> =
        logging.map(|representative| kind(representative).client_certificate).collect();
    certificates.len() > 1
}

/// The previous representatives with these changes applied. `None` if they add a kind or remove a representative.
fn updated(previous: &Port, changes: &[ListenerChange]) -> Option<Port> {
    let mut listeners = previous.listeners.clone();
    for ListenerChange { old, new } in changes {
        // `Some` if the old listener is a representative.
        let old_index = old
            .as_ref()
            .and_then(|old| listeners.iter().position(|representative| Arc::ptr_eq(representative, old)));
        let Some(new) = new else {
            if old_index.is_some() {
                return None; // a representative was removed
            }
            continue;
        };

        // A listener of a new kind has no representative.
        let kind_index = listeners.iter().position(|representative| kind(representative) == kind(new))?;
        match old_index {
            // No representative is affected.
            None => {}
            // A representative was edited and kept its kind.
            Some(old_index) if old_index == kind_index => {
                listeners.replace(kind_index, Arc::clone(new));
            }
            // A representative has changed its kind.
            Some(_) => return None,
        }
    }
    Some(Port { listeners })
}

#[cfg(test)]
mod tests {
    use portcullis_model::{ListenerProtocol, Origin};
    use portcullis_testkit::ListenerBuilder;

    use super::*;

    fn listener(name: usize, protocol: ListenerProtocol) -> Arc<Listener> {
        let gateway = Origin { kind: "Gateway".into(), namespace: "n".into(), name: "gw".into() };
        ListenerBuilder::new(gateway, &name.to_string()).port(443).protocol(protocol).build()
    }

    /// Covers every transition between ports of three listeners.
    #[test]
    fn representatives_belong_to_the_port_and_cover_every_kind() {
        let protocols = [ListenerProtocol::Http, ListenerProtocol::Http, ListenerProtocol::Http3(None)];
        let variants = [0, 1, 2].map(|name| protocols.clone().map(|protocol| listener(name, protocol)));
        // Two bits of `code` per listener select one of its three variants, or 3 to omit it.
        let port = |code: usize| Port {
            listeners: (0..3)
                .filter_map(|name| variants[name].get((code >> (2 * name)) & 3))
                .cloned()
                .collect(),
        };
        for (old, new) in (0..64 * 64).map(|code| (port(code / 64), port(code % 64))) {
            let previous = representatives(&old, &Port::default(), &old.since(&Port::default()));
            let current = representatives(&new, &previous, &new.since(&old)).listeners;
            assert!(current.since(&new.listeners).new.is_empty());
            assert_eq!(current.first(), new.listeners.first());
            assert!(
                new.listeners
                    .iter()
                    .all(|one| current.iter().filter(|it| kind(it) == kind(one)).count() == 1)
            );
        }
    }
}
