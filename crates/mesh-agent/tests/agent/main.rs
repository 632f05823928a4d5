//! The agent as a process with only its own capabilities, on a node of real namespaces and cgroups.
#![cfg(target_os = "linux")]
#![forbid(unsafe_code)]
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod enrolment;
mod failures;
mod handover;
mod node;
mod proxy;
mod redirect;

use std::path::PathBuf;

use portcullis_mesh_agent::AgentOptions;

/// Not a test: `Node::agent` runs it as the agent. A line on its standard input is the shutdown signal.
#[test]
fn agent_process() {
    let [Some(socket), Some(handover)] = [node::SOCKET_VARIABLE, node::HANDOVER_VARIABLE]
        .map(|name| std::env::var_os(name).map(PathBuf::from))
    else {
        return;
    };
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(std::io::stderr).init();
    let shutdown = async {
        tokio::task::spawn_blocking(|| std::io::stdin().lines().next()).await.unwrap();
    };
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let result = runtime.block_on(portcullis_mesh_agent::run(AgentOptions { socket, handover }, shutdown));
    runtime.shutdown_background();
    result.unwrap();
}
