//! `deploy/install.sh` installs from a server on loopback, and changes nothing when it fails.
#![forbid(unsafe_code)]
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::{env, fs, thread};

use portcullis_workspace::root;
use tempfile::TempDir;

const ARCHIVE: &str = "portcullis-1.2.3-rc.1-x86_64-linux.tar.gz";

/// Makes a release whose binaries are scripts that print their architecture, and an older installation.
const SET_UP: &str = r#"
mkdir -p served tools temporary 'the prefix/bin'
printf old >'the prefix/bin/portcullis'
for architecture in x86_64 aarch64; do
    top=portcullis-1.2.3-rc.1-$architecture-linux
    mkdir -p $top/bin $top/share/man/man1 $top/examples
    printf '#!/bin/sh\necho portcullis for %s\n' $architecture >$top/bin/portcullis
    chmod +x $top/bin/portcullis
    cp $top/bin/portcullis $top/bin/portcullis-takeover
    touch $top/share/man/man1/portcullis.1 $top/examples/a.yaml $top/LICENSE
    tar -czf served/$top.tar.gz --mode=u=rwX,go=rX $top
done
cd served
sha256sum *.tar.gz >SHA256SUMS
"#;

/// A release on a server, and a machine to install it on.
struct Fixture {
    directory: TempDir,
    url: String,
}

