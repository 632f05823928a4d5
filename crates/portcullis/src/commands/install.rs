//! `portcullis install`: a hidden command that copies this binary to a volume, so that a container with another image,
//! such as Envoy's, can run it.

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
/// The copy is written under another name and then renamed. After a container restart, an earlier copy may still be
/// running, and a running executable cannot be overwritten.
fn copy_executable(target: &Path) -> io::Result<()> {
    let temporary = target.with_extension("new");
    fs::copy(std::env::current_exe()?, &temporary)?;
    fs::set_permissions(&temporary, Permissions::from_mode(0o755))?;
    fs::rename(temporary, target)
}
