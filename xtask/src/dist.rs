//! `cargo xtask dist`: the release archive and its checksum.

mod licences;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use portcullis_workspace::cargo;
use xtask::process::{self, Failure};

/// Each shell, and where it looks for completions under a prefix such as `/usr/local`.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "share/bash-completion/completions/portcullis"),
    ("fish", "share/fish/vendor_completions.d/portcullis.fish"),
    ("zsh", "share/zsh/site-functions/_portcullis"),
];

/// What is copied from the repository.
const COPIED: [&str; 3] = ["CHANGELOG.md", "LICENSE", "examples"];

/// With these options of GNU tar, the same files always give the same archive.
const REPRODUCIBLE: [&str; 6] =
    ["--format=ustar", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mode=u=rwX,go=rX"];

/// The time of all files, in seconds since 1970, unless `SOURCE_DATE_EPOCH` is set: 1 January 2020. Some programs
/// take 0 for a missing time.
const DEFAULT_MTIME: &str = "1577836800";

/// What to pack, and where.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Pack this binary instead of building the static one. It must run on this machine.
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// Write to this directory [default: target/dist].
    #[arg(long, value_name = "DIR")]
    output: Option<PathBuf>,
}

/// Writes the archive and its checksum, and prints their paths.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    let binary = options.binary.clone().map_or_else(cargo::static_binary, Ok).map_err(Failure::other)?;
    let output = options.output.clone().unwrap_or_else(|| process::target_directory().join("dist"));
    let (arch, os) = (std::env::consts::ARCH, std::env::consts::OS);
    let name = format!("portcullis-{}-{arch}-{os}", env!("CARGO_PKG_VERSION"));
    let staging = tempfile::tempdir().map_err(Failure::file(std::env::temp_dir()))?;
    assemble(&binary, &staging.path().join(&name))?;

    fs::create_dir_all(&output).map_err(Failure::file(&output))?;
    let output = output.canonicalize().map_err(Failure::file(&output))?;
    let archive = format!("{name}.tar.gz");
    let mtime = std::env::var("SOURCE_DATE_EPOCH").unwrap_or_else(|_| DEFAULT_MTIME.to_owned());
    let mut tar = Command::new("tar");
    tar.args(REPRODUCIBLE).arg(format!("--mtime=@{mtime}")).arg("-czf").arg(output.join(&archive));
    process::run(tar.arg(&name).current_dir(staging.path()))?;

    let checksum = output.join(format!("{archive}.sha256"));
    write(&checksum, &process::output(Command::new("sha256sum").arg(&archive).current_dir(&output))?)?;
    println!("{}\n{}", output.join(archive).display(), checksum.display());
    Ok(())
}

/// Puts the archive's contents into a directory. `bin` and `share` can be copied to a prefix as they are.
fn assemble(binary: &Path, directory: &Path) -> Result<(), Failure> {
    let bin = directory.join("bin");
    let packed = bin.join("portcullis");
    fs::create_dir_all(&bin).map_err(Failure::file(bin))?;
    fs::copy(binary, &packed).map_err(Failure::file(binary))?;
    fs::set_permissions(&packed, fs::Permissions::from_mode(0o755)).map_err(Failure::file(&packed))?;

    for (shell, path) in COMPLETIONS {
        write(&directory.join(path), &process::output(Command::new(&packed).args(["completions", shell]))?)?;
    }
    process::run(Command::new(&packed).arg("man").arg(directory.join("share/man/man1")))?;
    process::run(process::command("cp", &["-R"]).args(COPIED).arg(directory))?;
    write(&directory.join("README.md"), &readme()?)?;
    write(&directory.join("THIRD-PARTY-LICENSES"), &licences::text()?)
}

/// The archive's README, with the requests of the repository's quick start.
fn readme() -> Result<String, Failure> {
    let path = process::root().join("README.md");
    let text = fs::read_to_string(&path).map_err(Failure::file(path))?;
    let block = text.split_once("<!-- test: readme -->\n").and_then(|(_, rest)| rest.split_once("\n```\n"));
    let (requests, _) = block.ok_or_else(|| Failure::other("README.md has no quick start"))?;
    Ok(format!(include_str!("dist/README.md"), requests = requests))
}

fn write(path: &Path, text: &str) -> Result<(), Failure> {
    path.parent()
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| fs::write(path, text))
        .map_err(Failure::file(path))
}
