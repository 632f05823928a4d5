//! Decides, from the state of the proxy and of other agents, whether connections are redirected.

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

enum Role {
    /// Takes over as soon as its proxy serves.
    Standby,
    Active {
        successors: Option<Acceptor>,
        _predecessor: Option<Channel>,
    },
    HandedOver {
        successor: Channel,
    },
}

#[derive(Clone, Copy, PartialEq)]
enum ProxyState {
    /// None is connected, or it has not sent a desired state.
    Absent {
        since: Instant,
    },
    Serving,
    Draining,
}

pub(super) struct MainLoop {
    // First, so that the tables are gone before a proxy or another agent sees this one end.
    pods: Pods,
    session: Option<Session>,
    role: Role,
    proxy: ProxyState,
    proxies: Acceptor,
    /// Only reports: the proxy's next connection is the retry.
    starting_session: Retry,
    handover_socket: PathBuf,
    /// When to bind that socket again. Without it, an upgrade resets connections.
    listening: Retry,
    signals: Arc<Signals>,
    drain_deadline: Option<Instant>,
}

impl MainLoop {
    pub(super) fn new(options: &AgentOptions, signals: Arc<Signals>) -> Result<Self, AgentError> {
        let create = |path: &Path, cause| AgentError::Create { path: path.to_owned(), cause };
        let node = Node::open().map_err(AgentError::Namespaces)?;
        let AgentOptions { socket, handover } = options;
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(handover)
            .map_err(|cause| create(handover, cause))?;
        Ok(Self {
            pods: Pods::new(node),
            session: None,
            role: Role::Standby,
            proxy: ProxyState::Absent { since: Instant::now() },
            proxies: Acceptor::bind(socket, 0o666).map_err(|cause| create(socket, cause))?,
            starting_session: Retry::new(Operation::AcceptAgentConnection, socket.display()),
            handover_socket: handover.join(HANDOVER_SOCKET),
            listening: Retry::new(Operation::ListenForHandover, handover.join(HANDOVER_SOCKET).display()),
            signals,
            drain_deadline: None,
        })
    }

    pub(super) fn run(mut self) -> Result<(), AgentError> {
        loop {
            let is_release_requested = self.read_inbox();
            if self.is_finished() {
                return Ok(());
            }
            self.accept_proxy();
            self.update_role();
            let next_check = self.pods.remove_ended();
            let deadline = self.reconcile().map_or(next_check, |due| due.min(next_check));
            if is_release_requested && let Some(session) = &self.session {
                session.notifier().send(&Response::Released, &[]);
            }
            self.wait(deadline)?;
        }
    }

    /// Waits for an event or a retry, but not past the deadline.
    fn wait(&self, deadline: Instant) -> Result<(), AgentError> {
        let mut acceptors = vec![&self.proxies];
        let mut descriptors = Vec::new();
        match &self.role {
            Role::Active { successors: Some(acceptor), .. } => acceptors.push(acceptor),
            Role::HandedOver { successor } => descriptors.push(successor.as_fd()),
            _ => {}
        }
        descriptors.extend(acceptors.iter().copied().filter_map(Acceptor::descriptor));
        let retries = acceptors.into_iter().filter_map(Acceptor::paused_until).chain(self.listening.due());
        self.signals.wait(&descriptors, retries.fold(deadline, Instant::min)).map_err(AgentError::MainLoop)
    }

    /// Returns whether the proxy waits for [`Response::Released`].
    fn read_inbox(&mut self) -> bool {
        let Some(inbox) = self.session.as_ref().map(Session::take_inbox) else { return false };
        if let Some(desired) = inbox.desired {
            self.pods.set_desired(desired);
            if self.proxy != ProxyState::Draining {
                self.proxy = ProxyState::Serving;
            }
        }
        if inbox.is_release_requested {
            self.proxy = ProxyState::Draining;
        }
        if inbox.is_closed {
            if self.proxy == ProxyState::Draining {
                // It may have exited without waiting for the response.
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

    fn is_finished(&mut self) -> bool {
        if self.signals.is_draining() {
            self.drain_deadline.get_or_insert_with(|| Instant::now() + MAX_DRAIN);
        }
        let is_drained = |deadline| self.session.is_none() || deadline <= Instant::now();
        self.signals.is_stopped() || self.drain_deadline.is_some_and(is_drained)
    }

    fn is_serving(&self) -> bool {
        self.proxy == ProxyState::Serving && self.drain_deadline.is_none()
    }

    fn accept_proxy(&mut self) {
        let Some(channel) = self.proxies.accept() else { return };
        if self.session.is_some() {
            return tracing::debug!("refused a second proxy");
        }
        let started = Session::start(channel, self.pods.namespaces.clone(), self.signals.clone());
        self.starting_session.record(&started);
        if let Ok(session) = started {
            tracing::info!("the proxy connected");
            self.pods.set_notifier(session.notifier());
            self.session = Some(session);
        }
    }

    fn update_role(&mut self) {
        match &mut self.role {
            Role::Active { successors: Some(acceptor), .. } => {
                if let Some(successor) = acceptor.accept() {
                    self.hand_over(successor);
                }
            }
            // The upgrade may have been rolled back, and then nothing replaces this agent.
            Role::HandedOver { successor } if successor.is_closed() => self.role = Role::Standby,
            _ => {}
        }
        if matches!(self.role, Role::Standby) && self.is_serving() {
            self.take_over();
        }
        if self.drain_deadline.is_some() {
            // The path may be a successor's by now.
            self.listening.cancel();
        } else if self.listening.is_due() {
            self.listen_for_successors();
        }
    }

    fn listen_for_successors(&mut self) {
        if let Role::Active { successors, .. } = &mut self.role {
            let acceptor = Acceptor::bind(&self.handover_socket, 0o600);
            self.listening.record(&acceptor);
            *successors = acceptor.ok();
        }
    }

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
        self.role = Role::Active { successors: None, _predecessor: predecessor };
        self.listen_for_successors();
        self.pods.inherit(pods);
    }

    /// Returns when it must be called again, if ever.
    fn reconcile(&mut self) -> Option<Instant> {
        match (&self.role, self.proxy) {
            (Role::Standby | Role::HandedOver { .. }, _) => {}
            _ if self.is_serving() => return self.pods.redirect(),
            (_, ProxyState::Absent { since }) if since.elapsed() < PROXY_GRACE_PERIOD => {
                return Some(since + PROXY_GRACE_PERIOD);
            }
            (_, ProxyState::Absent { .. }) => {
                self.pods.stop_redirecting();
                self.pods.reset_queued_connections();
            }
            _ => self.pods.stop_redirecting(),
        }
        None
    }
}
