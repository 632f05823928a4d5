//! A folder that `portcullis site` edits, its gateway, and curl as its client.

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use portcullis_testkit::wait_for;
use tempfile::TempDir;

use crate::{Engine, Portcullis, ports, program};

/// A working directory, with the sites in `gateway`.
pub struct Sites {
    directory: TempDir,
    program: PathBuf,
    envoy: Option<PathBuf>,
    offset: u16,
}

impl Sites {
    /// An empty one. `None` if the test is to be skipped.
    #[must_use]
    pub fn new(engine: Engine) -> Option<Sites> {
        if !portcullis_workspace::skip::has_program("curl") {
            return None;
        }
        let envoy = if engine == Engine::Envoy { Some(portcullis_envoy::for_test()?) } else { None };
        Some(Sites {
            directory: tempfile::tempdir().expect("a directory"),
            program: program::binary().to_owned(),
            envoy,
            offset: ports::free_offset(&[80, 443]),
        })
    }

    /// One for each engine.
    pub fn each() -> impl Iterator<Item = Sites> {
        Engine::ALL.into_iter().filter_map(Sites::new)
    }

    /// Makes later commands and gateways run another binary, such as that of an earlier release.
    pub fn use_binary(&mut self, program: &Path) {
        program.clone_into(&mut self.program);
    }

    /// A file of the working directory.
    #[must_use]
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Writes such a file.
    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).expect("the file can be written");
    }

    /// Its text, which is empty if it does not exist.
    #[must_use]
    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    /// The text of every manifest, by its path.
    #[must_use]
    pub fn manifests(&self) -> BTreeMap<String, String> {
        self.ok("find gateway -name '*.yaml'")
            .lines()
            .map(|name| (name.to_owned(), self.read(name)))
            .collect()
    }

    /// The exit code and the output of a shell script, in which `portcullis` and `site` are commands.
    pub fn shell(&self, script: &str) -> (i32, String) {
        let script = format!(
            "exec 2>&1; portcullis() {{ \"$0\" \"$@\"; }}; site() {{ portcullis site \"$@\"; }}; {script}"
        );
        let mut command = Command::new("sh");
        command
            .args(["-ec", &script])
            .arg(&self.program)
            .current_dir(self.directory.path())
            .stdin(Stdio::null());
        let output = command.output().expect("sh starts");
        (output.status.code().unwrap_or(-1), String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// The output of a script that must succeed.
    #[track_caller]
    pub fn ok(&self, script: &str) -> String {
        let (code, output) = self.shell(script);
        assert_eq!(code, 0, "{script}: {output}");
        output
    }

    /// Starts the gateway, which logs to `run.log` and `run.out`, and trusts the CAs in `cas.pem`.
    #[must_use]
    pub fn run(&self, options: &str) -> Portcullis {
        let envoy = self.envoy.as_ref().map_or_default(|path| format!("--envoy {}", path.display()));
        let script = format!(
            "cd {}; SSL_CERT_FILE=$PWD/cas.pem exec {} run gateway --state-dir state --bind {} --workers 2 --port-offset {} {envoy} {options} \"$@\"",
            self.directory.path().display(),
            self.program.display(),
            Ipv4Addr::LOCALHOST,
            self.offset
        );
        let mut running =
            Portcullis::begin_binary(Path::new("sh"), &self.path("run.log"), ["-c", &script, "sh"]);
        running.wait_until_ready();
        running
    }

    /// The port at which the gateway serves HTTPS.
    #[must_use]
    pub fn https_port(&self) -> u16 {
        443 + self.offset
    }

    /// The status, then the output of curl, which trusts `cas.pem`. Its connections to port 443 go to the gateway.
    #[must_use]
    pub fn curl(&self, arguments: &str) -> (u16, String) {
        let port = self.https_port();
        let options = format!(
            "-sS -m 20 --noproxy '*' --cacert cas.pem --connect-to :443:127.0.0.1:{port} -w '\\n%{{http_code}}'"
        );
        let (_, output) = self.shell(&format!("curl {options} {arguments}"));
        let (text, status) = output.rsplit_once('\n').unwrap_or((&output, ""));
        (status.parse().unwrap_or(0), text.to_owned())
    }

    /// Waits until curl gets this status, and output with this text. Returns the output.
    #[track_caller]
    pub fn expect(&self, arguments: &str, status: u16, text: &str) -> String {
        wait_for(arguments, || match self.curl(arguments) {
            (got, output) if got == status && output.contains(text) => Ok(output),
            other => Err(format!("{other:?} with {:?}; log: {}", self.envoy, self.read("run.log"))),
        })
    }
}
