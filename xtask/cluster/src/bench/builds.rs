//! The programs of the peers and of the gRPC backend, and the peers' versions.

use std::path::PathBuf;
use std::process::Command;

use portcullis_golang::{Output, Program};
use xtask::process::{self, Failure};
use xtask::tools::{self, GO, HAPROXY, NGINX};

use super::case::Proxy;

const NGINX_MAINLINE_VERSION: &str = "1.31.1";
const TRAEFIK_VERSION: &str = "3.7.1";
const CADDY_VERSION: &str = "2.11.2";

pub(super) struct NginxBuild {
    pub(super) program: PathBuf,
    /// The folder of its dynamic modules.
    pub(super) modules: PathBuf,
}

impl NginxBuild {
    pub(super) fn debian() -> NginxBuild {
        NginxBuild { program: tools::path(&NGINX), modules: "/usr/lib/nginx/modules".into() }
    }

    /// conda-forge's build, which is installed if needed.
    pub(super) fn mainline() -> Result<NginxBuild, Failure> {
        let home = conda_package("nginx", NGINX_MAINLINE_VERSION)?;
        Ok(NginxBuild { program: home.join("sbin/nginx"), modules: home.join("lib/nginx/modules") })
    }
}

/// conda-forge's build, which is installed if needed.
pub(super) fn traefik() -> Result<PathBuf, Failure> {
    Ok(conda_package("traefik", TRAEFIK_VERSION)?.join("bin/traefik"))
}

/// conda-forge's build, which is installed if needed.
pub(super) fn caddy() -> Result<PathBuf, Failure> {
    Ok(conda_package("caddy", CADDY_VERSION)?.join("bin/caddy"))
}

fn conda_package(name: &str, version: &str) -> Result<PathBuf, Failure> {
    tools::conda_package(name, version)
        .ok_or_else(|| Failure::Other(format!("{name} {version} cannot be installed: it needs micromamba")))
}

/// The grpc-go server in `testing/grpc`, which is built if needed.
pub(super) fn grpc_server() -> Result<PathBuf, Failure> {
    tools::need(&[GO])?;
    let sources = process::root().join("testing/grpc");
    let output = Output::Package(".");
    let server = Program { sources, name: "grpc-server", toolchain: "auto", linker_flags: "-s -w", output };
    server.build().map_err(Failure::other)
}

/// The program of a third-party proxy. The others have none.
pub(super) fn program(proxy: &Proxy) -> Result<Option<PathBuf>, Failure> {
    Ok(Some(match proxy {
        Proxy::Nginx => NginxBuild::debian().program,
        Proxy::NginxMainline => NginxBuild::mainline()?.program,
        Proxy::Haproxy => tools::path(&HAPROXY),
        Proxy::Envoy => portcullis_envoy::program().map_err(Failure::other)?,
        Proxy::Traefik => traefik()?,
        Proxy::Caddy => caddy()?,
        Proxy::Portcullis | Proxy::OtherBuild(_) | Proxy::ManagedEnvoy | Proxy::Floor => return Ok(None),
    }))
}

/// The version that a third-party proxy reports. The others have none.
pub(super) fn version(proxy: &Proxy) -> Result<Option<String>, Failure> {
    let Some(program) = program(proxy)? else { return Ok(None) };
    let option = match proxy {
        Proxy::Envoy => "--version",
        Proxy::Traefik | Proxy::Caddy => "version",
        _ => "-v",
    };
    let output = Command::new(&program).arg(option).output().map_err(Failure::file(&program))?;
    // nginx prints it to standard error.
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    match version_in(&text) {
        Some(version) => Ok(Some(version.to_owned())),
        None => Err(Failure::Other(format!("{} reports no version: {text}", program.display()))),
    }
}

fn version_in(text: &str) -> Option<&str> {
    text.split(|it: char| !it.is_ascii_digit() && it != '.').find(|word| word.split('.').count() == 3)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_the_first_number_with_three_parts() {
        let outputs = [
            "nginx version: nginx/1.31.1\n",
            "HAProxy version 2.6.12-1+deb12u4 2026/10/17\nRunning on: Linux 7.3.0",
            "envoy  version: 5f3c9a1e/1.40.0/Clean/RELEASE/BoringSSL",
            "unknown option",
        ];
        assert_eq!(outputs.map(version_in), [Some("1.31.1"), Some("2.6.12"), Some("1.40.0"), None]);
    }
}
