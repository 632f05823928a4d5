//! The endpoint picker of an InferencePool (Gateway API Inference Extension): a gRPC service that chooses which model
//! server of the pool gets each request.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{BodySendMode, ClusterKey, ExternalProcessor, Origin, ProcessingOptions};

/// An external processor that names the endpoints for each request to a pool.
///
/// The picker is always the last filter of a backend. So it is called only once the request has passed the rule's
/// filters, such as authentication, and has been assigned to this backend by weight. The backend's cluster has
/// [`is_picked`](crate::TrafficPolicy::is_picked) set.
///
/// Source: `InferencePool.spec.endpointPickerRef`, and the Inference Extension's Endpoint Picker Protocol.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct EndpointPicker {
    /// The picker's Service.
    pub origin: Origin,
    /// The picker's cluster, which speaks HTTP/2.
    pub cluster: ClusterKey,
    /// The `:authority` of calls to the picker.
    pub authority: Arc<str>,
    /// Whether a request goes to any endpoint of the pool when the picker fails.
    pub fail_open: bool,
}

impl EndpointPicker {
    /// The namespace of dynamic metadata that the picker reads and writes.
    pub const METADATA_NAMESPACE: &str = "envoy.lb";
    /// The request header, and the metadata key, in which the picker lists endpoints as `IP:port[,IP:port]`.
    pub const DESTINATION: &str = "x-gateway-destination-endpoint";
    /// The metadata key that tells the picker which endpoint has responded.
    pub const SERVED: &str = "x-gateway-destination-endpoint-served";
    /// The most entries of the picker's list that are used.
    pub const MAX_DESTINATIONS: usize = 8;
    /// The status of a request whose picker fails, or lists no usable endpoint.
    pub const STATUS_ON_ERROR: u16 = 503;

    /// The picker as an external processor. The protocol requires that it is sent everything, in full duplex.
    #[must_use]
    pub fn processor(&self) -> ExternalProcessor {
        let everything =
            ProcessingOptions { body: Some(BodySendMode::FullDuplexStreamed), attributes: Vec::new() };
        ExternalProcessor {
            origin: self.origin.clone(),
            cluster: self.cluster.clone(),
            authority: Arc::clone(&self.authority),
            request: Some(everything.clone()),
            response: Some(everything),
            allow_mode_override: false,
            message_timeout: Duration::ZERO, // it does not apply in full duplex
            fail_open: self.fail_open,
            status_on_error: EndpointPicker::STATUS_ON_ERROR,
            shadow_mode: false,
            accessible_namespaces: vec![EndpointPicker::METADATA_NAMESPACE.into()],
            writable_namespaces: vec![EndpointPicker::METADATA_NAMESPACE.into()],
        }
    }
}
