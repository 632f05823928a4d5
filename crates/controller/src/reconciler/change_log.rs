//! Logs what a change of the configuration has broken or repaired.
//!
//! One mistake can affect several conditions of an object, or thousands of objects. So conditions with the same cause share a line, and the number
//! of similar lines is capped.

use std::collections::BTreeMap;

use jiff::Timestamp;
use portcullis_api::{CERTIFICATE_EXPIRED_CODE, Diagnostic, Kind, ObjectKey, Severity};
use portcullis_controller_core::condition_tracker::Transition;
use portcullis_controller_core::conditions::{is_healthy, is_problem};
use portcullis_controller_core::expiry::CERTIFICATE_EXPIRES_SOON_CODE;
use portcullis_files::SourceMap;
use portcullis_model::Origin;
use portcullis_store::{Change, Store};

/// The most lines of one category that a change may log.
const MAX_LINES: usize = 10;
/// The most object names in a line.
const MAX_NAMES: usize = 3;
/// Reasons that only summarize the conditions of an object's listeners.
const SUMMARY_REASONS: [&str; 3] = ["ListenersNotValid", "ListenersNotResolved", "Invalid"];

/// Counts the lines of one change by category.
#[derive(Debug, Default)]
pub(super) struct ChangeLog {
    /// Warnings by category: a diagnostic's code, or the conditions as `format_conditions` writes them.
    problems: BTreeMap<String, usize>,
    /// Lines about resolved problems, by the same categories.
    recoveries: BTreeMap<String, usize>,
}
impl ChangeLog {
    /// Logs the changes of one object's conditions.
    ///
    /// A *part* is an entry of the status that has its own conditions, such as a listener. The conditions of one part that have the same message share
    /// a line. A healthy condition is logged only if it was unhealthy before. A condition that is `Unknown` is never logged.
    ///
    /// A problem is skipped if its message contains one of `already_logged`, such as the error of a port that cannot be bound.
    pub(super) fn transitions(&mut self, transitions: &[Transition], already_logged: &[&str]) {
        let has_bad_part =
            transitions.iter().any(|transition| is_bad(transition) && !transition.part.is_empty());
        let is_new_problem = |transition: &Transition| {
            let is_redundant = (has_bad_part && is_summary(transition))
                || already_logged.iter().any(|message| transition.message.contains(message));
            is_bad(transition) && !is_redundant
        };

        let groups = transitions.chunk_by(|one, next| one.part == next.part && one.message == next.message);
        for group in groups {
            let Some(Transition { object, part, message, .. }) = group.first() else { continue };
            let part = if part.is_empty() { None } else { Some(part) };

            if let Some(bad) = format_conditions(group, is_new_problem)
                && count_line(&mut self.problems, &bad)
            {
                tracing::warn!(%object, part, "{bad}: {message}");
            }
            if let Some(recoveries) = format_conditions(group, is_recovery)
                && count_line(&mut self.recoveries, &recoveries)
            {
                tracing::info!(%object, part, "{recoveries}");
            }
        }
    }

    /// Logs a new diagnostic that no condition reports.
    pub(super) fn finding(&mut self, object: &ObjectKey, finding: &Diagnostic) {
        if count_line(&mut self.problems, finding.rule.code) {
            let place = finding.position.as_ref().map(tracing::field::display);
            // For a kind without conditions, such as Ingress, the diagnostic is usually about an annotation. Its message does not name
            // the annotation, so the path is logged too.
            let path = lacks_conditions(finding).then(|| tracing::field::display(&finding.path));
            tracing::warn!(%object, code = finding.rule.code, place, path, "{}", finding.message);
        }
    }

    /// Logs that a served certificate expires soon.
    pub(super) fn expires_soon(&mut self, object: &Origin, not_after: Timestamp) {
        let code = CERTIFICATE_EXPIRES_SOON_CODE;
        if count_line(&mut self.problems, code) {
            tracing::warn!(%object, code, "the certificate expires at {not_after}; renew it");
        }
    }

    /// Logs that a served certificate has expired.
    pub(super) fn expired(&mut self, object: &Origin, not_after: Timestamp) {
        let code = CERTIFICATE_EXPIRED_CODE;
        if count_line(&mut self.problems, code) {
            tracing::warn!(%object, code, "the certificate expired at {not_after}, so clients reject it");
        }
    }

