//! Tells the errors that a change brings from those that both sides have.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use portcullis_api::Diagnostic;
use portcullis_files::parse_documents;
use portcullis_files::rules::NOT_CHECKED;
use serde::Serialize;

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
    /// Those that only one side has.
    pub(super) own: Both<Vec<Diagnostic>>,
}

/// The errors of one file.
type FileErrors<'c> = Vec<&'c Diagnostic>;

impl LoadErrors {
    pub(super) fn of(configurations: Both<&Configuration>) -> LoadErrors {
        // An error without a file is listed under `None`.
        let mut by_file: BTreeMap<Option<&Path>, Both<FileErrors<'_>>> = BTreeMap::new();
        for (side, configuration) in configurations.sides() {
            for error in configuration.offline().admission.iter().filter(|found| found.is_error()) {
                let name =
                    error.position.as_ref().and_then(|at| configuration.files.as_ref()?.name_of(&at.file));
                by_file.entry(name).or_default().get_mut(side).push(error);
            }
        }

        let mut errors = LoadErrors::default();
        for in_file in by_file.values() {
            errors.add_file(in_file, configurations);
        }
        errors.existing.extend(in_other_manifests(configurations));
        errors
    }

    fn add_file(&mut self, errors: &Both<FileErrors<'_>>, configurations: Both<&Configuration>) {
        let contents = configurations.map_with_side(|side, configuration| {
            let path = &errors.get(side).first()?.position.as_ref()?.file;
            Some((path, configuration.files.as_ref()?.read(path)?))
        });
        let is_same_file =
            matches!(&contents, Both { old: Some((_, old)), new: Some((_, new)) } if old == new);
        // Rendered output is one file, so there an error stays as long as its object does.
        let documents = contents.map(|content| match content {
            Some((path, bytes)) if !is_same_file => parse(path, Some(bytes)),
            _ => Vec::new(),
        });
        let is_same_error = |old: &Diagnostic, new: &Diagnostic| {
            if (old.rule.code, &old.object, &old.path, old.omitted)
                != (new.rule.code, &new.object, &new.path, new.omitted)
            {
                return false;
            }
            let objects = object_with(old, &documents.old).zip(object_with(new, &documents.new));
            is_same_file || objects.is_some_and(|(old, new)| old.content == new.content)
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

/// The YAML errors in unchanged manifests of other kinds, such as a Deployment. Loading a checkout makes notes of those.
fn in_other_manifests(configurations: Both<&Configuration>) -> Vec<ExistingError> {
    let Some(files) = configurations.map(|configuration| configuration.files.as_ref()).both() else {
        return Vec::new();
    };
    let notes = configurations.new.offline().admission.iter();
    let notes: Vec<&Diagnostic> =
        notes.filter(|note| note.rule == &NOT_CHECKED && note.object.is_none()).collect();
    let paths: BTreeSet<&Path> =
        notes.iter().filter_map(|note| Some(note.position.as_ref()?.file.as_path())).collect();
    // A template is no YAML either, but its note gives another cause.
    let has_note = |error: &Diagnostic| {
        notes.iter().any(|note| note.position == error.position && note.message.ends_with(&error.message))
    };

    let errors_in = |path: &Path| {
        let old = files.old.read(&files.old.directory()?.join(files.new.name_of(path)?))?;
        let new = files.new.read(path)?;
        if old != new || !String::from_utf8_lossy(&new).contains("apiVersion") {
            return None;
        }
        parse_documents(path, &new).err()
    };
    let existing = |error: Diagnostic| ExistingError {
        code: error.rule.code,
        position: error.position.map(|position| configurations.new.as_given(&position).to_string()),
        message: error.message,
    };
    paths.into_iter().filter_map(errors_in).flatten().filter(has_note).map(existing).collect()
}

/// The object that an error is about. `None` if the error concerns the whole file, or stands for further ones.
fn object_with<'d>(error: &Diagnostic, documents: &'d [Document]) -> Option<&'d Document> {
    if error.object.is_none() || error.omitted > 0 {
        return None;
    }
    let position = error.position.as_ref()?;
    documents.iter().rfind(|document| document.position <= *position).filter(|it| !it.content.is_null())
}
