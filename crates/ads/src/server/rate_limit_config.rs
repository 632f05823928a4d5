//! Serves Envoy's rate limit service its configuration.
//!
//! The rate limit service speaks only state-of-the-world ADS, and gets a single resource. So this is a separate server,
//! which shares no state with the delta ADS server for proxies.
//!
//! Source: "xDS Management Server Based Configuration Loading" in the README of envoyproxy/ratelimit.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use envoy_types::pb::envoy::service::discovery::v3::aggregated_discovery_service_server::{
    AggregatedDiscoveryService, AggregatedDiscoveryServiceServer,
};
use envoy_types::pb::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, DiscoveryRequest, DiscoveryResponse,
};
use envoy_types::pb::google::protobuf::Any;
use envoy_types::pb::ratelimit::config::ratelimit::v3::RateLimitConfig;
use prost::{Message, Name};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_stream::Empty;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::{ServeError, plaintext};
use crate::limits;

/// The sending half of one client's stream.
type Responses = mpsc::Sender<Result<DiscoveryResponse, Status>>;

/// A handle to the xDS server for Envoy's rate limit service. Clones refer to the same server.
#[derive(Clone, Default)]
pub struct RateLimitConfigServer {
    published: watch::Sender<VersionedConfig>,
    /// The latest version for which a NACK was logged, so that clients cannot flood the log.
    logged_version: Arc<AtomicU64>,
}

/// The published configuration, encoded. `version` counts the changes. `config` is `None` until one is published.
#[derive(Default)]
struct VersionedConfig {
    version: u64,
    config: Option<Any>,
}

impl RateLimitConfigServer {
    /// Replaces the configuration. Clients wait until there is one; an unchanged one is not sent again.
    pub fn publish(&self, config: &RateLimitConfig) {
        let config = Some(Any { type_url: RateLimitConfig::type_url(), value: config.encode_to_vec() });
        self.published.send_if_modified(|published| {
            let is_changed = published.config != config;
            if is_changed {
                *published = VersionedConfig { version: published.version + 1, config };
            }
            is_changed
        });
    }

    /// Serves every client that connects, in plaintext, up to a limit on connections.
    ///
    /// # Errors
    /// When connections can no longer be accepted.
    pub async fn serve(self, listener: TcpListener) -> Result<(), ServeError> {
        let (interval, keepalive_timeout) = limits::SERVER_KEEPALIVE;
        let mut server = tonic::transport::Server::builder()
            // A rate limit service needs only one stream on its connection.
            .max_concurrent_streams(1)
            .http2_keepalive_interval(Some(interval))
            .http2_keepalive_timeout(Some(keepalive_timeout));
        let service = AggregatedDiscoveryServiceServer::new(self)
            .max_decoding_message_size(limits::MAX_RATE_LIMIT_REQUEST_BYTES);

        let (connection_sender, connection_receiver) = mpsc::channel(1);
        tokio::select! {
            result = server.add_service(service).serve_with_incoming(ReceiverStream::new(connection_receiver)) => Ok(result?),
            () = plaintext::accept(listener, limits::MAX_RATE_LIMIT_CONNECTIONS, connection_sender) => Ok(()),
        }
    }

    /// Logs NACKs, until the stream ends or asks for another type.
    async fn read_requests(&self, mut requests: Streaming<DiscoveryRequest>, responses: &Responses) {
        while let Ok(Some(request)) = requests.message().await {
            if request.type_url != RateLimitConfig::type_url() {
                let _ = responses.send(Err(Status::invalid_argument("only RateLimitConfig is served"))).await;
                return;
            }

            // Only the first NACK of each published version is logged.
            let version = self.published.borrow().version;
            if let Some(error) = request.error_detail
                && self.logged_version.fetch_max(version, Ordering::Relaxed) < version
            {
                let reason: String = error.message.chars().take(limits::MAX_LOGGED_NACK_CHARS).collect();
                tracing::warn!(?reason, "the rate limit service rejected its configuration");
            }
        }
    }
}

#[tonic::async_trait]
impl AggregatedDiscoveryService for RateLimitConfigServer {
    type StreamAggregatedResourcesStream = ReceiverStream<Result<DiscoveryResponse, Status>>;
    type DeltaAggregatedResourcesStream = Empty<Result<DeltaDiscoveryResponse, Status>>;

    async fn stream_aggregated_resources(
        &self,
        request: Request<Streaming<DiscoveryRequest>>,
    ) -> Result<Response<Self::StreamAggregatedResourcesStream>, Status> {
        let (responses, receiver) = mpsc::channel(1);
        let server = self.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = server.read_requests(request.into_inner(), &responses) => {}
                () = send_changes(server.published.subscribe(), &responses) => {}
            }
        });
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    async fn delta_aggregated_resources(
        &self,
        _: Request<Streaming<DeltaDiscoveryRequest>>,
    ) -> Result<Response<Self::DeltaAggregatedResourcesStream>, Status> {
        Err(Status::unimplemented(
            "this port serves only the rate limit service, with CONFIG_TYPE=GRPC_XDS_SOTW",
        ))
    }
}

/// Sends the current configuration and each later one, until the stream ends.
async fn send_changes(mut published: watch::Receiver<VersionedConfig>, responses: &Responses) {
    // Makes the first wait return at once, so that the current configuration is sent.
    published.mark_changed();
    while published.changed().await.is_ok() {
        // Waits for room in the channel before copying the configuration. So no copy is held while a slow client is
        // awaited, and that client skips the versions that were replaced meanwhile.
        let Ok(slot) = responses.reserve().await else { return };
        if let Some(response) = published.borrow_and_update().response() {
            slot.send(Ok(response));
        }
    }
}

impl VersionedConfig {
    /// The response that carries this configuration. `None` if none has been published yet.
    fn response(&self) -> Option<DiscoveryResponse> {
        Some(DiscoveryResponse {
            resources: vec![self.config.clone()?],
            type_url: RateLimitConfig::type_url(),
            version_info: self.version.to_string(),
            nonce: self.version.to_string(),
            ..DiscoveryResponse::default()
        })
    }
}
