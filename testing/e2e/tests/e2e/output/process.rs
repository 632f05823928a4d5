//! `portcullis run` with standard streams of the test's choice.

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use portcullis_e2e::{files, http, ports, program};
use portcullis_testkit::wait_for;
use tempfile::TempDir;

pub(crate) fn local(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

/// A process and its folder, in which the streams go to the files `stdout` and `stderr` unless others are given.
pub(crate) struct Process {
    child: Child,
    admin: SocketAddr,
    folder: TempDir,
}

impl Process {
    /// `prepare` may change the command, whose working directory is the folder.
    pub(crate) fn start(arguments: &[&str], resources: &str, prepare: impl FnOnce(&mut Command)) -> Process {
        let (folder, admin) = (tempfile::tempdir().unwrap(), local(ports::free()));
        fs::create_dir(folder.path().join("resources")).unwrap();
        fs::write(folder.path().join("resources/all.yaml"), resources).unwrap();
        let file = |name| File::create(folder.path().join(name)).unwrap();
        let mut command = Command::new(program::binary());
        command.args(arguments).args(["--workers", "1", "--admin", &admin.to_string()]);
        command.current_dir(folder.path()).stdin(Stdio::null()).stdout(file("stdout")).stderr(file("stderr"));
        prepare(&mut command);
        Process { child: command.spawn().unwrap(), admin, folder }
    }

    /// Starts `run`, and waits until it is ready.
    pub(crate) fn run(resources: &str, options: &[&str], prepare: impl FnOnce(&mut Command)) -> Process {
        let arguments = [&["run", "resources", "--bind", "127.0.0.1"], options].concat();
        let process = Process::start(&arguments, resources, prepare);
        process.wait_for("/readyz");
        process
    }

    /// Waits until a path of the admin address responds with 200.
    pub(crate) fn wait_for(&self, path: &str) {
        wait_for(path, || http::get(self.admin, "admin", path).ok().filter(|it| it.status == 200));
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    pub(crate) fn wait_for_log(&self, text: &str) {
        files::wait_for_line(&self.path("stderr"), &[text]);
    }

    pub(crate) fn reload(&self, resources: &str) {
        files::replace(&self.path("resources/all.yaml"), resources);
    }

    /// A counter without labels.
    pub(crate) fn metric(&self, name: &str) -> u64 {
        let page = http::get(self.admin, "admin", "/metrics").unwrap().text();
        let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        value.unwrap_or_else(|| panic!("no {name} in {page}")).parse().unwrap()
    }

    pub(crate) fn signal(&self, name: &str) {
        assert!(Command::new("kill").args([name, &self.child.id().to_string()]).status().unwrap().success());
    }

    /// Sends SIGTERM once, and expects a clean exit.
    pub(crate) fn terminate(&mut self) {
        self.signal("-TERM");
        assert_eq!(wait_for("the exit", || self.child.try_wait().unwrap()).code(), Some(0));
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The response to a request with these header lines, on a connection of its own.
pub(crate) fn get(port: u16, path: &str, headers: &str) -> http::Response {
    let mut connection = http::Connection::open(local(port)).unwrap();
    connection.send(format!("GET {path} HTTP/1.1\r\nHost: a.test\r\n{headers}\r\n").as_bytes()).unwrap();
    connection.receive("GET").unwrap()
}

/// EnvoyProxy settings for one access log.
pub(crate) fn access_log(format: &str, path: &str) -> String {
    let sink = format!("{{type: File, file: {{path: {path}}}}}");
    format!("{{telemetry: {{accessLog: {{settings: [{{format: {format}, sinks: [{sink}]}}]}}}}}}")
}
