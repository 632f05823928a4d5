//! Finds and parses `.portcullis-diff.yaml`. In this file, a repository lists the kinds and paths whose changes `diff`
//! should accept as harmless, although `diff` cannot work out their effect on requests.
//!
//! A *side* is one of the two configurations that `diff` compares: the old or the new one.

use std::fs::File;
use std::path::{Path, PathBuf};

use portcullis_api::Position;
use portcullis_files::{YamlValue, describe_io_error, parse_documents};

use super::{Acceptance, InvalidEntry};
use crate::diff::Configuration;
use crate::diff::git::repository_top;
use crate::offline::Rendered;

/// The name starts with a dot. The manifest loader skips hidden files, so it never reads this one as a manifest.
const FILE_NAME: &str = ".portcullis-diff.yaml";
/// The key that gives the version of the format.
const VERSION_KEY: &str = "portcullisDiff";
const VERSION: &str = "v1";

/// The acceptance file that applies to one side of the comparison.
pub(in crate::diff) struct AcceptanceFile {
    /// The file's path, as the user would write it.
    pub(in crate::diff) name: PathBuf,
    /// The relative path from the file's directory down to the directory that `diff` compares.
    pub(in crate::diff) path_to_side: PathBuf,
    /// What the file accepts. An invalid file accepts nothing.
    pub(in crate::diff) list: Result<Acceptance, InvalidFile>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}, so the file accepts nothing")]
pub(in crate::diff) struct InvalidFile {
    pub(in crate::diff) position: Option<Position>,
    message: String,
}

impl AcceptanceFile {
    /// The nearest file in or above the compared directory of `side`, within its repository. `other_side` is the
    /// configuration that `side` is compared with.
    pub(in crate::diff) fn find(side: &Configuration, other_side: &Configuration) -> Option<AcceptanceFile> {
        // If this side is a Git revision, read the file from that commit and not from the work tree.
        if let Some(checkout) = side.checkout() {
            return checkout.path_in_repository.ancestors().find_map(|directory| {
                let (name, bytes) = checkout.read_committed(&directory.join(FILE_NAME))?;
                let path_to_side = checkout.path_in_repository.strip_prefix(directory).ok()?.to_owned();
                Some(AcceptanceFile { list: parse(&name, &bytes), name, path_to_side })
            });
        }

        let given_path = side.path()?;
        let side_path = given_path.canonicalize().ok()?;

        // The search goes up to `top`. If there is no repository top to use, only the compared directory is searched.
        let top = unshared_repository_top(given_path, other_side).unwrap_or_else(|| side_path.clone());
        let mut directories = side_path.ancestors().take_while(|directory| directory.starts_with(&top));
        let directory = directories.find(|directory| directory.join(FILE_NAME).is_file())?;

        let path = directory.join(FILE_NAME);
        let working_directory = Path::new(".").canonicalize().unwrap_or_default();
        let name = path.strip_prefix(working_directory).unwrap_or(&path).to_owned();
        let list = match File::open(&path).and_then(|file| Rendered::read(&name, file)) {
            Ok(content) => parse(&name, &content.bytes),
            Err(error) => Err(InvalidFile { position: None, message: describe_io_error(&error) }),
        };
        let path_to_side = side_path.strip_prefix(directory).ok()?.to_owned();
        Some(AcceptanceFile { name, path_to_side, list })
    }

    /// Whether both files accept the same changes, or have the same error.
    pub(in crate::diff) fn is_equivalent_to(&self, other: &AcceptanceFile) -> bool {
        match (&self.list, &other.list) {
            (Ok(list), Ok(other_list)) => list == other_list && self.path_to_side == other.path_to_side,
            (Err(error), Err(other_error)) => error.message == other_error.message,
            _ => false,
        }
    }
}

/// The top directory of the repository that contains `path`.
///
/// `None` outside a repository. Also `None` if the other side is a directory in the same work tree. In that case a file
/// above both directories would apply to the old side too, although it may be part of the change under review. The
/// change could then add itself to the list of accepted changes.
fn unshared_repository_top(path: &Path, other_side: &Configuration) -> Option<PathBuf> {
    let is_other_side_a_revision = other_side.checkout().is_some();
    let other_top = if is_other_side_a_revision { None } else { other_side.path().and_then(repository_top) };
    repository_top(path).filter(|top| Some(top) != other_top.as_ref())
}

fn invalid(value: &YamlValue, message: impl Into<String>) -> InvalidFile {
    InvalidFile { position: Some(value.position()), message: message.into() }
}

/// Parses the content of an acceptance file. Only its first error is reported.
fn parse(name: &Path, bytes: &[u8]) -> Result<Acceptance, InvalidFile> {
    let documents = parse_documents(name, bytes).map_err(|errors| {
        let first = errors.into_iter().next();
        let position = first.as_ref().and_then(|error| error.position.clone());
        InvalidFile { position, message: first.map_or_default(|error| error.message) }
    })?;
    let [document] = documents.as_slice() else {
        return Err(InvalidFile { position: None, message: "expected one YAML document".to_owned() });
    };

    let fields = document.entries().unwrap_or_default();
    if !fields.iter().any(|(key, value)| *key == VERSION_KEY && value.text() == Some(VERSION)) {
        return Err(invalid(document, format!("expected {VERSION_KEY}: {VERSION}")));
    }

    let mut acceptance = Acceptance::default();
    for (key, value) in &fields {
        match *key {
            VERSION_KEY => {}
            "acceptKinds" => add_entries(value, |entry| acceptance.add_kind(entry))?,
            "acceptPaths" => add_entries(value, |entry| acceptance.add_path(entry))?,
            "acceptChartVersions" => {
                let flag = value.to_json().as_bool();
                acceptance.has_chart_versions =
                    flag.ok_or_else(|| invalid(value, "expected true or false"))?;
            }
            _ => return Err(invalid(value, "expected acceptKinds, acceptPaths or acceptChartVersions")),
        }
    }
    Ok(acceptance)
}

/// Calls `add` for each item of a YAML list. A key without a value counts as an empty list.
fn add_entries(
    list: &YamlValue,
    mut add: impl FnMut(&str) -> Result<(), InvalidEntry>,
) -> Result<(), InvalidFile> {
    if list.to_json().is_null() {
        return Ok(());
    }
    for item in list.items().ok_or_else(|| invalid(list, "expected a list"))? {
        add(item.text().unwrap_or_default()).map_err(|error| invalid(&item, error.to_string()))?;
    }
    Ok(())
}
