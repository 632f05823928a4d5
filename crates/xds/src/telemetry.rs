//! How Envoy reaches a collector of telemetry, such as spans or access logs.

use std::sync::Arc;

use envoy_types::pb::envoy::config::core::v3::grpc_service::{EnvoyGrpc, TargetSpecifier};
use envoy_types::pb::envoy::config::core::v3::{GrpcService, HeaderValue};
use portcullis_model::{ClusterKey, HeaderName, Listener};

use crate::routes::UpstreamRecorder;

/// Records a collector's cluster as used by a listener. Returns the cluster's name, and the authority for requests to
/// it.
pub(crate) fn collector(
    key: &ClusterKey,
    listener: &Listener,
    upstreams: &UpstreamRecorder<'_>,
) -> (String, String) {
    let cluster = upstreams.use_cluster(key, listener);
    let origin = &key.endpoints.origin;
    (cluster, format!("{}.{}", origin.name, origin.namespace))
}

/// A collector as a gRPC service.
pub(crate) fn grpc(
    key: &ClusterKey,
    headers: &[(HeaderName, Arc<str>)],
    listener: &Listener,
    upstreams: &UpstreamRecorder<'_>,
) -> GrpcService {
    let (cluster_name, authority) = collector(key, listener, upstreams);
    let header = |(name, value): &(HeaderName, Arc<str>)| HeaderValue {
        key: name.as_str().to_owned(),
        value: value.to_string(),
        ..HeaderValue::default()
    };
    GrpcService {
        target_specifier: Some(TargetSpecifier::EnvoyGrpc(EnvoyGrpc {
            cluster_name,
            authority,
            ..EnvoyGrpc::default()
        })),
        initial_metadata: headers.iter().map(header).collect(),
        ..GrpcService::default()
    }
}
