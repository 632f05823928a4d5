//! A release's version, notes and addresses.

use std::fs;

use semver::Version;
use xtask::process::{self, Failure};

use super::variable;
use crate::links;

/// GitHub refuses longer notes.
const MAX_NOTES_CHARACTERS: usize = 125_000;

/// What is published, and where.
pub(super) struct Release {
    pub(super) version: Version,
    /// The changelog's section.
    pub(super) changes: String,
    /// GitHub's URL.
    pub(super) server: String,
    /// As `OWNER/REPOSITORY`.
    pub(super) repository: String,
    /// A host, with an optional port.
    pub(super) registry: String,
}

impl Release {
    /// The release of this workspace. Fails unless the workflow's tag and the changelog agree with it.
    pub(super) fn from_environment() -> Result<Self, Failure> {
        let version = tagged_version(&variable("GITHUB_REF_NAME")?, env!("CARGO_PKG_VERSION"))?;
        let path = process::root().join("CHANGELOG.md");
        let changelog = fs::read_to_string(&path).map_err(Failure::file(path))?;
        let release = Self {
            changes: section(&changelog, &version)?,
            version,
            server: variable("GITHUB_SERVER_URL")?,
            repository: variable("GITHUB_REPOSITORY")?,
            registry: host(variable("REGISTRY")?)?,
        };
        if release.notes().chars().count() > MAX_NOTES_CHARACTERS {
            return Err(Failure::Other(format!("the notes have over {MAX_NOTES_CHARACTERS} characters")));
        }
        Ok(release)
    }

    pub(super) fn tag(&self) -> String {
        format!("v{}", self.version)
    }

    pub(super) fn is_prerelease(&self) -> bool {
        !self.version.pre.is_empty()
    }

    /// Neither a prerelease nor a fix of an older version becomes the latest release.
    pub(super) fn is_latest(&self, published: &[Version]) -> bool {
        let is_newer = |other: &Version| other.pre.is_empty() && *other > self.version;
        !self.is_prerelease() && !published.iter().any(is_newer)
    }

    pub(super) fn repository_url(&self) -> String {
        format!("{}/{}", self.server, self.repository)
    }

    pub(super) fn download_url(&self) -> String {
        format!("{}/releases/download/{}", self.repository_url(), self.tag())
    }

    /// The image's name, without a tag. Registries allow no capitals.
    pub(super) fn image(&self) -> String {
        format!("{}/{}", self.registry, self.repository).to_lowercase()
    }

    /// Where the chart is pushed. Helm appends its name.
    pub(super) fn charts(&self) -> String {
        format!("{}/charts", self.image())
    }

    /// The chart's name, without a tag.
    pub(super) fn chart(&self) -> String {
        format!("{}/portcullis", self.charts())
    }

    /// The changes, with links that lead to the tag's files, and the names of the image and the chart.
    pub(super) fn notes(&self) -> String {
        let mut notes = self.changes.clone();
        let files = format!("{}/blob/{}", self.repository_url(), self.tag());
        for link in links::find(&self.changes) {
            if link.target.starts_with('#') {
                notes = links::retarget(&notes, link.target, &format!("{files}/CHANGELOG.md{}", link.target));
            } else if !link.target.contains(':') {
                notes = links::retarget(&notes, link.target, &format!("{files}/{}", link.target));
            }
        }
        notes += &format!("\n\nImage: `{}:{}`\n", self.image(), self.version);
        notes += &format!("Helm chart: `oci://{}`\n", self.chart());
        notes
    }
}

fn tagged_version(tag: &str, version: &str) -> Result<Version, Failure> {
    if tag.strip_prefix('v') != Some(version) {
        return Err(Failure::Other(format!(
            "the tag is {tag}, but the version in Cargo.toml needs v{version}"
        )));
    }
    Version::parse(version).map_err(Failure::other)
}

