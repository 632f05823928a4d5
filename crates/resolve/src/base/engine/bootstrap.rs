//! A hook that validates an EnvoyProxy's changes to Envoy's bootstrap configuration. The crate that generates the bootstrap
//! supplies the function, so that this crate need not depend on it.

use std::fmt;

use portcullis_api::envoy_proxy::bootstrap::Bootstrap;

/// Checks that Envoy can start with a modified bootstrap.
///
/// Function pointers cannot be compared reliably. A program has only one such function, so all values count as equal.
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
