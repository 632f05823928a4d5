//! `cargo xtask dist`: the release archive and its checksum.

pub(crate) mod crates;
pub(crate) mod licences;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use portcullis_workspace::cargo;
use xtask::process::{self, Failure};

use crate::staging::{self, copy, mtime, read, write};

/// Each shell, and where it looks for completions under a prefix such as `/usr/local`.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "share/bash-completion/completions/portcullis"),
    ("fish", "share/fish/vendor_completions.d/portcullis.fish"),
    ("zsh", "share/zsh/site-functions/_portcullis"),
];

/// What is copied from the repository.
const COPIED: [&str; 3] = ["CHANGELOG.md", "LICENSE", "examples"];

/// The systemd unit, in the repository.
pub(crate) const UNIT: &str = "deploy/systemd/portcullis@.service";

/// With these options of GNU tar, the same files always give the same archive.
const REPRODUCIBLE: [&str; 6] =
    ["--format=ustar", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mode=u=rwX,go=rX"];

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
    let name = archive_stem(std::env::consts::ARCH);
    let temporary = staging::directory()?;
    let contents = temporary.path().join(&name);
    assemble(&binary, |packed| Ok(Command::new(packed)), &contents)?;

    fs::create_dir_all(&output).map_err(Failure::file(&output))?;
    let output = output.canonicalize().map_err(Failure::file(&output))?;
    let archive = format!("{name}.tar.gz");
    pack(&contents, &output.join(&archive))?;

    let checksum = output.join(format!("{archive}.sha256"));
    write(&checksum, &process::output(Command::new("sha256sum").arg(&archive).current_dir(&output))?)?;
    println!("{}\n{}", output.join(archive).display(), checksum.display());
    Ok(())
}

/// The name of an archive's top directory, and of the archive without its extension.
pub(crate) fn archive_stem(architecture: &str) -> String {
    format!("portcullis-{}-{architecture}-{}", env!("CARGO_PKG_VERSION"), std::env::consts::OS)
}

/// Puts the archive's contents into a directory. `bin` and `share` can be copied to a prefix as they are. `command` says
/// how to run the binary, which writes its own completions and man pages.
pub(crate) fn assemble(
    binary: &Path,
    command: impl Fn(&Path) -> Result<Command, Failure>,
    directory: &Path,
) -> Result<(), Failure> {
    let bin = directory.join("bin");
    let packed = bin.join("portcullis");
    fs::create_dir_all(&bin).map_err(Failure::file(bin))?;
    fs::copy(binary, &packed).map_err(Failure::file(binary))?;
    fs::set_permissions(&packed, fs::Permissions::from_mode(0o755)).map_err(Failure::file(&packed))?;

    for (shell, path) in COMPLETIONS {
        write(&directory.join(path), &process::output(command(&packed)?.args(["completions", shell]))?)?;
    }
    process::run(command(&packed)?.arg("man").arg(directory.join("share/man/man1")))?;
    process::run(process::command("cp", &["-R"]).args(COPIED).arg(directory))?;
    copy(&process::root().join(UNIT), &directory.join("share/portcullis/portcullis@.service"))?;
    copy(&process::root().join("deploy/systemd/takeover.sh"), &directory.join("bin/portcullis-takeover"))?;
    let readme = format!(include_str!("dist/README.md"), requests = quick_start_requests()?);
    write(&directory.join("README.md"), &readme)?;
    write(&directory.join(licences::FILE), &licences::text()?)
}

/// Writes an archive that has this directory at its top.
pub(crate) fn pack(directory: &Path, archive: &Path) -> Result<(), Failure> {
    let mut tar = Command::new("tar");
    tar.args(REPRODUCIBLE).arg(format!("--mtime=@{}", mtime())).arg("-czf").arg(archive);
    process::run(tar.arg("-C").arg(directory.with_file_name("")).args(directory.file_name()))
}

/// The console block with the requests of the repository's quick start, without its fences.
pub(crate) fn quick_start_requests() -> Result<String, Failure> {
    let text = read(&process::root().join("README.md"))?;
    let block = text.split_once("<!-- test: readme -->\n```console\n");
    let block = block.and_then(|(_, rest)| rest.split_once("\n```\n"));
    let (requests, _) = block.ok_or_else(|| Failure::other("README.md has no quick start"))?;
    Ok(requests.to_owned())
}
