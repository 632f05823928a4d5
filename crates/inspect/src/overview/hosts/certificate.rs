//! Works out which certificate the clients of one hostname get, for the overview by host.

use std::cmp::Reverse;
use std::sync::Arc;

use jiff::Timestamp;
use portcullis_model::{Certificate, HostPattern, Listener, ListenerProtocol, Origin, TlsServer};

use crate::overview::{Health, certificates};

/// How a host's connections are encrypted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum HostCertificate {
    /// No served listener of the host has TLS.
    #[default]
    Plaintext,
    /// The backend terminates TLS, so its certificate is not known.
    Passthrough,
    /// A listener terminates TLS, and has no usable certificate.
    Missing,
    /// The listener presents this certificate, which lacks the host's name.
    OtherName(Origin),
    /// The listener presents this certificate.
    Served {
        /// Where the certificate comes from.
        object: Origin,
        /// The earliest expiry in its chain.
        not_after: Timestamp,
        /// Failing once it has expired, degraded shortly before.
        health: Health,
    },
}

impl HostCertificate {
    /// What a listener presents to the clients of a host.
    pub(super) fn new(listener: &Listener, host: &HostPattern, now: Timestamp) -> HostCertificate {
        let tls = match &listener.protocol {
            ListenerProtocol::Http | ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_) => {
                return HostCertificate::Plaintext;
            }
            ListenerProtocol::TlsPassthrough(_) => return HostCertificate::Passthrough,
            ListenerProtocol::Https(tls)
            | ListenerProtocol::Http3(tls)
            | ListenerProtocol::TlsTerminate(tls, _) => tls,
        };
        let Some(certificate) = tls.as_deref().and_then(|tls| presented_certificate(tls, host)) else {
            return HostCertificate::Missing;
        };

        let object = certificate.origin().clone();
        if let HostPattern::Exact(name) = host
            && certificate.rank_for(name.as_str()).is_none()
        {
            return HostCertificate::OtherName(object);
        }
        HostCertificate::Served {
            object,
            not_after: Timestamp::from_second(certificate.not_after()).unwrap_or(Timestamp::MAX),
            health: certificates::health(certificate, now),
        }
    }

    /// A sort key for how much attention the certificate needs; greater is more urgent. If a host's listeners present
    /// different certificates, the most urgent is shown. Among served certificates of the same level, the first to
    /// expire is the most urgent.
    pub(super) fn urgency(&self) -> impl Ord + use<> {
        match self {
            HostCertificate::Missing => (5, None),
            HostCertificate::Served { not_after, health: Health::Failing, .. } => {
                (4, Some(Reverse(*not_after)))
            }
            HostCertificate::OtherName(_) => (3, None),
            HostCertificate::Served { not_after, .. } => (2, Some(Reverse(*not_after))),
            HostCertificate::Passthrough => (1, None),
            HostCertificate::Plaintext => (0, None),
        }
    }
}

/// The certificate that a listener presents for a host. That is a certificate configured just for this host if there is
/// one, and otherwise the listener's best match, or its first (default) certificate if none matches.
///
/// If the host is a wildcard, the names under it may get different certificates. Only a certificate for that very
/// wildcard then counts as a match.
fn presented_certificate<'t>(tls: &'t TlsServer, host: &HostPattern) -> Option<&'t Arc<Certificate>> {
    if let Some(certificate) = tls.host_certificate(host) {
        return Some(certificate);
    }

    let rank = |certificate: &Certificate| match host {
        HostPattern::Exact(name) => certificate.rank_for(name.as_str()),
        wildcard if certificate.names().contains(wildcard) => Some(wildcard.rank()),
        _ => None,
    };
    // `min_by_key` with `Reverse` finds the highest rank, and the first of several equal certificates. `max_by_key` would
    // return the last of them.
    tls.certificates.iter().min_by_key(|certificate| Reverse(rank(certificate)))
}
