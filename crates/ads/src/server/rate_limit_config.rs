//! Serves Envoy's rate limit service its configuration.
//!
//! The service speaks only state-of-the-world ADS and gets a single resource, so this shares no state with the delta
//! server. Source: "xDS Management Server Based Configuration Loading" in the README of envoyproxy/ratelimit.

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
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tonic::{Request, Response, Status, Streaming};

use super::ServeError;
use crate::limits;

type Responses = mpsc::Sender<Result<DiscoveryResponse, Status>>;

/// A handle to the xDS server for Envoy's rate limit service. Clones refer to the same server.
#[derive(Clone, Default)]
pub struct RateLimitConfigServer {
    published: watch::Sender<Published>,
}

#[derive(Default)]
struct Published {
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
                *published = Published { version: published.version + 1, config };
            }
            is_changed
        });
    }

    /// Serves every client that connects, in plaintext.
    ///
    /// # Errors
    /// When connections can no longer be accepted.
    pub async fn serve(self, listener: TcpListener) -> Result<(), ServeError> {
        let (interval, keepalive_timeout) = limits::KEEPALIVE;
        let mut server = tonic::transport::Server::builder()
            .http2_keepalive_interval(Some(interval))
            .http2_keepalive_timeout(Some(keepalive_timeout));
        let router = server.add_service(AggregatedDiscoveryServiceServer::new(self));
        Ok(router.serve_with_incoming(TcpListenerStream::new(listener)).await?)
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
        let published = self.published.subscribe();
        tokio::spawn(async move {
            tokio::select! {
                () = read_requests(request.into_inner(), &responses) => {}
                () = send_changes(published, &responses) => {}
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

/// Logs NACKs, until the stream ends or asks for another type.
async fn read_requests(mut requests: Streaming<DiscoveryRequest>, responses: &Responses) {
    while let Ok(Some(request)) = requests.message().await {
        if request.type_url != RateLimitConfig::type_url() {
            let _ = responses.send(Err(Status::invalid_argument("only RateLimitConfig is served"))).await;
            return;
        }
        if let Some(error) = request.error_detail {
            let reason: String = error.message.chars().take(limits::MAX_LOGGED_NACK_CHARS).collect();
            tracing::warn!(?reason, "the rate limit service rejected its configuration");
        }
    }
}

/// Sends the current configuration and each later one, until the stream ends.
async fn send_changes(mut published: watch::Receiver<Published>, responses: &Responses) {
    published.mark_changed();
    while published.changed().await.is_ok() {
        let Some(response) = published.borrow_and_update().response() else { continue };
        if responses.send(Ok(response)).await.is_err() {
            return;
        }
    }
}

impl Published {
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
