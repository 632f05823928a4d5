//! Maps the path of a file system event to the paths in the [`Tree`] that must be rescanned.
//!
//! Events have canonical paths, but the tree has the paths by which the user's directories were reached, which may pass
//! through symlinks. One event can affect several of those.

use crate::tree::{Tree, is_hidden};
use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};

/// The tree's paths by canonical path, which is what events have. It is rebuilt when directories or symlinks change.
#[derive(Debug, Default)]
pub(super) struct WatchIndex {
    /// The tree's paths that resolve to each directory.
    folders: HashMap<PathBuf, Vec<PathBuf>>,
    /// For each canonical path, the roots and symlinks that resolve through it. A *root* is a path that the user has
    /// given.
    path_entries: HashMap<PathBuf, Vec<PathBuf>>,
}

impl WatchIndex {
    pub(super) fn new(tree: &Tree) -> Self {
        let mut index = Self::default();
        for (folder, canonical) in &tree.folders {
            index.folders.entry(canonical.clone()).or_default().push(folder.clone());
        }
        for (link, path_entries) in &tree.links {
            for path_entry in path_entries {
                let entry_path = path_entry.folder.join(&path_entry.name);
                index.path_entries.entry(entry_path).or_default().push(link.clone());
            }
        }
        index
    }

    /// Every directory that must be watched.
    pub(super) fn watched(&self) -> HashSet<PathBuf> {
        let entry_parents =
            self.path_entries.keys().filter_map(|path_entry| path_entry.parent()).map(Path::to_owned);
        self.folders.keys().cloned().chain(entry_parents).collect()
    }

    /// The tree's paths that an event at this canonical path affects. These are the roots and symlinks that resolve
    /// through it, and, unless the file is hidden, the file itself under each of the tree's paths to its directory.
    pub(super) fn affected(&self, path: &Path) -> HashSet<PathBuf> {
        let mut affected: HashSet<PathBuf> =
            self.path_entries.get(path).into_iter().flatten().cloned().collect();
        if let (Some(parent), Some(name)) = (path.parent(), path.file_name())
            && !is_hidden(name)
            && let Some(folders) = self.folders.get(parent)
        {
            affected.extend(folders.iter().map(|folder| folder.join(name)));
        }
        affected
    }

    /// The tree's paths that resolve to, or through, a directory at or under this canonical path.
    pub(super) fn within(&self, path: &Path) -> HashSet<PathBuf> {
        let folders = self.folders.iter().filter(|(canonical, _)| canonical.starts_with(path));
        let path_entries = self
            .path_entries
            .iter()
            .filter(|(path_entry, _)| path_entry.parent().is_some_and(|parent| parent.starts_with(path)));
        folders.chain(path_entries).flat_map(|(_, tree_paths)| tree_paths).cloned().collect()
    }
}
