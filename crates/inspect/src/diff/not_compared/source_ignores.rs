//! Flux's `.sourceignore` files that apply to the compared files, but are not among them.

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

/// The files whose patterns differ. There are none unless both sides are in a repository.
pub(super) fn find(configurations: Both<&Configuration>) -> Vec<NotCompared> {
    let found = configurations.map(|configuration| patterns_above(configuration));
    let Some(files) = found.map(Option::as_ref).both() else {
        return Vec::new();
    };
    let paths: BTreeSet<&PathBuf> = files.old.keys().chain(files.new.keys()).collect();
    let judge = |path: &PathBuf| {
        let versions = files.map(|patterns| patterns.get(path));
        (versions.old != versions.new).then(|| NotCompared {
            reason: Reason::NotApplied,
            position: Some(format!("{}:1:1", path.display())),
            object: None,
            change: Edit::of(&versions),
            fields: Vec::new(),
            message: Some("Flux leaves out the files that it matches".to_owned()),
        })
    };
    paths.into_iter().filter_map(judge).collect()
}

fn patterns_above(configuration: &Configuration) -> Option<Patterns> {
    let given = configuration.path().filter(|_| configuration.is_for_cluster())?;
    if let Some(checkout) = configuration.checkout() {
        let read = |path: &Path| Some(checkout.read_committed(path)?.1);
        return Some(read_above(&checkout.path_in_repository, configuration, read));
    }

    let top = repository_top(given)?;
    let side = given.canonicalize().ok()?;
    let read = |path: &Path| {
        let file = Some(top.join(path)).filter(|file| file.is_file())?;
        Some(Rendered::read(path, File::open(file).ok()?).ok()?.bytes)
    };
    Some(read_above(side.strip_prefix(&top).ok()?, configuration, read))
}

/// `side` and the argument of `read` start at the top of the repository.
fn read_above(
    side: &Path,
    configuration: &Configuration,
    read: impl Fn(&Path) -> Option<Vec<u8>>,
) -> Patterns {
    // The file in a directory is compared with its other files, unless the directory is rendered.
    let is_listed = configuration.files.as_ref().and_then(Files::directory).is_some();
    let mut files = Patterns::new();
    for directory in side.ancestors().skip(usize::from(is_listed)) {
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
