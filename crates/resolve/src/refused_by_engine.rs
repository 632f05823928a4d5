//! What an engine refused of an object.

use portcullis_api::{FieldPath, ObjectKey};

use crate::causes::ENGINE_REFUSED;
use crate::finding::{Conditions, Finding, condition, messages};
use crate::view::View;

/// What the engine refused, in its own words; a finding for each of them.
///
/// Source: `docs/reference/semantics.md`, on what an Envoy refuses: the object it came from says so.
pub(crate) fn findings(view: &View<'_>, object: &ObjectKey) -> Vec<Finding> {
    let path = FieldPath::of("spec");
    let words = view.engine_refused(object).iter();
    let one_line = |words: &str| words.split_whitespace().collect::<Vec<_>>().join(" ");
    words.map(|words| Finding::new(&ENGINE_REFUSED, path.clone(), one_line(words))).collect()
}

/// A condition that is there only while True.
pub(crate) fn tell(conditions: &mut Conditions, findings: &[Finding]) {
    if !findings.is_empty() {
        conditions.yes(condition::REFUSED, ENGINE_REFUSED.reason, messages(findings));
    }
}
