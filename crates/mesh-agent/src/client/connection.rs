//! The task that owns the proxy's connection to the agent, and reconnects when the connection is lost.
//!
//! It sends the *desired state* (which connections of which pods to redirect) and the commands of the `AgentClient`
//! handles. A command asks for a socket in a pod, or is a *release*, which says that the proxy is about to drain. The
//! agent's messages become events, or replies to those commands.

use std::collections::VecDeque;
use std::io;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;

use rustix::io::Errno;
use tokio::sync::{mpsc, oneshot, watch};

use super::events::Events;
use super::{AgentEvent, Command};
use crate::DesiredPods;
use crate::limits::{MAX_UID_BYTES, RECONNECT_INTERVAL};
use crate::protocol::{AsyncChannel, ProtocolError, Request, Response, StateEncoder};

/// The client's state that outlives a connection.
struct Client {
    desired: watch::Receiver<Option<Arc<DesiredPods>>>,
    commands: mpsc::Receiver<Command>,
    events: Events,
    /// Whether the proxy has announced that it is about to drain.
    is_released: bool,
}

/// The client's state that lasts for one connection.
#[derive(Default)]
struct Connection {
    encoder: StateEncoder,
    unsent: VecDeque<Request>,
    /// The callers that wait for a socket, in the order of their requests, which is that of the agent's responses.
    socket_replies: VecDeque<oneshot::Sender<io::Result<OwnedFd>>>,
    release_replies: Vec<oneshot::Sender<()>>,
}

/// Keeps a connection to the agent at `socket`. Ends when the last handle is dropped, or when the connection is lost
/// after a release.
pub(super) async fn maintain(
    socket: PathBuf,
    desired: watch::Receiver<Option<Arc<DesiredPods>>>,
    commands: mpsc::Receiver<Command>,
    events: mpsc::UnboundedSender<AgentEvent>,
) {
    let mut client = Client { desired, commands, events: Events::new(events), is_released: false };
    let mut last_error = String::new();

    // Do not reconnect after a release. A new connection sends the desired state, and an agent that receives one takes
    // charge of the pods. During an upgrade, a restarted old agent would thus take the pods back from the new agent, for
    // a proxy that is draining.
    while !client.is_released && !client.commands.is_closed() {
        let result = match AsyncChannel::connect(&socket) {
            Ok(channel) => client.serve(&channel).await,
            Err(error) => Err(error.into()),
        };

        // Without a connection, what the agent has reported about the pods no longer holds.
        client.events.remove_all();

        // `Ok` means that the last handle has been dropped.
        let Err(error) = result.map_err(|error| error.to_string()) else { return };

        // A failure that repeats at every attempt is logged only once.
        if error != last_error {
            tracing::warn!(socket = %socket.display(), error, "not connected to the mesh agent");
            last_error = error;
        }

        // Pause before the next attempt, and refuse commands meanwhile.
        let _ = tokio::time::timeout(RECONNECT_INTERVAL, client.refuse_commands()).await;
    }
}

impl Client {
    /// Drops the commands that arrive while there is no connection, so that their callers fail at once. A release is
    /// remembered.
    async fn refuse_commands(&mut self) {
        while let Some(command) = self.commands.recv().await {
            if matches!(command, Command::Release { .. }) {
                self.is_released = true;
            }
        }
    }

    /// Runs one connection until it fails. Returns `Ok` when the last handle has been dropped.
    async fn serve(&mut self, channel: &AsyncChannel) -> Result<(), ProtocolError> {
        let mut connection = Connection::default();

        // A new connection starts with the whole desired state.
        self.desired.mark_changed();
        loop {
            // Take new work only once everything is sent. But always read, even while a write is pending: the agent may
            // be blocked on writing a response, and then it reads nothing until that response has been read here.
            let is_all_sent = connection.unsent.is_empty();
            tokio::select! {
                received = channel.receive() => {
                    let (response, descriptors) = received?;
                    connection.dispatch(response, descriptors, &mut self.events)?;
                }
                sent = send_next(channel, &mut connection.unsent), if !is_all_sent => sent?,
                Ok(()) = self.desired.changed(), if is_all_sent => self.queue_desired(&mut connection),
                command = self.commands.recv(), if is_all_sent => match command {
                    Some(command) => self.queue_command(command, &mut connection),
                    None => return Ok(()),
                },
            }
        }
    }

