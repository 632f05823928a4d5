//! The Debian package passes lintian, and dpkg installs, upgrades and purges it in a scratch root.

use std::path::Path;
use std::process::Command;

use xtask::process::{self, Failure};
use xtask::tools::{self, LINTIAN, SYSTEMD};

use super::{expect, quick_start};
use crate::release::binary::Binary;
use crate::release::debian::UNIT;
use crate::release::files::Files;
use crate::staging;

/// What a user and a running instance have written.
const USERS_FILES: [&str; 2] = ["etc/portcullis/gateway.yaml", "var/lib/portcullis/oidc-key"];

pub(super) fn check(files: &Files, binary: &Binary, root: &Path) -> Result<(), Failure> {
    tools::need(&[LINTIAN, SYSTEMD])?;
    let package = files.package(binary.architecture);
    process::run(Command::new("lintian").args(["--allow-root", "--fail-on=error"]).arg(&package))?;

    staging::write(&root.join("var/lib/dpkg/status"), "")?;
    process::output(dpkg(root).arg("--install").arg(&package))?;
    expect("changed files", process::output(dpkg(root).args(["--verify", "portcullis"]))?.as_str(), "")?;
    let users = staging::read(&root.join("etc/passwd"))?;
    expect("the new user", &users.split(':').next(), &Some("portcullis"))?;
    verify_unit(root)?;
    quick_start::check(binary, &root.join("usr/bin/portcullis"), &root.join("usr/share/portcullis"))?;

    for file in USERS_FILES {
        staging::write(&root.join(file), file)?;
    }
    // dpkg treats a reinstallation as an upgrade.
    process::output(dpkg(root).arg("--install").arg(&package))?;
    process::output(dpkg(root).args(["--purge", "portcullis"]))?;
    for file in USERS_FILES {
        expect(
            "a user's file after an upgrade and a purge",
            staging::read(&root.join(file))?.as_str(),
            file,
        )?;
    }
    expect("whether /usr is left after a purge", &root.join("usr").exists(), &false)
}

/// The root has no shell, so the maintainer scripts run outside it. They find it in `DPKG_ROOT`.
fn dpkg(root: &Path) -> Command {
    let mut dpkg = Command::new("dpkg");
    dpkg.arg("--root").arg(root).arg("--log").arg(root.join("dpkg.log"));
    dpkg.args(["--force-script-chrootless", "--force-architecture", "--force-not-root", "--force-bad-path"]);
    // This machine's configuration may leave out man pages.
    dpkg.arg("--path-include=*");
    dpkg
}

/// Also fails if `ExecStart` names a program that the package does not have.
fn verify_unit(root: &Path) -> Result<(), Failure> {
    // The unit also runs the shell, which only has to exist.
    staging::copy(&root.join("usr/bin/portcullis-takeover"), &root.join("bin/sh"))?;

    let mut verify = Command::new("systemd-analyze");
    // Of the units that it depends on, the root has none.
    verify.args(["verify", "--recursive-errors=no", "--root"]).arg(root);
    process::run(verify.arg(root.join(UNIT)))
}
