//! Former names.

#[doc(hidden)]
pub use crate::lock_directory as alone;
