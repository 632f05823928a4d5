//! `portcullis install`: copies this binary to a volume, for the other containers of a pod.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use clap::Args;
use portcullis_controller::FatalError;

use crate::exit::Outcome;

/// Copy this binary into a directory
#[derive(Args, Debug)]
pub(crate) struct Install {
    /// The target directory
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

impl Install {
    pub(crate) fn run(&self) -> Result<Outcome, FatalError> {
        let target = self.directory.join("portcullis");
        copy_executable(&target)
            .map_err(|error| FatalError::new(format!("cannot write {}: {error}", target.display())))?;
        Ok(Outcome::Clean)
    }
}

/// Copies the running executable to `target`.
///
/// An existing file is replaced by renaming, because a restarted container may find its earlier copy still running.
fn copy_executable(target: &Path) -> io::Result<()> {
    let temporary = target.with_extension("new");
    fs::copy(std::env::current_exe()?, &temporary)?;
    fs::set_permissions(&temporary, Permissions::from_mode(0o755))?;
    fs::rename(temporary, target)
}
