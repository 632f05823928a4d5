//! The releases of the GitHub repository, through `gh`, which reads its token from the environment.

use std::fs;
use std::path::Path;
use std::process::Command;

use semver::Version;
use serde::Deserialize;
use tempfile::NamedTempFile;
use xtask::process::{self, Failure};

use super::files::ReleaseFiles;
use super::release::Release;
use crate::release::files::CHECKSUMS;

/// One release of the repository.
pub(super) struct GitHub<'a> {
    pub(super) gh: &'a Path,
    pub(super) release: &'a Release,
}

/// How far the release has come.
pub(super) enum State {
    Absent,
    Draft,
    Published,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListedRelease {
    tag_name: String,
    is_draft: bool,
}

#[derive(Deserialize)]
struct ViewedRelease {
    assets: Vec<Asset>,
}

#[derive(Deserialize)]
struct Asset {
    name: String,
    /// `uploaded`, unless the upload was interrupted.
    state: String,
}

impl GitHub<'_> {
    /// From the list, because `gh release view` exits alike for a missing release and for any other error.
    pub(super) fn state(&self) -> Result<State, Failure> {
        let mut releases = self.list()?;
        releases.retain(|listed| listed.tag_name == self.release.tag());
        if releases.is_empty() {
            Ok(State::Absent)
        } else if releases.iter().all(|listed| listed.is_draft) {
            Ok(State::Draft)
        } else {
            Ok(State::Published)
        }
    }

    pub(super) fn published_versions(&self) -> Result<Vec<Version>, Failure> {
        let published = self.list()?.into_iter().filter(|listed| !listed.is_draft);
        Ok(published.filter_map(|listed| listed.tag_name.strip_prefix('v')?.parse().ok()).collect())
    }

    /// Whether the release has all of these files, and the same checksums.
    pub(super) fn has_files(&self, files: &ReleaseFiles) -> Result<bool, Failure> {
        let json = process::output(self.tag_command("view").args(["--json", "assets"]))?;
        let ViewedRelease { assets } = serde_json::from_str(&json).map_err(Failure::other)?;
        let is_uploaded =
            |path: &Path| assets.iter().any(|asset| path.ends_with(&asset.name) && asset.state == "uploaded");
        if !files.assets().into_iter().all(is_uploaded) {
            return Ok(false);
        }
        let theirs =
            process::output(self.tag_command("download").args(["--pattern", CHECKSUMS, "--output", "-"]))?;
        let ours = fs::read_to_string(&files.checksums).map_err(Failure::file(&files.checksums))?;
        Ok(theirs == ours)
    }

    /// The git tag stays.
    pub(super) fn delete_draft(&self) -> Result<(), Failure> {
        process::run(self.tag_command("delete").arg("--yes"))
    }

    pub(super) fn create_draft(&self, assets: &[&Path]) -> Result<(), Failure> {
        let notes = NamedTempFile::new().map_err(Failure::file(std::env::temp_dir()))?;
        fs::write(&notes, self.release.notes()).map_err(Failure::file(notes.path()))?;
        let mut create = self.tag_command("create");
        create.args(["--draft", "--verify-tag", "--title", &format!("Portcullis {}", self.release.version)]);
        create.arg(format!("--prerelease={}", self.release.is_prerelease()));
        process::run(create.arg("--notes-file").arg(notes.path()).args(assets))
    }

    pub(super) fn publish(&self, is_latest: bool) -> Result<(), Failure> {
        process::run(self.tag_command("edit").args(["--draft=false", &format!("--latest={is_latest}")]))
    }

    fn list(&self) -> Result<Vec<ListedRelease>, Failure> {
        let json =
            process::output(self.command("list").args(["--limit", "1000", "--json", "tagName,isDraft"]))?;
        serde_json::from_str(&json).map_err(Failure::other)
    }

    fn tag_command(&self, subcommand: &str) -> Command {
        let mut command = self.command(subcommand);
        command.arg(self.release.tag());
        command
    }

    fn command(&self, subcommand: &str) -> Command {
        let mut command = Command::new(self.gh);
        command.args(["release", subcommand, "--repo", &self.release.repository_url()]);
        command
    }
}
