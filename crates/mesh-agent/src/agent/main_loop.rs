//! The agent's main loop. It decides whether the pods' connections are redirected to the proxy.
//!
//! Connections should be redirected only while a proxy will accept them, and only one agent may be in charge of the
//! node's pods. So the loop tracks two things: the state of its proxy (`ProxyState`), and its own `Role`. The role
//! changes during an upgrade, when the old agent (the *predecessor*) hands its pods over to the new one (the
//! *successor*).
//!
//! The proxy sends its *desired state*, which says which connections of which pods to redirect. Before the proxy
//! drains, it sends a *release*, which asks the agent to stop redirecting.

use std::fs::DirBuilder;
use std::os::fd::AsFd;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use portcullis_io::{Operation, Retry};

use super::acceptor::Acceptor;
use super::handover::{self, Takeover};
use super::pods::Pods;
use super::session::{Notifier, Session};
use super::signals::Signals;
use crate::limits::{MAX_DRAIN, PROXY_GRACE_PERIOD};
use crate::pod::Node;
use crate::protocol::{Channel, Response};
use crate::{AgentError, AgentOptions};

const HANDOVER_SOCKET: &str = "handover.sock";

/// The role of this agent among the agents of its node. During an upgrade there are two agents.
enum Role {
    /// This agent is not in charge of the pods. It takes over as soon as its proxy has sent a desired state.
    Standby,
    /// This agent is in charge of the pods.
    Active {
        /// The socket to which a successor connects. `None` while it cannot be bound.
        successor_acceptor: Option<Acceptor>,
        /// The connection to the previous agent. It is only kept open, because that agent may take charge of the pods
        /// again once the connection closes.
        _predecessor: Option<Channel>,
    },
    /// A successor is in charge of the pods, for as long as its connection is open.
    HandedOver { successor: Channel },
}

#[derive(Clone, Copy, PartialEq)]
enum ProxyState {
    /// No proxy is connected, or the connected one has not sent a desired state.
    Absent { since: Instant },
    /// The proxy has sent a desired state.
    Serving,
    /// The proxy has announced that it is about to drain.
    Draining,
}

pub(super) struct MainLoop {
    // This field comes first, so that it is dropped first. Dropping it deletes the pods' nftables tables, which must be
    // gone before a proxy or another agent sees this agent's sockets close.
    pods: Pods,
    /// The connection to the proxy, if there is one.
    session: Option<Session>,
    role: Role,
    proxy: ProxyState,
    /// The socket to which the proxy connects.
    proxy_acceptor: Acceptor,
    /// Reports failures to start a session. Its timer is not used, because the proxy connects again by itself.
    session_retry: Retry,
    handover_socket: PathBuf,
    /// When to try again to bind `handover_socket`. Without that socket no successor can take the pods over, so an
    /// upgrade would reset their connections.
    bind_retry: Retry,
    signals: Arc<Signals>,
    /// When the agent ends at the latest. `None` until it is told to shut down.
    drain_deadline: Option<Instant>,
}

impl MainLoop {
    /// Creates the handover directory and listens for the proxy. The agent starts on standby.
    pub(super) fn new(options: &AgentOptions, signals: Arc<Signals>) -> Result<Self, AgentError> {
        let create_error = |path: &Path, cause| AgentError::Create { path: path.to_owned(), cause };
        let node = Node::open().map_err(AgentError::Namespaces)?;
        let AgentOptions { socket, handover } = options;
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(handover)
            .map_err(|cause| create_error(handover, cause))?;

        Ok(Self {
            pods: Pods::new(node),
            session: None,
            role: Role::Standby,
            proxy: ProxyState::Absent { since: Instant::now() },
            // Any user may connect, since the proxy is unprivileged. Only the agent's own pod sees the socket's directory.
            proxy_acceptor: Acceptor::bind(socket, 0o666).map_err(|cause| create_error(socket, cause))?,
            session_retry: Retry::new(Operation::AcceptAgentConnection, socket.display()),
            handover_socket: handover.join(HANDOVER_SOCKET),
            bind_retry: Retry::new(Operation::ListenForHandover, handover.join(HANDOVER_SOCKET).display()),
            signals,
            drain_deadline: None,
        })
    }

