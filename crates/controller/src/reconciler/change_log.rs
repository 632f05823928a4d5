//! The log lines for one change: one per cause, with a cap on similar lines.

use std::collections::BTreeMap;

use portcullis_api::{Diagnostic, Kind, ObjectKey, Severity};
use portcullis_files::Sources;
use portcullis_store::{Change, Store};

use crate::conditions::{Flip, is_good};

/// The most lines of one category that a change may log.
const LINES: usize = 10;
/// The most object names in a line.
const NAMES: usize = 3;
/// Reasons that only summarize the conditions of an object's listeners.
const SUMS: [&str; 3] = ["ListenersNotValid", "ListenersNotResolved", "Invalid"];

/// Counts the lines of one change by category.
#[derive(Debug, Default)]
pub(super) struct News {
    wrong: BTreeMap<String, usize>,
    mended: BTreeMap<String, usize>,
}

impl News {
    /// Logs an object's condition transitions, with one line for the conditions of a part that share a message. A
    /// healthy condition is logged only if it was unhealthy before, and `Unknown` never. `known` lists messages
    /// that are already in the log.
    pub(super) fn flips(&mut self, flips: &[Flip], known: &[&str]) {
        let is_bad = |flip: &Flip| flip.status != "Unknown" && !is_good(&flip.condition, &flip.status);
        let parts_are_bad = flips.iter().any(|flip| is_bad(flip) && !flip.part.is_empty());
        let is_told = |flip: &Flip| {
            let is_sum = flip.part.is_empty() && parts_are_bad && SUMS.contains(&flip.reason.as_str());
            is_sum || known.iter().any(|message| flip.message.contains(message))
        };
        for together in flips.chunk_by(|one, next| (&one.part, &one.message) == (&next.part, &next.message)) {
            let Some(Flip { object, part, message, .. }) = together.first() else { continue };
            let part = (!part.is_empty()).then_some(part);
            if let Some(bad) = verdicts(together, |flip| is_bad(flip) && !is_told(flip))
                && is_shown(&mut self.wrong, &bad)
            {
                tracing::warn!(%object, part, "{bad}: {message}");
            }
            if let Some(mended) = verdicts(together, is_mended)
                && is_shown(&mut self.mended, &mended)
            {
                tracing::info!(%object, part, "{mended}");
            }
        }
    }

    /// Logs a new diagnostic that no condition reports.
    pub(super) fn finding(&mut self, object: &ObjectKey, finding: &Diagnostic) {
        if is_shown(&mut self.wrong, finding.rule.code) {
            let place = finding.position.as_ref().map(tracing::field::display);
            tracing::warn!(%object, code = finding.rule.code, place, "{}", finding.message);
        }
    }

    /// Logs that a diagnostic was resolved while its object still exists.
    pub(super) fn recovery(&mut self, object: &ObjectKey, finding: &Diagnostic) {
        if is_shown(&mut self.mended, finding.rule.code) {
            tracing::info!(%object, code = finding.rule.code, "no longer: {}", finding.message);
        }
    }

    /// Logs how many lines were suppressed.
    pub(super) fn end(self) {
        for (sort, count) in self.wrong.into_iter().filter(|(_, count)| *count > LINES) {
            tracing::warn!("{sort}: and {} more; `portcullis check` lists all", count - LINES);
        }
        for (sort, count) in self.mended.into_iter().filter(|(_, count)| *count > LINES) {
            tracing::info!("{sort}: and {} more", count - LINES);
        }
    }
}

/// Counts a line in its category, and returns whether it is under the cap.
fn is_shown(counts: &mut BTreeMap<String, usize>, sort: &str) -> bool {
    let count = counts.entry(sort.to_owned()).or_default();
    *count += 1;
    *count <= LINES
}

fn verdicts(flips: &[Flip], wanted: impl Fn(&Flip) -> bool) -> Option<String> {
    let verdicts = flips.iter().filter(|flip| wanted(flip));
    let verdicts = verdicts.map(|flip| format!("{}={}/{}", flip.condition, flip.status, flip.reason));
    Some(verdicts.collect::<Vec<_>>().join(" ")).filter(|verdicts| !verdicts.is_empty())
}

fn is_mended(flip: &Flip) -> bool {
    let was_bad = flip.before.as_deref().is_some_and(|before| !is_good(&flip.condition, before));
    was_bad && is_good(&flip.condition, &flip.status)
}

/// Whether to log a diagnostic. Errors already appear as conditions, and notes are only for `check`.
pub(super) fn is_news(finding: &Diagnostic) -> bool {
    finding.severity() == Severity::Warning
}

/// A summary such as `1 added (Gateway/default/web), 2 removed (…)`, or `None` if no object defined in a file
/// changed.
pub(super) fn summary(changes: &[Change], store: &Store, sources: &Sources) -> Option<String> {
    let (mut added, mut changed, mut removed) = (Vec::new(), Vec::new(), Vec::new());
    for change in changes {
        match change {
            Change::Put(object) => {
                let key = object.key();
                if sources.locate(&key, &portcullis_api::FieldPath::ROOT).is_none() {
                    continue; // an implicit Namespace
                }
                if store.get(&key).is_some() { &mut changed } else { &mut added }.push(key);
            }
            Change::Remove(key) if key.kind != Kind::Namespace => removed.push(key.clone()),
            Change::Remove(_) | Change::Report(_) | Change::Retract(_) => {}
        }
    }
    let parts = [(added, "added"), (changed, "changed"), (removed, "removed")];
    let parts = parts.iter().filter(|(keys, _)| !keys.is_empty());
    let parts = parts.map(|(keys, what)| format!("{} {what} ({})", keys.len(), names(keys)));
    Some(parts.collect::<Vec<_>>().join(", ")).filter(|text| !text.is_empty())
}

fn names(keys: &[ObjectKey]) -> String {
    let mut names: Vec<String> = keys.iter().take(NAMES).map(ToString::to_string).collect();
    if keys.len() > NAMES {
        names.push(format!("and {} more", keys.len() - NAMES));
    }
    names.join(", ")
}

#[cfg(test)]
mod tests;
