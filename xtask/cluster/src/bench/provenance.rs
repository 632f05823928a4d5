//! When, where and with which binary a recorded run was made.

use std::fmt;
use std::path::Path;
use std::process::Command;

use serde::{Deserialize, Serialize};
use xtask::process::{self, Failure};

use super::{baselines, suite};

/// How many digits of a checksum a page shows.
const SHORT_CHECKSUM: usize = 12;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Provenance {
    pub(super) date: String,
    /// The machine type.
    pub(super) machine: String,
    pub(super) command: String,
    pub(super) binary: Binary,
}

/// A build of Portcullis.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Binary {
    pub(super) version: String,
    pub(super) sha256: String,
}

impl Provenance {
    /// That of this run.
    pub(super) fn of(program: &Path) -> Result<Provenance, Failure> {
        Ok(Provenance {
            date: suite::today()?,
            machine: baselines::machine(),
            command: suite::command_line(),
            binary: Binary::of(program)?,
        })
    }
}

impl Binary {
    /// It reads the whole file, which then is in the page cache.
    pub(super) fn of(program: &Path) -> Result<Binary, Failure> {
        let version = process::output(Command::new(program).arg("--version"))?;
        let checksum = process::output(Command::new("sha256sum").arg(program))?;
        match (version.split_whitespace().nth(1), checksum.split_whitespace().next()) {
            (Some(version), Some(sha256)) => Ok(Binary { version: version.into(), sha256: sha256.into() }),
            _ => Err(Failure::Other(format!("{} reports no version", program.display()))),
        }
    }
}

impl fmt::Display for Provenance {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Provenance { date, machine, command, binary } = self;
        write!(formatter, "{date}, {machine}, {binary}, `{command}`")
    }
}

impl fmt::Display for Binary {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Portcullis {} (SHA-256 `{:.SHORT_CHECKSUM$}`)", self.version, self.sha256)
    }
}
