//! The names of a release's files, and their directory.

use std::ffi::OsString;
use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};

use xtask::process::{self, Failure};

use super::VERSION;
use crate::architecture::Architecture;
use crate::dist;

pub(crate) const CHECKSUMS: &str = "SHA256SUMS";

/// Where the files are unless `--output` is given, and so where `publish` finds them.
pub(crate) fn default_directory() -> PathBuf {
    process::target_directory().join("release-files")
}

pub(crate) fn image_name(version: impl Display) -> String {
    format!("portcullis-{version}-image.tar")
}

/// Helm chooses this name.
pub(crate) fn chart_name(version: impl Display) -> String {
    format!("portcullis-{version}.tgz")
}

pub(super) struct Files {
    pub(super) directory: PathBuf,
}

impl Files {
    /// Creates the directory. Everything in it gets published, so nothing else may be there.
    pub(super) fn prepare(chosen: Option<&Path>) -> Result<Self, Failure> {
        let default = default_directory();
        if chosen.is_none() && default.exists() {
            fs::remove_dir_all(&default).map_err(Failure::file(&default))?;
        }
        let directory = chosen.unwrap_or(&default);
        fs::create_dir_all(directory).map_err(Failure::file(directory))?;
        let files = Self { directory: directory.canonicalize().map_err(Failure::file(directory))? };
        for entry in fs::read_dir(&files.directory).map_err(Failure::file(directory))? {
            let path = entry.map_err(Failure::file(directory))?.path();
            if !files.all().contains(&path) {
                let path = path.display();
                return Err(Failure::Other(format!(
                    "{path} is not part of the release; choose another --output"
                )));
            }
        }
        Ok(files)
    }

    pub(super) fn archive(&self, architecture: Architecture) -> PathBuf {
        self.directory.join(format!("{}.tar.gz", dist::archive_stem(architecture.name())))
    }

    /// Not named after the package's own version, because GitHub renames a file that has a tilde.
    pub(super) fn package(&self, architecture: Architecture) -> PathBuf {
        self.directory.join(format!("portcullis_{VERSION}_{}.deb", architecture.debian_name()))
    }

    pub(super) fn image(&self) -> PathBuf {
        self.directory.join(image_name(VERSION))
    }

    pub(super) fn chart(&self) -> PathBuf {
        self.directory.join(chart_name(VERSION))
    }

    pub(super) fn manifest(&self) -> PathBuf {
        self.directory.join("install.yaml")
    }

    pub(super) fn script(&self) -> PathBuf {
        self.directory.join("install.sh")
    }

    pub(super) fn sbom(&self) -> PathBuf {
        self.directory.join(format!("portcullis-{VERSION}.cdx.json"))
    }

    pub(super) fn checksums(&self) -> PathBuf {
        self.directory.join(CHECKSUMS)
    }

    pub(super) fn all(&self) -> Vec<PathBuf> {
        let mut paths = vec![self.image(), self.chart(), self.manifest(), self.script(), self.sbom()];
        paths.extend(Architecture::ALL.map(|architecture| self.archive(architecture)));
        paths.extend(Architecture::ALL.map(|architecture| self.package(architecture)));
        paths.push(self.checksums());
        paths.sort();
        paths
    }

    pub(super) fn checksummed_names(&self) -> Vec<OsString> {
        let others = self.all().into_iter().filter(|path| *path != self.checksums());
        others.filter_map(|path| path.file_name().map(OsString::from)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chosen_directory_with_another_file_is_refused_and_left_alone() {
        let directory = tempfile::tempdir().unwrap();
        let notes = directory.path().canonicalize().unwrap().join("notes.txt");
        fs::write(directory.path().join("install.sh"), "of an earlier run").unwrap();
        Files::prepare(Some(directory.path())).unwrap();

        fs::write(&notes, "mine").unwrap();
        let failure = Files::prepare(Some(directory.path())).err().unwrap();
        let expected = format!("{} is not part of the release; choose another --output", notes.display());
        assert_eq!(failure.to_string(), expected);
        assert_eq!(fs::read_to_string(notes).unwrap(), "mine");
    }
}
