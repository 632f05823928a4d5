//! Resolves a path step by step, and records every directory entry on the way.
//!
//! A file's contents can change without any event on the file itself, if a symlink on its path is replaced. That is how
//! the kubelet updates a mounted ConfigMap. To notice this, the watcher needs to know all entries that the path depends
//! on.

use super::Watch;
use std::ffi::OsString;
use std::fs;
use std::path::{Component, Path, PathBuf};

/// The maximum number of symlinks in one path, the same as in Linux.
const MAX_LINKS: usize = 40;

/// An entry in a canonical directory, which some path depends on. If the entry changes, that path may resolve differently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PathEntry {
    pub(crate) folder: PathBuf,
    pub(crate) name: OsString,
}

/// The directory entries that resolving an absolute path visits, up to and including the first that does not exist.
///
/// For the kubelet's `/conf/a.yaml -> ..data/a.yaml` with `..data -> ..2026`, these are the entries for `/conf`,
/// then `a.yaml`, `..data` and `..2026` in `/conf`, and `a.yaml` in `/conf/..2026`.
pub(crate) fn resolve(path: &Path, watch: Watch<'_>) -> Vec<PathEntry> {
    let mut path_entries = Vec::new();
    let mut canonical = PathBuf::from("/");
    let mut remaining = steps(path);
    let mut links_followed = 0;
    while let Some(step) = remaining.pop() {
        let name = match step {
            Step::Up => {
                canonical.pop();
                continue;
            }
            Step::Down(name) => name,
        };

        // The directory is watched before its entry is looked at, so that no change is missed.
        watch(&canonical);
        path_entries.push(PathEntry { folder: canonical.clone(), name: name.clone() });

        let next = canonical.join(name);
        match fs::symlink_metadata(&next) {
            Ok(metadata) if metadata.is_symlink() => {
                links_followed += 1;
                let Ok(target) = fs::read_link(&next) else { break };
                if links_followed > MAX_LINKS {
                    break;
                }
                if target.is_absolute() {
                    canonical = PathBuf::from("/");
                }
                remaining.extend(steps(&target));
            }
            Ok(_) => canonical = next,
            Err(_) => break,
        }
    }
    path_entries
}

/// One component of a path: `..`, or a name.
enum Step {
    Up,
    Down(OsString),
}

/// The steps of a path in reverse order, so that `pop` gives the next one.
fn steps(path: &Path) -> Vec<Step> {
    let steps = path.components().rev().filter_map(|component| match component {
        Component::Normal(name) => Some(Step::Down(name.to_owned())),
        Component::ParentDir => Some(Step::Up),
        Component::RootDir | Component::CurDir | Component::Prefix(_) => None,
    });
    steps.collect()
}
