//! `cargo xtask release`: every file of a release.
//!
//! Read in this order: [`binary`] (the inputs), [`files`] (the products' names), [`debian`], [`kubernetes`] and [`sbom`]
//! (the products), [`check`] (what other programs make of them). The archives are those of [`crate::dist`].

mod binary;
mod check;
pub(crate) mod debian;
pub(crate) mod files;
mod kubernetes;
mod sbom;

use std::path::{Path, PathBuf};
use std::process::Command;

use xtask::process::{self, Failure};

use self::binary::Binary;
use self::files::Files;
use crate::architecture::Architecture;
use crate::{dist, staging};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The image's repository in `deploy/`.
const DEFAULT_IMAGE: &str = "portcullis";

/// Where the files are written, and where they will be published.
#[derive(clap::Args, Default)]
pub(crate) struct Options {
    /// Write to this directory, which must hold no other files [default: target/release-files, which is emptied].
    #[arg(long, value_name = "DIR")]
    output: Option<PathBuf>,
    /// The image's repository without a tag, for the chart and the manifest [default: portcullis].
    #[arg(long, value_name = "NAME", value_parser = parse_repository)]
    image: Option<String>,
    /// Where these files will be served, for install.sh. Without it, the script needs its own `--url`.
    #[arg(long, value_name = "URL", value_parser = parse_url)]
    url: Option<String>,
    /// Use this statically linked binary instead of building one. ARCH is x86_64 (amd64) or aarch64 (arm64).
    #[arg(long, value_name = "ARCH=PATH", value_parser = parse_binary)]
    binary: Vec<(Architecture, PathBuf)>,
}

/// Writes the files, checks them, and prints their paths.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    let files = Files::prepare(options.output.as_deref())?;
    let repository = options.image.as_deref().unwrap_or(DEFAULT_IMAGE);
    let binaries = binary::given_or_built(&options.binary)?;

    for binary in &binaries {
        write_archive_and_package(binary, &files)?;
    }
    kubernetes::write_image(&binaries, repository, &files.image())?;
    kubernetes::write_chart(repository, &files.directory)?;
    staging::write(&files.manifest(), &kubernetes::manifest(repository)?)?;
    staging::write(&files.script(), &install_script(options.url.as_deref().unwrap_or_default())?)?;
    staging::write(&files.sbom(), &format!("{:#}\n", sbom::document(&binaries)?))?;
    let mut checksums = Command::new("sha256sum");
    checksums.args(files.checksummed_names()).current_dir(&files.directory);
    staging::write(&files.checksums(), &process::output(&mut checksums)?)?;

    check::all(&files, &binaries, repository)?;
    for path in files.all() {
        println!("{}", path.display());
    }
    Ok(())
}

fn write_archive_and_package(binary: &Binary, files: &Files) -> Result<(), Failure> {
    let architecture = binary.architecture;
    let temporary = staging::directory()?;
    let contents = temporary.path().join(dist::archive_stem(architecture.name()));
    dist::assemble(&binary.path, |packed| architecture.command(packed), &contents)?;
    dist::pack(&contents, &files.archive(architecture))?;
    debian::write(&contents, architecture, &debian::version(VERSION), &files.package(architecture))
}

fn install_script(url: &str) -> Result<String, Failure> {
    read_replacing(Path::new("deploy/install.sh"), "url=''", &format!("url='{url}'"))
}

/// A file of the repository, in which a text that must be there is replaced.
fn read_replacing(path: &Path, old: &str, new: &str) -> Result<String, Failure> {
    let text = staging::read(&process::root().join(path))?;
    if !text.contains(old) {
        return Err(Failure::Other(format!("{} no longer contains `{old}`", path.display())));
    }
    Ok(text.replace(old, new))
}

/// Source: OCI Distribution Specification v1.1, "Pulling manifests".
fn parse_repository(text: &str) -> Result<String, &'static str> {
    let is_name = |part: &str| {
        let is_alphanumeric = |character: char| matches!(character, 'a'..='z' | '0'..='9');
        let is_allowed = |character: char| is_alphanumeric(character) || "._-".contains(character);
        part.starts_with(is_alphanumeric) && part.ends_with(is_alphanumeric) && part.chars().all(is_allowed)
    };
    let is_registry = |part: &str| match part.split_once(':') {
        Some((host, port)) => is_name(host) && port.parse::<u16>().is_ok(),
        None => is_name(part),
    };
    let is_valid = match text.split_once('/') {
        Some((registry, path)) => is_registry(registry) && path.split('/').all(is_name),
        None => is_name(text),
    };
    if !is_valid {
        return Err(
            "expected a repository in lower case and without a tag, such as registry.example/portcullis",
        );
    }
    Ok(text.to_owned())
}

/// The script holds it between single quotes.
fn parse_url(text: &str) -> Result<String, &'static str> {
    let has_scheme = ["https://", "http://"].iter().any(|scheme| text.starts_with(scheme));
    let is_allowed = |character: char| character.is_ascii_graphic() && !"'?#".contains(character);
    if !has_scheme || !text.chars().all(is_allowed) {
        return Err("expected an HTTP or HTTPS address without spaces, quotes or a query");
    }
    Ok(text.trim_end_matches('/').to_owned())
}

fn parse_binary(text: &str) -> Result<(Architecture, PathBuf), &'static str> {
    const EXPECTED: &str = "expected x86_64=PATH or aarch64=PATH";
    let (name, path) = text.split_once('=').ok_or(EXPECTED)?;
    let is_named =
        |architecture: &Architecture| [architecture.name(), architecture.debian_name()].contains(&name);
    let architecture = Architecture::ALL.into_iter().find(is_named).ok_or(EXPECTED)?;
    Ok((architecture, path.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repository_is_in_lower_case_and_has_no_tag() {
        for valid in ["portcullis", "registry.example/a-team/portcullis", "localhost:5000/portcullis"] {
            assert_eq!(parse_repository(valid).as_deref(), Ok(valid));
        }
        for invalid in
            ["", "portcullis:1", "a/b:1", "a/b@sha256:00", "a/Team/b", "a//b", "a/", "a b", "oci://a/b"]
        {
            assert_eq!(parse_repository(invalid).ok(), None, "{invalid}");
        }
    }

    #[test]
    fn the_script_gets_a_url_that_cannot_end_its_quotes() {
        let url = parse_url("https://files.example/v1/").unwrap();
        let script = install_script(&url).unwrap();
        let assignments = Vec::from_iter(script.lines().filter(|line| line.contains("url='")));
        assert_eq!(assignments, ["    url='https://files.example/v1'"]);
        for invalid in ["files.example", "https://a/'b", "https://a/b c", "https://a/\n", "https://a/?b"] {
            assert_eq!(parse_url(invalid).ok(), None, "{invalid}");
        }
    }

    #[test]
    fn an_architecture_has_two_names() {
        assert_eq!(parse_binary("x86_64=a=b"), Ok((Architecture::Amd64, "a=b".into())));
        assert_eq!(parse_binary("arm64=a"), Ok((Architecture::Arm64, "a".into())));
        assert_eq!([parse_binary("riscv64=a").ok(), parse_binary("a").ok()], [None, None]);
    }
}
