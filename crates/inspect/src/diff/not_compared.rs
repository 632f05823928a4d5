//! Accounts for the whole input: what differs is compared, cannot matter, or is listed with the reason.
//!
//! [`documents`] finds what differs in the files, and [`unloaded`] judges what gave no object. [`unserved`] finds the objects
//! whose changes no sample can show, and [`unmodelled`] such fields.

mod documents;
mod tooling;
mod unloaded;
mod unmodelled;
mod unserved;

use portcullis_api::Diagnostic;
use serde::Serialize;

use super::{Both, Configuration};

/// A file or object that differs, and whose effect on requests is unknown.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct NotCompared {
    pub(super) reason: Reason,
    /// `FILE:LINE:COLUMN`, on the new side unless it is removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) position: Option<String>,
    /// Absent for a whole file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) object: Option<String>,
    pub(super) change: Edit,
    /// The paths of the fields that differ. Their values may be credentials.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) fields: Vec<String>,
    /// More about the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) message: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Reason {
    NotLoaded,
    NoNamespace,
    NotRead,
    NotServed,
    NotModelled,
    OtherRoutes,
    Moved,
    NotRendered,
    UnknownContent,
    OtherKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Edit {
    Removed,
    Changed,
    Added,
    Unknown,
}

impl Reason {
    pub(super) fn words(self) -> &'static str {
        match self {
            Reason::NotLoaded => "it cannot be loaded",
            Reason::NoNamespace => "its namespace is not known, which --namespace supplies",
            Reason::NotRead => {
                "it includes files outside the compared path, which a wider path or --render reads"
            }
            Reason::OtherRoutes => "it may also apply to routes that a chart makes",
            Reason::Moved => "it has moved to another file, which may not be deployed",
            Reason::NotServed => "it is not in effect in these manifests",
            Reason::NotModelled => "the field has an effect that no sample request shows",
            Reason::NotRendered => "it is input to a tool, which --render can run",
            Reason::UnknownContent => "it supplies a Secret, variables or a chart's values",
            Reason::OtherKind => "another controller may make routes or policies from it",
        }
    }
}

impl Edit {
    fn of<T>(versions: &Both<Option<T>>) -> Edit {
        match versions {
            Both { old: None, .. } => Edit::Added,
            Both { new: None, .. } => Edit::Removed,
            _ => Edit::Changed,
        }
    }

    pub(super) fn word(self) -> &'static str {
        match self {
            Edit::Removed => "removed",
            Edit::Changed => "changed",
            Edit::Added => "added",
            Edit::Unknown => "may differ:",
        }
    }
}

/// Sorted by reason and position.
pub(super) fn find(configurations: Both<&Configuration>) -> Vec<NotCompared> {
    let mut found = unserved::find(configurations);
    found.extend(unloaded::find(configurations));
    found.extend(unmodelled::find(configurations));
    found.extend(without_namespace(configurations));
    found.sort();
    found
}

/// The first object of each output whose namespace is unknown. The old side's are only listed if the new side has none.
fn without_namespace(configurations: Both<&Configuration>) -> Vec<NotCompared> {
    let mut warnings = configurations.new.missing_namespaces();
    if warnings.is_empty() {
        warnings = configurations.old.missing_namespaces();
    }
    let item = |warning: Diagnostic| NotCompared {
        reason: Reason::NoNamespace,
        position: warning.position.as_ref().map(ToString::to_string),
        object: warning.object.as_ref().map(ToString::to_string),
        change: Edit::Unknown,
        fields: Vec::new(),
        message: Some(warning.message),
    };
    warnings.into_iter().map(item).collect()
}
