//! Runs a single probe.

use std::{net::IpAddr, path::PathBuf, process::Stdio};

use k8s_openapi::{
    api::core::v1::{ContainerPort, ExecAction, Probe},
    apimachinery::pkg::util::intstr::IntOrString,
};
use rustix::process::Pid;
use tokio::{net::TcpStream, process::Command};

use super::http;
use crate::{
    Cgroup,
    node::{runc, sandbox},
};

/// A running container, to probe or to run a command in.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) address: IpAddr,
    /// The ports that probes may name.
    pub(crate) ports: Vec<ContainerPort>,
    /// The container's process, whose namespaces commands run in.
    pub(crate) process: Pid,
    /// Its OCI bundle, if it runs under runc.
    pub(crate) bundle: Option<PathBuf>,
    pub(crate) cgroup: Cgroup,
    /// The container's variables, as `NAME=VALUE`.
    pub(crate) environment: Vec<String>,
}

impl Target {
    /// # Errors
    /// A description of the failure.
    pub(crate) async fn run_probe(&self, probe: &Probe) -> Result<(), String> {
        if let Some(get) = &probe.http_get {
            let host = get.host.clone().unwrap_or_else(|| self.address.to_string());
            http::get(&host, self.port(&get.port)?, get).await
        } else if let Some(tcp) = &probe.tcp_socket {
            let host = tcp.host.clone().unwrap_or_else(|| self.address.to_string());
            let port = self.port(&tcp.port)?;
            TcpStream::connect((host, port)).await.map(drop).map_err(|error| error.to_string())
        } else if let Some(exec) = &probe.exec {
            self.run(exec).await
        } else {
            Err("this node makes httpGet, tcpSocket and exec probes".to_owned())
        }
    }

    fn port(&self, port: &IntOrString) -> Result<u16, String> {
        let number = match port {
            IntOrString::Int(number) => Some(*number),
            IntOrString::String(name) => {
                let named = self.ports.iter().find(|port| port.name.as_ref() == Some(name));
                named.map(|port| port.container_port).or_else(|| name.parse().ok())
            }
        };
        number
            .and_then(|number| u16::try_from(number).ok())
            .ok_or_else(|| format!("there is no port {port:?}"))
    }

    /// A command that runs its arguments in the container.
    pub(crate) fn enter(&self) -> Command {
        if let Some(bundle) = &self.bundle {
            return runc::exec(self.process, bundle, &self.cgroup);
        }
        let mut command = sandbox::nsenter(self.process, &self.cgroup);
        command.args(["--pid", "--mount", "--uts", "--root", "--wd"]);
        // Kill the command when the probe times out and its parent is killed.
        command.args(["setpriv", "--pdeathsig", "KILL", "env", "-i"]);
        command.args(&self.environment);
        command
    }

    async fn run(&self, exec: &ExecAction) -> Result<(), String> {
        let mut command = self.enter();
        command.args(exec.command.iter().flatten());
        command.stdin(Stdio::null()).kill_on_drop(true);
        let output = command.output().await.map_err(|error| error.to_string())?;
        if output.status.success() {
            return Ok(());
        }
        let printed = [output.stdout, output.stderr].concat();
        Err(format!("{}: {}", output.status, String::from_utf8_lossy(&printed).trim()))
    }
}
