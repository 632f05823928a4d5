//! The I/O of one proxy's stream, driven by its [`Session`].

use std::future;
use std::sync::Arc;
use std::time::Instant;

use envoy_types::pb::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use tokio::sync::mpsc;
use tokio::sync::watch;
use tokio::time::sleep_until;
use tonic::{Status, Streaming};

use super::ServerState;
use super::event::{Event, Node};
use super::peer::{NodeAuthorizer, Peer};
use super::published::PublishedSnapshots;
use super::session::{Session, SessionEvent, to_discovery_resource};
use crate::features::ProxySupport;
use crate::recovery::misdirected_table;
use crate::resource::{Resource, ResourceType};

/// The sending side of a stream.
pub(crate) type Responses = mpsc::Sender<Result<DeltaDiscoveryResponse, Status>>;

/// A stream that has been opened.
pub(crate) struct Stream {
    pub(crate) requests: Streaming<DeltaDiscoveryRequest>,
    pub(crate) responses: Responses,
    pub(crate) shared: Arc<ServerState>,
    pub(crate) peer: Peer,
    pub(crate) authorizer: NodeAuthorizer,
}

impl Stream {
    /// Serves until the proxy disconnects or violates the protocol, or the server closes.
    pub(crate) async fn run(mut self) {
        let ended = match self.read_first_request().await {
            Ok(Some((node, kind, first))) => {
                self.emit(Event::Connected { node: Arc::clone(&node) });
                let mut session = Session::new(kind.engine(), self.shared.nack_history.restore(&node));
                if let Some(announced) = &first.node {
                    session.support = ProxySupport::from_announcement(&announced.client_features);
                }
                let ended = self.serve(&mut session, &node, &first).await;
                self.shared.nack_history.save(&node, session.take_rejected());
                self.emit(Event::Disconnected { node });
                ended
            }
            Ok(None) => return,
            Err(status) => Err(status),
        };
        if let Err(status) = ended {
            tracing::debug!(%status, "a proxy's stream ended");
            let _ = self.responses.send(Err(status)).await;
        }
    }

    /// Reads the first request and authorizes its node.
    async fn read_first_request(
        &mut self,
    ) -> Result<Option<(Arc<Node>, ResourceType, DeltaDiscoveryRequest)>, Status> {
        let Some(first) = self.requests.message().await? else { return Ok(None) };
        let node = first.node.as_ref().filter(|node| !node.id.is_empty());
        let node = node.ok_or_else(|| Status::invalid_argument("the first request has no node ID"))?;
        let (node, kind) = (Node::from_proto(node), kind(&first)?);
        if !(self.authorizer)(&self.peer, &node) {
            tracing::warn!(%node, "a proxy's certificate is not valid for its node");
            return Err(Status::permission_denied(format!("this certificate is not valid for node {node}")));
        }
        Ok(Some((Arc::new(node), kind, first)))
    }

    async fn serve(
        &mut self,
        session: &mut Session,
        node: &Arc<Node>,
        first: &DeltaDiscoveryRequest,
    ) -> Result<(), Status> {
        let mut published = self.shared.published.subscribe();
        forward_snapshot(&mut published, node, session)?;
        handle_request(session, first)?;
        // Set while the session has nothing to send, until a request, a snapshot or a timeout may change that.
        let mut idle = false;
        loop {
            for session_event in session.take_pending_events() {
                if let SessionEvent::Dropped(table, dropped) = &session_event {
                    self.shared.nack_history.record_dropped_rules(node, table, dropped);
                }
                self.emit(event(node, session_event));
            }
            let next_wakeup = session.next_wakeup();
            tokio::select! {
                message = self.requests.message() => match message? {
                    Some(message) => handle_request(session, &message)?,
                    None => return Ok(()),
                },
                changed = published.changed() => match changed {
                    Ok(()) => forward_snapshot(&mut published, node, session)?,
                    Err(_) => return Err(closing()),
                },
                permit = self.responses.reserve(), if !idle => {
                    let Ok(permit) = permit else { return Ok(()) };
                    match session.next(Instant::now()) {
                        Some(response) => permit.send(Ok(retire_removed_tables(response))),
                        None => idle = true,
                    }
                    continue;
                }
                () = self.responses.closed() => return Ok(()),
                () = sleep(next_wakeup) => {}
            }
            idle = false;
        }
    }

    fn emit(&self, event: Event) {
        let _ = self.shared.events.send(event); // the owner may have dropped the receiver
    }
}

/// Envoy keeps using a removed route table while its listener's connections drain, so they could reach routes that
/// have since been protected or deleted. Instead of being removed, the table is replaced by one that responds 421.
fn retire_removed_tables(mut response: DeltaDiscoveryResponse) -> DeltaDiscoveryResponse {
    if response.type_url == ResourceType::Routes.url() {
        let retired = |name: String| {
            to_discovery_resource(&Resource::new((*name).into(), &misdirected_table(&name), Vec::new()))
        };
        response.resources.extend(response.removed_resources.drain(..).map(retired));
    }
    response
}

pub(super) fn forward_snapshot(
    published: &mut watch::Receiver<PublishedSnapshots>,
    node: &Node,
    session: &mut Session,
) -> Result<(), Status> {
    let published = published.borrow_and_update();
    if published.closed {
        return Err(closing());
    }
    if let Some(versioned) = published.for_node(node) {
        session.publish(versioned);
    }
    Ok(())
}

pub(super) fn handle_request(session: &mut Session, request: &DeltaDiscoveryRequest) -> Result<(), Status> {
    let kind = kind(request)?;
    if !session.serves(kind) {
        return Err(Status::invalid_argument("a stream cannot mix Envoy and native resource types"));
    }
    session
        .request(kind, request, Instant::now())
        .map_err(|error| Status::resource_exhausted(error.to_string()))
}

fn kind(request: &DeltaDiscoveryRequest) -> Result<ResourceType, Status> {
    ResourceType::of_url(&request.type_url)
        .ok_or_else(|| Status::unimplemented(format!("unknown resource type {}", request.type_url)))
}

fn event(node: &Arc<Node>, session_event: SessionEvent) -> Event {
    let node = Arc::clone(node);
    match session_event {
        SessionEvent::Applied(kind, resources) => Event::Applied { node, kind, resources },
        SessionEvent::Rejected(kind, nack) => {
            Event::Refused { node, kind, resource: nack.resource, reason: nack.reason, message: nack.message }
        }
        SessionEvent::Dropped(table, dropped) => Event::Dropped { node, table, rules: dropped.rules },
        SessionEvent::Settled(generation) => Event::Settled { node, generation },
    }
}

async fn sleep(until: Option<Instant>) {
    match until {
        Some(until) => sleep_until(until.into()).await,
        None => future::pending().await,
    }
}

fn closing() -> Status {
    Status::unavailable("the server is closing")
}
