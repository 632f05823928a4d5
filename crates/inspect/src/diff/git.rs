//! Reads the files of a git revision, so that `diff` can compare a commit with another commit or with the work tree.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};
use std::process::Command;

use portcullis_api::Position;
use portcullis_controller_core::FatalError;
use tempfile::TempDir;

/// Files of a revision in a temporary directory.
pub(super) struct Checkout {
    /// Held only so that the directory is deleted when the checkout is dropped.
    _folder: TempDir,
    /// The directory of the checkout that corresponds to the process's working directory.
    pub(super) directory: PathBuf,
    /// The compared path, from the top of the repository.
    pub(super) path_in_repository: PathBuf,
    revision: String,
}

/// Which files are checked out.
#[derive(Clone, Copy)]
pub(super) enum Extent {
    /// Only the compared path.
    Path,
    /// The whole repository, for a tool that follows references such as `../base`.
    Repository,
}

impl Checkout {
    /// The position as the user would name it: with `REVISION:` in place of the temporary directory.
    pub(super) fn as_given(&self, position: &Position) -> Position {
        let path = position.file.strip_prefix(&self.directory).unwrap_or(&position.file);
        let file = PathBuf::from(format!("{}:{}", self.revision, path.display()));
        Position { file: file.into(), ..position.clone() }
    }

    /// The name and content of any file of the revision, by its path from the top of the repository.
    pub(super) fn read_committed(&self, path: &Path) -> Option<(PathBuf, Vec<u8>)> {
        let name = format!("{}:{}", self.revision, path.display());
        let output = Command::new("git").args(["cat-file", "blob", &name]).output().ok()?;
        if !output.status.success() {
            return None;
        }
        Some((name.into(), output.stdout))
    }
}

/// Writes the path's files as of a revision into a temporary directory, without touching the repository's index or work tree.
pub(super) fn check_out(revision: &str, path: &Path, extent: Extent) -> Result<Checkout, FatalError> {
    // git would take a revision that starts with `-` for an option.
    if revision.is_empty() || revision.starts_with('-') || path.is_absolute() {
        return Err(FatalError::usage("write git:REVISION or git:REVISION:PATH, with a relative path"));
    }

    let read_error = |error: &dyn std::fmt::Display| {
        FatalError::usage(format!("cannot read {} in {revision}: {error}", path.display()))
    };
    // The directory is private, because the revision may hold Secrets.
    let folder = portcullis_io::private_tempdir("portcullis-diff-").map_err(|error| read_error(&error))?;
    let tree = folder.path().join("tree");
    let index = folder.path().join("index");

    // The prefix is the path from the top of the repository to the working directory.
    let prefix = run(git_with_index(&index).args(["rev-parse", "--show-prefix"]))
        .map_err(|error| read_error(&error))?;
    let directory = tree.join(&prefix);
    std::fs::create_dir_all(&directory).map_err(|error| read_error(&error))?;
    let git_dir = run(git_with_index(&index).args(["rev-parse", "--absolute-git-dir"]))
        .map_err(|error| read_error(&error))?;

    let (run_in, pathspec) = match extent {
        Extent::Path => (&directory, path),
        Extent::Repository => (&tree, Path::new(".")),
    };

    // With the index and the work tree redirected, `git restore` writes only into the temporary directory.
    let mut restore = git_with_index(&index);
    restore.current_dir(run_in).env("GIT_DIR", &git_dir).env("GIT_WORK_TREE", &tree);
    restore
        .args(["--literal-pathspecs", "restore", "--staged", "--worktree", "--source", revision, "--"])
        .arg(pathspec);
    run(&mut restore).map_err(|error| read_error(&error))?;

    let path_in_repository = normalized(&Path::new(&prefix).join(path));
    Ok(Checkout { _folder: folder, directory, path_in_repository, revision: revision.to_owned() })
}

/// A git command that uses this index file instead of the repository's.
fn git_with_index(index: &Path) -> Command {
    let mut git = Command::new("git");
    git.env("GIT_INDEX_FILE", index);
    git
}

/// Runs git, and returns the first line of its standard output. If git fails, the error is the first line of its
/// standard error.
fn run(git: &mut Command) -> Result<String, String> {
    let output = git.output().map_err(|error| format!("git: {error}"))?;
    if output.status.success() { Ok(first_line(&output.stdout)) } else { Err(first_line(&output.stderr)) }
}

fn first_line(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).lines().next().unwrap_or_default().to_owned()
}

/// The top directory of the git work tree that contains a path. `None` outside a repository.
pub(super) fn repository_top(path: &Path) -> Option<PathBuf> {
    let path = path.canonicalize().ok()?;
    path.ancestors().find(|directory| directory.join(".git").exists()).map(Path::to_owned)
}

/// A relative path without `.` and `..`.
fn normalized(path: &Path) -> PathBuf {
    let mut result = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            result.pop();
        } else if component != Component::CurDir {
            result.push(component);
        }
    }
    result
}

/// The files below a directory of the work tree that git ignores, relative to it. Outside a repository there are none.
pub(super) fn ignored_files(directory: &Path) -> BTreeSet<PathBuf> {
    let mut git = Command::new("git");
    git.current_dir(directory).args(["ls-files", "--others", "--ignored", "--exclude-standard", "-z"]);
    let names = git.output().map_or_default(|output| output.stdout);
    String::from_utf8_lossy(&names).split_terminator('\0').map(PathBuf::from).collect()
}
