//! Validates an EnvoyProxy's changes to Envoy's bootstrap, through the crate that generates the bootstrap.

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::EnvoyProxySpec;

use crate::base::causes::INVALID_ENVOY_PROXY_VALUE;
use crate::base::engine::BootstrapValidator;
use crate::base::finding::Finding;

/// Reports a bootstrap with which Envoy would not start. Without a `validator`, nothing is checked.
pub(super) fn findings(spec: &EnvoyProxySpec, validator: Option<BootstrapValidator>) -> Option<Finding> {
    let validate = validator?.0;
    let bootstrap = spec.bootstrap.as_ref()?;
    let Err(error) = validate(bootstrap) else { return None };
    Some(Finding::new(
        &INVALID_ENVOY_PROXY_VALUE,
        FieldPath::of("spec").field("bootstrap"),
        format!("spec.bootstrap: {error}"),
    ))
}
