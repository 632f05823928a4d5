//! The peers' programs and their versions.

use std::path::PathBuf;
use std::process::Command;

use xtask::process::Failure;
use xtask::tools::{self, HAPROXY, NGINX};

use super::case::Proxy;

const NGINX_MAINLINE_VERSION: &str = "1.31.1";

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
        let home = tools::conda_package("nginx", NGINX_MAINLINE_VERSION).ok_or_else(|| {
            Failure::Other(format!("nginx {NGINX_MAINLINE_VERSION} cannot be installed: it needs micromamba"))
        })?;
        Ok(NginxBuild { program: home.join("sbin/nginx"), modules: home.join("lib/nginx/modules") })
    }
}

/// The version that a third-party proxy reports. The others have none.
pub(super) fn version(proxy: &Proxy) -> Result<Option<String>, Failure> {
    let (program, option) = match proxy {
        Proxy::Nginx => (NginxBuild::debian().program, "-v"),
        Proxy::NginxMainline => (NginxBuild::mainline()?.program, "-v"),
        Proxy::Haproxy => (tools::path(&HAPROXY), "-v"),
        Proxy::Envoy => (portcullis_envoy::program().map_err(Failure::other)?, "--version"),
        Proxy::Portcullis | Proxy::OtherBuild(_) | Proxy::ManagedEnvoy | Proxy::Floor => return Ok(None),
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
