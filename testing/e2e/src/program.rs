//! The `portcullis` process under test.

use std::ffi::OsStr;
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::OnceLock;

use portcullis_testkit::wait_for;
pub use portcullis_testkit::workspace::root;
use portcullis_workspace::{cargo, releases};

use crate::{http, ports};

/// The binary that `PORTCULLIS_PROGRAM` names, or else the debug build, which is rebuilt if needed.
pub fn binary() -> &'static Path {
    static BUILT: OnceLock<PathBuf> = OnceLock::new();
    BUILT.get_or_init(build)
}

fn build() -> PathBuf {
    if let Some(named) = std::env::var_os("PORTCULLIS_PROGRAM") {
        return named.into();
    }
    cargo::debug_binary("portcullis", "portcullis").expect("the program builds")
}

/// The binary of an earlier release, by its commit in [`releases`].
pub fn released(commit: &str) -> PathBuf {
    let directory = std::env::var_os(releases::DIRECTORY_VARIABLE);
    releases::binary(directory.expect("run `cargo xtask test --only upgrade`").as_ref(), commit)
}

/// Runs `portcullis` with these arguments until it exits.
pub fn output<S: AsRef<OsStr>>(arguments: impl IntoIterator<Item = S>) -> Output {
    Command::new(binary())
        .args(arguments)
        .current_dir(root())
        .stdin(Stdio::null())
        .output()
        .expect("it starts")
}

/// A running `portcullis` process, killed when dropped.
pub struct Portcullis {
    child: Child,
    /// Its admin address.
    pub admin: SocketAddr,
}

impl Portcullis {
    /// Starts `portcullis run` on loopback with the manifests at `path`, and waits until `/readyz` returns 200.
    pub fn run<S: AsRef<OsStr>>(path: &Path, arguments: impl IntoIterator<Item = S>) -> Portcullis {
        Portcullis::run_at(SocketAddr::from((Ipv4Addr::LOCALHOST, ports::free())), path, arguments)
    }

    /// Like [`Self::run`], with listeners bound to another loopback address.
    pub fn run_on<S: AsRef<OsStr>>(
        bind: Ipv4Addr,
        path: &Path,
        arguments: impl IntoIterator<Item = S>,
    ) -> Portcullis {
        Portcullis::start(
            binary(),
            bind,
            SocketAddr::from((Ipv4Addr::LOCALHOST, ports::free())),
            path,
            arguments,
        )
    }

    /// Like [`Self::run`], with a given admin address.
    pub fn run_at<S: AsRef<OsStr>>(
        admin: SocketAddr,
        path: &Path,
        arguments: impl IntoIterator<Item = S>,
    ) -> Portcullis {
        Portcullis::run_binary_at(binary(), admin, path, arguments)
    }

    /// Like [`Self::run_at`], with another binary.
    pub fn run_binary_at<S: AsRef<OsStr>>(
        program: &Path,
        admin: SocketAddr,
        path: &Path,
        arguments: impl IntoIterator<Item = S>,
    ) -> Portcullis {
        Portcullis::start(program, Ipv4Addr::LOCALHOST, admin, path, arguments)
    }

    fn start<S: AsRef<OsStr>>(
        program: &Path,
        bind: Ipv4Addr,
        admin: SocketAddr,
        path: &Path,
        arguments: impl IntoIterator<Item = S>,
    ) -> Portcullis {
        let child = Command::new(program)
            .arg("run")
            .arg(path)
            .args(["--bind", &bind.to_string(), "--admin", &admin.to_string()])
            .args(arguments)
            .current_dir(root())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn()
            .expect("it starts");
        let mut running = Portcullis { child, admin };
        running.wait_until_ready();
        running
    }

    /// Starts a command line from the documentation, with its fixed ports, and waits until it serves. `run` gets a
    /// free admin address; `echo` listens at the address on the command line.
    ///
    /// # Panics
    /// If it does not start.
    #[must_use]
    pub fn documented(line: &str) -> Portcullis {
        let words: Vec<&str> = line.split_whitespace().collect();
        let admin = SocketAddr::from((Ipv4Addr::LOCALHOST, ports::free()));
        let mut command = Command::new(binary());
        command.args(&words).current_dir(root()).stdin(Stdio::null()).stdout(Stdio::null());
        let Some(address) = words.strip_prefix(&["echo"]).and_then(|words| words.first()) else {
            command.args(["--admin", &admin.to_string()]);
            let mut running = Portcullis { child: command.spawn().expect("it starts"), admin };
            running.wait_until_ready();
            return running;
        };
        let address: SocketAddr = address.parse().expect("echo is documented with its address");
        let mut running = Portcullis { child: command.spawn().expect("it starts"), admin };
        running.wait_until(|_| http::get(address, "echo", "/").is_ok());
        running
    }

    /// Starts `portcullis` with these arguments, a free admin address and a log file. Standard output goes to
    /// that path with the extension `out`. Does not wait for readiness.
    pub fn begin<S: AsRef<OsStr>>(log: &Path, arguments: impl IntoIterator<Item = S>) -> Portcullis {
        Portcullis::begin_binary(binary(), log, arguments)
    }

    /// Like [`Self::begin`], with another binary.
    pub fn begin_binary<S: AsRef<OsStr>>(
        program: &Path,
        log: &Path,
        arguments: impl IntoIterator<Item = S>,
    ) -> Portcullis {
        let admin = SocketAddr::from((Ipv4Addr::LOCALHOST, ports::free()));
        let child = Command::new(program)
            .args(arguments)
            .args(["--admin", &admin.to_string()])
            .current_dir(root())
            .stdin(Stdio::null())
            .stdout(File::create(log.with_extension("out")).expect("the output can be written"))
            .stderr(File::create(log).expect("the log can be written"))
            .spawn()
            .expect("it starts");
        Portcullis { child, admin }
    }

    /// The process ID.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The resident memory, in bytes.
    #[must_use]
    pub fn resident(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid())).expect("it runs");
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("it has memory");
        let kib = line.trim().trim_end_matches(" kB").trim().parse::<u64>();
        kib.expect("a number of kB") * 1024
    }

    /// Sends a GET request to the admin address.
    #[must_use]
    pub fn admin_get(&self, path: &str) -> Option<http::Response> {
        http::get(self.admin, "admin", path).ok()
    }

    /// Sends SIGTERM, which starts the drain.
    pub fn terminate(&self) {
        let sent = Command::new("kill").args(["-TERM", &self.pid().to_string()]).status();
        assert!(sent.expect("kill starts").success());
    }

    /// Waits until it exits and returns the exit code.
    pub fn wait(&mut self) -> Option<i32> {
        self.child.wait().expect("it can be waited for").code()
    }

    /// Waits until `/readyz` returns 200.
    pub fn wait_until_ready(&mut self) {
        self.wait_until(|running| {
            running.admin_get("/readyz").is_some_and(|response| response.status == 200)
        });
    }

    fn wait_until(&mut self, ready: impl Fn(&Portcullis) -> bool) {
        wait_for("portcullis is ready", || {
            if let Some(status) = self.child.try_wait().expect("it can be waited for") {
                panic!("portcullis exited during startup: {status}");
            }
            ready(self)
        });
    }
}

impl Drop for Portcullis {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
