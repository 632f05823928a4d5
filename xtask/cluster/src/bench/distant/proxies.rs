//! The proxies, with one worker each. `testing/bench/distant` has their configurations.

use std::fs;
use std::path::PathBuf;
use std::process::Stdio;

use portcullis_testkit::CertAndKey;
use serde_json::Value;
use xtask::process::Failure;

use super::browser::Protocol;
use crate::bench::builds::{self, NginxBuild};
use crate::bench::case::Proxy;
use crate::bench::harness::{Core, Harness, ServerSlot, local, source, write};
use crate::bench::server::Server;
use crate::bench::site::HOST;
use crate::bench::{certificate, template};

/// Every proxy listens here in turn, because Chromium is told at its start which origin has HTTP/3.
pub(super) const PORT: u16 = 8443;

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
pub(super) enum Contender {
    Portcullis,
    Caddy,
    Nginx,
    Envoy,
}

/// What all proxies serve.
pub(super) struct DistantSite {
    pub(super) backend: Server,
    pub(super) certificate: CertAndKey,
}

impl DistantSite {
    /// Writes a file of `testing/bench/distant` and the certificate to a proxy's folder, and returns the file's path.
    fn configure(&self, name: &str, slot: &ServerSlot) -> Result<PathBuf, Failure> {
        let values = [
            ("HOST", HOST.to_owned()),
            ("PORT", PORT.to_string()),
            ("FOLDER", slot.folder.display().to_string()),
            ("BACKEND", self.backend.slot.port.to_string()),
            ("CERTIFICATE", Value::from(self.certificate.certificate.as_str()).to_string()),
            ("KEY", Value::from(self.certificate.key.as_str()).to_string()),
        ];
        certificate::write_files(&self.certificate, &slot.folder)?;

        let path = source("distant").join(name);
        let text = fs::read_to_string(&path).map_err(Failure::file(&path))?;
        write(slot.folder.join(name), template::fill(&text, &[], &values))
    }
}

impl Contender {
    /// Installs a peer if needed, to learn its version.
    pub(super) fn title(self) -> Result<String, Failure> {
        let (name, proxy) = match self {
            Contender::Portcullis => return Ok("Portcullis".to_owned()),
            Contender::Caddy => ("Caddy", Proxy::Caddy),
            Contender::Nginx => ("nginx", Proxy::NginxMainline),
            Contender::Envoy => ("Envoy", Proxy::Envoy),
        };
        Ok(format!("{name} {}", builds::version(&proxy)?.unwrap_or_default()))
    }

    /// conda-forge builds nginx without its module for HTTP/3, and Debian 12's version predates that module.
    pub(super) fn supports(self, protocol: Protocol) -> bool {
        self != Contender::Nginx || protocol == Protocol::Http2
    }

    pub(super) fn start(
        self,
        harness: &Harness,
        site: &DistantSite,
        portcullis_arguments: &[String],
    ) -> Result<Server, Failure> {
        let mut slot = harness.slot()?;
        slot.port = PORT;

        let mut admin = None;
        let mut command;
        match self {
            Contender::Portcullis => {
                let port = *admin.insert(harness.port()?);
                command = Core::Proxy.command(&harness.portcullis);
                command.arg("run").arg(site.configure("site.yaml", &slot)?);
                command.args(["--bind=0.0.0.0", "--workers=1"]).arg(format!("--admin={}", local(port)));
                command.args(portcullis_arguments);
            }
            Contender::Caddy => {
                command = Core::Proxy.command(builds::caddy()?);
                command.args(["run", "--adapter", "caddyfile", "--config"]);
                command.arg(site.configure("Caddyfile", &slot)?);
                command.env("XDG_DATA_HOME", &slot.folder).env("XDG_CONFIG_HOME", &slot.folder);
            }
            Contender::Nginx => {
                command = Core::Proxy.command(NginxBuild::mainline()?.program);
                command.args(["-e", "stderr", "-c"]).arg(site.configure("nginx.conf", &slot)?);
            }
            Contender::Envoy => {
                command = Core::Proxy.command(portcullis_envoy::program().map_err(Failure::other)?);
                command.args(["--concurrency", "1", "--disable-hot-restart", "-l", "error", "-c"]);
                command.arg(site.configure("envoy.yaml", &slot)?);
            }
        }

        let server = Server::start(command.stdout(Stdio::null()), slot, admin)?;
        server.wait_until_idle()?;
        Ok(server)
    }
}
