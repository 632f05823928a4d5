//! The step `systemd`: the Debian package and its unit in a virtual machine. The cases are in `testing/systemd/guest.sh`.

use std::env;

use portcullis_workspace::releases;
use xtask::process::{self, Failure};
use xtask::tools::{self, GIT, MKE2FS, QEMU_SYSTEM};

use super::suites::Build;
use crate::architecture::Architecture;
use crate::release::debian;
use crate::{dist, staging};

/// How the paths end that it reads besides the binary.
pub(super) const FILES: [&str; 4] = [".sh", ".service", "systemd/site.yaml", "systemd.md"];

pub(super) fn run() -> Result<(), Failure> {
    if env::consts::ARCH != "x86_64" {
        return Err(Failure::Missing("needs an x86-64 machine".to_owned()));
    }
    tools::need(&[GIT, MKE2FS, QEMU_SYSTEM])?;
    let binary = match env::var_os("PORTCULLIS_PROGRAM") {
        Some(path) => path.into(),
        None => Build::Dist.binary()?,
    };

    let temporary = staging::directory()?;
    let contents = temporary.path().join("contents");
    let package = temporary.path().join("portcullis.deb");
    dist::assemble(&binary, |packed| Architecture::Amd64.command(packed), &contents)?;
    debian::write(&contents, Architecture::Amd64, &debian::version(env!("CARGO_PKG_VERSION")), &package)?;

    process::run(process::command("sh", &["testing/systemd/run.sh"]).arg(package).arg(releases::FOURTH))
}
