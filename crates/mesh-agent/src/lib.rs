//! The mesh's node agent, and the client through which the unprivileged proxy uses it.
//!
//! The proxy tells the agent which pods are in the mesh, and gives it the *frontends* of each: the Service addresses
//! (ClusterIP and port) whose traffic must pass through the proxy. In each pod's network namespace, the agent listens
//! on loopback and redirects new TCP connections for a frontend to those listeners.
//!
//! The agent passes the listeners to the proxy, and creates the proxy's upstream sockets in the same namespace. It
//! reads no traffic and never enters the node's namespace. It fails open: without an agent, or once the proxy has been
//! absent for a grace period, new connections are not redirected.
//!
//! To *enrol* a pod is to set up these listeners and that redirection in it. During an upgrade, the old agent (the
//! *predecessor*) hands its enrolled pods over to the new one (the *successor*).
//!
//! Read in this order: `client` (what the proxy sees), `protocol` (the messages), `agent` (the main loop and the
//! handover), `pod` (what is done inside a pod).
#![forbid(unsafe_code)]
#![cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only Linux has an agent to connect to"))]

#[cfg(target_os = "linux")]
mod agent;
mod client;
mod error;
mod limits;
#[cfg(target_os = "linux")]
mod pod;
#[cfg(target_os = "linux")]
mod protocol;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

pub use client::{AgentClient, AgentEvent};
pub use error::AgentError;

type PodUid = Arc<str>;
/// The addresses, each a ClusterIP and a port, to which a pod's connections are redirected to the proxy.
type Frontends = Arc<BTreeSet<SocketAddr>>;
/// The pods that the proxy wants enrolled, with the frontends of each.
type DesiredPods = BTreeMap<PodUid, Frontends>;

/// Where the agent listens.
#[derive(Clone, Debug)]
pub struct AgentOptions {
    /// The socket for the proxy. Any user may connect, so only the agent's own pod must see its directory.
    pub socket: PathBuf,
    /// A directory of the node that only root can use. During an upgrade the new agent finds the old one there.
    pub handover: PathBuf,
}

/// Runs the agent.
///
/// Once `shutdown` completes, the agent still serves the draining proxy. It stops redirecting new connections, but a
/// successor that has taken over goes on doing so. This function returns when the proxy has disconnected, or after five
/// minutes.
/// Dropping the future stops the agent at once.
///
/// # Errors
/// If the system is not Linux, or the agent lacks a privilege or cannot listen.
pub async fn run(options: AgentOptions, shutdown: impl Future<Output = ()>) -> Result<(), AgentError> {
    #[cfg(target_os = "linux")]
    return agent::run(options, shutdown).await;
    #[cfg(not(target_os = "linux"))]
    {
        drop((options, shutdown));
        Err(AgentError::Unsupported)
    }
}
