//! The port, protocol and hostname that a listener claims, and when two claims conflict.

use std::sync::Arc;

use portcullis_model::HostPattern;

use crate::base::protocol::{OverTcp, Protocol};

/// The port, protocol and hostname of a listener.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Claim {
    pub(crate) port: u16,
    pub(crate) protocol: Protocol,
    /// [`HostPattern::Any`] for protocols that have no hostname.
    pub(crate) hostname: HostPattern,
}

/// One listener on a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub(crate) name: Arc<str>,
    pub(crate) claim: Claim,
    /// Whether the listener is invalid in itself, for example because the engine does not support its protocol. It can still
    /// be reported as losing a conflict, but it makes no other listener lose.
    pub(crate) rejected: bool,
}

/// Why two listeners cannot share a port. The order matters: if a listener has both kinds of conflict, the greater one,
/// `Protocol`, is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Conflict {
    Hostname,
    Protocol,
}

/// Why two listeners on the same addresses cannot both be served, if they cannot.
///
/// Source: `Gateway.spec.listeners` field documentation, "Distinct Listeners"; GEP-2643 to 2645. HTTP and HTTPS can
/// share a port, because the first byte distinguishes them. UDP never conflicts with a protocol that uses only TCP. An
/// HTTP/3 listener uses both transports: it counts as HTTPS against TCP-based protocols, and as UDP against UDP.
pub(crate) fn conflict(one: &Claim, other: &Claim) -> Option<Conflict> {
    use OverTcp::{Http, Https, Raw, Tls};
    if one.port != other.port {
        return None;
    }
    match (one.protocol.over_tcp(), other.protocol.over_tcp()) {
        // One of the two does not use TCP, so they can conflict only on UDP.
        (None, _) | (_, None) => {
            let are_both_on_udp = one.protocol.over_udp() && other.protocol.over_udp();
            are_both_on_udp.then_some(Conflict::Protocol)
        }

        // Plain TCP has nothing by which to tell listeners apart, so it needs the port to itself.
        (Some(Raw), _) | (_, Some(Raw)) => Some(Conflict::Protocol),
        (Some(Http), Some(Tls)) | (Some(Tls), Some(Http)) => Some(Conflict::Protocol),
        (Some(Http), Some(Https)) | (Some(Https), Some(Http)) => None,
        // The remaining pairs are told apart by hostname: two listeners of the same protocol, or one HTTPS and one TLS.
        (one_protocol, other_protocol) if one.hostname == other.hostname => {
            Some(if one_protocol == other_protocol { Conflict::Hostname } else { Conflict::Protocol })
        }
        _ => None,
    }
}

/// Whether listeners of two protocols can share a port if their hostnames differ.
pub(crate) fn can_share(one: Protocol, other: Protocol) -> bool {
    // Any two different hostnames will do.
    let claim = |protocol, hostname| Claim { port: 0, protocol, hostname };
    conflict(&claim(one, HostPattern::Any), &claim(other, HostPattern::parse("a"))).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every pair of protocols, with equal and with different hostnames, as docs/reference/semantics.md §2 has them.
    #[test]
    fn pairs_of_protocols() {
        use Protocol::{Http, Http3, Https, Tcp, Tls, Udp};
        const HOSTNAME: Option<Conflict> = Some(Conflict::Hostname);
        const PROTOCOL: Option<Conflict> = Some(Conflict::Protocol);
        let table = [
            // Columns: two protocols, the conflict with equal hostnames, the conflict with different hostnames.
            (Http, Http, HOSTNAME, None),
            (Http, Https, None, None),
            (Http, Tls, PROTOCOL, PROTOCOL),
            (Http, Tcp, PROTOCOL, PROTOCOL),
            (Http, Udp, None, None),
            (Http, Http3, None, None),
            (Https, Https, HOSTNAME, None),
            (Https, Tls, PROTOCOL, None),
            (Https, Tcp, PROTOCOL, PROTOCOL),
            (Https, Udp, None, None),
            (Https, Http3, HOSTNAME, None),
            (Tls, Tls, HOSTNAME, None),
            (Tls, Tcp, PROTOCOL, PROTOCOL),
            (Tls, Udp, None, None),
            (Tls, Http3, PROTOCOL, None),
            (Tcp, Tcp, PROTOCOL, PROTOCOL),
            (Tcp, Udp, None, None),
            (Tcp, Http3, PROTOCOL, PROTOCOL),
            (Udp, Udp, PROTOCOL, PROTOCOL),
            (Udp, Http3, PROTOCOL, PROTOCOL),
            (Http3, Http3, HOSTNAME, None),
        ];
        let claim =
            |protocol, hostname| Claim { port: 443, protocol, hostname: HostPattern::parse(hostname) };
        for (one, other, same, different) in table {
            for (a, b) in [(one, other), (other, one)] {
                assert_eq!(conflict(&claim(a, "a.test"), &claim(b, "a.test")), same, "{a:?} {b:?}");
                assert_eq!(conflict(&claim(a, "a.test"), &claim(b, "*.test")), different, "{a:?} {b:?}");
                assert_eq!(can_share(a, b), different.is_none());
                let elsewhere = Claim { port: 80, ..claim(b, "a.test") };
                assert_eq!(conflict(&claim(a, "a.test"), &elsewhere), None);
            }
        }
    }
}
