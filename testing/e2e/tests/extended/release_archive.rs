//! The release archive works on its own, outside the checkout.

use std::env::consts::ARCH;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use portcullis_e2e::{http, ports, program, transcript};
use portcullis_testkit::wait_for;
use portcullis_workspace::cargo;

fn name() -> String {
    format!("portcullis-{}-{ARCH}-linux", env!("CARGO_PKG_VERSION"))
}

/// Runs a shell command that must succeed without warnings, and returns its output.
fn shell(directory: &Path, command: &str) -> String {
    let output = Command::new("sh").args(["-c", command]).current_dir(directory).output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{command}: {output:?}");
    String::from_utf8(output.stdout).unwrap().replace('\r', "")
}

fn dist(binary: &Path, output: &Path) -> Command {
    let mut xtask = Command::new(cargo::debug_binary("xtask", "xtask").unwrap());
    xtask.args(["dist", "--binary"]).arg(binary).arg("--output").arg(output);
    xtask
}

/// Makes the archive, verifies its checksum and unpacks it. Returns its top directory.
fn unpack(directory: &Path) -> PathBuf {
    assert!(dist(program::binary(), directory).status().unwrap().success());
    let archive = format!("{}.tar.gz", name());
    assert_eq!(shell(directory, &format!("sha256sum -c {archive}.sha256")), format!("{archive}: OK\n"));
    shell(directory, &format!("tar -xzf {archive}"));
    directory.join(name())
}

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn the_quick_start_runs_from_the_unpacked_archive() {
    let directory = tempfile::tempdir().unwrap();
    let unpacked = unpack(directory.path());
    let offset = ports::free_offset(&[80, 443]);
    // Move the README's port offset of 18000, and the ports derived from it, to free ones. Two passes keep a new port
    // from being replaced again.
    let mut readme = fs::read_to_string(unpacked.join("README.md")).unwrap();
    for port in [0, 80, 443] {
        readme = readme.replace(&(18_000 + port).to_string(), &format!("<{port}>"));
    }
    for port in [0, 80, 443] {
        readme = readme.replace(&format!("<{port}>"), &(offset + port).to_string());
    }

    let arguments = readme.lines().find_map(|line| line.strip_prefix("bin/portcullis ")).unwrap();
    let admin = SocketAddr::from((Ipv4Addr::LOCALHOST, ports::free()));
    let mut run = Command::new(unpacked.join("bin/portcullis"));
    run.args(arguments.split(' ')).args(["--admin", &admin.to_string()]);
    let _running = KillOnDrop(run.current_dir(&unpacked).env_clear().stdout(Stdio::null()).spawn().unwrap());
    wait_for("readiness", || http::get(admin, "admin", "/readyz").is_ok_and(|ready| ready.status == 200));

    let requests = readme.lines().skip_while(|line| !line.starts_with("$ "));
    let steps = transcript::steps(requests.take_while(|line| *line != "```"));
    let original = fs::read_to_string(program::root().join("README.md")).unwrap();
    assert_eq!(steps.len(), transcript::steps(transcript::fenced(&original, "<!-- test: readme -->")).len());
    for transcript::Step { command, answer } in steps {
        assert_eq!(shell(&unpacked, &command), answer, "$ {command}");
    }
}

#[test]
fn the_archive_has_examples_completions_man_pages_and_licences() {
    let directory = tempfile::tempdir().unwrap();
    let unpacked = unpack(directory.path());
    let top = "CHANGELOG.md\nLICENSE\nREADME.md\nTHIRD-PARTY-LICENSES\nbin\nexamples\nshare\n";
    assert_eq!(shell(&unpacked, "LC_ALL=C ls -A"), top);
    shell(&unpacked, &format!("diff -r examples '{}/examples'", program::root().display()));

    let complete = "source share/bash-completion/completions/portcullis; \
        COMP_WORDS=(portcullis ex); COMP_CWORD=1; _portcullis portcullis ex portcullis; echo ${COMPREPLY[@]}";
    assert_eq!(shell(&unpacked, &format!("bash -c '{complete}'")), "explain\n");
    shell(&unpacked, "grep -q '^#compdef portcullis' share/zsh/site-functions/_portcullis");
    shell(&unpacked, "grep -q '^complete -c portcullis' share/fish/vendor_completions.d/portcullis.fish");

    let help = shell(&unpacked, "bin/portcullis --help");
    let commands = help.lines().skip_while(|line| *line != "Commands:").take_while(|line| !line.is_empty());
    let commands = commands.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let commands = commands.filter(|command| !["", "help"].contains(command));
    let mut pages: Vec<String> = commands.map(|command| format!("portcullis-{command}.1\n")).collect();
    pages.sort();
    assert_eq!(shell(&unpacked, "LC_ALL=C ls share/man/man1"), pages.concat() + "portcullis.1\n");
    shell(&unpacked, r"grep -qF 'port\-offset' share/man/man1/portcullis-run.1");

    let licences = fs::read_to_string(unpacked.join("THIRD-PARTY-LICENSES")).unwrap();
    let is_listed = |name: &str| licences.lines().any(|line| line.starts_with(&format!("{name} ")));
    assert_eq!(["rustls", "h3-quinn", "portcullis-api"].map(is_listed), [true, false, false]);
    assert!(licences.contains("Copyright (c) Tokio Contributors"));
}

#[test]
fn the_same_binary_gives_the_same_archive() {
    let checksum = || {
        let directory = tempfile::tempdir().unwrap();
        assert!(dist(program::binary(), directory.path()).status().unwrap().success());
        fs::read_to_string(directory.path().join(format!("{}.tar.gz.sha256", name()))).unwrap()
    };
    assert_eq!(checksum(), checksum());
}

#[test]
fn a_missing_binary_is_named_and_nothing_is_written() {
    let directory = tempfile::tempdir().unwrap();
    let missing = directory.path().join("missing");
    let output = dist(&missing, directory.path()).output().unwrap();
    let message = format!("xtask: {}: No such file or directory (os error 2)\n", missing.display());
    assert_eq!((output.status.code(), String::from_utf8(output.stderr).unwrap()), (Some(1), message));
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
}
