//! Earlier names of public items.

use portcullis_api::ObjectKey;
use portcullis_store::Store;

use crate::{BootstrapValidator, Engine, FleetSettings, Resolver};

#[doc(hidden)]
pub use crate::BootstrapValidator as BootstrapJudge;

#[doc(hidden)]
#[deprecated(note = "renamed to `FleetSettings`")]
pub type Governance = FleetSettings;

impl Resolver {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `fleet_settings`")]
    #[must_use]
    pub fn governance(&self, store: &Store, gateway: &ObjectKey) -> Option<FleetSettings> {
        self.fleet_settings(store, gateway)
    }
}

impl Engine {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `with_bootstrap_validator`")]
    #[must_use]
    pub fn judging_bootstraps(self, validator: BootstrapValidator) -> Engine {
        self.with_bootstrap_validator(validator)
    }
}