/// The text below the heading `## VERSION`, in which a date may follow.
fn section(changelog: &str, version: &Version) -> Result<String, Failure> {
    let name = version.to_string();
    let mut sections = changelog.split("\n## ").skip(1).filter_map(|section| section.split_once('\n'));
    match sections.find(|(heading, _)| heading.split(' ').next() == Some(&name)) {
        Some((_, text)) if !text.trim().is_empty() => Ok(text.trim().to_owned()),
        _ => Err(Failure::Other(format!("CHANGELOG.md has no text under a heading `## {version}`"))),
    }
}

fn host(registry: String) -> Result<String, Failure> {
    if !registry.chars().all(|character| character.is_ascii_alphanumeric() || ".-:".contains(character)) {
        return Err(Failure::Other(format!(
            "REGISTRY must be a host, without a scheme or a path: {registry}"
        )));
    }
    Ok(registry)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn release(version: &str) -> Release {
        Release {
            version: version.parse().unwrap(),
            changes: "[a](docs/a.md#b) [b](#020) [c](https://example.org) [d](docs/a.md#b)".to_owned(),
            server: "https://example.com".to_owned(),
            repository: "Owner/Repository".to_owned(),
            registry: "registry.example.com".to_owned(),
        }
    }

    #[test]
    fn the_tag_is_the_version_with_a_v() {
        assert_eq!(tagged_version("v1.2.3", "1.2.3").unwrap(), Version::new(1, 2, 3));
        for tag in ["1.2.3", "v1.2.4", "v1.2.3-rc.1", "main"] {
            let expected = format!("the tag is {tag}, but the version in Cargo.toml needs v1.2.3");
            assert_eq!(tagged_version(tag, "1.2.3").unwrap_err().to_string(), expected);
        }
    }

    #[test]
    fn the_changes_are_the_section_of_exactly_this_version() {
        let changelog = "# Changelog\n\n## 1.2.0\n\n## 1.1.0-rc.1\n\nA\n\n## 1.0.0 - 2030-01-01\n\n### Added\n\nB\n\n## 0.9.0\n\nC\n";
        for (version, expected) in [
            ("1.0.0", Some("### Added\n\nB")),
            ("0.9.0", Some("C")),
            ("1.1.0-rc.1", Some("A")),
            ("1.1.0", None),
            ("1.2.0", None),
        ] {
            assert_eq!(section(changelog, &version.parse().unwrap()).ok().as_deref(), expected, "{version}");
        }
    }

    #[test]
    fn only_the_highest_version_that_is_no_prerelease_is_the_latest() {
        let published = ["0.9.0", "0.10.0", "2.0.0-rc.1"].map(|version| version.parse().unwrap());
        for (version, expected) in
            [("0.10.0", true), ("1.0.0", true), ("0.9.1", false), ("3.0.0-rc.1", false)]
        {
            assert_eq!(release(version).is_latest(&published), expected, "{version}");
        }
    }

    #[test]
    fn the_notes_link_to_the_files_of_the_tag_and_name_the_image_in_lower_case() {
        let files = "https://example.com/Owner/Repository/blob/v1.2.3";
        let expected = format!(
            "[a]({files}/docs/a.md#b) [b]({files}/CHANGELOG.md#020) [c](https://example.org) [d]({files}/docs/a.md#b)\n\n\
            Image: `registry.example.com/owner/repository:1.2.3`\n\
            Helm chart: `oci://registry.example.com/owner/repository/charts/portcullis`\n"
        );
        assert_eq!(release("1.2.3").notes(), expected);
    }

    #[test]
    fn the_registry_is_a_host() {
        assert_eq!(host("localhost:5000".to_owned()).unwrap(), "localhost:5000");
        let failure = host("https://example.com".to_owned()).unwrap_err();
        assert_eq!(
            failure.to_string(),
            "REGISTRY must be a host, without a scheme or a path: https://example.com"
        );
    }
}
