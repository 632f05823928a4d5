//! The Debian package: an archive's contents under `/usr`, and the files of `deploy/debian`.

use std::fs;
use std::path::Path;
use std::process::Command;

use xtask::process::{self, Failure};

use super::read_replacing;
use crate::architecture::Architecture;
use crate::{dist, staging};

/// Where the unit is in the package.
pub(super) const UNIT: &str = "usr/lib/systemd/system/portcullis@.service";

/// Paths in the archive, and in the package.
const FROM_ARCHIVE: [(&str, &str); 8] = [
    ("bin", "usr/bin"),
    ("share/bash-completion", "usr/share/bash-completion"),
    ("share/fish", "usr/share/fish"),
    ("share/zsh/site-functions", "usr/share/zsh/vendor-completions"),
    ("share/man", "usr/share/man"),
    // Not under `doc`, which minimal systems leave out.
    ("examples", "usr/share/portcullis/examples"),
    ("CHANGELOG.md", "usr/share/doc/portcullis/changelog"),
    ("THIRD-PARTY-LICENSES", "usr/share/doc/portcullis/THIRD-PARTY-LICENSES"),
];

/// Paths in `deploy/debian`, and in the package.
const FROM_DEPLOY: [(&str, &str); 6] = [
    ("copyright", "usr/share/doc/portcullis/copyright"),
    ("lintian-overrides", "usr/share/lintian/overrides/portcullis"),
    ("sysusers.conf", "usr/lib/sysusers.d/portcullis.conf"),
    ("postinst.sh", "DEBIAN/postinst"),
    ("postrm.sh", "DEBIAN/postrm"),
    ("prerm.sh", "DEBIAN/prerm"),
];

/// What Debian Policy wants compressed.
const COMPRESSED: [&str; 3] =
    ["usr/share/man", "usr/share/doc/portcullis/changelog", "usr/share/doc/portcullis/THIRD-PARTY-LICENSES"];

/// The package's version for a semantic version. A tilde makes a prerelease sort before its release.
pub(crate) fn version(semantic: &str) -> String {
    semantic.replace('-', "~")
}

/// Writes the package, from the directory with an archive's contents.
pub(crate) fn write(
    contents: &Path,
    architecture: Architecture,
    version: &str,
    package: &Path,
) -> Result<(), Failure> {
    let temporary = staging::directory()?;
    let root = temporary.path();
    lay_out(contents, root)?;
    write_control_files(root, architecture, version)?;
    process::run(Command::new("chmod").args(["-R", "u=rwX,go=rX,a-s"]).arg(root))?;
    let mut build = Command::new("dpkg-deb");
    build.args(["--root-owner-group", "-Zgzip", "-z6", "--build"]).arg(root).arg(package);
    staging::set_mtimes(root)?;
    process::output(build.env("SOURCE_DATE_EPOCH", staging::mtime())).map(drop)
}

fn lay_out(contents: &Path, root: &Path) -> Result<(), Failure> {
    for (source, destination) in FROM_ARCHIVE {
        staging::copy(&contents.join(source), &root.join(destination))?;
    }
    for (source, destination) in FROM_DEPLOY {
        staging::copy(&process::root().join("deploy/debian").join(source), &root.join(destination))?;
    }
    staging::write(
        &root.join(UNIT),
        &read_replacing(Path::new(dist::UNIT), "/usr/local/bin/", "/usr/bin/")?,
    )?;
    // The package has no file in it, so dpkg never replaces or deletes one.
    let configuration = root.join("etc/portcullis");
    fs::create_dir_all(&configuration).map_err(Failure::file(configuration))?;
    let mut gzip = Command::new("gzip");
    process::run(gzip.args(["--best", "--no-name", "--recursive"]).args(COMPRESSED).current_dir(root))
}

fn write_control_files(root: &Path, architecture: Architecture, version: &str) -> Result<(), Failure> {
    let found = process::output(Command::new("find").args(["usr", "-type", "f"]).current_dir(root))?;
    let mut files = Vec::from_iter(found.lines());
    files.sort_unstable();
    let checksums = process::output(Command::new("md5sum").args(&files).current_dir(root))?;
    staging::write(&root.join("DEBIAN/md5sums"), &checksums)?;

    let mut kibibytes = 0;
    for file in files {
        kibibytes += fs::metadata(root.join(file)).map_err(Failure::file(file))?.len().div_ceil(1024);
    }
    let control = read_replacing(Path::new("deploy/debian/control"), "@VERSION@", version)?
        .replace("@ARCHITECTURE@", architecture.debian_name())
        .replace("@INSTALLED_SIZE@", &kibibytes.to_string());
    staging::write(&root.join("DEBIAN/control"), &control)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dpkg_sorts_versions_as_semantic_versioning_does() {
        let ascending =
            ["1.1.9", "1.2.0-dev", "1.2.0-rc.2", "1.2.0-rc.10", "1.2.0", "1.2.1-dev"].map(version);
        for pair in ascending.windows(2) {
            process::run(Command::new("dpkg").args(["--compare-versions", &pair[0], "lt", &pair[1]]))
                .unwrap();
        }
    }
}
