//! Checks each file of a release with the programs that its users have, outside the checkout.

mod debian;
mod kubernetes;
mod quick_start;
mod sbom;

use std::fmt::Debug;
use std::path::Path;
use std::process::Command;

use xtask::process::{self, Failure};
use xtask::tools::{self, CURL};

use super::binary::Binary;
use super::files::Files;
use crate::{dist, staging};

pub(super) fn all(files: &Files, binaries: &[Binary], repository: &str) -> Result<(), Failure> {
    tools::need(&[CURL])?;
    check(&files.checksums(), |_| checksums(files))?;
    for binary in binaries {
        let architecture = binary.architecture;
        check(&files.archive(architecture), |scratch| {
            archive(&files.archive(architecture), binary, scratch)
        })?;
        check(&files.package(architecture), |scratch| debian::check(files, binary, scratch))?;
        if architecture.emulator()?.is_none() {
            check(&files.script(), |scratch| script(files, binary, scratch))?;
        }
    }
    check(&files.image(), |scratch| kubernetes::image(&files.image(), binaries, repository, scratch))?;
    check(&files.chart(), |_| kubernetes::chart(&files.chart(), repository))?;
    check(&files.manifest(), |scratch| kubernetes::manifest(files, repository, scratch))?;
    check(&files.sbom(), |_| sbom::check(&files.sbom(), binaries))
}

/// Runs one file's check with a scratch directory, and names the file in a failure.
fn check(file: &Path, run: impl FnOnce(&Path) -> Result<(), Failure>) -> Result<(), Failure> {
    let name = file.file_name().unwrap_or_default().display();
    println!("checking {name}");
    let scratch = staging::directory()?;
    run(scratch.path()).map_err(|failure| Failure::Other(format!("{name}: {failure}")))
}

fn checksums(files: &Files) -> Result<(), Failure> {
    let mut verify = Command::new("sha256sum");
    verify.args(["--check", "--strict"]).arg(files.checksums()).current_dir(&files.directory);
    let verified = process::output(verify.env("LC_ALL", "C"))?;
    let listing = process::output(Command::new("ls").arg("-A").arg(&files.directory).env("LC_ALL", "C"))?;
    let others = listing.lines().filter(|name| !files.checksums().ends_with(name));
    expect("the verified files", &verified, &others.map(|name| format!("{name}: OK\n")).collect())
}

fn archive(archive: &Path, binary: &Binary, scratch: &Path) -> Result<(), Failure> {
    process::run(Command::new("tar").arg("-xzf").arg(archive).current_dir(scratch))?;
    let top = scratch.join(dist::archive_stem(binary.architecture.name()));
    quick_start::check(binary, &top.join("bin/portcullis"), &top)
}

fn script(files: &Files, binary: &Binary, prefix: &Path) -> Result<(), Failure> {
    let url = format!("file://{}", files.directory.display()).replace('%', "%25").replace(' ', "%20");
    process::output(Command::new("sh").arg(files.script()).args(["--url", &url, "--prefix"]).arg(prefix))?;
    quick_start::check(binary, &prefix.join("bin/portcullis"), &prefix.join("share/portcullis"))
}

fn expect<T: PartialEq + Debug + ?Sized>(what: &str, found: &T, expected: &T) -> Result<(), Failure> {
    if found == expected {
        return Ok(());
    }
    Err(Failure::Other(format!("{what}: expected {expected:?}, but found {found:?}")))
}

fn expect_same_file(found: &Path, expected: &Path) -> Result<(), Failure> {
    process::run(Command::new("cmp").arg(found).arg(expected))
}
