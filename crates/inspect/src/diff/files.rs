//! Access to the raw files of one side (the old or the new configuration) of a `diff`.
//!
//! This includes files that contain no Kubernetes object, because `diff` also reports changed files whose effect it
//! cannot work out.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use portcullis_controller_core::FatalError;
use portcullis_files::{LoadResult, Loader, UnknownFields, describe_io_error};

use crate::offline::Rendered;

/// Where the files of one side are.
pub(super) enum Files {
    /// A directory or a regular file.
    Path(PathBuf),
    /// The content of standard input, a pipe or a command's output, which is kept because it can be read only once.
    Stream(Rendered),
}

impl Files {
    /// Reads standard input (`-`) or a pipe at once. Any other path is only remembered.
    pub(super) fn open(path: PathBuf) -> Result<Files, FatalError> {
        let stream = if path.as_os_str() == "-" {
            Rendered::read(&path, io::stdin().lock())
        } else if path.exists() && !path.is_dir() && !path.is_file() {
            File::open(&path).and_then(|pipe| Rendered::read(&path, pipe))
        } else {
            return Ok(Files::Path(path));
        };
        stream
            .map(Files::Stream)
            .map_err(|error| FatalError::usage(format!("{}: {}", path.display(), describe_io_error(&error))))
    }

    /// Loads the objects. With `for_cluster`, the files are read as a repository of manifests for a cluster. The second
    /// result has the fields whose values are unknown, because variables or patches set them.
    pub(super) fn load(&self, loader: &Loader, for_cluster: bool) -> (LoadResult, UnknownFields) {
        match self {
            Files::Path(path) if for_cluster => loader.load_checkout(std::slice::from_ref(path)),
            Files::Path(path) => (loader.load(std::slice::from_ref(path)), UnknownFields::new()),
            Files::Stream(stream) => (stream.load(loader, for_cluster), UnknownFields::new()),
        }
    }

    pub(super) fn directory(&self) -> Option<&Path> {
        match self {
            Files::Path(path) if path.is_dir() => Some(path),
            _ => None,
        }
    }

    /// The path or name under which the side was given.
    fn root(&self) -> &Path {
        match self {
            Files::Path(path) => path,
            Files::Stream(stream) => &stream.name,
        }
    }

    /// A file's path relative to the side's root. `None` if it is outside.
    pub(super) fn name_of<'p>(&self, file: &'p Path) -> Option<&'p Path> {
        file.strip_prefix(self.root()).ok()
    }

    /// Maps each file's path relative to the side's root to its full path. Hidden files are left out (see `is_hidden`). A
    /// directory that cannot be listed counts as a file.
    pub(super) fn list(&self) -> BTreeMap<PathBuf, PathBuf> {
        let mut files = BTreeMap::new();
        let mut visited = HashSet::new();
        let mut pending = vec![(PathBuf::new(), self.root().to_path_buf())];

        while let Some((relative, path)) = pending.pop() {
            let Some(mut entries) = self.entries(&path) else {
                files.insert(relative, path);
                continue;
            };

            // Symbolic links can lead to a directory twice, or form a cycle.
            let is_first_visit = visited.insert(fs::canonicalize(&path).unwrap_or_else(|_| path.clone()));
            if !is_first_visit {
                continue;
            }

            entries.sort();
            for name in entries.iter().filter(|name| !is_hidden(name)) {
                pending.push((relative.join(name), path.join(name)));
            }
        }
        files
    }

    /// The names in a directory. `None` for a stream or a file, and if any entry cannot be read.
    fn entries(&self, directory: &Path) -> Option<Vec<PathBuf>> {
        let Files::Path(_) = self else { return None };
        fs::read_dir(directory).ok()?.map(|entry| Some(entry.ok()?.file_name().into())).collect()
    }

    /// The content of a file that `list` returned. `None` if it cannot be read.
    pub(super) fn read(&self, path: &Path) -> Option<Cow<'_, [u8]>> {
        match self {
            Files::Stream(stream) => Some(Cow::Borrowed(&stream.bytes)),
            Files::Path(_) if path.is_file() => {
                let file = File::open(path).ok()?;
                let content = Rendered::read(path, file).ok()?;
                Some(content.bytes.into())
            }
            Files::Path(_) => None,
        }
    }
}

/// Whether a file or directory is left out as hidden. That applies to names that start with a dot, except for the dot
/// files that Kustomize, Helm, Flux or Argo CD read, since a change to those can change what is deployed.
fn is_hidden(name: &Path) -> bool {
    let name = name.to_string_lossy();
    name.starts_with('.')
        && ![".env", ".helmignore", ".htpasswd", ".sourceignore", ".argocd-source"]
            .iter()
            .any(|prefix| name.starts_with(prefix))
}
