//! An installed binary serves the README's quick start, from the examples that were installed with it.

use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use xtask::process::{self, Failure};

use super::{expect, expect_same_file};
use crate::dist;
use crate::release::binary::Binary;

/// The README's `--port-offset`.
const README_OFFSET: u16 = 18_000;
const LISTENER_PORTS: [u16; 2] = [80, 443];
/// The admin port, which is moved by the same offset.
const ADMIN_PORT: u16 = 975;

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// `installed` must be a copy of the binary, and `directory` must have `examples`.
pub(super) fn check(binary: &Binary, installed: &Path, directory: &Path) -> Result<(), Failure> {
    expect_same_file(installed, &binary.path)?;
    let offset = free_offset()?;
    let admin = format!("127.0.0.1:{}", offset + ADMIN_PORT);
    let mut run = binary.architecture.command(installed)?;
    run.args([
        "run",
        "examples/quickstart",
        "--echo",
        "--port-offset",
        &offset.to_string(),
        "--admin",
        &admin,
    ]);
    run.current_dir(directory).env_clear().stdout(Stdio::null());
    let _running = KillOnDrop(process::spawn(&mut run)?);

    let mut ready = Command::new("curl");
    ready.args(["--silent", "--fail", "--noproxy", "*", "--max-time", "60"]);
    ready.args(["--retry", "60", "--retry-delay", "1", "--retry-all-errors"]);
    process::output(ready.arg(format!("http://{admin}/readyz")))?;

    let mut documented = dist::quick_start_requests()?;
    for port in LISTENER_PORTS {
        documented = documented.replace(&(README_OFFSET + port).to_string(), &(offset + port).to_string());
    }
    expect("the quick start", transcript(&documented, directory)?.trim_end(), &documented)
}

/// Runs the commands of a console block, and returns the block with their real output.
fn transcript(documented: &str, directory: &Path) -> Result<String, Failure> {
    let mut transcript = String::new();
    for command in documented.lines().filter_map(|line| line.strip_prefix("$ ")) {
        let mut shell = Command::new("sh");
        let output =
            process::output(shell.args(["-c", command]).env("no_proxy", "*").current_dir(directory))?;
        transcript += &format!("$ {command}\n{}", output.replace('\r', ""));
    }
    Ok(transcript)
}

/// Stays below the kernel's ephemeral ports.
fn free_offset() -> Result<u16, Failure> {
    let is_free = |offset: &u16| {
        let mut ports = LISTENER_PORTS.into_iter().chain([ADMIN_PORT]);
        ports.all(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, offset + port)).is_ok())
    };
    (README_OFFSET..32_000)
        .step_by(1000)
        .skip(1)
        .find(is_free)
        .ok_or_else(|| Failure::other("no ports are free"))
}
