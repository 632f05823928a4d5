//! The I/O of one proxy's stream. Its [`Session`] decides what to send.
//!
//! A proxy *rejects* a resource with a NACK. That does not end the stream.
//!
//! A controller whose configuration may be outdated *turns a proxy away*: it ends the stream, so that the proxy tries
//! another controller. That can happen when the stream opens (admission), or later (eviction).

use std::future;
use std::sync::Arc;
use std::time::Instant;

use envoy_types::pb::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{sleep_until, timeout, timeout_at};
use tonic::{Status, Streaming};

use super::ServerState;
use super::admission::{Admission, SourceState};
use super::event::{Event, Node};
use super::peer::{NodeAuthorizer, Peer};
use super::published::PublishedSnapshots;
use super::session::{Session, SessionEvent, to_discovery_resource};
use super::tls::Closer;
use crate::features::ProxySupport;
use crate::limits::{CLOSE_DELAY, FIRST_REQUESTS_TIMEOUT, MAX_FIRST_REQUESTS};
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
    /// Closes the stream's connection. `None` on a Unix socket.
    pub(crate) closer: Option<Closer>,
    pub(crate) authorizer: NodeAuthorizer,
}

/// The first request of a stream, after its node was authorized.
struct FirstRequest {
    node: Arc<Node>,
    /// The type that the request subscribes to, which tells whether the proxy is an Envoy or a native one.
    kind: ResourceType,
    request: DeltaDiscoveryRequest,
}

/// Why the server ends a stream.
enum StreamError {
    /// The proxy violated the protocol or is not authorized, or the server is closing.
    Failed(Status),
    /// The proxy should look for another controller.
    TurnedAway,
}

impl From<Status> for StreamError {
    fn from(status: Status) -> Self {
        Self::Failed(status)
    }
}

impl Stream {
    /// Serves until the proxy disconnects, violates the protocol or is turned away, or the server closes.
    ///
    /// `undecided` is dropped once the proxy is admitted or turned away. The caller waits for that before it sends the
    /// response's headers, which the proxy takes to mean that it is connected.
    pub(crate) async fn run(mut self, undecided: oneshot::Sender<()>) {
        match self.admit_and_serve(undecided).await {
            Ok(()) => {}
            Err(StreamError::Failed(status)) => self.send_error(status).await,
            Err(StreamError::TurnedAway) => self.turn_away().await,
        }
    }

    /// Tells the proxy why it is turned away, and closes its connection. Otherwise Envoy would open its next stream on
    /// the same connection, and so never reach another controller.
    async fn turn_away(&self) {
        let status = Status::unavailable("this controller's view of the cluster is not current");
        let _ = timeout(CLOSE_DELAY, self.send_error(status)).await;

        // Gives the reason time to reach the proxy.
        tokio::time::sleep(CLOSE_DELAY).await;
        if let Some(closer) = &self.closer {
            closer.close();
        }
    }

    async fn send_error(&self, status: Status) {
        tracing::debug!(%status, "a proxy's stream ended");
        let _ = self.responses.send(Err(status)).await;
    }

    /// Identifies the proxy, decides whether to admit it, and then serves it. The record of the resources that the proxy
    /// rejected is restored from the proxy's last stream, and saved for its next stream.
    async fn admit_and_serve(&mut self, undecided: oneshot::Sender<()>) -> Result<(), StreamError> {
        let Some(FirstRequest { node, kind, request }) = self.read_first_request().await? else {
            return Ok(());
        };
        let support =
            request.node.as_ref().map(|node| ProxySupport::from_announcement(&node.client_features));
        let mut requests = vec![request];
        let shared = Arc::clone(&self.shared);
        let admission = shared.admission.get();
        let is_last_resort = match admission {
            Some(admission) => self.admit(admission, &node, &mut requests).await?,
            None => false,
        };
        drop(undecided);

        let eviction = async {
            match admission {
                Some(admission) => admission.eviction(is_last_resort).await,
                None => future::pending().await,
            }
        };

        self.emit(Event::Connected { node: Arc::clone(&node) });
        let mut session = Session::new(kind.engine(), shared.nack_history.restore(&node));
        if let Some(support) = support {
            session.support = support;
        }

        let result = tokio::select! {
            result = self.serve(&mut session, &node, requests) => result.map_err(StreamError::Failed),
            () = eviction => {
                tracing::warn!(%node, "disconnecting a proxy, so that it finds a controller that can read the cluster");
                Err(StreamError::TurnedAway)
            }
        };

        shared.nack_history.save(&node, session.take_rejected());
        self.emit(Event::Disconnected { node });
        result
    }

