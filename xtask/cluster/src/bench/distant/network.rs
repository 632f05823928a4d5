//! Two network namespaces, and the link between them. The task, the proxies and the backend run in one, and the
//! clients in the other. Neither has a route to anywhere else, and all processes end with the task.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Write};
use std::net::Ipv4Addr;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::{env, fs};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use xtask::process::{self, Failure};

use super::cases::{Link, ROUND_TRIP_MILLISECONDS};
use crate::bench::harness::{Core, Harness};

/// The servers' end of the link, as in `testing/bench/load/link.go`.
pub(super) const SERVER_IP: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 1);

const CLIENT_NAMESPACE: &str = "/run/netns/client";
const INSIDE: &str = "PORTCULLIS_DISTANT_ISOLATED";
const UNSHARE: &str = "--pdeathsig KILL unshare --net --pid --kill-child --mount-proc";
/// Without saved metrics, TCP carries no knowledge of the link from one run to the next.
const SETUP: &str = r#"mount -t tmpfs tmpfs /dev/shm
mount -t tmpfs tmpfs /run
ip netns add client
prepare='ip link set lo up; echo 1 > /proc/sys/net/ipv4/tcp_no_metrics_save'
sh -ec "$prepare"
ip netns exec client sh -ec "$prepare"
exec "$@""#;

/// The process that carries the link's packets.
pub(super) struct Relay(LoadProcess);

/// What the link has done with the packets of a run.
#[derive(Clone, Copy, Default, Deserialize)]
pub(super) struct LinkCounts {
    pub(super) down: PacketCounts,
    pub(super) up: PacketCounts,
}

#[derive(Clone, Copy, Default, Deserialize)]
pub(super) struct PacketCounts {
    pub(super) delivered: u64,
    /// At random.
    pub(super) lost: u64,
    /// Dropped by the full queue.
    pub(super) overflowed: u64,
}

/// A verb of `testing/bench/load` that is controlled by lines on its standard input. It is killed on drop.
pub(super) struct LoadProcess {
    child: Child,
    input: Option<ChildStdin>,
    output: BufReader<ChildStdout>,
}

pub(super) fn is_inside() -> bool {
    env::var_os(INSIDE).is_some()
}

/// Runs this task again in new namespaces.
pub(super) fn rerun(harness: &Harness) -> Result<(), Failure> {
    let mut command = Command::new("setpriv");
    command.args(UNSHARE.split(' '));
    // Root needs no user namespace, in which it could not raise the relay's priority.
    if !process::is_root()? {
        command.arg("--map-root-user");
    }
    command.args(["sh", "-ec", SETUP, "sh"]);
    command.arg(env::current_exe().map_err(Failure::other)?).args(env::args_os().skip(1));
    command.env(INSIDE, "1").env("PORTCULLIS_PROGRAM", &harness.portcullis);

    match process::run(command.env("PORTCULLIS_LOAD", &harness.load)) {
        Err(Failure::Exit { .. }) => Err(Failure::other("the run in the namespaces did not pass")),
        result => result,
    }
}

/// A command that runs at the clients' end of the link.
pub(super) fn client_command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Core::Both.command("nsenter");
    command.arg(format!("--net={CLIENT_NAMESPACE}")).arg(program);
    command
}

pub(super) fn tcp_congestion_control() -> Result<String, Failure> {
    let path = "/proc/sys/net/ipv4/tcp_congestion_control";
    Ok(fs::read_to_string(path).map_err(Failure::file(path))?.trim().to_owned())
}

impl Relay {
    pub(super) fn start(harness: &Harness) -> Result<Relay, Failure> {
        // A relay that waits for its core adds delay, and turns paced packets into bursts. Without the privilege, `nice`
        // only warns.
        let mut command = Core::Load.command("nice");
        command.arg("--adjustment=-20").arg(&harness.load);
        command.args(["link", "-client-namespace", CLIENT_NAMESPACE]);
        LoadProcess::start(&mut command).map(Relay)
    }

    /// Changes the link, and returns its counts since the previous change. The devices stay, because Chromium fails
    /// requests when one appears.
    pub(super) fn reset(&mut self, link: Link, seed: u32) -> Result<LinkCounts, Failure> {
        let Link { megabits, loss, .. } = link;
        let queue = link.queue_bytes();
        self.0.send(&format!(
            "-round-trip={ROUND_TRIP_MILLISECONDS}ms -megabits={megabits} -queue={queue} -loss={loss} -seed={seed}"
        ))?;
        self.0.receive()
    }
}

impl LoadProcess {
    /// Returns when the process has printed its first line.
    pub(super) fn start(command: &mut Command) -> Result<LoadProcess, Failure> {
        let mut child = process::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        let output = child.stdout.take().ok_or_else(|| Failure::other("the load generator has no output"))?;
        let mut started = LoadProcess { input: child.stdin.take(), output: BufReader::new(output), child };
        started.read_line()?;
        Ok(started)
    }

    pub(super) fn send(&mut self, line: &str) -> Result<(), Failure> {
        let input = self.input.as_mut().ok_or_else(|| Failure::other("the load generator has no input"))?;
        writeln!(input, "{line}")
            .map_err(|cause| Failure::Other(format!("the load generator has ended: {cause}")))
    }

    /// Closes the input, and waits for the report.
    pub(super) fn finish<Report: DeserializeOwned>(mut self) -> Result<Report, Failure> {
        self.input = None;
        self.receive()
    }

    fn receive<Report: DeserializeOwned>(&mut self) -> Result<Report, Failure> {
        serde_json::from_str(&self.read_line()?).map_err(Failure::other)
    }

    fn read_line(&mut self) -> Result<String, Failure> {
        let mut line = String::new();
        if self.output.read_line(&mut line).map_err(Failure::other)? == 0 {
            return Err(Failure::other("the load generator has ended"));
        }
        Ok(line)
    }
}

impl Drop for LoadProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