    /// Queues the edits that bring the agent to the latest desired state, and the commit that makes them take effect.
    /// Pods that exceed a limit are left out, and reported as rejected.
    fn queue_desired(&mut self, connection: &mut Connection) {
        let Some(desired) = self.desired.borrow_and_update().clone() else { return };
        let (edits, rejected) = connection.encoder.update(&desired);
        connection.unsent.extend(edits.into_iter().map(Request::Edit));
        connection.unsent.push_back(Request::Commit);
        self.events.set_rejected(rejected);
    }

    fn queue_command(&mut self, command: Command, connection: &mut Connection) {
        match command {
            // The caller has timed out.
            Command::Socket { reply, .. } if reply.is_closed() => {}

            // No pod with such a long UID can be enrolled.
            Command::Socket { pod, reply, .. } if pod.len() > MAX_UID_BYTES => {
                let _ = reply.send(Err(Errno::NOENT.into()));
            }
            Command::Socket { pod, is_ipv6, reply } => {
                connection.unsent.push_back(Request::Socket { pod, is_ipv6 });
                connection.socket_replies.push_back(reply);
            }
            Command::Release { reply } => {
                self.is_released = true;
                connection.unsent.push_back(Request::Release);
                connection.release_replies.push(reply);
            }
        }
    }
}

impl Connection {
    /// Turns a message of the agent into an event, or into the reply to a waiting caller.
    fn dispatch(
        &mut self,
        response: Response,
        mut descriptors: Vec<OwnedFd>,
        events: &mut Events,
    ) -> Result<(), ProtocolError> {
        match response {
            // `listeners` is the number of descriptors that the agent sent with the message.
            Response::Enrolled { listeners, .. } if listeners != descriptors.len() => {
                return Err(ProtocolError::MissingDescriptors);
            }
            Response::Enrolled { pod, .. } => {
                let listeners = descriptors.into_iter().map(Into::into).collect();
                events.report(pod.clone(), AgentEvent::Enrolled { pod, listeners });
            }
            Response::HandedOver { pod } => events.report(pod.clone(), AgentEvent::HandedOver { pod }),
            Response::Failed { pod, reason } => {
                events.report(pod.clone(), AgentEvent::Failed { pod, reason });
            }
            Response::Removed { pod } => events.remove(&pod),
            Response::Socket => {
                // The descriptor is missing if this process has reached its limit of open files, because the kernel then
                // drops a passed descriptor.
                let socket = descriptors.pop().ok_or_else(|| Errno::MFILE.into());
                self.reply_with_socket(socket)?;
            }
            Response::SocketError { errno } => {
                self.reply_with_socket(Err(io::Error::from_raw_os_error(errno)))?;
            }
            Response::Released => {
                for reply in self.release_replies.drain(..) {
                    let _ = reply.send(());
                }
            }
        }
        Ok(())
    }

    /// Replies to the oldest request for a socket. Fails if there is none.
    fn reply_with_socket(&mut self, socket: io::Result<OwnedFd>) -> Result<(), ProtocolError> {
        let reply = self.socket_replies.pop_front().ok_or(ProtocolError::Unexpected)?;
        // The caller may have timed out.
        let _ = reply.send(socket);
        Ok(())
    }
}

/// Sends the first unsent request. The request leaves the queue only once it is sent, so nothing is lost if `select!`
/// cancels this future.
async fn send_next(channel: &AsyncChannel, unsent: &mut VecDeque<Request>) -> io::Result<()> {
    if let Some(request) = unsent.front() {
        channel.send(request).await?;
        unsent.pop_front();
    }
    Ok(())
}
