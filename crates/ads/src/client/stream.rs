//! One ADS stream: the initial subscriptions, then an ACK or NACK for each response.

use std::error::Error;

use envoy_types::pb::envoy::config::core::v3::{self as core, node::UserAgentVersionType};
use envoy_types::pb::envoy::service::discovery::v3::aggregated_discovery_service_client::AggregatedDiscoveryServiceClient;
use envoy_types::pb::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use envoy_types::pb::google::rpc;
use portcullis_model::FilterKinds;
use prost::Message;
use tokio::sync::mpsc::unbounded_channel;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::connection::ConnectError;
use super::{Client, Taker, Update, Versions};
use crate::received::{Received, Refused, refusal};
use crate::resource::ResourceType;
use crate::server::Node;
use crate::{features, limits};

/// The name that stands for every resource of a type.
const WILDCARD: &str = "*";

/// Why a stream ended or could not be opened.
#[derive(Debug, thiserror::Error)]
pub(super) enum Ended {
    #[error(transparent)]
    Unreachable(#[from] ConnectError),
    #[error("the controller refuses this proxy: {0}")]
    Denied(String),
    #[error("{0}")]
    Broken(String),
    #[error("the controller has ended it")]
    Closed,
}

/// Passes responses to `taker` until the stream ends. Sets `begun` on the first response.
pub(super) async fn follow(
    channel: Channel,
    client: &Client,
    taker: &mut impl Taker,
    begun: &mut bool,
) -> Ended {
    let (requests, receiver) = unbounded_channel();
    let node = describe(&client.node, taker.supported_filters());
    for request in first_requests(node, taker.held()) {
        let _ = requests.send(request); // cannot fail: the receiver is still in scope
    }
    let mut service =
        AggregatedDiscoveryServiceClient::new(channel).max_decoding_message_size(limits::RESPONSE);
    let opened = service.delta_aggregated_resources(UnboundedReceiverStream::new(receiver)).await;
    let mut responses = match opened {
        Ok(opened) => opened.into_inner(),
        Err(status) => return ended(&status),
    };
    loop {
        let response = match responses.message().await {
            Ok(Some(response)) => response,
            Ok(None) => return Ended::Closed,
            Err(status) => return ended(&status),
        };
        if !std::mem::replace(begun, true) {
            let controller = format!("{}:{}", client.host, client.port);
            tracing::info!(controller, "the configuration comes from a controller");
        }
        if requests.send(answer(response, taker).await).is_err() {
            return Ended::Closed;
        }
    }
}

/// A wildcard subscription for each type, with the versions that the proxy has.
fn first_requests(node: core::Node, mut held: Versions) -> Vec<DeltaDiscoveryRequest> {
    let request = |kind: ResourceType| DeltaDiscoveryRequest {
        type_url: kind.url().to_owned(),
        resource_names_subscribe: vec![WILDCARD.to_owned()],
        initial_resource_versions: held.remove(&kind).unwrap_or_default(),
        ..DeltaDiscoveryRequest::default()
    };
    let mut requests: Vec<DeltaDiscoveryRequest> = ResourceType::NATIVE.into_iter().map(request).collect();
    if let Some(first) = requests.first_mut() {
        first.node = Some(node);
    }
    requests
}

/// The proxy's identity and features.
fn describe(node: &Node, filters: FilterKinds) -> core::Node {
    core::Node {
        id: node.id.to_string(),
        cluster: node.cluster.to_string(),
        client_features: features::announce(filters),
        user_agent_name: "portcullis".to_owned(),
        user_agent_version_type: Some(UserAgentVersionType::UserAgentVersion(node.version.to_string())),
        ..core::Node::default()
    }
}

/// Applies a response and returns its ACK or NACK.
async fn answer(response: DeltaDiscoveryResponse, taker: &mut impl Taker) -> DeltaDiscoveryRequest {
    let bytes = response.encoded_len();
    let DeltaDiscoveryResponse { type_url, nonce, resources, removed_resources, .. } = response;
    let words = match ResourceType::of_url(&type_url) {
        Some(kind) => {
            let changed = resources.into_iter().map(|resource| Received {
                name: resource.name,
                version: resource.version,
                body: resource.resource.map(|body| body.value).unwrap_or_default(),
            });
            let update = Update { kind, changed: changed.collect(), removed: removed_resources, bytes };
            let refused: Vec<Refused> = taker.take(update).await;
            (!refused.is_empty()).then(|| refusal(&refused))
        }
        None => Some(format!("resources of type {type_url} were not asked for")),
    };
    let error =
        |message| rpc::Status { code: Code::InvalidArgument.into(), message, ..rpc::Status::default() };
    DeltaDiscoveryRequest {
        type_url,
        response_nonce: nonce,
        error_detail: words.map(error),
        ..DeltaDiscoveryRequest::default()
    }
}

fn ended(status: &Status) -> Ended {
    let words = status.message();
    match status.code() {
        Code::PermissionDenied | Code::Unauthenticated => Ended::Denied(words.to_owned()),
        // Only the root cause says what broke the connection, such as a rejected certificate.
        _ => Ended::Broken(innermost(status).unwrap_or_else(|| words.to_owned())),
    }
}

fn innermost(error: &dyn Error) -> Option<String> {
    let mut cause = error.source()?;
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    Some(cause.to_string())
}
