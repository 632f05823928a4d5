//! The delta ADS client with which a native proxy receives its resources from a controller.
//!
//! A *native proxy* is Portcullis's own proxy, as opposed to Envoy.
//!
//! [`Client::run`] connects, reports the resource versions that the proxy has, and passes each response to an
//! [`UpdateHandler`]. The resources that the handler rejects become a NACK. When the stream ends, the client retries
//! forever, and the proxy keeps its configuration meanwhile. [`ResourceCache`] stores the accepted resources, so that
//! the proxy can report their versions on the next stream and save them to a file.

mod backoff;
mod cache;
mod connection;
mod stream;

use std::convert::Infallible;
use std::sync::Arc;

use envoy_types::pb::envoy::service::discovery::v3::DeltaDiscoveryResponse;
use portcullis_model::FilterKinds;
use prost::Message;
use rustls::ClientConfig;
use tokio::sync::watch;
use tokio::time::sleep;

pub use cache::{CacheFileError, ResourceCache, Versions};
pub(crate) use stream::first_requests;

use crate::received::{ReceivedResource, RejectedResource};
use crate::resource::ResourceType;
use crate::server::Node;
use backoff::Backoff;
use stream::StreamEnd;

/// The content of one response.
#[derive(Debug)]
pub struct Update {
    /// The type of every resource in the response.
    pub kind: ResourceType,
    /// New and changed resources.
    pub changed: Vec<ReceivedResource>,
    /// The names of removed resources.
    pub removed: Vec<String>,
    /// The size of the response in bytes.
    pub bytes: usize,
}

impl Update {
    /// Reads a response. `None` if its type is unknown.
    #[must_use]
    pub fn from_response(response: DeltaDiscoveryResponse) -> Option<Update> {
        let kind = ResourceType::of_url(&response.type_url)?;
        let bytes = response.encoded_len();
        let changed = response.resources.into_iter().map(|resource| ReceivedResource {
            name: resource.name,
            version: resource.version,
            body: resource.resource.map_or_default(|body| body.value),
        });
        Some(Update { kind, changed: changed.collect(), removed: response.removed_resources, bytes })
    }
}

/// Applies the updates that a [`Client`] receives.
pub trait UpdateHandler {
    /// The versions of the resources that the proxy holds, for `initial_resource_versions`. Called whenever a
    /// stream opens.
    fn held(&mut self) -> Versions;

    /// Applies an update and returns the rejected resources. The next update waits for it.
    fn take(&mut self, update: Update) -> impl Future<Output = Vec<RejectedResource>>;

    /// The filter kinds that the proxy enforces, announced whenever a stream opens. The controller sends the proxy no
    /// filters of other kinds.
    fn supported_filters(&self) -> FilterKinds {
        FilterKinds::ALL
    }

    /// Called with `true` when a controller accepts a stream, and with `false` when the stream ends or cannot be
    /// opened.
    fn set_connected(&mut self, _is_connected: bool) {}
}

/// The controller address and identity of a proxy.
pub struct Client {
    /// How the proxy identifies itself.
    pub node: Node,
    /// The controllers' DNS name or IP address.
    pub host: String,
    /// The port of the controllers' ADS server.
    pub port: u16,
    /// The client certificate and trusted CAs, or `None` until they are loaded. A change applies to new
    /// connections.
    pub tls: watch::Receiver<Option<Arc<ClientConfig>>>,
}

impl Client {
    /// Passes updates from the controllers to `handler`. Never returns.
    pub async fn run(&self, handler: &mut impl UpdateHandler) -> Infallible {
        let mut backoff = Backoff::default();
        let mut last_logged = None;

        loop {
            let mut received_response = false;
            let stream_end = match self.connect().await {
                Ok(channel) => stream::run_stream(channel, self, handler, &mut received_response).await,
                Err(error) => StreamEnd::from(error),
            };
            handler.set_connected(false);

            // The stream worked before it ended. So the backoff starts again from its shortest delay, and the reason for the
            // end is logged even if the same reason was logged before.
            if received_response {
                backoff = Backoff::default();
                last_logged = None;
            }
            self.log_stream_end(&stream_end, received_response, &mut last_logged);
            sleep(backoff.next()).await;
        }
    }

    /// Logs why a stream ended, unless the reason is the same as last time.
    fn log_stream_end(
        &self,
        stream_end: &StreamEnd,
        received_response: bool,
        last_logged: &mut Option<String>,
    ) {
        let reason = stream_end.to_string();
        if last_logged.as_ref() == Some(&reason) {
            return;
        }

        let controller = format!("{}:{}", self.host, self.port);
        match stream_end {
            StreamEnd::Denied(_) => {
                tracing::error!(controller, "{reason}; keeping the current configuration and retrying");
            }
            _ if received_response => tracing::warn!(
                controller,
                "the stream to the controller ended: {reason}; keeping the current configuration"
            ),
            _ => tracing::warn!(controller, "cannot reach a controller: {reason}; retrying"),
        }
        *last_logged = Some(reason);
    }
}
