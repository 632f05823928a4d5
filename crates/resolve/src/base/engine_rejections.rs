//! When the proxy rejects some of its configuration (an xDS NACK), this reports the error on the Kubernetes object from
//! which that configuration was generated.

use portcullis_api::{FieldPath, ObjectKey};

use crate::base::causes::ENGINE_REJECTED;
use crate::base::finding::{Conditions, Finding, condition, messages};
use crate::base::view::View;

/// A finding for each of the engine's error messages about an object.
///
/// Source: `docs/reference/semantics.md`, on configuration that Envoy rejects.
pub(crate) fn findings(view: &View<'_>, object: &ObjectKey) -> Vec<Finding> {
    let path = FieldPath::of("spec");
    let mut findings = Vec::new();
    for message in view.engine_errors(object) {
        let one_line = message.split_whitespace().collect::<Vec<_>>().join(" ");
        findings.push(Finding::new(&ENGINE_REJECTED, path.clone(), one_line));
    }
    findings
}

/// Adds the `portcullis.dev/Refused` condition if there are findings. Otherwise it is left out, and not set to False.
pub(crate) fn add_condition(conditions: &mut Conditions, findings: &[Finding]) {
    if !findings.is_empty() {
        conditions.set_true(condition::REFUSED, ENGINE_REJECTED.reason, messages(findings));
    }
}
