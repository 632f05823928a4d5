//! Earlier names of public items.

use serde_json::Value;

use crate::ca::CertificateAuthority;
use crate::cluster::Fleet;
use crate::host::Options;

#[doc(hidden)]
pub mod authority {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `CertificateAuthority`")]
    pub type Authority = crate::ca::CertificateAuthority;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `CaError`")]
    pub type AuthorityError = crate::ca::CaError;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `IssuedCertificate`")]
    pub type Issued = crate::ca::IssuedCertificate;
}

pub(crate) mod bootstrap {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `RemoteDiscovery`")]
    pub type Certified = crate::bootstrap::RemoteDiscovery;
}

pub(crate) mod cluster {
    use crate::cluster::{Fleet, FleetDefaults, Manifest, PodInputs, SettingsError, generate};

    #[doc(hidden)]
    #[deprecated(note = "use `generate`")]
    pub fn objects(fleet: &Fleet, inputs: &PodInputs) -> Result<Vec<Manifest>, Vec<SettingsError>> {
        generate(fleet, inputs, &FleetDefaults::default()).manifests
    }

    #[doc(hidden)]
    #[deprecated(note = "use `generate`")]
    pub fn objects_with_defaults(
        fleet: &Fleet,
        inputs: &PodInputs,
        defaults: &FleetDefaults,
    ) -> Result<Vec<Manifest>, Vec<SettingsError>> {
        generate(fleet, inputs, defaults).manifests
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `DrainConfig`")]
    pub type Ending = crate::cluster::DrainConfig;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `SettingsError`")]
    pub type Problem = SettingsError;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `PodInputs`")]
    pub type Supply = PodInputs;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `envoy_log_levels`")]
    pub use crate::cluster::envoy_log_levels as levels;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `native_log_level`")]
    pub use crate::cluster::native_log_level as native_level;
}

pub(crate) mod host {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `ShutdownTimeouts`")]
    pub type Patience = crate::host::ShutdownTimeouts;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `MIN_VERSION`")]
    pub use crate::host::MIN_VERSION as OLDEST;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `exec_with_parent_death_signal`")]
    pub use crate::host::exec_with_parent_death_signal as exec_tied;
}

pub(crate) mod identity {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `belongs_to_fleet`")]
    pub use crate::identity::belongs_to_fleet as speaks_for;
}

impl CertificateAuthority {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `with_trust_from`")]
    #[must_use]
    pub fn trusting(self, other: &CertificateAuthority) -> CertificateAuthority {
        self.with_trust_from(other)
    }
}

impl Fleet {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `metrics_port`")]
    #[must_use]
    pub fn observed_port(&self) -> u16 {
        self.metrics_port()
    }
}

impl Options {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `canonical_bootstrap`")]
    #[must_use]
    pub fn usual_bootstrap(&self) -> Value {
        self.canonical_bootstrap()
    }
}
