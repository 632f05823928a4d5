//! Route tables with a rejected rule, over real ADS streams that open and close.

use std::sync::Arc;
use std::time::Duration;

use envoy_types::pb::envoy::config::core::v3::Node;
use envoy_types::pb::envoy::config::core::v3::node::UserAgentVersionType;
use envoy_types::pb::envoy::service::discovery::v3::aggregated_discovery_service_client::AggregatedDiscoveryServiceClient;
use envoy_types::pb::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use envoy_types::pb::google::rpc::Status;
use portcullis_ads::ResourceType::Routes;
use portcullis_ads::{Audience, DroppedRule, Event, Resource, Server, Snapshot, SnapshotUpdate};
use tempfile::TempDir;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Streaming;
use tonic::transport::Endpoint;

use super::rules::tests::{BAD, RuleKind, id, table};

const WITH_BAD_RULE: [RuleKind; 3] = [RuleKind::Good(0), RuleKind::BadMatch, RuleKind::Good(1)];
const TIMEOUT: Duration = Duration::from_secs(60);

struct TestServer {
    server: Server,
    events: UnboundedReceiver<Event>,
    folder: TempDir,
}

/// A mock Envoy that rejects every table that contains [`BAD`].
struct MockEnvoy {
    requests: UnboundedSender<DeltaDiscoveryRequest>,
    responses: Streaming<DeltaDiscoveryResponse>,
    /// The version of each table that it was sent.
    received: Vec<String>,
    accepted: Option<String>,
}

impl TestServer {
    fn start(table: &Arc<Resource>) -> TestServer {
        let folder = tempfile::tempdir().unwrap();
        let listener = UnixListener::bind(folder.path().join("ads.sock")).unwrap();
        let (server, events) = Server::new();
        let serving = server.clone();
        tokio::spawn(async move { serving.serve_unix(listener).await });
        let started = TestServer { server, events, folder };
        started.publish(table);
        started
    }

    fn publish(&self, table: &Arc<Resource>) {
        let mut snapshot = Snapshot::default();
        snapshot.renew(Routes, [Arc::clone(table)]);
        self.server.update(SnapshotUpdate::new(Audience::Everyone, Arc::new(snapshot)));
    }

    /// Opens a stream that subscribes to `table`, of which it already has the version `accepted`.
    async fn connect(&self, id: &str, version: &str, table: &str, accepted: Option<String>) -> MockEnvoy {
        let socket = self.folder.path().join("ads.sock");
        let connector = tower::service_fn(move |_| {
            let socket = socket.clone();
            async move { UnixStream::connect(socket).await.map(hyper_util::rt::TokioIo::new) }
        });
        let channel =
            Endpoint::from_static("http://ads.test").connect_with_connector(connector).await.unwrap();
        let node = Node {
            id: id.to_owned(),
            cluster: "web".to_owned(),
            user_agent_version_type: Some(UserAgentVersionType::UserAgentVersion(version.to_owned())),
            ..Node::default()
        };
        let first = DeltaDiscoveryRequest {
            node: Some(node),
            type_url: Routes.url().to_owned(),
            resource_names_subscribe: vec![table.to_owned()],
            initial_resource_versions: accepted
                .iter()
                .map(|accepted_version| (table.to_owned(), accepted_version.clone()))
                .collect(),
            ..DeltaDiscoveryRequest::default()
        };
        let (requests, receiver) = unbounded_channel();
        requests.send(first).unwrap();
        let mut service = AggregatedDiscoveryServiceClient::new(channel);
        let opened = service.delta_aggregated_resources(UnboundedReceiverStream::new(receiver)).await;
        MockEnvoy { requests, responses: opened.unwrap().into_inner(), received: Vec::new(), accepted }
    }

    /// Lets the Envoy respond until the server reports dropped rules.
    async fn dropped_rules(&mut self, envoy: &mut MockEnvoy) -> Vec<DroppedRule> {
        loop {
            tokio::select! {
                response = envoy.responses.message() => envoy.respond(response.unwrap().unwrap()),
                event = self.events.recv() => match event.unwrap() {
                    Event::Dropped { rules, .. } => return rules,
                    event => assert!(!matches!(event, Event::Refused { .. }), "{event:?}"),
                },
                () = tokio::time::sleep(TIMEOUT) => panic!("no dropped rules were reported"),
            }
        }
    }
}

impl MockEnvoy {
    fn respond(&mut self, response: DeltaDiscoveryResponse) {
        let mut error_detail = None;
        for table in response.resources {
            self.received.push(table.version.clone());
            if table.resource.unwrap().value.windows(BAD.len()).any(|part| part == BAD.as_bytes()) {
                error_detail = Some(Status { message: "it is bad".to_owned(), ..Status::default() });
            } else {
                self.accepted = Some(table.version);
            }
        }
        let (type_url, response_nonce) = (response.type_url, response.nonce);
        let reply = DeltaDiscoveryRequest { type_url, response_nonce, error_detail, ..Default::default() };
        self.requests.send(reply).unwrap();
    }
}

/// The version of the table in which the bad rule has its replacement.
fn expected_version() -> String {
    table(&WITH_BAD_RULE.map(RuleKind::expected_replacement)).version.to_string()
}

/// The next stream gets the report again, but no table.
#[tokio::test]
async fn a_dropped_rule_is_reported_until_it_is_fixed() {
    let bad_table = table(&WITH_BAD_RULE);
    let mut server = TestServer::start(&bad_table);
    let mut envoy = server.connect("a", "1.40.0", &bad_table.name, None).await;
    let dropped = server.dropped_rules(&mut envoy).await;
    assert_eq!(dropped, [DroppedRule { rule: id(1), message: "it is bad".into() }]);
    assert_eq!(envoy.accepted, Some(expected_version()));

    drop(envoy);
    while !matches!(server.events.recv().await.unwrap(), Event::Disconnected { .. }) {}
    let mut envoy = server.connect("a", "1.40.0", &bad_table.name, Some(expected_version())).await;
    assert_eq!(server.dropped_rules(&mut envoy).await, dropped);

    let fixed = table(&[RuleKind::Good(0), RuleKind::Good(2), RuleKind::Good(1)]);
    server.publish(&fixed);
    assert_eq!(server.dropped_rules(&mut envoy).await, []);
    assert_eq!(envoy.received, [fixed.version.to_string()]);
}

/// An Envoy of another version starts with the complete table instead.
#[tokio::test]
async fn a_new_envoy_starts_with_the_table_that_its_fleet_serves() {
    let bad_table = table(&WITH_BAD_RULE);
    let mut server = TestServer::start(&bad_table);
    let mut first = server.connect("a", "1.40.0", &bad_table.name, None).await;
    let dropped = server.dropped_rules(&mut first).await;
    for (version, initial) in [("1.40.0", expected_version()), ("1.41.0", bad_table.version.to_string())] {
        let mut joining = server.connect("b", version, &bad_table.name, None).await;
        assert_eq!(server.dropped_rules(&mut joining).await, dropped);
        assert_eq!((joining.received.first(), joining.accepted), (Some(&initial), Some(expected_version())));
    }
}
