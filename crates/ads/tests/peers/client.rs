//! A raw ADS client that can send any request.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use envoy_types::pb::envoy::config::cluster::v3::Cluster;
use envoy_types::pb::envoy::config::core::v3::Node;
use envoy_types::pb::envoy::service::discovery::v3::aggregated_discovery_service_client::AggregatedDiscoveryServiceClient;
use envoy_types::pb::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use hyper_util::rt::TokioIo;
use portcullis_ads::{Resource, ResourceType, Snapshot};
use tokio::net::UnixStream;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::timeout;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Status, Streaming};

/// Longer than any successful operation takes.
const TIMEOUT: Duration = Duration::from_secs(20);

/// One stream.
pub(crate) struct Client {
    requests: UnboundedSender<DeltaDiscoveryRequest>,
    responses: Streaming<DeltaDiscoveryResponse>,
}

impl Client {
    /// Opens a stream with a first request for all clusters.
    pub(crate) async fn open(channel: Channel, node: &str) -> Result<Client, Status> {
        Client::open_with(channel, first_request(node)).await
    }

    /// Opens a stream with this first request.
    pub(crate) async fn open_with(
        channel: Channel,
        first_request: DeltaDiscoveryRequest,
    ) -> Result<Client, Status> {
        let (requests, receiver) = unbounded_channel();
        requests.send(first_request).unwrap();
        let mut service =
            AggregatedDiscoveryServiceClient::new(channel).max_decoding_message_size(usize::MAX);
        let opened = service.delta_aggregated_resources(UnboundedReceiverStream::new(receiver)).await?;
        Ok(Client { requests, responses: opened.into_inner() })
    }

    pub(crate) fn send(&self, request: DeltaDiscoveryRequest) {
        self.requests.send(request).unwrap();
    }

    pub(crate) async fn next(&mut self) -> Result<DeltaDiscoveryResponse, Status> {
        let message =
            timeout(TIMEOUT, self.responses.message()).await.expect("timed out waiting for a response");
        message.map(|response| response.expect("the stream ended unexpectedly"))
    }

    /// Acknowledges a response.
    pub(crate) fn acknowledge(&self, response: &DeltaDiscoveryResponse) {
        let type_url = response.type_url.clone();
        self.send(DeltaDiscoveryRequest {
            type_url,
            response_nonce: response.nonce.clone(),
            ..Default::default()
        });
    }
}

/// A request for all clusters.
pub(crate) fn first_request(node: &str) -> DeltaDiscoveryRequest {
    DeltaDiscoveryRequest {
        node: Some(Node { id: node.to_owned(), ..Node::default() }),
        type_url: ResourceType::Cluster.url().to_owned(),
        ..DeltaDiscoveryRequest::default()
    }
}

/// A connection to a Unix socket.
pub(crate) async fn connect_unix(socket: &Path) -> Channel {
    let socket: Arc<Path> = socket.into();
    let connect = move |_| {
        let socket = Arc::clone(&socket);
        async move { UnixStream::connect(&socket).await.map(TokioIo::new) }
    };
    endpoint().connect_with_connector(tower::service_fn(connect)).await.unwrap()
}

/// A placeholder URI. The connector chooses the real address.
pub(crate) fn endpoint() -> Endpoint {
    Endpoint::from_static("http://portcullis.test")
}

/// A snapshot of these clusters, each padded by `padding` bytes.
pub(crate) fn clusters(names: &[&str], padding: usize) -> Arc<Snapshot> {
    let resource = |name: &&str| {
        let padding = "x".repeat(padding);
        let cluster = Cluster { name: (*name).to_owned(), alt_stat_name: padding, ..Cluster::default() };
        (Arc::from(*name), Arc::new(Resource::new((*name).into(), &cluster, Vec::new())))
    };
    let mut snapshot = Snapshot::default();
    snapshot.replace(ResourceType::Cluster, Arc::new(names.iter().map(resource).collect()));
    Arc::new(snapshot)
}
