//! An in-process ADS stream of a native proxy (Portcullis's own proxy). It needs no socket and no async runtime, which
//! suits tests, and benchmarks that count instructions.

use std::time::Instant;

use envoy_types::pb::envoy::config::core::v3 as core;
use envoy_types::pb::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use tokio::sync::watch;

use super::Server;
use super::event::Node;
use super::published::PublishedSnapshots;
use super::session::{RejectedState, Session};
use super::stream::{forward_snapshot, handle_request};
use crate::client::{Versions, first_requests};
use crate::resource::Engine;

/// The stream of a native proxy that accepts every response. It gets the same responses as a remote one, and causes no
/// events.
pub struct LocalStream {
    node: Node,
    published: watch::Receiver<PublishedSnapshots>,
    session: Session,
    /// What the proxy has sent and the server has not read yet.
    requests: Vec<DeltaDiscoveryRequest>,
}

impl LocalStream {
    /// Opens a stream for a proxy that already has these versions.
    #[must_use]
    pub fn open(server: &Server, node: Node, versions: Versions) -> LocalStream {
        LocalStream {
            node,
            published: server.shared.published.subscribe(),
            session: Session::new(Engine::Native, RejectedState::default()),
            requests: first_requests(core::Node::default(), versions),
        }
    }

    /// Acknowledges the last response and returns the next. `None` if the proxy is up to date, or the server is closed.
    pub fn next_response(&mut self) -> Option<DeltaDiscoveryResponse> {
        forward_snapshot(&mut self.published, &self.node, &mut self.session).ok()?;
        for request in self.requests.drain(..) {
            handle_request(&mut self.session, &request).ok()?;
        }

        let response = self.session.next(Instant::now());
        drop(self.session.take_pending_events());

        // The server reads this ACK in the next call.
        if let Some(response) = &response {
            self.requests.push(DeltaDiscoveryRequest {
                type_url: response.type_url.clone(),
                response_nonce: response.nonce.clone(),
                ..DeltaDiscoveryRequest::default()
            });
        }
        response
    }
}
