//! The groups in which changes are listed, and on which a review can fail.

use serde::Serialize;

use super::{ChangeKind, Difference};

/// A group of changes, the most serious first. A change can belong to several, and is listed under the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Group {
    /// A protection is lost or clearly weaker.
    LostProtection,
    /// A protection is added or changes in any other way, as by a new user or another CA.
    ChangedProtection,
    /// Requests that worked now fail, although their route still exists.
    Outage,
    /// A backend is reachable with less access control than any rule had for it.
    ExposedBackend,
    /// Requests are no longer served.
    Removed,
    /// Requests are served differently.
    Changed,
    /// Requests are newly served.
    Added,
}

impl Group {
    pub(super) const ALL: [Group; 7] = [
        Group::LostProtection,
        Group::ChangedProtection,
        Group::Outage,
        Group::ExposedBackend,
        Group::Removed,
        Group::Changed,
        Group::Added,
    ];

    pub(super) fn heading(self) -> &'static str {
        match self {
            Group::LostProtection => "Protection lost",
            Group::ChangedProtection => "Protection changed",
            Group::Outage => "Outage",
            Group::ExposedBackend => "Newly exposed backend",
            Group::Removed => "No longer served",
            Group::Changed => "Changed",
            Group::Added => "Newly served",
        }
    }

    /// What follows the number of its matches in the summary.
    pub(super) fn summary(self) -> &'static str {
        match self {
            Group::LostProtection => "with a lost protection",
            Group::ChangedProtection => "with a changed protection",
            Group::Outage => "with an outage",
            Group::ExposedBackend => "with a newly exposed backend",
            Group::Removed => "no longer served",
            Group::Changed => "changed",
            Group::Added => "newly served",
        }
    }

    /// Whether it is marked as a warning, and none of its changes is left out of the text.
    pub(super) fn is_serious(self) -> bool {
        self < Group::Removed
    }
}

impl Difference {
    pub(super) fn is_in(&self, group: Group) -> bool {
        match group {
            Group::LostProtection => self.kind == ChangeKind::LostProtection,
            Group::ChangedProtection => !self.changed_protections.is_empty(),
            Group::Outage => self.outage.is_some(),
            Group::ExposedBackend => !self.exposed_backends.is_empty(),
            Group::Removed => self.kind == ChangeKind::Removed,
            Group::Changed => self.kind == ChangeKind::Changed,
            Group::Added => self.kind == ChangeKind::Added,
        }
    }

    /// The one under which it is listed.
    pub(super) fn group(&self) -> Group {
        Group::ALL.into_iter().find(|group| self.is_in(*group)).unwrap_or(Group::Changed)
    }

    /// Names each of its serious groups with what it is about, or else its only group.
    pub(super) fn heading(&self) -> String {
        let weakened = self.weakened_protections.iter().map(|kind| format!("{kind} (weakened)"));
        let lost = self.lost_protections.iter().map(ToString::to_string).chain(weakened);
        let mut subjects: Vec<(Group, Vec<String>)> = vec![
            (Group::LostProtection, lost.collect()),
            (Group::ChangedProtection, self.changed_protections.iter().map(ToString::to_string).collect()),
            (Group::Outage, self.outage.iter().map(|outage| outage.words().to_owned()).collect()),
        ];
        subjects.retain(|(_, subjects)| !subjects.is_empty());
        let mut parts: Vec<String> = subjects
            .iter()
            .map(|(group, subjects)| format!("{}: {}", group.heading(), subjects.join(", ")))
            .collect();
        // The names of backends are users' text, which headings do not have.
        if self.is_in(Group::ExposedBackend) || parts.is_empty() {
            let group = if parts.is_empty() { self.group() } else { Group::ExposedBackend };
            parts.push(group.heading().to_owned());
        }
        parts.join(". ")
    }
}
