//! The backends, and the proxies with one worker each. `testing/bench/turns` has their configurations.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde_json::Value;
use xtask::process::{self, Failure};
use xtask::tools::{self, HAPROXY, OPENSSL};

use crate::bench::builds::{self, NginxBuild};
use crate::bench::case::{self, Proxy};
use crate::bench::harness::{Core, Harness, ServerSlot, local, source, write};
use crate::bench::server::Server;
use crate::bench::site::{HOST, Protocol, Site};
use crate::bench::template;

/// Far more than the socket buffers hold, so that a download gives its worker no pause.
pub(super) const DOWNLOAD_BYTES: usize = 64 << 20;

#[derive(Clone, Copy, clap::ValueEnum)]
pub(super) enum Contender {
    Portcullis,
    Nginx,
    Haproxy,
}

/// What all proxies serve.
pub(super) struct TurnsSite {
    /// A process of its own, so that a small request does not wait for downloads behind the proxy.
    pub(super) small_backend: Server,
    download_backend: Server,
    /// In PEM.
    certificate: String,
    /// In PEM.
    key: String,
}

/// A proxy whose one worker serves a plaintext port and a TLS port.
pub(super) struct RunningProxy {
    pub(super) server: Server,
    pub(super) tls_address: SocketAddr,
}

impl TurnsSite {
    pub(super) fn start(harness: &Harness) -> Result<TurnsSite, Failure> {
        let small = Site::new(Protocol::Http1);
        let slot = harness.slot()?;
        let (certificate, key) = rsa_4096_certificate(&slot.folder)?;
        let mut command = harness.load("serve", &small, slot.address());
        let small_backend = Server::start(harness.log_command(&mut command), slot, None)?;

        // With the lowest priority, like the clients of the downloads.
        let download_backend = Server::backend(harness, &Site { download: DOWNLOAD_BYTES, ..small })?;
        let pid = download_backend.pid().to_string();
        process::run(&mut process::command("chrt", &["--idle", "--pid", "0", &pid]))?;
        Ok(TurnsSite { small_backend, download_backend, certificate, key })
    }

    /// Writes a file of `testing/bench/turns` and the certificate to a proxy's folder, and returns the file's path.
    fn configure(&self, name: &str, slot: &ServerSlot, tls_port: u16) -> Result<PathBuf, Failure> {
        let values = [
            ("HOST", HOST.to_owned()),
            ("PORT", slot.port.to_string()),
            ("TLS_PORT", tls_port.to_string()),
            ("FOLDER", slot.folder.display().to_string()),
            ("SMALL_PORT", self.small_backend.slot.port.to_string()),
            ("DOWNLOAD_PORT", self.download_backend.slot.port.to_string()),
            ("CERTIFICATE", Value::from(self.certificate.as_str()).to_string()),
            ("KEY", Value::from(self.key.as_str()).to_string()),
        ];
        write(slot.folder.join("tls.pem"), format!("{}{}", self.certificate, self.key))?;
        let text = read(&source("turns").join(name))?;
        write(slot.folder.join(name), template::fill(&text, &[], &values))
    }
}

impl Contender {
    pub(super) fn title(self) -> Result<String, Failure> {
        let (name, proxy) = match self {
            Contender::Portcullis => return Ok("Portcullis".to_owned()),
            Contender::Nginx => (case::NGINX, Proxy::NginxMainline),
            Contender::Haproxy => (case::HAPROXY, Proxy::Haproxy),
        };
        Ok(format!("{name} {}", builds::version(&proxy)?.unwrap_or_default()))
    }

    pub(super) fn start(self, harness: &Harness, site: &TurnsSite) -> Result<RunningProxy, Failure> {
        let slot = harness.slot()?;
        let tls_port = harness.port()?;
        let mut admin = None;
        let mut command;
        match self {
            Contender::Portcullis => {
                let port = *admin.insert(harness.port()?);
                command = Core::Proxy.command(&harness.portcullis);
                command.arg("run").arg(site.configure("site.yaml", &slot, tls_port)?);
                command.args(["--bind=127.0.0.1", "--workers=1", "--drain-timeout=1s"]);
                command.arg(format!("--admin={}", local(port)));
            }
            Contender::Nginx => {
                command = Core::Proxy.command(NginxBuild::mainline()?.program);
                command.args(["-e", "stderr", "-c"]).arg(site.configure("nginx.conf", &slot, tls_port)?);
            }
            Contender::Haproxy => {
                command = Core::Proxy.command(tools::path(&HAPROXY));
                command.arg("-f").arg(site.configure("haproxy.cfg", &slot, tls_port)?);
            }
        }

        let server = Server::start(harness.log_command(command.stdout(Stdio::null())), slot, admin)?;
        Ok(RunningProxy { server, tls_address: local(tls_port) })
    }
}

/// A self-signed certificate and its key. The test kit makes no RSA keys of this size.
fn rsa_4096_certificate(folder: &Path) -> Result<(String, String), Failure> {
    let mut command = Core::Both.command(tools::path(&OPENSSL));
    command.args("req -x509 -newkey rsa:4096 -nodes -days 1 -keyout tls.key -out tls.crt".split(' '));
    command.args(["-subj", &format!("/CN={HOST}"), "-addext", &format!("subjectAltName=DNS:{HOST}")]);
    process::run(command.current_dir(folder).stderr(Stdio::null()))?;
    Ok((read(&folder.join("tls.crt"))?, read(&folder.join("tls.key"))?))
}

fn read(path: &Path) -> Result<String, Failure> {
    fs::read_to_string(path).map_err(Failure::file(path))
}
