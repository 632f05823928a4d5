//! Warns of entries in the annotation `portcullis.dev/acknowledge` that have no effect.
//!
//! With that annotation, a user silences warnings about an object. Each line has the code of a warning, and the reason
//! for accepting it. A line has no effect if it is invalid, or if the object does not have that warning.

use std::collections::BTreeSet;

use portcullis_api::{Diagnostic, FieldPath, ObjectKey, Rule};
use portcullis_controller_core::acknowledgements::{self, ANNOTATION, Acknowledgement};
use portcullis_resolve::Resolved;
use portcullis_store::Store;

use super::rules::{ACKNOWLEDGEMENT_INVALID, ACKNOWLEDGEMENT_UNUSED};

/// The most characters of a line that a message repeats.
const MAX_QUOTED_CHARS: usize = 40;

/// Reports each line that is invalid, or whose object has no such warning. `rules` has all diagnostic rules, and
/// `diagnostics` all other diagnostics of the configuration.
pub(crate) fn lint(
    store: &Store,
    resolved: &Resolved,
    rules: &[&Rule],
    diagnostics: &[Diagnostic],
) -> Vec<Diagnostic> {
    let reported_warnings: BTreeSet<(&ObjectKey, &str)> = diagnostics
        .iter()
        .filter_map(|diagnostic| Some((diagnostic.object.as_ref()?, diagnostic.rule.code)))
        .collect();
    let path = FieldPath::of("metadata").field("annotations").key(ANNOTATION);

    let mut findings = Vec::new();
    for object in store.objects() {
        for line in acknowledgements::written_on(object) {
            let key = object.key();
            if let Some(message) = why_invalid(line, &key, resolved, rules) {
                findings.push(Diagnostic::new(&ACKNOWLEDGEMENT_INVALID, path.clone(), message).about(key));
            } else if !reported_warnings.contains(&(&key, line.code)) {
                let message = format!("{} is acknowledged, but the object has no such warning", line.code);
                findings.push(Diagnostic::new(&ACKNOWLEDGEMENT_UNUSED, path.clone(), message).about(key));
            }
        }
    }
    findings
}

/// Says why a line is invalid. `None` if it is valid.
fn why_invalid(
    line: Acknowledgement<'_>,
    object: &ObjectKey,
    resolved: &Resolved,
    rules: &[&Rule],
) -> Option<String> {
    let Some(rule) = rules.iter().find(|rule| rule.code == line.code) else {
        let quoted: String = line.code.chars().take(MAX_QUOTED_CHARS).collect();
        return Some(format!("{quoted:?} is not the code of a warning"));
    };
    if let Some(obstacle) = acknowledgements::obstacle(rule, object, resolved) {
        return Some(format!("{} cannot be acknowledged: {obstacle}", rule.code));
    }
    if line.reason.is_empty() {
        return Some(format!("the acknowledgement of {} has no reason", rule.code));
    }
    None
}
