//! What changes for requests from one configuration to another.
//!
//! No change is inferred from the manifests. Sample requests are traced through both configurations, as by `explain`, and only
//! their differences are reported. The samples are chosen so that every pair of an old and a new rule that can get the same
//! request gets one, unless both rules are unchanged.
//!
//! Read in this order: `input` (the two configurations), `entries` (which ports are compared), `matches` (what has changed in
//! one), `samples` and `classes` (the requests), `changes` (their differences), `renames` (those that do not count), `weakening`
//! (those that count as a lost protection), `output`.

mod changes;
pub(crate) mod effect;
mod entries;
mod input;
mod output;
mod renames;
#[cfg(test)]
mod tests;
mod weakening;

use serde::Serialize;

use crate::samples::{Both, Matches, Side};
use changes::Collector;
pub use input::{Configuration, Input};

/// The changes from one configuration to another. It serializes to the output of `diff -o json`, whose keys are a stable
/// interface.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Diff {
    /// Lost protections first.
    changes: Vec<Change>,
    /// The rules for which not every request could be examined.
    may_change: Vec<Source>,
}

/// The requests that change in the same way.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Change {
    #[serde(flatten)]
    difference: Difference,
    requests: Vec<Requests>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
struct Difference {
    kind: ChangeKind,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    lost_protections: Vec<&'static str>,
    /// The kinds that stay, but let more requests pass.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    weakened_protections: Vec<&'static str>,
    /// What held before, and no longer does.
    old: Vec<Statement>,
    new: Vec<Statement>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
enum ChangeKind {
    LostProtection,
    Removed,
    Changed,
    Added,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Statement {
    aspect: &'static str,
    value: String,
}

/// The requests that the same rule got before, and the same rule gets now.
#[derive(Debug, Serialize)]
struct Requests {
    /// In words.
    scope: String,
    sample: Sample,
    /// The rules, and the policies and certificates that differ.
    sources: Vec<Source>,
}

/// A request, as `explain` takes it.
#[derive(Clone, Debug, Serialize)]
struct Sample {
    /// Absent for a connection or datagram.
    #[serde(skip_serializing_if = "Option::is_none")]
    method: Option<String>,
    url: String,
    /// Each as `NAME: VALUE`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    headers: Vec<String>,
    /// Only if several Gateways have the port.
    #[serde(skip_serializing_if = "Option::is_none")]
    gateway: Option<String>,
    /// The namespace of the pod, for a call to a Service.
    #[serde(skip_serializing_if = "Option::is_none")]
    client: Option<String>,
}

/// An object, or a rule of one, and where it is defined.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Source {
    side: Side,
    object: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule: Option<usize>,
    /// `FILE:LINE:COLUMN`.
    #[serde(skip_serializing_if = "Option::is_none")]
    position: Option<String>,
}

impl Diff {
    /// Compares two configurations. Apart from one pass over the rules, the time depends on those that differ.
    pub fn between(old: &Configuration, new: &Configuration) -> Diff {
        let configurations = Both { old, new };
        let mut collector = Collector::new(configurations);
        for entry in entries::paired(configurations) {
            let matches = Matches::of(&entry.models);
            if matches.has_changes() {
                collector.examine(&entry, &matches);
            }
        }
        collector.finish()
    }

    /// Whether a request no longer has to pass a kind of protection, or only a clearly weaker form of it.
    pub fn loses_protection(&self) -> bool {
        self.changes.iter().any(|change| change.difference.kind == ChangeKind::LostProtection)
    }

    /// Whether no request changes, and none may.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.may_change.is_empty()
    }
}
