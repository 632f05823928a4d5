//! The agent's process. It is this test binary, which runs the calling test again and becomes the agent at its start.

use std::path::{Path, PathBuf};
use std::process::{self, Command};
use std::{env, io, thread};

use portcullis_mesh_agent::AgentOptions;

const SOCKET_VARIABLE: &str = "MESH_AGENT_TEST_SOCKET";
const HANDOVER_VARIABLE: &str = "MESH_AGENT_TEST_HANDOVER";

/// Appends the agent's command line to a command that executes its arguments.
pub(crate) fn append_to(command: &mut Command, socket: &Path, handover: &Path) {
    command.arg(env::current_exe().unwrap());
    command.args(["--include-ignored", "--nocapture", "--exact", thread::current().name().unwrap()]);
    command.env(SOCKET_VARIABLE, socket).env(HANDOVER_VARIABLE, handover);
}

/// In the agent's process, runs the agent until a line arrives on standard input, and exits. Elsewhere it does nothing.
pub(crate) fn run_if_agent() {
    let Some(socket) = env::var_os(SOCKET_VARIABLE).map(PathBuf::from) else { return };
    let handover = PathBuf::from(env::var_os(HANDOVER_VARIABLE).unwrap());
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(io::stderr).init();

    let shutdown = async {
        tokio::task::spawn_blocking(|| io::stdin().lines().next()).await.unwrap();
    };
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let result = runtime.block_on(portcullis_mesh_agent::run(AgentOptions { socket, handover }, shutdown));
    runtime.shutdown_background();
    result.unwrap();
    process::exit(0);
}
