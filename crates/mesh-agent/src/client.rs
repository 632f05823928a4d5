//! The proxy's handle to the agent, the privileged process that redirects the pods' connections to the proxy.
//!
//! Through `AgentClient` the proxy says which pods it wants *enrolled*, that is, which pods' connections to redirect.
//! It learns the outcome, and receives the listeners at which the connections arrive, as `AgentEvent`s. During an
//! upgrade, a new agent (the *successor*) takes the pods over for a proxy of its own.

#[cfg(target_os = "linux")]
mod connection;
#[cfg(target_os = "linux")]
mod events;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot, watch};

use crate::limits::{MAX_QUEUED_REQUESTS, REQUEST_TIMEOUT};
use crate::{DesiredPods, PodUid};

/// What happened to a pod, which is named by its UID.
#[derive(Debug)]
pub enum AgentEvent {
    /// The pod's connections are redirected to these listeners, which replace earlier ones.
    Enrolled {
        /// The pod.
        pod: Arc<str>,
        /// The listeners are non-blocking, and shared with other processes: close them, but never shut them down.
        listeners: Vec<TcpListener>,
    },
    /// A successor's proxy accepts the pod's connections now. Close the listeners and drain: open connections continue,
    /// and [`AgentClient::socket`] works until [`Removed`](Self::Removed) follows.
    HandedOver {
        /// The pod.
        pod: Arc<str>,
    },
    /// The pod has ended or is no longer desired, or the connection to the agent was lost. Close the pod's listeners and
    /// pooled sockets. If the pod was reported as `Failed`, forget that failure.
    Removed {
        /// The pod.
        pod: Arc<str>,
    },
    /// The pod is not enrolled. The agent keeps trying, and reports again only if the outcome changes.
    Failed {
        /// The pod.
        pod: Arc<str>,
        /// Why the pod is not enrolled, in words for an operator.
        reason: String,
    },
}

/// A request from a handle to the task that owns the connection, with the channel for its reply.
enum Command {
    Socket { pod: PodUid, is_ipv6: bool, reply: oneshot::Sender<io::Result<OwnedFd>> },
    Release { reply: oneshot::Sender<()> },
}

/// A connection to the agent. It is restored whenever it is lost, unless `release` has been called. It ends when the
/// last clone is dropped.
#[derive(Clone)]
pub struct AgentClient {
    /// The pods that the proxy wants enrolled. `None` until the first call of `set_pods`.
    desired: watch::Sender<Option<Arc<DesiredPods>>>,
    commands: mpsc::Sender<Command>,
    runtime: Handle,
}

impl AgentClient {
    /// Starts to connect to the agent at `socket_path`, which need not exist yet.
    ///
    /// # Panics
    /// Panics if it is called outside a Tokio runtime. The other methods can be used anywhere.
    #[must_use]
    pub fn start(socket_path: PathBuf) -> (Self, mpsc::UnboundedReceiver<AgentEvent>) {
        let (desired, desired_receiver) = watch::channel(None);
        let (commands, command_receiver) = mpsc::channel(MAX_QUEUED_REQUESTS);
        let (events, event_receiver) = mpsc::unbounded_channel();
        #[cfg(target_os = "linux")]
        tokio::spawn(connection::maintain(socket_path, desired_receiver, command_receiver, events));
        #[cfg(not(target_os = "linux"))]
        drop((socket_path, desired_receiver, command_receiver, events));
        (Self { desired, commands, runtime: Handle::current() }, event_receiver)
    }

    /// Replaces the desired state. For each pod's UID, it has the Service addresses (ClusterIP and port) whose
    /// connections must be redirected.
    ///
    /// Until the first call, the agent treats the proxy as absent. It does not take the pods over from an older agent,
    /// passes no listeners, and stops redirecting five seconds after the previous proxy ended.
    pub fn set_pods(&self, pods: BTreeMap<Arc<str>, Arc<BTreeSet<SocketAddr>>>) {
        self.desired.send_replace(Some(Arc::new(pods)));
    }

    /// A new non-blocking, unconnected TCP socket in the pod's network namespace, for a connection to a backend. The
    /// socket's connection is exempt from the redirection.
    ///
    /// # Errors
    /// `NotFound` if the pod is not enrolled, `NotConnected` without an agent, `TimedOut` after five seconds, or the
    /// system's error.
    pub fn socket(
        &self,
        pod: &str,
        is_ipv6: bool,
    ) -> impl Future<Output = io::Result<OwnedFd>> + Send + use<> {
        let (reply, response) = oneshot::channel();
        let response = self.request(Command::Socket { pod: pod.into(), is_ipv6, reply }, response);
        async { response.await? }
    }

    /// Announces that the proxy is about to drain. Unless a successor has taken over, new connections are no longer
    /// redirected when this returns. It cannot be undone, and a lost connection is not restored afterwards.
    pub fn release(&self) -> impl Future<Output = ()> + Send + use<> {
        let (reply, response) = oneshot::channel();
        let response = self.request(Command::Release { reply }, response);
        // Ignore a failure. An agent that did not get the request stops redirecting anyway once the proxy has gone.
        async { response.await.unwrap_or_default() }
    }

    /// Sends a command to the connection's task, and waits at most `REQUEST_TIMEOUT` for its `response`.
    fn request<T: Send + 'static>(
        &self,
        command: Command,
        response: oneshot::Receiver<T>,
    ) -> impl Future<Output = io::Result<T>> + Send + use<T> {
        let commands = self.commands.clone();
        let send_and_receive = async move {
            commands.send(command).await.ok()?;
            response.await.ok()
        };

        // The timeout runs on the client's runtime, because the caller's may have no timers.
        let task =
            self.runtime.spawn(async { tokio::time::timeout(REQUEST_TIMEOUT, send_and_receive).await });
        async {
            match task.await {
                Ok(Ok(Some(value))) => Ok(value),
                Ok(Err(_)) => Err(io::Error::new(io::ErrorKind::TimedOut, "the mesh agent did not respond")),
                _ => Err(io::Error::new(io::ErrorKind::NotConnected, "not connected to the mesh agent")),
            }
        }
    }
}
