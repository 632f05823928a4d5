//! Tells the operator when the controller cannot read part of the cluster.
//!
//! It collects the current read errors, and the objects whose latest change is held back until such an error clears. From these it makes
//! the diagnostics that the controller shows as its problems.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use portcullis_api::{Diagnostic, FieldPath, ObjectKey};
use portcullis_cluster::{CHANGE_WAITS, ProblemSubject, ReadProblem};
use portcullis_files::rules::IO_FAILING;

/// How many kinds or objects one problem names.
const MAX_NAMED: usize = 5;

/// The current read errors and waiting changes.
#[derive(Default)]
pub(super) struct ReadProblems {
    /// What cannot be read, each with its cause.
    unreadable: BTreeMap<ProblemSubject, String>,
    waiting: BTreeSet<ObjectKey>,
    is_synced: bool,
}

impl ReadProblems {
    /// Records what a batch says. Returns whether the [diagnostics](Self::diagnostics) may have changed.
    pub(super) fn update(
        &mut self,
        problems: Vec<ReadProblem>,
        waiting: &BTreeSet<ObjectKey>,
        is_synced: bool,
    ) -> bool {
        let has_changed = !problems.is_empty() || self.waiting != *waiting || self.is_synced != is_synced;
        for ReadProblem { subject, message } in problems {
            match message {
                Some(cause) => self.unreadable.insert(subject, cause),
                None => self.unreadable.remove(&subject),
            };
        }
        self.waiting.clone_from(waiting);
        self.is_synced = is_synced;
        has_changed
    }

    /// The number of kinds and objects that cannot be read.
    pub(super) fn count(&self) -> usize {
        self.unreadable.len()
    }

    /// The problems as diagnostics. Read errors with the same cause share one diagnostic, since an outage would otherwise give one for every kind.
    pub(super) fn diagnostics(&self) -> Vec<Diagnostic> {
        let mut by_cause: BTreeMap<&str, Vec<&ProblemSubject>> = BTreeMap::new();
        for (subject, cause) in &self.unreadable {
            by_cause.entry(cause).or_default().push(subject);
        }

        let problem = |rule, message: String| Diagnostic::new(rule, FieldPath::ROOT, message);
        let mut diagnostics = Vec::new();
        for (cause, subjects) in by_cause {
            diagnostics.push(problem(
                &IO_FAILING,
                format!("cannot read {}: {cause}", abbreviated_list(subjects.iter())),
            ));
        }
        if !self.is_synced {
            diagnostics.push(problem(&IO_FAILING, "the cluster has not been read completely yet".to_owned()));
        }
        if !self.waiting.is_empty() {
            diagnostics.push(problem(
                &CHANGE_WAITS,
                format!("changes wait: {}", abbreviated_list(self.waiting.iter())),
            ));
        }
        diagnostics
    }
}

/// The first `MAX_NAMED` items as a list, followed by the number of the others.
fn abbreviated_list(items: impl ExactSizeIterator<Item = impl Display>) -> String {
    let omitted = items.len().saturating_sub(MAX_NAMED);
    let first: Vec<String> = items.take(MAX_NAMED).map(|item| item.to_string()).collect();
    let named = first.join(", ");
    if omitted == 0 { named } else { format!("{named} and {omitted} more") }
}

#[cfg(test)]
mod tests {
    use portcullis_api::Kind;

    use super::*;

    fn messages(problems: &ReadProblems) -> Vec<String> {
        problems.diagnostics().iter().map(|found| format!("{}: {}", found.rule.code, found.message)).collect()
    }

    #[test]
    fn kinds_with_one_cause_are_one_problem_until_they_are_read() {
        let batch = |cause: Option<&str>| {
            let problem = |kind: &Kind| ReadProblem {
                subject: ProblemSubject::Kind(*kind),
                message: cause.map(str::to_owned),
            };
            Vec::from_iter(Kind::ALL.iter().take(7).map(problem))
        };
        let mut problems = ReadProblems::default();
        let waiting = BTreeSet::from([ObjectKey::new(Kind::HttpRoute, "shop", "admin")]);
        assert!(problems.update(batch(Some("refused")), &waiting, true));
        assert_eq!(
            messages(&problems),
            [
                "PC0128: cannot read GatewayClass, Gateway, ListenerSet, HTTPRoute, GRPCRoute and 2 more: refused",
                "PC0129: changes wait: HTTPRoute/shop/admin",
            ]
        );
        assert!(!problems.update(Vec::new(), &waiting, true));
        assert!(problems.update(batch(None), &BTreeSet::new(), true));
        assert_eq!(messages(&problems), [""; 0]);
    }
}
