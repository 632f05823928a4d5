//! The two measurements. The clients that keep the proxy busy share a core with those that time it, so they run under
//! `SCHED_IDLE`: the kernel preempts them as soon as another process can run.

use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Instant;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use xtask::process::{self, Failure};

use super::proxies::{DOWNLOAD_BYTES, RunningProxy, TurnsSite};
use crate::bench::harness::{Core, Harness, write};
use crate::bench::site::HOST;
use crate::measure::CpuSnapshot;

pub(super) const DOWNLOADS: usize = 30;
pub(super) const HANDSHAKES: usize = 400;
/// With 256 connections, no request waits for a free one unless the latency exceeds 2.5 s.
const SMALL_REQUESTS: [&str; 4] = ["-rate=100", "-connections=256", "-announce", "-await"];

/// One run beside the downloads.
#[derive(Debug)]
pub(super) struct BesideDownloads {
    pub(super) proxied: Latencies,
    /// The same requests, sent to the backend at the same time. They show what the clients' own core adds.
    pub(super) direct: Latencies,
    /// The sum of all downloads.
    pub(super) bytes_per_second: f64,
    /// The share of its core that the proxy used. Well below 1, the clients or the backend limited the downloads.
    pub(super) cpu_share: f64,
}

/// One run beside the handshakes.
#[derive(Debug)]
pub(super) struct BesideHandshakes {
    pub(super) established: Latencies,
    /// Until the last handshake had ended.
    pub(super) seconds: f64,
}

/// What `load ask` and `load ping` print. Times are milliseconds.
#[derive(Debug, Deserialize)]
pub(super) struct Latencies {
    pub(super) p50: f64,
    pub(super) p99: f64,
    pub(super) max: f64,
    wrong: u64,
}

/// What `load downloads` prints.
#[derive(Deserialize)]
struct Throughput {
    bytes_per_second: f64,
}

/// What `load handshakes` prints.
#[derive(Deserialize)]
struct Burst {
    seconds: f64,
}

/// A verb of `testing/bench/load` that prints a line when it has started, and a report when it ends.
struct Client {
    command: Command,
    child: Child,
    output: BufReader<ChildStdout>,
}

/// Times small requests at a fixed rate, while the downloads run.
pub(super) fn beside_downloads(
    harness: &Harness,
    site: &TurnsSite,
    proxy: &RunningProxy,
    seconds: u32,
) -> Result<BesideDownloads, Failure> {
    let address = proxy.server.slot.address();
    let ask = |address| {
        let mut command = timing_command(harness, "ask", address);
        command.arg(requests_flag(proxy, "/")?).args(SMALL_REQUESTS).arg(format!("-duration={seconds}s"));
        Client::start(harness, command)
    };
    // These connect first, which would take minutes with a proxy that the downloads keep busy.
    let mut proxied = ask(address)?;
    let mut direct = ask(site.small_backend.slot.address())?;

    let mut command = background_command(harness, "downloads", address);
    command.arg(requests_flag(proxy, "/body")?);
    command.args([format!("-connections={DOWNLOADS}"), format!("-download={DOWNLOAD_BYTES}")]);
    let mut downloads = Client::start(harness, command)?;

    for client in [&mut downloads, &mut proxied, &mut direct] {
        client.begin_measuring()?;
    }
    let clock = Instant::now();
    let cpu_before = CpuSnapshot::of(proxy.server.pid());
    let proxied = proxied.latencies()?;
    let direct = direct.latencies()?;
    let cpu_share =
        CpuSnapshot::of(proxy.server.pid()).since(&cpu_before).total.div_duration_f64(clock.elapsed());
    let Throughput { bytes_per_second } = downloads.finish()?;
    Ok(BesideDownloads { proxied, direct, bytes_per_second, cpu_share })
}

/// Times the requests of one TLS connection, while the handshakes arrive at its port.
pub(super) fn beside_handshakes(
    harness: &Harness,
    proxy: &RunningProxy,
) -> Result<BesideHandshakes, Failure> {
    let requests = requests_flag(proxy, "/")?;
    let mut command = timing_command(harness, "ping", proxy.tls_address);
    command.args(["-tls", &requests]);
    let established = Client::start(harness, command)?;

    let mut command = background_command(harness, "handshakes", proxy.tls_address);
    command.args(["-tls", &requests, &format!("-connections={HANDSHAKES}")]);
    let Burst { seconds } = Client::start(harness, command)?.finish()?;
    Ok(BesideHandshakes { established: established.latencies()?, seconds })
}

fn timing_command(harness: &Harness, verb: &str, address: SocketAddr) -> Command {
    let mut command = Core::Load.command(&harness.load);
    command.args([verb, &format!("-address={address}")]);
    command
}

fn background_command(harness: &Harness, verb: &str, address: SocketAddr) -> Command {
    let mut command = Core::Load.command("chrt");
    command.args(["--idle", "0"]).arg(&harness.load).args([verb, &format!("-address={address}")]);
    command
}

/// The flag that makes a client request this path. The client must have started before the next call.
fn requests_flag(proxy: &RunningProxy, path: &str) -> Result<String, Failure> {
    let file = write(proxy.server.slot.folder.join("requests"), format!("{HOST} {path}\n"))?;
    Ok(format!("-requests={}", file.display()))
}

impl Client {
    /// Returns when the client has started.
    fn start(harness: &Harness, mut command: Command) -> Result<Client, Failure> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = process::spawn(harness.log_command(&mut command))?;
        let output = child.stdout.take().ok_or_else(|| Failure::other("the client has no output"))?;

        let mut output = BufReader::new(output);
        output.read_line(&mut String::new()).map_err(Failure::other)?;
        Ok(Client { command, child, output })
    }

    fn begin_measuring(&mut self) -> Result<(), Failure> {
        let input = self.child.stdin.as_mut().ok_or_else(|| Failure::other("the client has no input"))?;
        writeln!(input).map_err(|cause| Failure::Other(format!("the client has ended: {cause}")))
    }

    /// Closes the client's input, and waits for its report.
    fn finish<Report: DeserializeOwned>(self) -> Result<Report, Failure> {
        process::wait(self.child, &self.command)?;
        serde_json::from_reader(self.output).map_err(Failure::other)
    }

    fn latencies(self) -> Result<Latencies, Failure> {
        let latencies: Latencies = self.finish()?;
        if latencies.wrong > 0 {
            return Err(Failure::Other(format!("small requests that failed: {}", latencies.wrong)));
        }
        Ok(latencies)
    }
}
