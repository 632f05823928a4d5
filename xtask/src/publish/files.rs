//! The files that `cargo xtask release` has made.

use std::fs;
use std::path::{Path, PathBuf};

use semver::Version;
use xtask::process::{self, Failure};

use crate::release::files::{CHECKSUMS, chart_name, image_name};

/// The paths of files that match their checksums.
pub(super) struct ReleaseFiles {
    pub(super) checksums: PathBuf,
    /// Where the signature of the checksums is written.
    pub(super) signature: PathBuf,
    pub(super) image: PathBuf,
    pub(super) chart: PathBuf,
    /// All that have a checksum.
    listed: Vec<PathBuf>,
}

impl ReleaseFiles {
    pub(super) fn verify(directory: &Path, version: &Version) -> Result<Self, Failure> {
        let checksums = directory.join(CHECKSUMS);
        let list = fs::read_to_string(&checksums).map_err(Failure::file(&checksums))?;
        let mut check = process::command("sha256sum", &["--check", "--strict", "--quiet", CHECKSUMS]);
        process::run(check.current_dir(directory))?;

        let names: Vec<&str> = list.lines().filter_map(|line| Some(line.split_once("  ")?.1)).collect();
        if let Some(name) = names.iter().find(|name| !is_kept_by_github(name)) {
            return Err(Failure::Other(format!(
                "GitHub would rename {name}, which would then have no checksum"
            )));
        }
        let required = |name: String| {
            if !names.contains(&name.as_str()) {
                return Err(Failure::Other(format!("{CHECKSUMS} does not list {name}")));
            }
            Ok(directory.join(name))
        };
        Ok(Self {
            checksums,
            signature: directory.join(format!("{CHECKSUMS}.sigstore.json")),
            image: required(image_name(version))?,
            chart: required(chart_name(version))?,
            listed: names.iter().map(|name| directory.join(name)).collect(),
        })
    }

    /// The files of the GitHub release.
    pub(super) fn assets(&self) -> Vec<&Path> {
        self.listed.iter().chain([&self.checksums, &self.signature]).map(PathBuf::as_path).collect()
    }
}

/// GitHub replaces special characters in an asset's name, such as the `~` of a Debian prerelease.
fn is_kept_by_github(name: &str) -> bool {
    name.chars().all(|character| character.is_ascii_alphanumeric() || "._-".contains(character))
}
