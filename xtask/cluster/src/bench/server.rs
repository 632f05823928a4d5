//! Running proxy and backend processes.

use std::fs::{self, File};
use std::io::{self, Write};
use std::net::TcpStream;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use xtask::process::{self, Failure};

use super::builds::NginxBuild;
use super::case::{Proxy, ProxyUnderTest};
use super::harness::{Core, Harness, ServerSlot, local, write};
use super::site::Site;
use super::workload::Workload;
use super::{manifests, peers};
use crate::measure::CpuSnapshot;

/// How long a server may take to start or to respond.
const TIMEOUT: Duration = Duration::from_secs(180);
/// How often a starting server is polled. Polling adds to the measured startup time.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// A server that uses almost no CPU for this long is idle.
const IDLE_WINDOW: Duration = Duration::from_millis(50);

/// A server process, terminated on drop.
pub(super) struct Server {
    child: Child,
    pub(super) slot: ServerSlot,
    /// The port that serves `/readyz`, which for Portcullis is its admin endpoint.
    pub(super) admin: Option<u16>,
    /// From the start of the process until it was ready.
    pub(super) start: Duration,
}

impl Server {
    pub(super) fn backend(harness: &Harness, site: &Site) -> Result<Server, Failure> {
        let mut slot = harness.slot()?;
        slot.ip = site.backend_ip;
        Server::start(harness.log_command(&mut peers::backend(harness, site, &slot)?), slot, None)
    }

    /// Starts the proxy under test, forwarding to the port `backend`.
    pub(super) fn proxy(
        harness: &Harness,
        under_test: &ProxyUnderTest,
        backend: u16,
    ) -> Result<Server, Failure> {
        let (site, slot) = (&under_test.site, harness.slot()?);
        let mut command = match &under_test.proxy {
            Proxy::Nginx => peers::nginx(&NginxBuild::debian(), site, &slot, backend)?,
            Proxy::NginxMainline => peers::nginx(&NginxBuild::mainline()?, site, &slot, backend)?,
            Proxy::Haproxy => peers::haproxy(site, &slot, backend)?,
            Proxy::Envoy => peers::envoy(site, &slot, backend)?,
            Proxy::Traefik => {
                let ready_port = harness.port()?;
                let mut command = peers::traefik(site, &slot, backend, ready_port)?;
                return Server::start(harness.log_command(&mut command), slot, Some(ready_port));
            }
            Proxy::Caddy => peers::caddy(site, &slot, backend)?,
            Proxy::Floor => peers::floor(&slot, backend)?,
            _ => return Server::portcullis(harness, under_test, slot, backend),
        };
        Server::start(harness.log_command(&mut command), slot, None)
    }

    /// Starts Portcullis with the site, and whatever else is in the slot's folder `manifests`.
    pub(super) fn portcullis(
        harness: &Harness,
        under_test: &ProxyUnderTest,
        slot: ServerSlot,
        backend: u16,
    ) -> Result<Server, Failure> {
        let (folder, admin) = (slot.folder.join("manifests"), harness.port()?);
        fs::create_dir_all(&folder).map_err(Failure::file(&folder))?;
        write(folder.join("site.yaml"), manifests::render(&under_test.site, slot.port, backend))?;
        if under_test.workload.changes_a_route() {
            write(
                folder.join("changing.yaml"),
                manifests::changing(&under_test.site).replace("@VERSION@", "1"),
            )?;
        }
        let site = &under_test.site;
        let cores = if site.workers > 1 { Core::Both } else { Core::Proxy };
        let mut command = cores.command(under_test.build(harness));
        command.arg("run").arg(folder).args(["--bind", "127.0.0.1", "--drain-timeout", "1s"]);
        command.args(["--workers", &site.workers.to_string(), "--admin", &local(admin).to_string()]);
        command.args(site.access_log.then(|| format!("--access-log=text={}", slot.access_log().display())));
        command.stdout(Stdio::null()).envs(harness.environment.iter().cloned());
        if matches!(under_test.workload, Workload::Scrape) {
            command.arg(format!("--limit=metric-series={}", site.requests().lines().count()));
        }
        if let Workload::Beside(tenant) = under_test.workload {
            command.args(tenant.options);
        }
        if under_test.proxy == Proxy::ManagedEnvoy {
            command.arg("--envoy").arg(portcullis_envoy::program().map_err(Failure::other)?);
        }
        Server::start(harness.log_command(&mut command), slot, Some(admin))
    }

    /// Starts a server and waits until its admin port reports ready or, without one, until it accepts connections.
    pub(super) fn start(
        command: &mut Command,
        slot: ServerSlot,
        admin: Option<u16>,
    ) -> Result<Server, Failure> {
        let (log, address) = (slot.folder.join("log"), slot.address());
        let is_ready = || match admin {
            Some(port) => get(port, "localhost", "/readyz").is_ok(),
            None => TcpStream::connect(address).is_ok(),
        };
        command.stderr(File::create(&log).map_err(Failure::file(&log))?);
        let began = Instant::now();
        let mut server = Server { child: process::spawn(command)?, slot, admin, start: Duration::ZERO };
        while !is_ready() {
            if began.elapsed() > TIMEOUT || !matches!(server.child.try_wait(), Ok(None)) {
                let output: String =
                    fs::read_to_string(&log).unwrap_or_default().chars().take(1000).collect();
                return Err(Failure::Other(format!(
                    "`{}` does not serve: {output}",
                    process::describe(command)
                )));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        server.start = began.elapsed();
        Ok(server)
    }

    /// Waits until the server is idle, so that leftover startup work is not attributed to requests.
    pub(super) fn wait_until_idle(&self) -> Result<(), Failure> {
        let began = Instant::now();
        while began.elapsed() < TIMEOUT {
            let before = CpuSnapshot::of(self.pid());
            std::thread::sleep(IDLE_WINDOW);
            if CpuSnapshot::of(self.pid()).since(&before).total < IDLE_WINDOW / 50 {
                return Ok(());
            }
        }
        Err(Failure::other("the server does not become idle"))
    }

    /// Ends the server without draining.
    pub(super) fn kill(mut self) {
        let _ = self.child.kill();
    }

    /// How the server ended, if it has.
    pub(super) fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }
}

impl Drop for Server {
    /// Sends SIGTERM rather than SIGKILL, so that Portcullis also stops its Envoy.
    fn drop(&mut self) {
        let is_running = matches!(self.child.try_wait(), Ok(None));
        if is_running
            && process::run(&mut process::command("kill", &["-TERM", &self.pid().to_string()])).is_err()
        {
            let _ = self.child.kill();
        }
        let _ = self.child.wait();
    }
}

/// Sends a GET and returns the response body. Any status but 200 is an error.
pub(super) fn get(port: u16, host: &str, path: &str) -> io::Result<String> {
    let response = exchange(TcpStream::connect(local(port))?, path, &format!("Host: {host}"))?;
    match response.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.1 200 ") => Ok(body.to_owned()),
        _ => Err(io::Error::other(response)),
    }
}

/// Sends a GET with these header lines and returns the whole response.
pub(super) fn exchange(stream: TcpStream, path: &str, fields: &str) -> io::Result<String> {
    io::read_to_string(send_get(stream, path, fields)?)
}

/// Sends a GET with these header lines. The response ends with the connection.
pub(super) fn send_get(mut stream: TcpStream, path: &str, fields: &str) -> io::Result<TcpStream> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(format!("GET {path} HTTP/1.1\r\n{fields}\r\nConnection: close\r\n\r\n").as_bytes())?;
    Ok(stream)
}
