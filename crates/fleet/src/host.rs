//! A local Envoy process. [`Options`] configure it, [`Envoy::start`] runs it and restarts it when it exits, and
//! [`Envoy::drain`] shuts it down gracefully.

mod admin;
mod error;
mod launch;
mod logs;
mod options;
mod resource_limits;
mod supervisor;
mod version;

use std::path::Path;
use std::time::Duration;

use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

pub use crate::deprecated::host::*;
pub use admin::Admin;
pub use error::HostError;
pub use launch::exec_with_parent_death_signal;
pub use options::{MAX_CONNECTIONS, Options, Paths};
pub use version::{MIN_VERSION, Version, version};

use supervisor::Supervisor;

/// The state of a supervised Envoy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// Envoy is running but has no configuration yet.
    Starting,
    /// Envoy has its configuration and is serving.
    Ready,
    /// Envoy exited unexpectedly and will be restarted.
    Died {
        /// Envoy's exit status and last error messages.
        reason: String,
    },
    /// Envoy is finishing its connections, until [`Envoy::drain`] stops it.
    Draining,
    /// Envoy was shut down.
    Ended,
}

/// The timeouts of a graceful shutdown, during which Envoy *drains*: it lets its open connections finish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShutdownTimeouts {
    /// The minimum drain time, even without connections, so that load balancers notice the shutdown.
    pub at_least: Duration,
    /// The maximum time for open connections to finish.
    pub at_most: Duration,
}

/// A supervised Envoy process. Dropping this kills it immediately.
#[derive(Debug)]
pub struct Envoy {
    version: Version,
    admin: Admin,
    state: watch::Receiver<State>,
    drain_sender: oneshot::Sender<ShutdownTimeouts>,
    supervisor: JoinHandle<()>,
}

impl Envoy {
    /// Starts the binary at `program` and keeps it running. It gets its resources from the xDS server in `options`,
    /// and is not ready until it has them.
    ///
    /// # Errors
    /// If the program cannot be run, is not Envoy, or is older than [`MIN_VERSION`], or if its files cannot be
    /// written.
    pub async fn start(program: &Path, options: Options) -> Result<Envoy, HostError> {
        let version = version(program).await?;
        let (state_sender, state) = watch::channel(State::Starting);
        let (drain_sender, drain_receiver) = oneshot::channel();
        let supervisor = Supervisor::new(program, options, state_sender)?;
        let admin = supervisor.admin();

        tracing::info!(program = %program.display(), %version, "starting Envoy");
        let supervisor = tokio::spawn(supervisor.run(drain_receiver));
        Ok(Envoy { version, admin, state, drain_sender, supervisor })
    }

    /// The version that the Envoy binary reported.
    #[must_use]
    pub fn version(&self) -> Version {
        self.version
    }

    /// A client for this Envoy's admin endpoint.
    #[must_use]
    pub fn admin(&self) -> &Admin {
        &self.admin
    }

    /// Subscribes to this Envoy's state.
    #[must_use]
    pub fn state(&self) -> watch::Receiver<State> {
        self.state.clone()
    }

    /// Waits until Envoy has its first configuration.
    ///
    /// # Errors
    /// If Envoy exits first. It is restarted regardless.
    pub async fn ready(&self) -> Result<(), HostError> {
        let mut receiver = self.state.clone();
        let state = receiver.wait_for(|state| !matches!(state, State::Starting)).await;
        match state.as_deref() {
            Ok(State::Died { reason }) => Err(HostError::Died { reason: reason.clone() }),
            Ok(State::Ended) | Err(_) => Err(HostError::Died { reason: "it was shut down".to_owned() }),
            Ok(_) => Ok(()),
        }
    }

    /// Shuts Envoy down gracefully: fails its health checks, drains its listeners, and stops it once it has no
    /// connections or the timeout expires.
    pub async fn drain(self, timeouts: ShutdownTimeouts) {
        let Envoy { drain_sender, supervisor, .. } = self;
        let _ = drain_sender.send(timeouts);
        let _ = supervisor.await;
    }
}
