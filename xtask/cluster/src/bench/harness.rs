//! What all cases of a run share: programs, cores, ports and a folder.

use std::ffi::OsStr;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};

use portcullis_golang::{Output, Program};
use xtask::process::{self, Failure};
use xtask::tools::{self, GO};

use super::site::{Protocol, Site};

/// Servers listen below the ephemeral port range, which the new-connection cases exhaust.
const PORTS: std::ops::Range<u16> = 24_000..32_000;
/// Room for 10,000 idle connections, in every program that is started.
const OPEN_FILES: &str = "--nofile=20000:";
/// The access log has a folder of its own, as on a server. Portcullis watches the folders above its manifests, so
/// each write to a log in one of them would wake the watcher.
const LOGS: &str = "logs";

pub(super) struct Harness {
    /// The build that is measured.
    pub(super) portcullis: PathBuf,
    /// Variables that Portcullis gets.
    pub(super) environment: Vec<(&'static str, PathBuf)>,
    /// The load generator, built from `testing/bench/load`.
    pub(super) load: PathBuf,
    folder: PathBuf,
    next_port: AtomicU16,
    /// `--keep`: print commands and leave the servers' folders in place.
    keep: bool,
}

/// A server's address and working directory.
pub(super) struct ServerSlot {
    pub(super) ip: Ipv4Addr,
    pub(super) port: u16,
    pub(super) folder: PathBuf,
    keep: bool,
}

/// Where a program runs.
#[derive(Clone, Copy)]
pub(super) enum Core {
    Proxy,
    /// Shared by the load generator and the backend.
    Load,
    /// For a proxy with two workers.
    Both,
}

impl Harness {
    /// Builds Portcullis and the load generator, if needed.
    pub(super) fn new(keep: bool) -> Result<Harness, Failure> {
        Harness::for_program(portcullis_cluster_testing::controller::program().map_err(Failure::other)?, keep)
    }

    /// Builds the load generator, if needed.
    pub(super) fn for_program(portcullis: PathBuf, keep: bool) -> Result<Harness, Failure> {
        let pid = std::process::id().to_string();
        process::run(&mut process::command("prlimit", &["--pid", &pid, OPEN_FILES]))?;
        evict_from_page_cache(&portcullis)?;
        Ok(Harness {
            portcullis,
            environment: Vec::new(),
            load: load_generator()?,
            // On tmpfs, so that disk latency does not count towards a change.
            folder: format!("/dev/shm/portcullis-bench-{pid}").into(),
            next_port: AtomicU16::new(PORTS.start),
            keep,
        })
    }

    /// The next port that is free for both TCP and UDP.
    pub(super) fn port(&self) -> Result<u16, Failure> {
        let is_free =
            |&port: &u16| TcpListener::bind(local(port)).is_ok() && UdpSocket::bind(local(port)).is_ok();
        let mut untried = PORTS.map(|_| self.next_port.fetch_add(1, Ordering::Relaxed));
        untried.find(is_free).ok_or_else(|| Failure::other("no port is free"))
    }

    pub(super) fn slot(&self) -> Result<ServerSlot, Failure> {
        let port = self.port()?;
        let folder = self.folder.join(port.to_string());
        let logs = folder.join(LOGS);
        fs::create_dir_all(&logs).map_err(Failure::file(&logs))?;
        Ok(ServerSlot { ip: Ipv4Addr::LOCALHOST, port, folder, keep: self.keep })
    }

    /// The command that runs `testing/bench/load` for a site.
    pub(super) fn load(&self, verb: &str, site: &Site, address: SocketAddr) -> Command {
        let protocol = match site.protocol {
            Protocol::Tcp | Protocol::Passthrough => Protocol::Http1,
            other => other,
        };
        let mut command = Core::Load.command(&self.load);
        command.args([verb, "-protocol", protocol.name(), "-address", &address.to_string()]);
        command.args([format!("-upload={}", site.upload), format!("-download={}", site.download)]);
        command.args(site.client_uses_tls().then_some("-tls"));
        command.args(site.coding().map(|coding| format!("-encoding={coding}")));
        command.args((site.endpoints() > 1).then(|| format!("-endpoints={}", site.endpoints())));
        command
    }

