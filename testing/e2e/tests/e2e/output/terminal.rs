//! What only a terminal gets: the table of `status`, and progress. util-linux's `script` provides the terminal.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use portcullis_e2e::{manifests, program};
use portcullis_testkit::certificates::CertificateBuilder;
use portcullis_testkit::wait_for;
use tempfile::NamedTempFile;

const ERASE_LINE: &str = "\r\u{1b}[2K";

/// A shell command line of `portcullis` on a terminal without colours.
struct Terminal {
    script: Child,
    screen: NamedTempFile,
}

impl Terminal {
    fn start(folder: &Path, line: &str) -> Terminal {
        let screen = NamedTempFile::new().unwrap();
        let script = Command::new("script")
            .args(["-qec", &format!("exec '{}' {line}", program::binary().display()), "/dev/null"])
            .env_clear()
            .envs([("TERM", "xterm"), ("NO_COLOR", "1"), ("PATH", "/usr/bin:/bin")])
            .current_dir(folder)
            .stdin(Stdio::piped())
            .stdout(screen.reopen().unwrap())
            .spawn()
            .unwrap();
        Terminal { script, screen }
    }

    fn text(&self) -> String {
        fs::read_to_string(self.screen.path()).unwrap().replace("\r\n", "\n")
    }

    fn wait_for(&self, text: &str) {
        wait_for(text, || self.text().contains(text));
    }

    fn finish(mut self) -> String {
        // Unlike `wait`, this keeps standard input open.
        wait_for("the command to end", || self.script.try_wait().unwrap().is_some());
        self.text()
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.script.kill();
        let _ = self.script.wait();
    }
}

/// What stays on the screen. Any command shows progress, and erases it, if the machine is slow enough.
fn visible(output: &str) -> String {
    output.split_inclusive('\n').filter_map(|line| line.rsplit(ERASE_LINE).next()).collect()
}

#[test]
fn status_is_a_table_on_a_terminal_and_text_in_a_pipe() {
    let folder = tempfile::tempdir().unwrap();
    let listener = "{name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: old}]}}";
    let expired = CertificateBuilder::new(&["a.test"]).not_after(2020, 1, 1).self_signed().secret("old");
    let routes: String = (10..22).map(|index| manifests::route(&format!("r{index}"), "")).collect();
    let broken = manifests::route("z", "").replace("name: app", "name: absent");
    let yaml =
        [manifests::gateway(listener), manifests::service("app", 1), routes, broken, "---\n".into(), expired];
    let file = folder.path().join("all.yaml");
    fs::write(&file, yaml.concat()).unwrap();

    let on_terminal = |line| visible(&Terminal::start(folder.path(), line).finish());
    let piped = |options: &[&str]| {
        let output = program::output([&["status", file.to_str().unwrap()], options].concat());
        String::from_utf8(output.stdout).unwrap()
    };
    let (table, text) = (piped(&["-o", "table"]), piped(&[]));
    assert_eq!(table, include_str!("status_table.txt"));
    assert_eq!(on_terminal("status all.yaml"), table);
    assert!(
        text.starts_with("GatewayClass/portcullis\n  Accepted               True     Accepted\n"),
        "{text}"
    );
    assert_eq!(on_terminal("status -o text all.yaml"), text);
}

#[test]
fn slow_commands_show_progress_on_a_terminal_only() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    // Reading a named pipe takes until the test writes to it, and this API server never responds.
    assert!(Command::new("mkfifo").args(["a", "b"]).current_dir(folder).status().unwrap().success());
    let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let kubeconfig = format!(
        "{{current-context: c, contexts: [{{name: c, context: {{cluster: c}}}}], \
         clusters: [{{name: c, cluster: {{server: 'http://{}'}}}}]}}",
        server.local_addr().unwrap()
    );
    fs::write(folder.join("kubeconfig"), kubeconfig).unwrap();
    let redirected = Terminal::start(folder, "check b 2>errors");
    let typing = Terminal::start(folder, "check -");
    let files = Terminal::start(folder, "check a");
    let cluster = Terminal::start(folder, "status --kubeconfig kubeconfig");
    files.wait_for("Reading file 1 of 1 (2s)");
    cluster.wait_for("Reading the cluster (");

    let summary = "1 object: nothing to report\n";
    for name in ["a", "b"] {
        fs::write(folder.join(name), "{apiVersion: v1, kind: Namespace, metadata: {name: a}}").unwrap();
    }
    let erased = files.finish();
    assert!(erased.ends_with(&format!("{ERASE_LINE}{summary}")), "{erased:?}");
    assert_eq!(redirected.finish(), summary);
    assert_eq!(fs::read_to_string(folder.join("errors")).unwrap(), "");
    assert_eq!(typing.text(), "");
}
