//! Earlier names of the public items of this module.

#[doc(hidden)]
#[deprecated(note = "renamed to `AddressAllocator`")]
pub type Allotment = super::AddressAllocator;

#[doc(hidden)]
#[deprecated(note = "renamed to `AddressPool`")]
pub type Pool = super::AddressPool;

#[doc(hidden)]
#[deprecated(note = "renamed to `watch_published`")]
pub use super::watch_published as follow_published;

#[doc(hidden)]
#[deprecated(note = "renamed to `status_addresses`")]
pub use super::status_addresses as shown;
