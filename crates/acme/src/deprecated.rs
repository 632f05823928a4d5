//! The names of earlier releases, for code that still uses them.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_store::{AcmeKey, Change, DnsChallenges};

use crate::{CertificateManager, WantedCertificates};

impl CertificateManager {
    #[doc(hidden)]
    #[deprecated(note = "use `set_wanted`")]
    pub fn sync(&mut self, wanted: Arc<BTreeSet<AcmeKey>>) -> Vec<Change> {
        self.set_wanted(WantedCertificates::new(wanted))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `set_wanted`")]
    pub fn sync_with_dns(
        &mut self,
        wanted: Arc<BTreeSet<AcmeKey>>,
        dns_challenges: DnsChallenges,
    ) -> Vec<Change> {
        self.set_wanted(WantedCertificates::new(wanted).dns_challenges(dns_challenges))
    }
}
