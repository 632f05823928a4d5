//! Clients that violate the protocol or stop reading.

use std::path::PathBuf;
use std::sync::Arc;

use envoy_types::pb::envoy::service::discovery::v3::DiscoveryRequest;
use envoy_types::pb::envoy::service::discovery::v3::aggregated_discovery_service_client::AggregatedDiscoveryServiceClient;
use portcullis_ads::{Audience, Event, Server, SnapshotUpdate};
use tempfile::TempDir;
use tokio::net::UnixListener;
use tokio::sync::mpsc::UnboundedReceiver;
use tonic::{Code, Status};

use crate::client::{Client, clusters, connect_unix, first_request};

/// More than the buffers of a connection that is not being read.
const LARGE: usize = 8 << 20;

struct Fixture {
    server: Server,
    events: UnboundedReceiver<Event>,
    socket: PathBuf,
    _folder: TempDir,
}

fn serve() -> Fixture {
    let folder = tempfile::tempdir().unwrap();
    let socket = folder.path().join("discovery.sock");
    let (server, events) = Server::new();
    let listener = UnixListener::bind(&socket).unwrap();
    let serving = server.clone();
    tokio::spawn(async move { serving.serve_unix(listener).await });
    Fixture { server, events, socket, _folder: folder }
}

fn error_of<T>(result: Result<T, Status>) -> (Code, String) {
    let status = result.err().expect("expected an error");
    (status.code(), status.message().to_owned())
}

/// The error says which setting to change.
#[tokio::test]
async fn state_of_the_world_is_rejected() {
    let fixture = serve();
    let mut service = AggregatedDiscoveryServiceClient::new(connect_unix(&fixture.socket).await);
    let requested =
        service.stream_aggregated_resources(tokio_stream::iter([DiscoveryRequest::default()])).await;
    let message =
        "only the incremental protocol is served: set api_type: DELTA_GRPC in ads_config".to_owned();
    assert_eq!(error_of(requested), (Code::Unimplemented, message));
}

/// A missing node and an unknown type each get their own error.
#[tokio::test]
async fn invalid_requests_end_a_stream() {
    let fixture = serve();
    let mut without_node_id = Client::open(connect_unix(&fixture.socket).await, "").await.unwrap();
    let message = "the first request has no node ID".to_owned();
    assert_eq!(error_of(without_node_id.next().await), (Code::InvalidArgument, message));

    let mut unknown_type = Client::open(connect_unix(&fixture.socket).await, "strange").await.unwrap();
    let mut request = first_request("strange");
    request.type_url = "type.googleapis.com/strange.Type".to_owned();
    unknown_type.send(request);
    let message = "unknown resource type type.googleapis.com/strange.Type".to_owned();
    assert_eq!(error_of(unknown_type.next().await), (Code::Unimplemented, message));
}

/// When it finally reads, it gets the response that was in flight and then the newest snapshot, not the hundred in
/// between.
#[tokio::test]
async fn a_client_that_does_not_read_blocks_no_other() {
    let fixture = serve();
    fixture.server.update(SnapshotUpdate::new(Audience::Everyone, clusters(&["first"], LARGE)));
    let mut slow = Client::open(connect_unix(&fixture.socket).await, "slow").await.unwrap();
    let mut fast = Client::open(connect_unix(&fixture.socket).await, "quick").await.unwrap();
    let response = fast.next().await.unwrap();
    fast.acknowledge(&response);
    for n in 0..100 {
        fixture.server.update(SnapshotUpdate::new(Audience::Everyone, clusters(&[&format!("name{n}")], 1)));
    }
    let mut names = Vec::new();
    while names.last().is_none_or(|name| name != "name99") {
        let response = fast.next().await.unwrap();
        fast.acknowledge(&response);
        names.extend(response.resources.into_iter().map(|resource| resource.name));
    }
    let first = slow.next().await.unwrap();
    assert_eq!(first.resources[0].name, "first");
    slow.acknowledge(&first);
    assert_eq!(slow.next().await.unwrap().resources[0].name, "name99");
}

/// A closing server also tells its clients.
#[tokio::test]
async fn connects_and_disconnects_are_reported() {
    let mut fixture = serve();
    fixture.server.update(SnapshotUpdate::new(Audience::Everyone, Arc::default()));
    for name in ["one", "two"] {
        let mut client = Client::open(connect_unix(&fixture.socket).await, name).await.unwrap();
        client.next().await.unwrap();
        let Some(Event::Connected { node }) = fixture.events.recv().await else {
            panic!("expected Connected")
        };
        assert_eq!(&*node.id, name);
        if name == "two" {
            fixture.server.close();
            assert_eq!(
                error_of(client.next().await),
                (Code::Unavailable, "the server is closing".to_owned())
            );
        }
        drop(client);
        assert_eq!(fixture.events.recv().await, Some(Event::Disconnected { node }));
    }
}
