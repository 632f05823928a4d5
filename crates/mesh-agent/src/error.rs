//! The errors that end the agent.

use std::io;
use std::path::PathBuf;

/// Why the agent cannot run.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// The system has no network namespaces.
    #[error("the mesh agent runs only on Linux")]
    Unsupported,
    /// The agent cannot tell the node's network namespace, or cannot change namespaces.
    #[error("cannot use network namespaces, which needs SYS_ADMIN, SYS_PTRACE and no AppArmor profile: {0}")]
    Namespaces(io::Error),
    /// The proxy's socket or the handover directory cannot be created.
    #[error("cannot create {}: {cause}", path.display())]
    Create {
        /// The socket or directory.
        path: PathBuf,
        /// The system's error.
        cause: io::Error,
    },
    /// The main loop could not start or continue.
    #[error("the mesh agent's main loop failed: {0}")]
    MainLoop(io::Error),
}
