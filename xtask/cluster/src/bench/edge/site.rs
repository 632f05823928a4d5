//! The hosts, routes and endpoints that every proxy serves. `testing/bench/load/edge.go` has the same numbers.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use portcullis_testkit::CertAndKey;
use xtask::process::Failure;

use crate::bench::harness::{Core, Harness, ServerSlot, source, write};
use crate::bench::server::Server;
use crate::bench::site::{Key, host};
use crate::bench::{certificate, template};

const HOSTS: usize = 1000;
/// The routes of a host, besides that of its event streams.
const PAGES: usize = 4;
const ENDPOINTS: u8 = 5;

/// The Service of the event streams and of the route that changes. The pages have those before it.
pub(super) const EVENT_SERVICE: u8 = 50;
pub(super) const SERVICES: RangeInclusive<u8> = 0..=EVENT_SERVICE;
pub(super) const CHANGING_HOST: &str = "changing.example";

pub(super) struct EdgeSite {
    pub(super) workers: u32,
    pub(super) hosts: Vec<Host>,
    /// Its one route is each proxy's own matter.
    pub(super) changing: Host,
    /// The folder of all `pem_file`s.
    pub(super) certificates: PathBuf,
    backend: Server,
}

pub(super) struct Host {
    pub(super) name: String,
    pub(super) certificate: CertAndKey,
    /// The certificate and its key.
    pub(super) pem_file: PathBuf,
    pub(super) routes: Vec<Route>,
}

pub(super) struct Route {
    pub(super) prefix: String,
    pub(super) service: u8,
}

impl EdgeSite {
    /// Writes the certificates, and starts the endpoints.
    pub(super) fn start(harness: &Harness, workers: u32) -> Result<EdgeSite, Failure> {
        let slot = harness.slot()?;
        let certificates = slot.folder.join("certificates");
        fs::create_dir(&certificates).map_err(Failure::file(&certificates))?;
        let hosts = (0..HOSTS).map(|number| Host::new(host(number), routes(number), &certificates));
        let hosts = hosts.collect::<Result<_, _>>()?;
        let changing = Host::new(CHANGING_HOST.to_owned(), Vec::new(), &certificates)?;

        let mut command = Core::Both.command(&harness.load);
        command.args(["edge-backend", &format!("-address={}", slot.address())]);
        let backend = Server::start(harness.log_command(&mut command), slot, None)?;
        Ok(EdgeSite { workers, hosts, changing, certificates, backend })
    }

    pub(super) fn backend_port(&self) -> u16 {
        self.backend.slot.port
    }

    pub(super) fn endpoints(&self, service: u8) -> impl Iterator<Item = SocketAddr> {
        (1..=ENDPOINTS)
            .map(move |endpoint| (Ipv4Addr::new(127, 1, service, endpoint), self.backend_port()).into())
    }

    /// Writes a template of `testing/bench/edge` into a proxy's folder, with `generated` for its hosts and Services.
    pub(super) fn configure(
        &self,
        name: &str,
        slot: &ServerSlot,
        generated: String,
    ) -> Result<PathBuf, Failure> {
        let path = source("edge").join(name);
        let text = fs::read_to_string(&path).map_err(Failure::file(&path))?;
        let values = [
            ("WORKERS", self.workers.to_string()),
            ("PORT", slot.port.to_string()),
            ("FOLDER", slot.folder.display().to_string()),
            ("CERTIFICATES", self.certificates.display().to_string()),
            ("CHANGING_HOST", CHANGING_HOST.to_owned()),
            ("EVENT_SERVICE", EVENT_SERVICE.to_string()),
            ("GENERATED", generated),
        ];
        write(slot.folder.join(name), template::fill(&text, &[], &values))
    }
}

impl Host {
    fn new(name: String, routes: Vec<Route>, folder: &Path) -> Result<Host, Failure> {
        let certificate = certificate::self_signed(&name, Key::P256);
        let pem = format!("{}{}", certificate.certificate, certificate.key);
        let pem_file = write(folder.join(format!("{name}.pem")), pem)?;
        Ok(Host { name, certificate, pem_file, routes })
    }
}

fn routes(host: usize) -> Vec<Route> {
    let page = |page| Route {
        prefix: format!("/page-{page}"),
        service: ((host * PAGES + page) % usize::from(EVENT_SERVICE)) as u8,
    };
    let events = Route { prefix: "/events".to_owned(), service: EVENT_SERVICE };
    (0..PAGES).map(page).chain([events]).collect()
}

/// Replaces a file in a proxy's folder in one step.
pub(super) fn replace(slot: &ServerSlot, name: &str, text: String) -> Result<(), Failure> {
    let next = write(slot.folder.join("next"), text)?;
    fs::rename(&next, slot.folder.join(name)).map_err(Failure::file(&next))
}
