//! Which listeners advertise HTTP/3, and with what `Alt-Svc` value (RFC 7838 §3).
//!
//! A browser sends a host's requests over any open QUIC connection whose certificate is valid for that host. If that
//! connection belongs to another listener, Envoy responds with 421 (Misdirected Request). Chromium does not learn from
//! that, and tries the wrong connection again for every request. So if one listener's certificate covers another
//! listener's hosts, only the first of the two advertises HTTP/3.

use std::collections::{BTreeSet, HashSet};

use portcullis_model::{HostPattern, Listener, ListenerId, ListenerProtocol, Port, TlsServer};

use crate::settings::Settings;

/// The max-age of the header, in seconds.
const MAX_AGE: u32 = 86_400;

/// The `Alt-Svc` values of a port's listeners.
pub(super) struct AltSvc<'p> {
    /// The HTTP/3 listeners that do not advertise HTTP/3, because a certificate of theirs covers an earlier listener's hosts,
    /// or the reverse.
    withdrawn: BTreeSet<&'p ListenerId>,
    port_offset: u16,
}

impl<'p> AltSvc<'p> {
    pub(super) fn new(port: &'p Port, settings: &Settings) -> AltSvc<'p> {
        // Both sets describe the listeners so far that advertise HTTP/3. `earlier_certified` has the names in their
        // certificates. `earlier_served` has the names that would make another certificate valid for their hosts.
        //
        // Each name is paired with its listener's namespace, so only listeners of one namespace affect each other. Any
        // tenant can make a self-signed certificate for a neighbour's host, and must not be able to switch off the
        // neighbour's HTTP/3 that way.
        let mut earlier_certified = HashSet::new();
        let mut earlier_served = HashSet::new();

        let mut withdrawn = BTreeSet::new();
        for listener in &port.listeners {
            let ListenerProtocol::Http3(Some(server)) = &listener.protocol else { continue };
            let namespace = &*listener.id.owner.namespace;
            let certified: Vec<_> = certified_names(server).map(|name| (namespace, name.clone())).collect();
            let served: Vec<_> =
                names_covering_hosts(listener, server).into_iter().map(|name| (namespace, name)).collect();

            let is_covered_by_earlier = served.iter().any(|name| earlier_certified.contains(name));
            if is_covered_by_earlier || certified.iter().any(|name| earlier_served.contains(name)) {
                withdrawn.insert(&listener.id);
                continue;
            }
            earlier_certified.extend(certified);
            earlier_served.extend(served);
        }
        AltSvc { withdrawn, port_offset: settings.port_offset }
    }

    /// The `Alt-Svc` value for a listener's responses. `None` if the listener does not serve HTTP/3.
    pub(super) fn value(&self, listener: &Listener) -> Option<String> {
        if !matches!(listener.protocol, ListenerProtocol::Http3(_)) {
            return None;
        }
        if self.withdrawn.contains(&listener.id) {
            // This makes browsers forget what the listener advertised before.
            return Some("clear".to_owned());
        }
        let port = listener.client.http3_advertised_port.or(listener.port.checked_add(self.port_offset))?;
        Some(format!("h3=\":{port}\"; ma={MAX_AGE}"))
    }
}

fn certified_names(server: &TlsServer) -> impl Iterator<Item = &HostPattern> {
    server.certificates.iter().flat_map(|certificate| certificate.names())
}

/// The names that a certificate could list to be valid for hosts of this listener.
fn names_covering_hosts(listener: &Listener, server: &TlsServer) -> Vec<HostPattern> {
    match &listener.hostname {
        // The name itself, and the wildcard for its first label.
        HostPattern::Exact(_) => listener.hostname.covering().take(2).collect(),
        // A listener without a hostname serves, in practice, the hosts of its own certificates.
        HostPattern::Any => certified_names(server).cloned().collect(),
        wildcard => vec![wildcard.clone()],
    }
}
