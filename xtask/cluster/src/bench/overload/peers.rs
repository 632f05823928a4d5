//! nginx, HAProxy and Envoy with two workers and the limits of a case. `testing/bench/overload` has their configurations.

use std::path::PathBuf;
use std::process::Command;

use xtask::process::Failure;
use xtask::tools;

use super::cgroup::Cgroup;
use super::limits::Limits;
use super::loads::{Backend, Load, Path};
use super::tenants::{Tenants, configuration};
use crate::bench::builds;
use crate::bench::case::{self, Proxy};
use crate::bench::harness::{Core, ServerSlot, write};

/// The workers of every proxy.
pub(super) const WORKERS: usize = 2;
/// The descriptors that a process needs for other things than connections.
const RESERVED_FILES: usize = 32;

/// A third party's proxy.
#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
pub(super) enum Peer {
    Nginx,
    Haproxy,
    Envoy,
}

/// A peer that is installed.
pub(super) struct InstalledPeer {
    pub(super) peer: Peer,
    /// The name and the version.
    pub(super) title: String,
    program: PathBuf,
}

impl Peer {
    pub(super) fn name(self) -> &'static str {
        match self {
            Peer::Nginx => case::NGINX,
            Peer::Haproxy => case::HAPROXY,
            Peer::Envoy => case::ENVOY,
        }
    }

    /// Downloads the peer, if needed.
    pub(super) fn install(self) -> Result<InstalledPeer, Failure> {
        let proxy = match self {
            Peer::Nginx => Proxy::NginxMainline,
            Peer::Haproxy => {
                tools::need(&[tools::HAPROXY])?;
                Proxy::Haproxy
            }
            Peer::Envoy => Proxy::Envoy,
        };
        let program = builds::program(&proxy)?.ok_or_else(|| Failure::other("the peer has no program"))?;
        let title = format!("{} {}", self.name(), builds::version(&proxy)?.unwrap_or_default());
        Ok(InstalledPeer { peer: self, title, program })
    }

    /// What a load needs and this peer lacks, if anything.
    pub(super) fn missing_feature(self, load: &Load) -> Option<&'static str> {
        match (self, load.backend, load.path) {
            (Peer::Nginx | Peer::Haproxy, _, Path::Compressed) => Some("Brotli and Zstandard"),
            (Peer::Haproxy, _, Path::Authorized) => Some("external authorization"),
            (Peer::Nginx, Backend::Http2, Path::Authorized) => Some("gRPC authorizers"),
            (Peer::Nginx, Backend::Http2, _) => Some("multiplexing to h2c backends"),
            _ => None,
        }
    }
}

impl InstalledPeer {
    /// Writes the peer's configuration, and returns the command that runs it in the cgroup.
    pub(super) fn command(
        &self,
        cgroup: &Cgroup,
        load: &Load,
        slot: &ServerSlot,
        tenants: &Tenants<'_>,
    ) -> Result<Command, Failure> {
        let limits = load.limits;
        let mut values = tenants.ports();
        values.extend([("PORT", slot.port.to_string()), ("FOLDER", slot.folder.display().to_string())]);
        values.extend([("WORKERS", WORKERS.to_string()), ("CLIENTS", clients(limits).to_string())]);
        let mut flags = Vec::new();
        if load.has_large_heads() {
            flags.push("large-heads");
        }
        if let Some(bytes) = limits.memory_bytes {
            flags.push("memory-limit");
            values.push(("MEMORY_BYTES", bytes.to_string()));
        }

        let mut command = cgroup.confine(Core::Both, &self.program, limits);
        let file = match self.peer {
            Peer::Nginx => {
                // Each worker is a process with a limit of its own, and counts its backend connections too.
                values.push(("WORKER_FILES", (limits.open_files / WORKERS).to_string()));
                values.push(("WORKER_CONNECTIONS", (2 * clients(limits) / WORKERS).to_string()));
                command.args(["-e", "stderr", "-c"]);
                "nginx.conf"
            }
            Peer::Haproxy => {
                command.arg("-f");
                "haproxy.cfg"
            }
            Peer::Envoy => {
                command.arg("--concurrency").arg(WORKERS.to_string());
                command.args(["--disable-hot-restart", "-l", "error", "-c"]);
                "envoy.yaml"
            }
        };
        command.arg(write(slot.folder.join(file), configuration(file, &flags, &values)?)?);
        Ok(command)
    }
}

/// A peer's limit of client connections. Unless the case sets one, it leaves a backend connection for each client.
fn clients(limits: Limits) -> usize {
    limits.connections_per_port.unwrap_or(limits.open_files / 2 - RESERVED_FILES)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::overload::loads;

    #[test]
    fn a_case_applies_only_to_the_peers_that_can_serve_it() {
        let applies = |name: &str| {
            let load = loads::select(&[name.to_owned()]).unwrap()[0];
            [Peer::Nginx, Peer::Haproxy, Peer::Envoy].map(|peer| peer.missing_feature(load).is_none())
        };
        assert_eq!(applies("idle visitors"), [true, true, true]);
        assert_eq!(applies("slow readers, HTTP/2"), [false, true, true]);
        assert_eq!(applies("authorizer, HTTP/1.1"), [true, false, true]);
        assert_eq!(applies("authorizer, HTTP/2 uploads"), [false, false, true]);
        assert_eq!(applies("Brotli"), [false, false, true]);
    }
}
