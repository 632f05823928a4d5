//! The OCI registry that has the image, the chart and their signatures.

use std::io::{self, Write};
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;
use xtask::process::{self, Failure};

use super::Programs;
use super::release::Release;
use crate::staging;

const AUTH_FILE: &str = "config.json";

/// A user of the registry.
pub(super) struct Credentials {
    pub(super) user: String,
    pub(super) token: String,
}

/// A login at a registry.
pub(super) struct Registry<'a> {
    programs: &'a Programs,
    /// Has the credentials, in Docker's format, which all three programs read. It is deleted with this value.
    directory: TempDir,
}

impl<'a> Registry<'a> {
    pub(super) fn log_in(
        host: &str,
        credentials: &Credentials,
        programs: &'a Programs,
    ) -> Result<Self, Failure> {
        let directory = staging::directory()?;
        // Through a pipe, because arguments are visible to other processes and are printed after a failure.
        let (reader, mut writer) = io::pipe().map_err(Failure::other)?;
        writer.write_all(credentials.token.as_bytes()).map_err(Failure::other)?;
        drop(writer);
        let mut login = Command::new(&programs.skopeo);
        login.args(["login", "--password-stdin", "--username", &credentials.user]);
        login.arg("--compat-auth-file").arg(directory.path().join(AUTH_FILE));
        process::run(login.arg(host).stdin(reader))?;
        Ok(Self { programs, directory })
    }

    /// The digest of the index in an image archive.
    pub(super) fn image_digest(&self, archive: &Path) -> Result<String, Failure> {
        self.digest(&oci_archive(archive))
    }

    /// Pushes all architectures to a reference with a tag or a digest. Layers that are there already are not sent again.
    pub(super) fn push_image(&self, archive: &Path, reference: &str) -> Result<(), Failure> {
        let mut copy = self.command(&self.programs.skopeo);
        // The policy says which sources to trust, and this one is our own file.
        copy.args(["--insecure-policy", "copy", "--all", "--preserve-digests", "--retry-times", "3"]);
        process::run(copy.arg(oci_archive(archive)).arg(format!("docker://{reference}")))
    }

    /// Returns the chart's reference by digest.
    pub(super) fn push_chart(&self, chart: &Path, release: &Release) -> Result<String, Failure> {
        let mut push = self.command(&self.programs.helm);
        process::run(push.arg("push").arg(chart).arg(format!("oci://{}", release.charts())))?;
        let digest = self.digest(&format!("docker://{}:{}", release.chart(), release.version))?;
        Ok(format!("{}@{digest}", release.chart()))
    }

    /// Signs a reference by digest. cosign takes the workflow's identity from the environment.
    pub(super) fn sign(&self, reference: &str) -> Result<(), Failure> {
        process::run(self.command(&self.programs.cosign).args(["sign", "--yes", reference]))
    }

    /// The digest of the manifest or index at a source in skopeo's notation.
    fn digest(&self, source: &str) -> Result<String, Failure> {
        let skopeo = || self.command(&self.programs.skopeo);
        let manifest = process::output(skopeo().args(["inspect", "--raw", source]))?;
        let path = self.directory.path().join("manifest.json");
        staging::write(&path, &manifest)?;
        Ok(process::output(skopeo().arg("manifest-digest").arg(path))?.trim().to_owned())
    }

    fn command(&self, program: &Path) -> Command {
        let auth_file = self.directory.path().join(AUTH_FILE);
        let mut command = Command::new(program);
        command.env("DOCKER_CONFIG", self.directory.path());
        command.env("HELM_REGISTRY_CONFIG", &auth_file).env("REGISTRY_AUTH_FILE", &auth_file);
        command
    }
}

fn oci_archive(path: &Path) -> String {
    format!("oci-archive:{}", path.display())
}
