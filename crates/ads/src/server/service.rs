//! The ADS gRPC service.

use std::sync::Arc;

use envoy_types::pb::envoy::service::discovery::v3::aggregated_discovery_service_server::AggregatedDiscoveryService;
use envoy_types::pb::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, DiscoveryRequest, DiscoveryResponse,
};
use tokio::sync::{mpsc, oneshot};
use tokio_stream::Empty;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::ServerState;
use super::peer::{NodeAuthorizer, Peer};
use super::stream::Stream;
use super::tls::ConnectionInfo;

/// The service on one listening socket.
pub(crate) struct Service {
    pub(crate) shared: Arc<ServerState>,
    pub(crate) authorizer: NodeAuthorizer,
}

#[tonic::async_trait]
impl AggregatedDiscoveryService for Service {
    type StreamAggregatedResourcesStream = Empty<Result<DiscoveryResponse, Status>>;
    type DeltaAggregatedResourcesStream = ReceiverStream<Result<DeltaDiscoveryResponse, Status>>;

    async fn stream_aggregated_resources(
        &self,
        _: Request<Streaming<DiscoveryRequest>>,
    ) -> Result<Response<Self::StreamAggregatedResourcesStream>, Status> {
        Err(Status::unimplemented(
            "only the incremental protocol is served: set api_type: DELTA_GRPC in ads_config",
        ))
    }

    async fn delta_aggregated_resources(
        &self,
        request: Request<Streaming<DeltaDiscoveryRequest>>,
    ) -> Result<Response<Self::DeltaAggregatedResourcesStream>, Status> {
        // Only TLS connections have a `ConnectionInfo`. The others come from the Unix socket.
        let connection = request.extensions().get::<ConnectionInfo>();
        let peer = connection.map_or(Peer::Local, |connection| connection.peer.clone());
        let closer = connection.map(|connection| connection.closer.clone());

        // One response at a time: the next is computed only after this one is sent.
        let (responses, receiver) = mpsc::channel(1);
        let stream = Stream {
            requests: request.into_inner(),
            responses,
            shared: Arc::clone(&self.shared),
            peer,
            closer,
            authorizer: Arc::clone(&self.authorizer),
        };

        // A proxy counts itself as connected once it has the response's headers, which are sent when this function
        // returns. But a server with `admission` set turns proxies away while its configuration may be outdated. So it
        // holds the headers back until the stream's task has decided, which the task signals by dropping `undecided`.
        let (undecided, decided) = oneshot::channel();
        tokio::spawn(stream.run(undecided));
        if self.shared.admission.get().is_some() {
            let _ = decided.await;
        }
        Ok(Response::new(ReceiverStream::new(receiver)))
    }
}
