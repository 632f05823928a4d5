//! Reports changes to Flux's `.sourceignore` files in the directories above the compared path.
//!
//! Flux does not deploy the files that a `.sourceignore` matches. So editing one can remove a policy from the cluster,
//! although none of the compared files has changed. A *side* is the old or the new configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};

use super::{Edit, NotCompared, Reason};
use crate::diff::files::Files;
use crate::diff::git::repository_top;
use crate::diff::{Both, Configuration};
use crate::offline::Rendered;

const FILE_NAME: &str = ".sourceignore";

/// The patterns of each file, by its path from the top of the repository.
type Patterns = BTreeMap<PathBuf, Vec<String>>;

/// The `.sourceignore` files whose patterns differ. Empty unless both sides are in a repository.
pub(super) fn find(configurations: Both<&Configuration>) -> Vec<NotCompared> {
    let patterns = configurations.map(|configuration| patterns_above(configuration));
    let Some(files) = patterns.map(Option::as_ref).both() else {
        return Vec::new();
    };
    let paths: BTreeSet<&PathBuf> = files.old.keys().chain(files.new.keys()).collect();

    let mut items = Vec::new();
    for path in paths {
        let versions = files.map(|patterns| patterns.get(path));
        if versions.old != versions.new {
            items.push(NotCompared {
                reason: Reason::NotApplied,
                position: Some(format!("{}:1:1", path.display())),
                object: None,
                change: Edit::between(&versions),
                fields: Vec::new(),
                message: Some("Flux leaves out the files that it matches".to_owned()),
            });
        }
    }
    items
}

/// The `.sourceignore` files above a side, from its git revision or its work tree. `None` unless the side is a
/// cluster's manifests in a repository.
fn patterns_above(configuration: &Configuration) -> Option<Patterns> {
    if !configuration.is_for_cluster() {
        return None;
    }
    let given_path = configuration.path()?;

    if let Some(checkout) = configuration.checkout() {
        let read = |path: &Path| checkout.read_committed(path).map(|(_, bytes)| bytes);
        return Some(read_above(&checkout.path_in_repository, configuration, read));
    }

    let top = repository_top(given_path)?;
    let side_path = given_path.canonicalize().ok()?;
    let path_in_repository = side_path.strip_prefix(&top).ok()?;
    Some(read_above(path_in_repository, configuration, |path| read_from_work_tree(&top, path)))
}

/// The content of a regular file, by its path from `top`.
fn read_from_work_tree(top: &Path, path: &Path) -> Option<Vec<u8>> {
    let full_path = top.join(path);
    if !full_path.is_file() {
        return None;
    }
    let file = File::open(full_path).ok()?;
    Some(Rendered::read(path, file).ok()?.bytes)
}

/// Reads the `.sourceignore` of each directory from `side_path` up to the top of the repository. Both `side_path` and
/// the path passed to `read` are relative to that top.
fn read_above(
    side_path: &Path,
    configuration: &Configuration,
    read: impl Fn(&Path) -> Option<Vec<u8>>,
) -> Patterns {
    // If the side's directory is read as it is, its own `.sourceignore` is compared with its other files, so skip that
    // directory here. If the side is rendered by a command, its files are not compared, so include the directory.
    let compares_own_directory = configuration.files.as_ref().and_then(Files::directory).is_some();
    let mut files = Patterns::new();
    for directory in side_path.ancestors().skip(usize::from(compares_own_directory)) {
        let path = directory.join(FILE_NAME);
        let bytes = read(&path).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let lines = text.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#'));
        let patterns: Vec<String> = lines.map(str::to_owned).collect();
        if !patterns.is_empty() {
            files.insert(path, patterns);
        }
    }
    files
}