    /// Logs that a diagnostic was resolved while its object still exists.
    pub(super) fn recovery(&mut self, object: &ObjectKey, finding: &Diagnostic) {
        if count_line(&mut self.recoveries, finding.rule.code) {
            tracing::info!(%object, code = finding.rule.code, "resolved: {}", finding.message);
        }
    }

    /// Logs how many lines were suppressed.
    pub(super) fn end(self) {
        for (category, count) in self.problems.into_iter().filter(|(_, count)| *count > MAX_LINES) {
            tracing::warn!("{category}: and {} more; `portcullis check` lists them all", count - MAX_LINES);
        }
        for (category, count) in self.recoveries.into_iter().filter(|(_, count)| *count > MAX_LINES) {
            tracing::info!("{category}: and {} more", count - MAX_LINES);
        }
    }
}

/// Counts a line in its category, and returns whether it is under the cap.
fn count_line(counts: &mut BTreeMap<String, usize>, category: &str) -> bool {
    let count = counts.entry(category.to_owned()).or_default();
    *count += 1;
    *count <= MAX_LINES
}

/// The included conditions as `Type=Status/Reason`, separated by spaces. `None` if there are none.
fn format_conditions(transitions: &[Transition], include: impl Fn(&Transition) -> bool) -> Option<String> {
    let included = transitions.iter().filter(|transition| include(transition));
    let formatted: Vec<String> = included
        .map(|transition| format!("{}={}/{}", transition.condition, transition.status, transition.reason))
        .collect();
    if formatted.is_empty() { None } else { Some(formatted.join(" ")) }
}

/// Whether a condition has become a problem. The status `Unknown` does not count as one.
fn is_bad(transition: &Transition) -> bool {
    transition.status != "Unknown" && is_problem(&transition.condition, &transition.status)
}

/// Whether a condition of the object itself only summarizes those of its listeners.
fn is_summary(transition: &Transition) -> bool {
    transition.part.is_empty() && SUMMARY_REASONS.contains(&transition.reason.as_str())
}

fn is_recovery(transition: &Transition) -> bool {
    let was_bad =
        transition.before.as_deref().is_some_and(|before| is_problem(&transition.condition, before));
    was_bad && is_healthy(&transition.condition, &transition.status)
}

/// Whether to log a diagnostic. Warnings are logged. Errors already appear as conditions, so they are logged only for kinds that have no conditions.
/// Notes are only shown by the `check` command.
pub(super) fn should_log(finding: &Diagnostic) -> bool {
    finding.severity() == Severity::Warning || (finding.is_error() && lacks_conditions(finding))
}

/// Whether a diagnostic is about a kind whose status has no conditions.
fn lacks_conditions(finding: &Diagnostic) -> bool {
    let kind = finding.object.as_ref().map(|object| object.kind);
    matches!(kind, Some(Kind::Ingress | Kind::IngressClass | Kind::ConfigMap))
}

/// A summary such as `1 added (Gateway/default/web), 2 removed (…)`, or `None` if no object defined in a file
/// changed.
pub(super) fn summary(changes: &[Change], store: &Store, sources: &SourceMap) -> Option<String> {
    let mut added = Vec::new();
    let mut changed = Vec::new();
    let mut removed = Vec::new();
    for change in changes {
        match change {
            Change::Put(object) => {
                let key = object.key();
                if sources.locate(&key, &portcullis_api::FieldPath::ROOT).is_none() {
                    continue; // no file defines it: a Namespace that was added because other objects are in it
                }
                if store.get(&key).is_some() {
                    changed.push(key);
                } else {
                    added.push(key);
                }
            }

            // A removed Namespace is not listed, because it may be one that no file defined.
            Change::Remove(key) if key.kind != Kind::Namespace => removed.push(key.clone()),
            Change::Remove(_) | Change::Report(_) | Change::Retract(_) => {}
        }
    }

    let mut parts = Vec::new();
    for (keys, verb) in [(added, "added"), (changed, "changed"), (removed, "removed")] {
        if !keys.is_empty() {
            parts.push(format!("{} {verb} ({})", keys.len(), names(&keys)));
        }
    }
    if parts.is_empty() { None } else { Some(parts.join(", ")) }
}

/// The first `MAX_NAMES` keys as a list, followed by the number of the others.
fn names(keys: &[ObjectKey]) -> String {
    let mut names: Vec<String> = keys.iter().take(MAX_NAMES).map(ToString::to_string).collect();
    if keys.len() > MAX_NAMES {
        names.push(format!("and {} more", keys.len() - MAX_NAMES));
    }
    names.join(", ")
}

#[cfg(test)]
mod tests;
