//! The client's task: connects, sends the desired state and the requests, and dispatches the responses.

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

/// What outlives a connection.
struct Client {
    desired: watch::Receiver<Option<Arc<DesiredPods>>>,
    commands: mpsc::Receiver<Command>,
    events: Events,
    is_released: bool,
}

#[derive(Default)]
struct Connection {
    encoder: StateEncoder,
    unsent: VecDeque<Request>,
    socket_replies: VecDeque<oneshot::Sender<io::Result<OwnedFd>>>,
    release_replies: Vec<oneshot::Sender<()>>,
}

pub(super) async fn maintain(
    socket: PathBuf,
    desired: watch::Receiver<Option<Arc<DesiredPods>>>,
    commands: mpsc::Receiver<Command>,
    events: mpsc::UnboundedSender<AgentEvent>,
) {
    let mut client = Client { desired, commands, events: Events::new(events), is_released: false };
    let mut last_error = String::new();
    // A draining proxy must not make a restarted agent take over from its successor.
    while !client.is_released && !client.commands.is_closed() {
        let result = match AsyncChannel::connect(&socket) {
            Ok(channel) => client.serve(&channel).await,
            Err(error) => Err(error.into()),
        };
        client.events.remove_all();
        let Err(error) = result.map_err(|error| error.to_string()) else { return };
        if error != last_error {
            tracing::warn!(socket = %socket.display(), error, "not connected to the mesh agent");
            last_error = error;
        }
        let _ = tokio::time::timeout(RECONNECT_INTERVAL, client.refuse_commands()).await;
    }
}

impl Client {
    async fn refuse_commands(&mut self) {
        while let Some(command) = self.commands.recv().await {
            self.is_released |= matches!(command, Command::Release { .. });
        }
    }

    /// Returns `Ok` when the last handle has been dropped.
    async fn serve(&mut self, channel: &AsyncChannel) -> Result<(), ProtocolError> {
        let mut connection = Connection::default();
        self.desired.mark_changed();
        loop {
            // Reading never waits for writing: the agent may be blocked on a response.
            let is_idle = connection.unsent.is_empty();
            tokio::select! {
                received = channel.receive() => {
                    let (response, descriptors) = received?;
                    connection.dispatch(response, descriptors, &mut self.events)?;
                }
                sent = send_next(channel, &mut connection.unsent), if !is_idle => sent?,
                Ok(()) = self.desired.changed(), if is_idle => self.queue_desired(&mut connection),
                command = self.commands.recv(), if is_idle => match command {
                    Some(command) => self.queue_command(command, &mut connection),
                    None => return Ok(()),
                },
            }
        }
    }

    fn queue_desired(&mut self, connection: &mut Connection) {
        let Some(desired) = self.desired.borrow_and_update().clone() else { return };
        let (edits, rejected) = connection.encoder.update(&desired);
        connection.unsent.extend(edits.into_iter().map(Request::Edit).chain([Request::Commit]));
        self.events.set_rejected(rejected);
    }

    fn queue_command(&mut self, command: Command, connection: &mut Connection) {
        match command {
            Command::Socket { reply, .. } if reply.is_closed() => {}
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
    fn dispatch(
        &mut self,
        response: Response,
        mut descriptors: Vec<OwnedFd>,
        events: &mut Events,
    ) -> Result<(), ProtocolError> {
        match response {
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
            Response::Socket => self.reply(descriptors.pop().ok_or_else(|| Errno::MFILE.into()))?,
            Response::SocketError { errno } => self.reply(Err(io::Error::from_raw_os_error(errno)))?,
            Response::Released => {
                for reply in self.release_replies.drain(..) {
                    let _ = reply.send(());
                }
            }
        }
        Ok(())
    }

    fn reply(&mut self, socket: io::Result<OwnedFd>) -> Result<(), ProtocolError> {
        let reply = self.socket_replies.pop_front().ok_or(ProtocolError::Unexpected)?;
        // The caller may have timed out.
        let _ = reply.send(socket);
        Ok(())
    }
}

async fn send_next(channel: &AsyncChannel, unsent: &mut VecDeque<Request>) -> io::Result<()> {
    if let Some(request) = unsent.front() {
        channel.send(request).await?;
        unsent.pop_front();
    }
    Ok(())
}
