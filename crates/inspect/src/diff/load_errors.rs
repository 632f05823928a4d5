//! Sorts the errors from loading manifests by whether both *sides* of a `diff` (the old and the new configuration) have
//! them.
//!
//! A repository may already contain a broken file. That should not be blamed on an unrelated change, so an error that
//! both sides have is reported as "existing", separately from the errors that the change introduces or removes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use portcullis_api::Diagnostic;
use portcullis_files::parse_documents;
use portcullis_files::rules::NOT_CHECKED;
use serde::Serialize;

use super::files::Files;
use super::not_compared::documents::{Document, parse};
use super::{Both, Configuration};

/// An error that both sides have, in a file or object that is unchanged.
#[derive(Debug, Serialize)]
pub(super) struct ExistingError {
    pub(super) code: &'static str,
    /// `FILE:LINE:COLUMN`, on the new side.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) position: Option<String>,
    pub(super) message: String,
}

/// The errors in loading both sides.
#[derive(Debug, Default)]
pub(super) struct LoadErrors {
    pub(super) existing: Vec<ExistingError>,
    /// The errors that only one side has.
    pub(super) own: Both<Vec<Diagnostic>>,
}

/// The errors of one file.
type FileErrors<'c> = Vec<&'c Diagnostic>;

impl LoadErrors {
    pub(super) fn new(configurations: Both<&Configuration>) -> LoadErrors {
        // An error without a file is listed under `None`.
        let mut by_file: BTreeMap<Option<&Path>, Both<FileErrors<'_>>> = BTreeMap::new();
        for (side, configuration) in configurations.sides() {
            for error in configuration.offline().admission.iter().filter(|diagnostic| diagnostic.is_error()) {
                let name = error
                    .position
                    .as_ref()
                    .and_then(|position| configuration.files.as_ref()?.name_of(&position.file));
                by_file.entry(name).or_default().get_mut(side).push(error);
            }
        }

        let mut errors = LoadErrors::default();
        for in_file in by_file.values() {
            errors.add_file(in_file, configurations);
        }
        errors.existing.extend(yaml_errors_in_other_manifests(configurations));
        errors
    }

    /// Sorts the errors of one file into those that both sides have and those that only one has.
    fn add_file(&mut self, errors: &Both<FileErrors<'_>>, configurations: Both<&Configuration>) {
        // The file's path and content, on each side where it has an error.
        let contents = configurations.map_with_side(|side, configuration| {
            let path = &errors.get(side).first()?.position.as_ref()?.file;
            Some((path, configuration.files.as_ref()?.read(path)?))
        });
        let is_same_file =
            matches!(&contents, Both { old: Some((_, old)), new: Some((_, new)) } if old == new);

        // Even in a changed file, an error counts as existing if the object that it is about is unchanged. Rendered
        // output is a single file, so without this check any change would make all its errors look new.
        let documents = contents.map(|content| match content {
            Some((path, bytes)) if !is_same_file => parse(path, Some(bytes)),
            _ => Vec::new(),
        });
        let is_same_error = |old: &Diagnostic, new: &Diagnostic| {
            is_same_problem(old, new) && (is_same_file || is_object_unchanged(Both { old, new }, &documents))
        };

        let mut unmatched = errors.old.clone();
        for error in &errors.new {
            let as_given = configurations.new.diagnostic_as_given(error);
            let Some(index) = unmatched.iter().position(|old| is_same_error(old, error)) else {
                self.own.new.push(as_given);
                continue;
            };
            unmatched.remove(index);
            self.existing.push(ExistingError {
                code: error.rule.code,
                position: as_given.position.as_ref().map(ToString::to_string),
                message: as_given.message,
            });
        }
        self.own.old.extend(unmatched.iter().map(|error| configurations.old.diagnostic_as_given(error)));
    }
}

/// Whether two errors have the same code, object and field. Their positions may differ.
fn is_same_problem(old: &Diagnostic, new: &Diagnostic) -> bool {
    old.rule.code == new.rule.code
        && old.object == new.object
        && old.path == new.path
        && old.omitted == new.omitted
}

/// Whether the objects that two errors are about have the same content.
fn is_object_unchanged(errors: Both<&Diagnostic>, documents: &Both<Vec<Document>>) -> bool {
    let Some(old) = document_with_error(errors.old, &documents.old) else { return false };
    let Some(new) = document_with_error(errors.new, &documents.new) else { return false };
    old.content == new.content
}

/// The YAML syntax errors in unchanged files that hold kinds which Portcullis does not read, such as a Deployment.
///
/// When the loader reads a repository for a cluster, it reports such an error only as a `NOT_CHECKED` note. The files
/// with those notes are parsed again here to recover the errors.
fn yaml_errors_in_other_manifests(configurations: Both<&Configuration>) -> Vec<ExistingError> {
    let Some(files) = configurations.map(|configuration| configuration.files.as_ref()).both() else {
        return Vec::new();
    };
    let diagnostics = configurations.new.offline().admission.iter();
    let notes: Vec<&Diagnostic> =
        diagnostics.filter(|note| note.rule == &NOT_CHECKED && note.object.is_none()).collect();
    let paths: BTreeSet<&Path> =
        notes.iter().filter_map(|note| Some(note.position.as_ref()?.file.as_path())).collect();

    let mut existing = Vec::new();
    for path in paths {
        let Some(errors) = yaml_errors_if_unchanged(path, files.old, files.new) else { continue };
        for error in errors {
            // A template does not parse as YAML either, but it is not broken. Its note gives a different cause, so keep
            // only the errors that a note quotes.
            let has_note = notes
                .iter()
                .any(|note| note.position == error.position && note.message.ends_with(&error.message));
            if has_note {
                existing.push(ExistingError {
                    code: error.rule.code,
                    position: error
                        .position
                        .map(|position| configurations.new.as_given(&position).to_string()),
                    message: error.message,
                });
            }
        }
    }
    existing
}

/// The YAML errors of a file of the new side. `None` if it has none, differs from the old side's, or is no manifest.
fn yaml_errors_if_unchanged(path: &Path, old_files: &Files, new_files: &Files) -> Option<Vec<Diagnostic>> {
    let old_path = old_files.directory()?.join(new_files.name_of(path)?);
    let old = old_files.read(&old_path)?;
    let new = new_files.read(path)?;
    if old != new || !String::from_utf8_lossy(&new).contains("apiVersion") {
        return None;
    }
    parse_documents(path, &new).err()
}

/// The document that an error is about: the last one that starts at or before the error. `None` if the error concerns
/// the whole file, or summarizes other errors that were omitted.
fn document_with_error<'d>(error: &Diagnostic, documents: &'d [Document]) -> Option<&'d Document> {
    if error.object.is_none() || error.omitted > 0 {
        return None;
    }
    let position = error.position.as_ref()?;
    documents
        .iter()
        .rfind(|document| document.position <= *position)
        .filter(|document| !document.content.is_null())
}
