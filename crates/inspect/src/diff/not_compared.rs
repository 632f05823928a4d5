//! Finds the differences between the old and the new input (the two *sides*) whose effect `diff` cannot work out.
//!
//! `diff` finds changes by tracing sample requests through both sides. That says nothing about, for example, an edited
//! Helm values file, and reporting "no change" would then mislead. So every difference that samples do not cover, and
//! that could matter, is listed as "not compared", with the reason.
//!
//! - [`documents`] finds the YAML documents that differ, and [`unloaded`] judges those that were not loaded as an
//!   object.
//! - [`unserved`] finds the objects whose changes no sample can show, and [`unmodelled`] finds such fields.
//! - [`accepted`] decides which findings are *accepted*: considered harmless, so that they do not fail the command. A
//!   repository can list such changes in a file.

mod accepted;
mod chart_routes;
mod charts;
mod directives;
pub(super) mod documents;
mod inclusions;
mod loaded;
mod namespaces;
mod new_files;
mod references;
mod routing_words;
mod source_ignores;
mod tooling;
mod unloaded;
mod unmodelled;
mod unserved;

use std::path::PathBuf;

use serde::Serialize;

use super::acceptance::{Acceptance, AcceptanceFile};
use super::load_errors::ExistingError;
use super::{Both, Configuration};
pub(super) use accepted::Accepted;
use accepted::{Ground, Lists};

/// Everything that differs and is not compared. Each list is sorted by reason and position.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) not_compared: Vec<NotCompared>,
    pub(super) accepted: Vec<Accepted>,
    /// The error in the file of accepted changes, if both sides have the same error.
    pub(super) list_error: Option<ExistingError>,
}

/// A file or object that differs, and whose effect on requests is unknown.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct NotCompared {
    pub(super) reason: Reason,
    /// `FILE:LINE:COLUMN`, on the new side unless the file or object is removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) position: Option<String>,
    /// Absent for a whole file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) object: Option<String>,
    pub(super) change: Edit,
    /// The paths of the fields that differ. Their values are left out, because they may be credentials.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) fields: Vec<String>,
    /// More about the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) message: Option<String>,
}

/// Why a difference is not compared. The method `words` explains each reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Reason {
    AcceptedList,
    NotLoaded,
    NoNamespace,
    NotRead,
    NotServed,
    NotModelled,
    OtherRoutes,
    ChartRoute,
    Moved,
    NotListed,
    NotApplied,
    NotRendered,
    UnknownContent,
    OtherKind,
    ChartVersion,
}

/// What the change does to a file or object.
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
            Reason::AcceptedList => "it says what later changes may pass without a review",
            Reason::NotLoaded => "it cannot be loaded",
            Reason::NotListed => "no kustomization that is deployed lists it",
            Reason::NotApplied => "a deployment tool may not apply the manifests as they are written",
            Reason::ChartVersion => "another version of a chart may make other routes or policies",
            Reason::NoNamespace => "its namespace is not known, which --namespace supplies",
            Reason::NotRead => {
                "it includes files outside the compared path, which a wider path or --render reads"
            }
            Reason::OtherRoutes => "it may also apply to routes that a chart makes",
            Reason::ChartRoute => "it shares a host or backend with a route that a chart makes",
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
    /// The edit that leads from the old version to the new one.
    fn between<T>(versions: &Both<Option<T>>) -> Edit {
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

/// Finds everything that differs and is not compared. The changes in `from_command_line` are accepted in addition to
/// those in the old side's file of accepted changes.
pub(super) fn find(configurations: Both<&Configuration>, from_command_line: &Acceptance) -> Findings {
    let mut findings = Findings::default();
    findings.not_compared.extend(unserved::find(configurations));
    findings.not_compared.extend(unmodelled::find(configurations));
    findings.not_compared.extend(namespaces::find(configurations));
    findings.not_compared.extend(source_ignores::find(configurations));

    let acceptance_files = configurations.map_with_side(|side, configuration| {
        if !configuration.is_for_cluster() {
            return None;
        }
        AcceptanceFile::find(configuration, configurations.get(side.other()))
    });
    let mut lists = Lists::default();
    lists.add(from_command_line, PathBuf::new());
    // Only the old side's list applies. Otherwise a change could add itself to the list of accepted changes.
    if let Some(AcceptanceFile { list: Ok(list), path_to_side, .. }) = &acceptance_files.old {
        lists.add(list, path_to_side.clone());
    }
    unloaded::find(configurations, &lists, &mut findings);

    // A side that is read from a cluster or a stream cannot have a file of accepted changes. Comparing the lists would
    // then wrongly report the file as added or removed.
    if configurations.old.path().is_some() && configurations.new.path().is_some() {
        findings.compare_lists(&acceptance_files);
    }

    findings.not_compared.sort();
    findings.accepted.sort();
    findings
}

impl Findings {
    /// Lists an item as accepted if there is a `ground` (a reason to accept it), and otherwise as not compared.
    fn add(&mut self, item: NotCompared, ground: Option<Ground>) {
        match ground {
            Some(ground) => self.accepted.push(Accepted { ground, item }),
            None => self.not_compared.push(item),
        }
    }

    /// Reports a change to the file of accepted changes as not compared, so that the change gets a review. Otherwise
    /// one pull request could quietly extend the list, and the next could pass unreviewed because of it.
    ///
    /// If the file is unchanged but invalid, its error is recorded instead.
    fn compare_lists(&mut self, files: &Both<Option<AcceptanceFile>>) {
        let Some(file) = files.new.as_ref().or(files.old.as_ref()) else { return };
        let error = file.list.as_ref().err();
        let position = match error.and_then(|error| error.position.as_ref()) {
            Some(position) => position.to_string(),
            None => format!("{}:1:1", file.name.display()),
        };
        let position = Some(position);
        let message = error.map(ToString::to_string);

        let is_unchanged =
            matches!(files, Both { old: Some(old), new: Some(new) } if old.is_equivalent_to(new));
        if is_unchanged {
            let code = portcullis_files::rules::INVALID_ACCEPTED_LIST.code;
            self.list_error = message.map(|message| ExistingError { code, position, message });
            return;
        }

        self.not_compared.push(NotCompared {
            reason: Reason::AcceptedList,
            position,
            object: None,
            change: Edit::between(files),
            fields: Vec::new(),
            message,
        });
    }
}
