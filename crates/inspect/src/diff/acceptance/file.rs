//! The file in which a repository lists what it accepts.

use std::fs::File;
use std::path::{Path, PathBuf};

use portcullis_api::Position;
use portcullis_files::{YamlValue, describe_io_error, parse_documents};

use super::{Acceptance, InvalidEntry};
use crate::diff::Configuration;
use crate::diff::git::repository_top;
use crate::offline::Rendered;

/// The name is hidden, so that the file is never read as a manifest.
const FILE_NAME: &str = ".portcullis-diff.yaml";
/// The key that gives the version of the format.
const VERSION_KEY: &str = "portcullisDiff";
const VERSION: &str = "v1";

/// The file that applies to one side.
pub(in crate::diff) struct AcceptanceFile {
    /// As the user would write it.
    pub(in crate::diff) name: PathBuf,
    /// The path from the file's directory to the compared one.
    pub(in crate::diff) to_side: PathBuf,
    /// An invalid file accepts nothing.
    pub(in crate::diff) list: Result<Acceptance, InvalidFile>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}, so the file accepts nothing")]
pub(in crate::diff) struct InvalidFile {
    pub(in crate::diff) position: Option<Position>,
    message: String,
}

impl AcceptanceFile {
    /// The nearest file in or above the compared directory of `own`, within its repository.
    pub(in crate::diff) fn find(own: &Configuration, other: &Configuration) -> Option<AcceptanceFile> {
        if let Some(checkout) = own.checkout() {
            return checkout.path_in_repository.ancestors().find_map(|directory| {
                let (name, bytes) = checkout.read_committed(&directory.join(FILE_NAME))?;
                let to_side = checkout.path_in_repository.strip_prefix(directory).ok()?.to_owned();
                Some(AcceptanceFile { list: parse(&name, &bytes), name, to_side })
            });
        }

        let given = own.path()?;
        let side = given.canonicalize().ok()?;
        // If both sides are directories of one work tree, a file above them belongs to the change under review.
        let other_top = other.path().filter(|_| other.checkout().is_none()).and_then(repository_top);
        let top = repository_top(given).filter(|top| Some(top) != other_top.as_ref());
        let top = top.unwrap_or_else(|| side.clone());

        let mut directories = side.ancestors().take_while(|directory| directory.starts_with(&top));
        let directory = directories.find(|directory| directory.join(FILE_NAME).is_file())?;
        let path = directory.join(FILE_NAME);
        let working_directory = Path::new(".").canonicalize().unwrap_or_default();
        let name = path.strip_prefix(working_directory).unwrap_or(&path).to_owned();
        let list = match File::open(&path).and_then(|file| Rendered::read(&name, file)) {
            Ok(content) => parse(&name, &content.bytes),
            Err(error) => Err(InvalidFile { position: None, message: describe_io_error(&error) }),
        };
        Some(AcceptanceFile { name, to_side: side.strip_prefix(directory).ok()?.to_owned(), list })
    }

    /// Whether both files accept the same, or have the same error.
    pub(in crate::diff) fn is_like(&self, other: &AcceptanceFile) -> bool {
        match (&self.list, &other.list) {
            (Ok(own), Ok(others)) => own == others && self.to_side == other.to_side,
            (Err(own), Err(others)) => own.message == others.message,
            _ => false,
        }
    }
}

fn invalid(value: &YamlValue, message: impl Into<String>) -> InvalidFile {
    InvalidFile { position: Some(value.position()), message: message.into() }
}

fn parse(name: &Path, bytes: &[u8]) -> Result<Acceptance, InvalidFile> {
    let documents = parse_documents(name, bytes).map_err(|errors| {
        let first = errors.into_iter().next();
        let position = first.as_ref().and_then(|error| error.position.clone());
        InvalidFile { position, message: first.map(|error| error.message).unwrap_or_default() }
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
