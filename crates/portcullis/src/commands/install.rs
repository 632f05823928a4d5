//! `portcullis install`: lays this program into a folder, for the containers of a pod that lack it.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use clap::Args;
use portcullis_controller::Failure;

use crate::exit::Outcome;

/// Copy this program into a folder
#[derive(Args, Debug)]
pub(crate) struct Install {
    /// The folder
    #[arg(value_name = "FOLDER")]
    folder: PathBuf,
}

impl Install {
    pub(crate) fn run(&self) -> Result<Outcome, Failure> {
        let target = self.folder.join("portcullis");
        let failed = |error: io::Error| Failure::new(format!("cannot write {}: {error}", target.display()));
        copy(&target).map_err(failed)?;
        Ok(Outcome::Clean)
    }
}

/// A container that is started again finds what it has written before, which may be running: it is replaced, not
/// written over.
fn copy(target: &Path) -> io::Result<()> {
    let beside = target.with_extension("new");
    fs::copy(std::env::current_exe()?, &beside)?;
    fs::set_permissions(&beside, Permissions::from_mode(0o755))?;
    fs::rename(beside, target)
}
