//! Sorts the changes that `diff` finds into groups by seriousness. The output has one heading for each group, and the
//! user can choose the groups that make the command fail.
//!
//! A *protection* is a setting that guards a backend, such as authentication or an IP restriction.

use serde::Serialize;

use super::{ChangeKind, Difference};

/// A group of changes. The variants are ordered with the most serious first. A change can belong to several groups, and
/// is listed under the most serious of them.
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
    /// A path of a backend is reachable with less access control than any old way to that path had.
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

    /// The text that follows the group's count in the summary line, as in "2 with a lost protection".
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

    /// Whether the group is marked as a warning. The text output may shorten other groups, but lists every change of a
    /// serious group.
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

    /// The group under which the change is listed: the most serious one that it belongs to.
    pub(super) fn group(&self) -> Group {
        Group::ALL.into_iter().find(|group| self.is_in(*group)).unwrap_or(Group::Changed)
    }

    /// The heading of a change. It names each serious group that the change belongs to, with the protections or the
    /// outage concerned. A change in no such group gets the heading of its only group.
    pub(super) fn heading(&self) -> String {
        let mut parts = Vec::new();

        let mut lost: Vec<String> = self.lost_protections.iter().map(ToString::to_string).collect();
        lost.extend(self.weakened_protections.iter().map(|kind| format!("{kind} (weakened)")));
        if !lost.is_empty() {
            parts.push(format!("{}: {}", Group::LostProtection.heading(), lost.join(", ")));
        }
        if !self.changed_protections.is_empty() {
            parts.push(format!(
                "{}: {}",
                Group::ChangedProtection.heading(),
                self.changed_protections.join(", ")
            ));
        }
        if let Some(outage) = &self.outage {
            parts.push(format!("{}: {}", Group::Outage.heading(), outage.words()));
        }

        if parts.is_empty() {
            return self.group().heading().to_owned();
        }
        // The exposed backends are not named here, because a heading must not contain text from the manifests.
        if self.is_in(Group::ExposedBackend) {
            parts.push(Group::ExposedBackend.heading().to_owned());
        }
        parts.join(". ")
    }
}
