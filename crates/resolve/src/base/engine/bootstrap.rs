//! The check of Envoy's bootstrap, supplied by the crate that generates it.

use std::fmt;

use portcullis_api::envoy_proxy::bootstrap::Bootstrap;

/// Checks that Envoy can start with a modified bootstrap. A program has only one, so all values compare equal.
#[derive(Clone, Copy)]
pub struct BootstrapValidator(pub fn(&Bootstrap) -> Result<(), String>);

impl fmt::Debug for BootstrapValidator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BootstrapValidator")
    }
}

impl PartialEq for BootstrapValidator {
    fn eq(&self, _: &BootstrapValidator) -> bool {
        true
    }
}

impl Eq for BootstrapValidator {}
