//! The certificates that a configuration asks for.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_store::{AcmeKey, DnsChallenges};

/// All certificates that a [`CertificateManager`](crate::CertificateManager) should hold.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct WantedCertificates {
    /// The requests for certificates.
    pub requests: Arc<BTreeSet<AcmeKey>>,
    /// The DNS settings of the requests that are validated by DNS-01.
    pub dns_challenges: DnsChallenges,
}

impl WantedCertificates {
    /// The certificates for these requests, none of which uses DNS-01.
    #[must_use]
    pub fn new(requests: Arc<BTreeSet<AcmeKey>>) -> WantedCertificates {
        WantedCertificates { requests, dns_challenges: DnsChallenges::new() }
    }

    /// Sets the DNS-01 settings. Each request that has an entry in `dns_challenges` is validated by DNS-01.
    #[must_use]
    pub fn dns_challenges(self, dns_challenges: DnsChallenges) -> WantedCertificates {
        WantedCertificates { dns_challenges, ..self }
    }
}
