//! HAProxy routes by a map. A change goes through its runtime API, without a reload.

use std::io::{self, Write};
use std::os::unix::net::UnixStream;

use xtask::process::Failure;
use xtask::tools::{self, HAPROXY};

use super::site::{CHANGING_HOST, EVENT_SERVICE, EdgeSite, Route, SERVICES};
use crate::bench::harness::{Core, Harness, ServerSlot, write};
use crate::bench::server::Server;

pub(super) fn start(harness: &Harness, site: &EdgeSite) -> Result<Server, Failure> {
    let slot = harness.slot()?;
    let mut routes = format!("{CHANGING_HOST}/ service-{EVENT_SERVICE}\n");
    for host in &site.hosts {
        let line = |Route { prefix, service }: &Route| format!("{}{prefix} service-{service}\n", host.name);
        routes.extend(host.routes.iter().map(line));
    }
    write(slot.folder.join("routes.map"), routes)?;
    write(slot.folder.join("version.map"), format!("{CHANGING_HOST} 0\n"))?;
    let backends = SERVICES.map(|service| backend(site, service)).collect();

    let mut command = Core::Both.command(tools::path(&HAPROXY));
    command.arg("-f").arg(site.configure("haproxy.cfg", &slot, backends)?);
    Server::start(harness.log_command(&mut command), slot, None)
}

pub(super) fn set_version(slot: &ServerSlot, version: u32) -> Result<(), Failure> {
    let path = slot.folder.join("admin.sock");
    let command = format!("set map {}/version.map {CHANGING_HOST} {version}\n", slot.folder.display());
    let mut socket = UnixStream::connect(&path).map_err(Failure::file(&path))?;
    socket.write_all(command.as_bytes()).map_err(Failure::file(&path))?;
    let error = io::read_to_string(socket).map_err(Failure::file(&path))?;
    if error.trim().is_empty() { Ok(()) } else { Err(Failure::Other(error)) }
}

fn backend(site: &EdgeSite, service: u8) -> String {
    let servers = site.endpoints(service).map(|address| format!("  server {} {address}\n", address.ip()));
    format!("backend service-{service}\n{}", servers.collect::<String>())
}