    /// Prints the command if `--keep` is set, so that it can be repeated by hand.
    pub(super) fn log_command<'c>(&self, command: &'c mut Command) -> &'c mut Command {
        if self.keep {
            println!("$ {}", process::describe(command));
        }
        command
    }
}

/// The program in `PORTCULLIS_LOAD`, or else `testing/bench/load`, which is built if needed.
fn load_generator() -> Result<PathBuf, Failure> {
    if let Some(program) = std::env::var_os("PORTCULLIS_LOAD") {
        return Ok(program.into());
    }
    tools::need(&[GO])?;
    let (sources, output) = (source("load"), Output::Package("."));
    let load = Program { sources, name: "load", toolchain: "auto", linker_flags: "-s -w", output };
    load.build().map_err(Failure::other)
}

/// Makes the kernel read a program on demand, as after a boot. A file that was just written or read whole is cached in
/// large folios, which are mapped whole. That adds up to 10 MB to RSS, depending on which tool last touched the file.
pub(super) fn evict_from_page_cache(program: &Path) -> Result<(), Failure> {
    fs::File::open(program).and_then(|file| file.sync_data()).map_err(Failure::file(program))?;
    let input = format!("if={}", program.display());
    process::run(&mut process::command("dd", &[&input, "iflag=nocache", "count=0", "status=none"]))
}

impl Drop for Harness {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.folder); // stays if `--keep` left files in it
    }
}

impl ServerSlot {
    pub(super) fn address(&self) -> SocketAddr {
        (self.ip, self.port).into()
    }

    /// Makes the server write its log to a file that outlasts the slot's folder.
    pub(super) fn keep_log_in(&self, file: &Path) -> Result<(), Failure> {
        let target = std::path::absolute(file).map_err(Failure::file(file))?;
        std::os::unix::fs::symlink(target, self.folder.join("log")).map_err(Failure::file(file))
    }

    pub(super) fn access_log(&self) -> PathBuf {
        self.folder.join(LOGS).join("access.log")
    }
}

impl Drop for ServerSlot {
    fn drop(&mut self) {
        if !self.keep {
            let _ = fs::remove_dir_all(&self.folder);
        }
    }
}

impl Core {
    /// The list of CPUs for `taskset`.
    fn list(self) -> &'static str {
        match self {
            Core::Proxy => "0",
            Core::Load => "1",
            Core::Both => "0,1",
        }
    }

    /// A command that runs on this core alone.
    pub(super) fn command(self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("taskset");
        command.args(["-c", self.list()]).arg(program).stdin(Stdio::null());
        command
    }

    /// Moves all threads of a running process to this core.
    pub(super) fn pin(self, pid: u32) -> Result<(), Failure> {
        process::output(&mut process::command("taskset", &["-acp", self.list(), &pid.to_string()])).map(drop)
    }

    /// Runs `work` pinned to this core, in a thread so that later processes do not inherit the affinity.
    pub(super) fn run<T: Send>(self, work: impl FnOnce() -> Result<T, Failure> + Send) -> Result<T, Failure> {
        let pinned = || {
            let thread = fs::read_link("/proc/thread-self").map_err(Failure::other)?;
            let mut pin = process::command("taskset", &["-cp", self.list()]);
            process::output(pin.args(thread.file_name()))?;
            work()
        };
        std::thread::scope(|scope| scope.spawn(pinned).join())
            .map_err(|_| Failure::other("a thread panicked"))?
    }
}

pub(super) fn local(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

/// A file of `testing/bench`.
pub(super) fn source(name: &str) -> PathBuf {
    process::root().join("testing/bench").join(name)
}

/// Writes a file and returns its path.
pub(super) fn write(path: PathBuf, content: impl AsRef<[u8]>) -> Result<PathBuf, Failure> {
    fs::write(&path, content).map_err(Failure::file(&path))?;
    Ok(path)
}
