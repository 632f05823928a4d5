//! Runs our own (*native*) proxy in a pod of its own, configured by a remote controller over xDS.
//!
//! The resources from the xDS client are assembled into a configuration and served ([`updates`]). Ports that cannot be bound are NACKed
//! ([`bindings`]). The last complete configuration is saved ([`state_file`]), so that the proxy can start without a controller.
//!
//! Normally the proxy is part of a *fleet*, the proxy pods of one Gateway. It can also be a node's proxy in the service [`mesh`]. It then binds
//! no ports, and gets its sockets from the mesh's agent, a privileged process on the same node.

mod bindings;
mod client_tls;
mod mesh;
mod session_key;
mod state_file;
mod updates;

use std::convert::Infallible;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;

use portcullis_ads::{Client, Node};
use portcullis_mesh_agent::{AgentClient, AgentOptions};
use portcullis_proxy::{Drain, InheritedFds, ProxyHandle, ProxyOptions};

use crate::FatalError;
use crate::native;
use crate::signals::{SignalAction, Signals};
use crate::systemd;
use bindings::Bindings;
use mesh::Interception;
use state_file::StateFile;
use updates::UpdateApplier;

/// A native proxy that gets its configuration from a controller.
#[derive(Debug)]
pub struct RemoteProxy {
    /// Host and port of the controller's xDS server.
    pub controller: (String, u16),
    /// The directory with `ca.crt`, `tls.crt` and `tls.key` for mTLS with the controller.
    pub certificates: PathBuf,
    /// The xDS `node.id`.
    pub node_id: String,
    /// The xDS `node.cluster`: the name of the fleet.
    pub cluster: String,
    /// The directory for the last complete configuration.
    pub state_dir: PathBuf,
    /// How to drain on shutdown.
    pub drain: Drain,
}

/// The settings for [`RemoteProxy::serve`].
#[derive(Debug)]
pub struct ProxyRun {
    options: ProxyOptions,
    agent_socket: Option<PathBuf>,
}

impl ProxyRun {
    /// The settings for a fleet's proxy with these options.
    #[must_use]
    pub fn new(options: ProxyOptions) -> ProxyRun {
        ProxyRun { options, agent_socket: None }
    }

    /// Makes the proxy part of the mesh instead. It serves the node [`RemoteProxy::node_id`], whose agent listens at
    /// `agent_socket`.
    #[must_use]
    pub fn mesh_agent(self, agent_socket: PathBuf) -> ProxyRun {
        ProxyRun { options: ProxyOptions { is_mesh: true, ..self.options }, agent_socket: Some(agent_socket) }
    }
}

impl RemoteProxy {
    /// Serves until SIGTERM or SIGINT, then drains. A fleet's proxy accepts connections until the drain ends, and the mesh's does not.
    ///
    /// # Errors
    /// If the proxy cannot start or the state directory cannot be created.
    pub async fn serve(&self, run: ProxyRun) -> Result<(), FatalError> {
        let ProxyRun { options, agent_socket } = run;
        let mut signals = Signals::listen()?;
        let has_session_key = options.session_key.is_some();
        let (proxy, reports) =
            native::start(options, InheritedFds::default().with_state_dir(&self.state_dir))?;
        // Unless a key for session persistence is configured, one is derived from the xDS certificate. It is kept up to date for as long as this
        // value lives.
        let _session_key =
            if has_session_key { None } else { Some(session_key::follow(&self.certificates, &proxy)) };

        let mut state_file = StateFile::open(&self.state_dir, &self.cluster)?;
        let bindings = Bindings::follow(reports);
        let interception = agent_socket.map(|socket| Interception::start(socket, &self.node_id, &proxy));
        let agent = interception.as_ref().map(Interception::agent);
        let mut updates = UpdateApplier::new(Arc::clone(&proxy), bindings, state_file.writer(), interception);
        if let Some(saved) = state_file.read() {
            updates.restore(&saved);
        }

        let (host, port) = self.controller.clone();
        let client = Client { node: self.node(), host, port, tls: client_tls::follow(&self.certificates) };
        let xds_client = receive_updates(&client, &mut updates, &mut state_file);
        self.run_until_drained(xds_client, &proxy, agent, &mut signals).await;

        // `updates` holds a writer of the state file, which must be gone before the final write.
        drop(updates);
        state_file.end().await;
        Ok(())
    }

    /// Runs the xDS client until a shutdown signal has arrived and the proxy has drained. `agent` is `Some` only for a proxy
    /// of the mesh.
    async fn run_until_drained(
        &self,
        xds_client: impl Future<Output = Infallible>,
        proxy: &Arc<ProxyHandle>,
        agent: Option<AgentClient>,
        signals: &mut Signals,
    ) {
        let mut xds_client = pin!(xds_client);
        tokio::select! {
            never = &mut xds_client => match never {},
            () = wait_for_shutdown(signals, proxy) => systemd::stopping(),
        }

        let is_mesh = agent.is_some();
        if let Some(agent) = agent {
            agent.release().await;
        }

        // A fleet's proxy keeps accepting while it drains, because the load balancer may still send it connections. A mesh proxy need not, because
        // the node's next proxy takes the new connections.
        let shutdown = async {
            if is_mesh {
                native::shutdown(proxy, self.drain, signals).await;
            } else {
                native::shutdown_while_accepting(proxy, self.drain, signals).await;
            }
        };
        // Keep applying endpoint updates while draining.
        tokio::select! {
            never = &mut xds_client => match never {},
            () = shutdown => {}
        }
    }

    /// This proxy's xDS node identity.
    fn node(&self) -> Node {
        Node {
            id: self.node_id.as_str().into(),
            cluster: self.cluster.as_str().into(),
            version: env!("CARGO_PKG_VERSION").into(),
        }
    }
}

/// Applies the controllers' updates, forever.
///
/// If the state file could not be read at the start, reading it is retried meanwhile. If that succeeds before any controller has sent something,
/// the saved configuration is served. The xDS client is interrupted for that and then started again, which is why `run` is called twice.
async fn receive_updates(
    client: &Client,
    updates: &mut UpdateApplier,
    state_file: &mut StateFile,
) -> Infallible {
    let saved = tokio::select! {
        never = client.run(updates) => match never {},
        saved = state_file.retry_read() => saved,
    };
    if updates.is_empty() {
        updates.restore(&saved);
    }
    client.run(updates).await
}

/// Waits for a shutdown signal, reopening the access log on each reload signal.
async fn wait_for_shutdown(signals: &mut Signals, proxy: &ProxyHandle) {
    while signals.next().await == SignalAction::Reload {
        native::reload(proxy);
    }
}

/// Runs the mesh's agent for this node until SIGTERM or SIGINT, and then until its proxy has ended.
///
/// # Errors
/// If the agent lacks a privilege or cannot listen.
pub async fn run_mesh_agent(socket: PathBuf, handover_dir: PathBuf) -> Result<(), FatalError> {
    let mut signals = Signals::listen()?;

    // The agent has nothing to reload, so it ignores that signal.
    let shutdown = async move { while signals.next().await == SignalAction::Reload {} };
    let options = AgentOptions { socket, handover: handover_dir };
    portcullis_mesh_agent::run(options, shutdown).await.map_err(|error| FatalError::new(error.to_string()))
}
