//! The step `applications`: real servers with their real clients, and the manual's WAF.

use std::env;

use xtask::process::{self, Failure};
use xtask::tools::{self, APPLICATION_TOOLS, CondaTool, PIP, SKOPEO};

use super::suites::Build;

/// Debian's own, which has its Python packages.
const PYTHON: &str = "/usr/bin/python3";
const SUITES: [&str; 2] = ["testing/applications", "testing/waf"];

const CONDA_TOOLS: [CondaTool; 5] = [
    SKOPEO,
    CondaTool { program: "etcd", package: "etcd", version: "3.4.16" },
    CondaTool { program: "minio", package: "minio-server", version: "2025.01.20.14.49.07" },
    // Direct TLS needs version 17.
    CondaTool { program: "psql", package: "postgresql", version: "18.6" },
    CondaTool { program: "rclone", package: "rclone", version: "1.73.3" },
];

pub(super) fn run() -> Result<(), Failure> {
    tools::need(&APPLICATION_TOOLS)?;
    tools::need(&[PIP])?;
    let mut folders = Vec::new();
    for tool in CONDA_TOOLS {
        folders.push(tool.install()?.with_file_name(""));
    }
    folders.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
    let path = env::join_paths(folders).map_err(Failure::other)?;
    let envoy = portcullis_envoy::program().map_err(Failure::other)?;
    let program = Build::Debug.binary()?;

    for suite in SUITES {
        let mut tests = process::command(PYTHON, &["-B", "-m", "unittest", "discover", "-s", suite]);
        process::run(
            tests.env("PATH", &path).env("PORTCULLIS_PROGRAM", &program).env("PORTCULLIS_ENVOY", &envoy),
        )?;
    }
    Ok(())
}
