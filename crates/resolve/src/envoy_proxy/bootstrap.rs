//! Validates an EnvoyProxy's changes to Envoy's bootstrap, through the crate that generates the bootstrap.

use std::fmt;

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::bootstrap::Bootstrap;

use crate::causes::INVALID_ENVOY_PROXY_VALUE;
use crate::finding::Finding;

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

/// Reports a bootstrap with which Envoy would not start.
pub(super) fn findings(spec: &EnvoyProxySpec, validator: Option<BootstrapValidator>) -> Option<Finding> {
    let error = validator?.0(spec.bootstrap.as_ref()?).err()?;
    Some(Finding::new(
        &INVALID_ENVOY_PROXY_VALUE,
        FieldPath::of("spec").field("bootstrap"),
        format!("spec.bootstrap: {error}"),
    ))
}