    /// Runs until the agent is stopped or has drained.
    pub(super) fn run(mut self) -> Result<(), AgentError> {
        loop {
            let is_release_requested = self.read_inbox();
            if self.is_finished() {
                return Ok(());
            }

            self.accept_proxy();
            self.update_role();
            let next_liveness_check = self.pods.remove_ended();
            let next_reconcile = self.reconcile();

            // Respond only after `reconcile`, so that redirection has stopped by the time the proxy gets the response.
            if is_release_requested && let Some(session) = &self.session {
                session.notifier().send(&Response::Released, &[]);
            }

            let deadline = next_reconcile.map_or(next_liveness_check, |due| due.min(next_liveness_check));
            self.wait(deadline)?;
        }
    }

    /// Waits for an event or a retry, but not past the deadline.
    fn wait(&self, deadline: Instant) -> Result<(), AgentError> {
        let mut acceptors = vec![&self.proxy_acceptor];
        let mut descriptors = Vec::new();
        match &self.role {
            Role::Active { successor_acceptor: Some(acceptor), .. } => acceptors.push(acceptor),
            // This connection becomes readable when the successor ends.
            Role::HandedOver { successor } => descriptors.push(successor.as_fd()),
            _ => {}
        }

        let mut wake_at = deadline;
        for acceptor in acceptors {
            descriptors.extend(acceptor.descriptor());
            if let Some(pause_end) = acceptor.paused_until() {
                wake_at = wake_at.min(pause_end);
            }
        }
        if let Some(next_bind) = self.bind_retry.due() {
            wake_at = wake_at.min(next_bind);
        }
        self.signals.wait(&descriptors, wake_at).map_err(AgentError::MainLoop)
    }

    /// Acts on what the proxy has sent since the last call, and on the end of its connection. Returns whether the proxy
    /// waits for [`Response::Released`].
    fn read_inbox(&mut self) -> bool {
        let Some(inbox) = self.session.as_ref().map(Session::take_inbox) else { return false };

        if let Some(desired) = inbox.desired {
            self.pods.set_desired(desired);

            // A release is final, so a later desired state does not end the draining.
            if self.proxy != ProxyState::Draining {
                self.proxy = ProxyState::Serving;
            }
        }

        if inbox.is_release_requested {
            self.proxy = ProxyState::Draining;
        }

        if inbox.is_closed {
            if self.proxy == ProxyState::Draining {
                // The proxy may have exited without waiting for the response to its release. Stop redirecting here,
                // because `reconcile` would take the absent proxy for a restarting one and keep redirecting for a while.
                self.pods.stop_redirecting();
            }
            if !matches!(self.proxy, ProxyState::Absent { .. }) {
                self.proxy = ProxyState::Absent { since: Instant::now() };
            }
            self.session = None;
            self.pods.set_notifier(Notifier::default());
        }
        inbox.is_release_requested
    }

    /// Whether the loop must end: it was stopped, or it is draining and the proxy has gone or the time is up. Starts the
    /// drain deadline when it first sees that the agent is to shut down.
    fn is_finished(&mut self) -> bool {
        if self.signals.is_draining() {
            self.drain_deadline.get_or_insert_with(|| Instant::now() + MAX_DRAIN);
        }
        if self.signals.is_stopped() {
            return true;
        }
        let Some(deadline) = self.drain_deadline else { return false };
        self.session.is_none() || deadline <= Instant::now()
    }

    /// Whether the proxy serves and the agent is not shutting down.
    fn is_serving(&self) -> bool {
        self.proxy == ProxyState::Serving && self.drain_deadline.is_none()
    }