    /// Admits the proxy or turns it away. Returns whether it is admitted only as a last resort, that is, although this
    /// controller's configuration may be outdated. Requests that are read meanwhile are added to `requests`.
    async fn admit(
        &mut self,
        admission: &Admission,
        node: &Node,
        requests: &mut Vec<DeltaDiscoveryRequest>,
    ) -> Result<bool, StreamError> {
        let state = admission.confirm().await;
        if state == SourceState::Current {
            return Ok(false);
        }

        let has_configuration = self.has_configuration(requests).await?;
        if !admission.is_last_resort(state, node, has_configuration) {
            return Err(StreamError::TurnedAway);
        }
        tracing::warn!(%node, "a proxy finds no other controller, and gets a configuration that may be outdated");
        Ok(true)
    }

    /// Whether the proxy already has a configuration. A proxy reports the versions that it has in its first request for
    /// each type. So this reads requests into `requests`, until one reports a version or no more arrive in time.
    async fn has_configuration(&mut self, requests: &mut Vec<DeltaDiscoveryRequest>) -> Result<bool, Status> {
        let deadline = tokio::time::Instant::now() + FIRST_REQUESTS_TIMEOUT;
        while requests.iter().all(|request| request.initial_resource_versions.is_empty()) {
            if requests.len() >= MAX_FIRST_REQUESTS {
                return Ok(false);
            }
            let Ok(message) = timeout_at(deadline, self.requests.message()).await else { return Ok(false) };
            let Some(request) = message? else { return Ok(false) };
            requests.push(request);
        }
        Ok(true)
    }

    /// Reads the first request and authorizes its node. `None` if the proxy closed the stream without a request.
    async fn read_first_request(&mut self) -> Result<Option<FirstRequest>, Status> {
        let Some(request) = self.requests.message().await? else { return Ok(None) };
        let node = match &request.node {
            Some(node) if !node.id.is_empty() => Node::from_proto(node),
            _ => return Err(Status::invalid_argument("the first request has no node ID")),
        };
        let kind = requested_type(&request)?;

        if !(self.authorizer)(&self.peer, &node) {
            tracing::warn!(%node, "a proxy's certificate is not valid for its node");
            return Err(Status::permission_denied(format!("this certificate is not valid for node {node}")));
        }
        Ok(Some(FirstRequest { node: Arc::new(node), kind, request }))
    }

