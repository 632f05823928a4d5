//! Proxies and backends while they run.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use super::case::{Contestant, Proxy};
use super::rig::{Core, Place, Rig, local, write};
use super::site::Site;
use super::{manifests, peers};
use crate::measure::Reading;
use crate::process::{self, Failure};

/// How long a server may take to start, or to answer.
const PATIENCE: Duration = Duration::from_secs(180);
/// How often a starting server is asked; answering takes from the time that is measured.
const ASKING: Duration = Duration::from_millis(5);
/// A server that takes next to no CPU for so long has come to rest.
const QUIET: Duration = Duration::from_millis(50);

/// A server that ends with this value.
pub(super) struct Server {
    child: Child,
    pub(super) place: Place,
    /// From the start of the process until it was ready.
    pub(super) start: Duration,
}

impl Server {
    pub(super) fn backend(rig: &Rig, site: &Site) -> Result<Server, Failure> {
        let place = rig.place()?;
        Server::start(rig.shown(&mut peers::backend(rig, site, &place)?), place, None)
    }

    pub(super) fn proxy(rig: &Rig, contestant: &Contestant, backend: u16) -> Result<Server, Failure> {
        let (site, place) = (&contestant.site, rig.place()?);
        let mut command = match &contestant.proxy {
            Proxy::Nginx => peers::nginx(site, &place, backend)?,
            Proxy::Haproxy => peers::haproxy(site, &place, backend)?,
            Proxy::Envoy => peers::envoy(site, &place, backend)?,
            _ => return Server::portcullis(rig, contestant, place, backend),
        };
        Server::start(rig.shown(&mut command), place, None)
    }

    fn portcullis(rig: &Rig, contestant: &Contestant, place: Place, backend: u16) -> Result<Server, Failure> {
        let (folder, admin) = (place.folder.join("manifests"), rig.port()?);
        fs::create_dir(&folder).map_err(Failure::file(&folder))?;
        write(folder.join("site.yaml"), manifests::of(&contestant.site, place.port, backend)?)?;
        if contestant.trial.changes_a_route() {
            write(folder.join("changing.yaml"), manifests::changing().replace("@VERSION@", "1"))?;
        }
        let mut command = Core::Proxy.command(contestant.build(rig));
        command.arg("run").arg(folder).args([
            "--bind",
            "127.0.0.1",
            "--workers",
            "1",
            "--drain-timeout",
            "1s",
        ]);
        command.args(["--admin", &local(admin).to_string()]);
        if contestant.proxy == Proxy::SteeredEnvoy {
            command.arg("--envoy").arg(portcullis_envoy::program().map_err(Failure::other)?);
        }
        Server::start(rig.shown(&mut command), place, Some(admin))
    }

    /// Waits until the server says at its admin port that it is ready, or without one, takes connections.
    fn start(command: &mut Command, place: Place, admin: Option<u16>) -> Result<Server, Failure> {
        let (log, address) = (place.folder.join("log"), place.address());
        let is_ready = || match admin {
            Some(port) => get(port, "localhost", "/readyz").is_ok(),
            None => TcpStream::connect(address).is_ok(),
        };
        command.stdout(Stdio::null()).stderr(File::create(&log).map_err(Failure::file(&log))?);
        let began = Instant::now();
        let mut server = Server { child: process::spawn(command)?, place, start: Duration::ZERO };
        while !is_ready() {
            if began.elapsed() > PATIENCE || !matches!(server.child.try_wait(), Ok(None)) {
                let said: String = fs::read_to_string(&log).unwrap_or_default().chars().take(1000).collect();
                return Err(Failure::Other(format!(
                    "`{}` does not serve: {said}",
                    process::describe(command)
                )));
            }
            std::thread::sleep(ASKING);
        }
        server.start = began.elapsed();
        Ok(server)
    }

    /// Waits until the server has done what its start left to do, which is no cost of requests.
    pub(super) fn settle(&self) -> Result<(), Failure> {
        let began = Instant::now();
        while began.elapsed() < PATIENCE {
            let before = Reading::of(self.pid());
            std::thread::sleep(QUIET);
            if Reading::of(self.pid()).since(&before).total < QUIET / 50 {
                return Ok(());
            }
        }
        Err(Failure::other("it does not come to rest"))
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }
}

impl Drop for Server {
    /// Asks rather than kills, so that an Envoy ends with the program that steers it.
    fn drop(&mut self) {
        let runs = matches!(self.child.try_wait(), Ok(None));
        if runs && process::run(&mut process::command("kill", &["-TERM", &self.pid().to_string()])).is_err() {
            let _ = self.child.kill();
        }
        let _ = self.child.wait();
    }
}

/// The body of an answer, whose status has to be 200.
pub(super) fn get(port: u16, host: &str, path: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(local(port))?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream
        .write_all(format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n").as_bytes())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    match answer.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.1 200 ") => Ok(body.to_owned()),
        _ => Err(io::Error::other(answer)),
    }
}
