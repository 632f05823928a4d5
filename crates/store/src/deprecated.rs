//! Earlier names of public items.

use std::net::IpAddr;
use std::sync::Arc;

use crate::{AdmissionError, ObjectKey, Store};

#[doc(hidden)]
#[deprecated(note = "renamed to `AdmissionError`")]
pub type Refusal = AdmissionError;

impl Store {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `admission_error`")]
    pub fn refused(&self, object: &ObjectKey) -> Option<&AdmissionError> {
        self.admission_error(object)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `rejected_keys`")]
    pub fn refusals(&self) -> impl Iterator<Item = &ObjectKey> {
        self.rejected_keys()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `engine_errors`")]
    pub fn engine_refused(&self, object: &ObjectKey) -> &[Arc<str>] {
        self.engine_errors(object)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `allocated_addresses`")]
    pub fn allotted(&self, gateway: &ObjectKey) -> Option<&[IpAddr]> {
        self.allocated_addresses(gateway)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `conflicting_addresses`")]
    pub fn taken(&self, gateway: &ObjectKey) -> &[IpAddr] {
        self.conflicting_addresses(gateway)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `cluster_ips`")]
    pub fn in_cluster(&self, gateway: &ObjectKey) -> Option<&[IpAddr]> {
        self.cluster_ips(gateway)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `fleet_pending_reason`")]
    pub fn fleet_awaits(&self, fleet: &ObjectKey) -> Option<&Arc<str>> {
        self.fleet_pending_reason(fleet)
    }
}