    /// Feeds the session with requests and snapshots, and sends its responses, until the stream ends.
    async fn serve(
        &mut self,
        session: &mut Session,
        node: &Arc<Node>,
        first_requests: Vec<DeltaDiscoveryRequest>,
    ) -> Result<(), Status> {
        let mut published = self.shared.published.subscribe();
        forward_snapshot(&mut published, node, session)?;
        for request in first_requests {
            handle_request(session, &request)?;
        }

        // Set while the session has nothing to send, until a request, a snapshot or a timeout may change that.
        let mut idle = false;
        loop {
            self.emit_session_events(session, node);

            let next_wakeup = session.next_wakeup();
            tokio::select! {
                message = self.requests.message() => match message? {
                    Some(message) => handle_request(session, &message)?,
                    None => return Ok(()),
                },
                changed = published.changed() => match changed {
                    Ok(()) => forward_snapshot(&mut published, node, session)?,
                    Err(_) => return Err(server_closing_status()),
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
                () = sleep_until_wakeup(next_wakeup) => {}
            }
            idle = false;
        }
    }

    /// Passes the session's events to the server's owner. A `Dropped` event lists the routing rules that are left out of a
    /// route table because Envoy rejected them. It is also remembered, so that similar Envoys can start without those rules.
    fn emit_session_events(&self, session: &mut Session, node: &Arc<Node>) {
        for session_event in session.take_pending_events() {
            if let SessionEvent::Dropped(table, dropped) = &session_event {
                self.shared.nack_history.record_dropped_rules(node, table, dropped);
            }
            self.emit(to_event(node, session_event));
        }
    }

    fn emit(&self, event: Event) {
        let _ = self.shared.events.send(event); // the owner may have dropped the receiver
    }
}

/// Turns the removal of each route table into an update to a table that responds 421.
///
/// Envoy keeps using a removed route table while its listener's connections drain. Requests on those connections could
/// still reach routes that have since been deleted, or protected by a policy. The 421 makes clients reconnect instead.
fn retire_removed_tables(mut response: DeltaDiscoveryResponse) -> DeltaDiscoveryResponse {
    if response.type_url == ResourceType::Routes.url() {
        let misdirected_resource = |name: String| {
            to_discovery_resource(&Resource::new((*name).into(), &misdirected_table(&name), Vec::new()))
        };
        response.resources.extend(response.removed_resources.drain(..).map(misdirected_resource));
    }
    response
}

/// Gives the session the newest snapshot for its node, if there is one. Fails if the server is closed.
pub(super) fn forward_snapshot(
    published: &mut watch::Receiver<PublishedSnapshots>,
    node: &Node,
    session: &mut Session,
) -> Result<(), Status> {
    let published = published.borrow_and_update();
    if published.closed {
        return Err(server_closing_status());
    }
    if let Some(versioned) = published.for_node(node) {
        session.publish(versioned);
    }
    Ok(())
}

/// Passes a request to the session. An error is the status with which the stream must end.
pub(super) fn handle_request(session: &mut Session, request: &DeltaDiscoveryRequest) -> Result<(), Status> {
    let kind = requested_type(request)?;
    if !session.serves(kind) {
        return Err(Status::invalid_argument("a stream cannot mix Envoy and native resource types"));
    }
    session
        .request(kind, request, Instant::now())
        .map_err(|error| Status::resource_exhausted(error.to_string()))
}

fn requested_type(request: &DeltaDiscoveryRequest) -> Result<ResourceType, Status> {
    ResourceType::of_url(&request.type_url)
        .ok_or_else(|| Status::unimplemented(format!("unknown resource type {}", request.type_url)))
}

/// Adds the proxy's identity to a session's event, which makes it an event for the server's owner.
fn to_event(node: &Arc<Node>, session_event: SessionEvent) -> Event {
    let node = Arc::clone(node);
    match session_event {
        SessionEvent::Applied(kind, resources) => Event::Applied { node, kind, resources },
        // The public API calls a NACK `Refused`. It has nothing to do with turning a proxy away.
        SessionEvent::Rejected(kind, nack) => {
            Event::Refused { node, kind, resource: nack.resource, reason: nack.reason, message: nack.message }
        }
        SessionEvent::Dropped(table, dropped) => Event::Dropped { node, table, rules: dropped.rules },
        SessionEvent::Settled(generation) => Event::Settled { node, generation },
    }
}

/// Sleeps until the session's next wake-up, or forever if it has none.
async fn sleep_until_wakeup(until: Option<Instant>) {
    match until {
        Some(until) => sleep_until(until.into()).await,
        None => future::pending().await,
    }
}

fn server_closing_status() -> Status {
    Status::unavailable("the server is closing")
}