    /// Accepts a proxy's connection, if one is waiting. Only one proxy is served at a time.
    fn accept_proxy(&mut self) {
        let Some(channel) = self.proxy_acceptor.accept() else { return };
        if self.session.is_some() {
            return tracing::debug!("refused a second proxy");
        }

        let started = Session::start(channel, self.pods.namespaces.clone(), self.signals.clone());
        self.session_retry.record(&started);
        if let Ok(session) = started {
            tracing::info!("the proxy connected");
            self.pods.set_notifier(session.notifier());
            self.session = Some(session);
        }
    }

    /// Hands over to a successor that has connected, or takes over if this agent is on standby and its proxy serves.
    fn update_role(&mut self) {
        match &mut self.role {
            Role::Active { successor_acceptor: Some(acceptor), .. } => {
                if let Some(successor) = acceptor.accept() {
                    self.hand_over(successor);
                }
            }
            // The successor has ended. If the upgrade was rolled back, no other agent will replace this one, so this
            // agent must be ready to take charge again.
            Role::HandedOver { successor } if successor.is_closed() => self.role = Role::Standby,
            _ => {}
        }

        if matches!(self.role, Role::Standby) && self.is_serving() {
            self.take_over();
        }

        if self.drain_deadline.is_some() {
            // This agent is shutting down, so give up binding the handover socket. A successor may have bound the same
            // path by now, and binding would replace the successor's socket.
            self.bind_retry.cancel();
        } else if self.bind_retry.is_due() {
            self.listen_for_successors();
        }
    }

    /// Binds the handover socket, if this agent is the active one. A failure schedules a retry.
    fn listen_for_successors(&mut self) {
        if let Role::Active { successor_acceptor, .. } = &mut self.role {
            // Only this agent's own user may connect, because a successor receives the pods' descriptors.
            let acceptor = Acceptor::bind(&self.handover_socket, 0o600);
            self.bind_retry.record(&acceptor);
            *successor_acceptor = acceptor.ok();
        }
    }

    /// Gives the pods to `successor`. If that fails, this agent stays active.
    fn hand_over(&mut self, successor: Channel) {
        match handover::give(&successor, self.pods.enrolled()) {
            Ok(()) => {
                tracing::info!(pods = self.pods.enrolled().len(), "handed over to a new agent");
                self.pods.mark_handed_over();
                self.role = Role::HandedOver { successor };
            }
            Err(error) => tracing::warn!(%error, "cannot hand over to a new agent"),
        }
    }

    /// Makes this agent the active one, with the pods of its predecessor if there is one and the handover succeeds.
    fn take_over(&mut self) {
        let (pods, predecessor) = match handover::take(&self.handover_socket, &self.pods.node) {
            Ok(Some(Takeover { pods, predecessor })) => {
                tracing::info!(pods = pods.len(), "took over from the previous agent");
                (pods, Some(predecessor))
            }
            Ok(None) => (Vec::new(), None),
            Err(error) => {
                tracing::warn!(%error, "cannot take over; pods are enrolled when the previous agent has ended");
                (Vec::new(), None)
            }
        };

        self.role = Role::Active { successor_acceptor: None, _predecessor: predecessor };
        self.listen_for_successors();
        self.pods.inherit(pods);
    }

    /// Starts or stops redirecting, as the agent's role and the proxy's state require. Returns when it must be called
    /// again, if ever.
    fn reconcile(&mut self) -> Option<Instant> {
        if !matches!(self.role, Role::Active { .. }) {
            return None;
        }
        if self.is_serving() {
            return self.pods.redirect();
        }

        match self.proxy {
            // The proxy may be restarting. Until it is back, redirected connections queue at the listeners.
            ProxyState::Absent { since } if since.elapsed() < PROXY_GRACE_PERIOD => {
                return Some(since + PROXY_GRACE_PERIOD);
            }

            // The proxy has not come back in time. Let new connections bypass it, and reset those that wait for it.
            ProxyState::Absent { .. } => {
                self.pods.stop_redirecting();
                self.pods.reset_queued_connections();
            }
            // The proxy is draining, or it still serves but this agent is shutting down.
            ProxyState::Serving | ProxyState::Draining => self.pods.stop_redirecting(),
        }
        None
    }
}