impl Fixture {
    fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let fixture = Self { directory: tempfile::tempdir().unwrap(), url };
        fixture.shell(SET_UP);
        fixture.pretend_to_be("Linux", "x86_64");
        let served = fixture.path("served");
        thread::spawn(move || listener.incoming().for_each(|client| respond(&client.unwrap(), &served)));
        fixture
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn shell(&self, script: &str) -> String {
        let output = Command::new("sh").args(["-ec", script]).current_dir(&self.directory).output().unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn pretend_to_be(&self, system: &str, machine: &str) {
        let script = format!("#!/bin/sh\ncase $1 in -s) echo {system} ;; -m) echo {machine} ;; esac\n");
        // Not written by this process, whose other threads' children would inherit the open file and make it busy.
        self.shell(&format!("printf %s '{script}' >tools/uname; chmod +x tools/uname"));
    }

    /// Pipes a script into the shell, as `curl | sh` does.
    fn pipe(&self, script: &[u8], arguments: &[&str]) -> Output {
        let mut shell = Command::new("sh");
        shell.args(["-c", "umask 077; exec sh -s -- \"$@\"", "sh"]).args(arguments);
        shell.env_clear().env("TMPDIR", self.path("temporary")).current_dir(&self.directory);
        shell.env("PATH", format!("{}:{}", self.path("tools").display(), env::var("PATH").unwrap()));
        let mut child =
            shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(script).unwrap();
        child.wait_with_output().unwrap()
    }

    fn install(&self) -> Output {
        self.pipe(script().as_bytes(), &["--url", &self.url, "--prefix=the prefix"])
    }

    /// The files under the prefix and in the temporary directory, with their modes.
    fn files(&self) -> String {
        self.shell("find 'the prefix' temporary -type f -printf '%P %m\\n' | LC_ALL=C sort")
    }

    /// Asserts the exit code and the last message, and that no file has been added or replaced.
    fn assert_fails(&self, message: &str) {
        let before = self.files();
        let output = self.install();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(stderr.lines().last(), Some(format!("install.sh: {message}").as_str()));
        assert_eq!(output.status.code(), Some(1));
        assert_eq!(self.files(), before);
        assert_eq!(self.shell("cat 'the prefix/bin/portcullis'"), "old");
    }
}

fn script() -> String {
    fs::read_to_string(root().join("deploy/install.sh")).unwrap()
}

fn respond(mut client: &TcpStream, served: &Path) {
    let lines = BufReader::new(client).lines().map(Result::unwrap);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let name = head[0].split(' ').nth(1).unwrap().trim_start_matches('/');
    let (status, body) = fs::read(served.join(name)).map_or((404, Vec::new()), |body| (200, body));
    let head = format!("HTTP/1.1 {status} \r\ncontent-length: {}\r\nconnection: close\r\n\r\n", body.len());
    client.write_all(&[head.as_bytes(), &body].concat()).unwrap();
}

#[test]
fn it_installs_the_archive_of_the_machines_architecture_for_all_users() {
    for (machine, architecture) in [("x86_64", "x86_64"), ("aarch64", "aarch64"), ("arm64", "aarch64")] {
        let fixture = Fixture::new();
        fixture.pretend_to_be("Linux", machine);
        let output = fixture.install();
        let bin = fixture.path("the prefix/bin").canonicalize().unwrap();
        let bin = bin.display();
        let expected =
            format!("Installed portcullis for {architecture} as {bin}/portcullis\nAdd {bin} to your PATH.\n");
        assert_eq!(String::from_utf8(output.stderr).unwrap(), "");
        assert_eq!(String::from_utf8(output.stdout).unwrap(), expected);
        assert_eq!(output.status.code(), Some(0));
        let files = "\
bin/portcullis 755
bin/portcullis-takeover 755
share/man/man1/portcullis.1 644
share/portcullis/LICENSE 644
share/portcullis/examples/a.yaml 644
";
        assert_eq!(fixture.files(), files);
        let share = fs::metadata(fixture.path("the prefix/share")).unwrap();
        assert_eq!(share.permissions().mode() & 0o777, 0o755);
    }
}

/// Writing into the file would fail while a process runs it, and others could start half of it.
#[test]
fn the_old_binary_is_replaced_by_a_rename() {
    let fixture = Fixture::new();
    fixture.shell("ln 'the prefix/bin/portcullis' running");
    assert!(fixture.install().status.success());
    assert_eq!(fixture.shell("'the prefix/bin/portcullis'; cat running"), "portcullis for x86_64\nold");
}

#[test]
fn a_corrupt_archive_is_refused() {
    let fixture = Fixture::new();
    fixture.shell(&format!("printf x >>served/{ARCHIVE}"));
    fixture.assert_fails(&format!("{ARCHIVE} does not match its checksum in SHA256SUMS"));
}

#[test]
fn an_archive_needs_exactly_one_checksum() {
    for edit in ["/x86_64/d", "/x86_64/p", "s/^.//"] {
        let fixture = Fixture::new();
        fixture.shell(&format!("sed -i '{edit}' served/SHA256SUMS"));
        let url = &fixture.url;
        fixture.assert_fails(&format!(
            "{url}/SHA256SUMS must have exactly one checksum of an archive for x86_64-linux"
        ));
    }
}

#[test]
fn a_404_names_the_file() {
    for name in ["SHA256SUMS", ARCHIVE] {
        let fixture = Fixture::new();
        fs::remove_file(fixture.path("served").join(name)).unwrap();
        fixture.assert_fails(&format!("cannot download {}/{name}", fixture.url));
    }
}

#[test]
fn an_unsupported_platform_is_named() {
    let fixture = Fixture::new();
    for (system, machine) in [("Darwin", "arm64"), ("Linux", "riscv64")] {
        fixture.pretend_to_be(system, machine);
        fixture.assert_fails(&format!(
            "there is no binary for {system} {machine}, only for Linux on x86-64 and arm64"
        ));
    }
}

#[test]
fn a_binary_that_does_not_run_replaces_nothing() {
    let fixture = Fixture::new();
    let top = ARCHIVE.trim_end_matches(".tar.gz");
    fixture.shell(&format!("echo exit 1 >>{top}/bin/portcullis; tar -czf served/{ARCHIVE} {top}"));
    fixture.shell("cd served; sha256sum *.tar.gz >SHA256SUMS");
    fixture.assert_fails("the binary does not run on this machine");
}

#[test]
fn a_file_that_cannot_be_written_replaces_no_other() {
    let fixture = Fixture::new();
    fixture.shell("mkdir 'the prefix/share'; touch 'the prefix/share/man'");
    let prefix = fixture.path("the prefix").canonicalize().unwrap();
    let advice = "run as root, or choose another directory with --prefix";
    fixture.assert_fails(&format!("cannot write to {}; {advice}", prefix.display()));
}

#[test]
fn a_truncated_script_does_nothing() {
    let fixture = Fixture::new();
    let before = fixture.files();
    let script = script();
    let body = script.find("\n{\n").unwrap();
    // After each line of the body, but for the last one.
    let ends = script.trim_end().match_indices('\n').map(|(end, _)| end).filter(|end| *end > body);
    for end in ends {
        let output = fixture.pipe(&script.as_bytes()[..end], &["--url", &fixture.url, "--prefix=the prefix"]);
        assert_eq!((output.status.code(), output.stdout), (Some(2), Vec::new()), "after {end} bytes");
    }
    assert_eq!(fixture.files(), before);
}

#[test]
fn a_wrong_argument_is_a_usage_error() {
    let fixture = Fixture::new();
    for (arguments, message) in [
        (&["--force"][..], "unknown argument --force; see --help"),
        (&["--prefix"], "--prefix needs a value"),
        (&["--prefix="], "--prefix needs a value"),
        (&["--prefix", "the prefix"], "pass --url with the address of a release's files"),
    ] {
        let output = fixture.pipe(script().as_bytes(), arguments);
        assert_eq!(String::from_utf8(output.stderr).unwrap(), format!("install.sh: {message}\n"));
        assert_eq!(output.status.code(), Some(2));
    }
}

#[test]
fn it_installs_from_a_directory_with_a_space_in_its_name() {
    let fixture = Fixture::new();
    fixture.shell("mv served 'my downloads'");
    let url = format!("file://{}", fixture.path("my downloads").display());
    fixture.pipe(script().as_bytes(), &["--url", &url, "--prefix=the prefix"]);
    assert_eq!(fixture.shell("'the prefix/bin/portcullis'"), "portcullis for x86_64\n");
}
