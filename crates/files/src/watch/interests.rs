//! Maps an event's path to the paths of ours that it affects.

use crate::tree::{Tree, is_hidden};
use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};

/// Keyed by canonical path, as in events. Rebuilt when directories or symlinks change.
#[derive(Debug, Default)]
pub(super) struct Interests {
    /// Our paths to each directory.
    folders: HashMap<PathBuf, Vec<PathBuf>>,
    /// The roots and symlinks whose resolution depends on each path.
    hops: HashMap<PathBuf, Vec<PathBuf>>,
}

impl Interests {
    pub(super) fn of(tree: &Tree) -> Self {
        let mut interests = Self::default();
        for (folder, real) in &tree.folders {
            interests.folders.entry(real.clone()).or_default().push(folder.clone());
        }
        for (owner, hops) in &tree.links {
            for hop in hops {
                interests.hops.entry(hop.folder.join(&hop.name)).or_default().push(owner.clone());
            }
        }
        interests
    }

    /// Every directory that must be watched.
    pub(super) fn watched(&self) -> HashSet<PathBuf> {
        let of_hops = self.hops.keys().filter_map(|hop| hop.parent()).map(Path::to_owned);
        self.folders.keys().cloned().chain(of_hops).collect()
    }

    /// The paths that an event at this path affects.
    pub(super) fn affected(&self, path: &Path) -> HashSet<PathBuf> {
        let mut affected: HashSet<PathBuf> = self.hops.get(path).into_iter().flatten().cloned().collect();
        if let (Some(parent), Some(name)) = (path.parent(), path.file_name())
            && !is_hidden(name)
            && let Some(folders) = self.folders.get(parent)
        {
            affected.extend(folders.iter().map(|folder| folder.join(name)));
        }
        affected
    }

    /// The paths that resolve to, or through, a directory at or under this path.
    pub(super) fn within(&self, path: &Path) -> HashSet<PathBuf> {
        let folders = self.folders.iter().filter(|(real, _)| real.starts_with(path));
        let hops =
            self.hops.iter().filter(|(hop, _)| hop.parent().is_some_and(|parent| parent.starts_with(path)));
        folders.chain(hops).flat_map(|(_, owners)| owners).cloned().collect()
    }
}
