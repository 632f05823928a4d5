//! One ADS stream: the initial subscriptions, then an ACK or NACK for each response.

use std::error::Error;

use envoy_types::pb::envoy::config::core::v3::{self as core, node::UserAgentVersionType};
use envoy_types::pb::envoy::service::discovery::v3::aggregated_discovery_service_client::AggregatedDiscoveryServiceClient;
use envoy_types::pb::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use envoy_types::pb::google::rpc;
use portcullis_model::FilterKinds;
use tokio::sync::mpsc::unbounded_channel;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::connection::ConnectError;
use super::{Client, Update, UpdateHandler, Versions};
use crate::received::{RejectedResource, nack_message};
use crate::resource::ResourceType;
use crate::server::Node;
use crate::{ProxySupport, limits};

/// The name that stands for every resource of a type.
const WILDCARD: &str = "*";

/// Why a stream ended or could not be opened.
#[derive(Debug, thiserror::Error)]
pub(super) enum StreamEnd {
    #[error(transparent)]
    Unreachable(#[from] ConnectError),
    #[error("the controller rejected this proxy: {0}")]
    Denied(String),
    #[error("{0}")]
    Broken(String),
    #[error("closed by the controller")]
    Closed,
}

/// Opens a stream, and passes its responses to `handler` until it ends. Sets `received_response` on the first response.
pub(super) async fn run_stream(
    channel: Channel,
    client: &Client,
    handler: &mut impl UpdateHandler,
    received_response: &mut bool,
) -> StreamEnd {
    let (requests, receiver) = unbounded_channel();
    let node = node_message(&client.node, handler.supported_filters());

    // The versions that the proxy already has, so that the controller sends only what differs.
    let accepted_versions = handler.held();
    for request in first_requests(node, accepted_versions) {
        let _ = requests.send(request); // cannot fail: the receiver is still in scope
    }

    let mut service =
        AggregatedDiscoveryServiceClient::new(channel).max_decoding_message_size(limits::MAX_RESPONSE_BYTES);
    let opened = service.delta_aggregated_resources(UnboundedReceiverStream::new(receiver)).await;
    let mut responses = match opened {
        Ok(opened) => opened.into_inner(),
        Err(status) => return stream_end(&status),
    };
    // The stream counts as connected before any response, because a proxy that is up to date may get none.
    handler.set_connected(true);

    loop {
        let response = match responses.message().await {
            Ok(Some(response)) => response,
            Ok(None) => return StreamEnd::Closed,
            Err(status) => return stream_end(&status),
        };
        if !*received_response {
            *received_response = true;
            let controller = format!("{}:{}", client.host, client.port);
            tracing::info!(controller, "receiving configuration from a controller");
        }

        let ack_or_nack = handle_response(response, handler).await;
        if requests.send(ack_or_nack).is_err() {
            return StreamEnd::Closed;
        }
    }
}

/// The requests that open a stream: a wildcard subscription for each type, with the versions that the proxy has.
pub(crate) fn first_requests(node: core::Node, mut versions: Versions) -> Vec<DeltaDiscoveryRequest> {
    let subscription_request = |kind: ResourceType| DeltaDiscoveryRequest {
        type_url: kind.url().to_owned(),
        resource_names_subscribe: vec![WILDCARD.to_owned()],
        initial_resource_versions: versions.remove(&kind).unwrap_or_default(),
        ..DeltaDiscoveryRequest::default()
    };
    let mut requests: Vec<DeltaDiscoveryRequest> =
        ResourceType::NATIVE.into_iter().map(subscription_request).collect();

    // In xDS, only the first request of a stream has to identify the node.
    if let Some(first) = requests.first_mut() {
        first.node = Some(node);
    }
    requests
}

/// The xDS `Node` with which the proxy identifies itself, and announces the filters and features that it supports.
fn node_message(node: &Node, filters: FilterKinds) -> core::Node {
    core::Node {
        id: node.id.to_string(),
        cluster: node.cluster.to_string(),
        client_features: ProxySupport::with_filters(filters).announcement(),
        user_agent_name: "portcullis".to_owned(),
        user_agent_version_type: Some(UserAgentVersionType::UserAgentVersion(node.version.to_string())),
        ..core::Node::default()
    }
}

/// Applies a response and returns its ACK or NACK.
async fn handle_response(
    response: DeltaDiscoveryResponse,
    handler: &mut impl UpdateHandler,
) -> DeltaDiscoveryRequest {
    let type_url = response.type_url.clone();
    let nonce = response.nonce.clone();

    let error_message = match Update::from_response(response) {
        Some(update) => {
            // `take` applies the update.
            let rejected: Vec<RejectedResource> = handler.take(update).await;
            if rejected.is_empty() { None } else { Some(nack_message(&rejected)) }
        }
        None => Some(format!("not subscribed to resources of type {type_url}")),
    };

    let invalid_argument =
        |message| rpc::Status { code: Code::InvalidArgument.into(), message, ..rpc::Status::default() };
    DeltaDiscoveryRequest {
        type_url,
        response_nonce: nonce,
        error_detail: error_message.map(invalid_argument),
        ..DeltaDiscoveryRequest::default()
    }
}

/// Classifies the gRPC status with which a stream failed.
fn stream_end(status: &Status) -> StreamEnd {
    let message = status.message();
    match status.code() {
        Code::PermissionDenied | Code::Unauthenticated => StreamEnd::Denied(message.to_owned()),
        // Only the root cause says what broke the connection, such as a rejected certificate.
        _ => StreamEnd::Broken(root_cause(status).unwrap_or_else(|| message.to_owned())),
    }
}

/// The text of the innermost source of `error`. `None` if the error has no source.
fn root_cause(error: &dyn Error) -> Option<String> {
    let mut cause = error.source()?;
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    Some(portcullis_io::error_text(cause))
}
