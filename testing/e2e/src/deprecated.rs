//! Former names.

#[doc(hidden)]
pub use portcullis_testkit::backend;

#[doc(hidden)]
#[deprecated(note = "renamed to `TestCa`")]
pub type Authority = crate::TestCa;

#[doc(hidden)]
#[deprecated(note = "renamed to `CertAndKey`")]
pub type Pair = crate::CertAndKey;

#[doc(hidden)]
#[deprecated(note = "renamed to `CollectedRequest`")]
pub type Told = crate::CollectedRequest;

#[doc(hidden)]
pub mod certificates {
    #[expect(deprecated, reason = "the former path of these names")]
    pub use super::{Authority, Pair};
}
