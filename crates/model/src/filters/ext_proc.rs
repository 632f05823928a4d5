//! External processing.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{ClusterKey, Origin};

/// A gRPC service that may change the request and the response, or respond itself
/// (`envoy.service.ext_proc.v3.ExternalProcessor`).
///
/// Source: `EnvoyExtensionPolicy.spec.extProc`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ExternalProcessor {
    /// The object that the processor's first backend reference names.
    pub origin: Origin,
    /// The service.
    pub cluster: ClusterKey,
    /// The `:authority` of calls to the service.
    pub authority: Arc<str>,
    /// Which parts of the request are sent to the service. With `None`, not even the headers are sent.
    pub request: Option<ProcessingOptions>,
    /// Which parts of the response are sent to the service. With `None`, not even the headers are sent.
    pub response: Option<ProcessingOptions>,
    /// Whether the service, when it replies to a message with headers, may choose which later parts of that request and
    /// its response it receives.
    pub allow_mode_override: bool,
    /// The time allowed for the service's response to each message.
    #[serde(with = "crate::serial::time")]
    pub message_timeout: Duration,
    /// Whether a request continues unprocessed when the service fails.
    pub fail_open: bool,
    /// The status of a request when the service fails, unless `fail_open` is set. A timeout gives 504.
    pub status_on_error: u16,
    /// Whether the service only observes: its responses are neither awaited nor applied.
    pub shadow_mode: bool,
    /// The namespaces of dynamic metadata that the service is sent.
    pub accessible_namespaces: Vec<Arc<str>>,
    /// The namespaces of dynamic metadata that the service may write.
    pub writable_namespaces: Vec<Arc<str>>,
}

/// Which parts of a request or response are sent to an external processor, in addition to the headers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ProcessingOptions {
    /// How the body is sent. `None` if the body is not sent.
    pub body: Option<BodySendMode>,
    /// The names of Envoy's attributes, such as `source.address`, that are sent with the first message.
    pub attributes: Vec<Arc<str>>,
}

/// How a body is sent to an external processor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum BodySendMode {
    /// In chunks, each of which the processor responds to.
    Streamed,
    /// In one message. A body that exceeds the buffer limit is an error.
    Buffered,
    /// In one message. The part that exceeds the buffer limit passes unprocessed.
    BufferedPartial,
    /// In chunks, followed by the trailers. The processor sends the new body back in chunks of its own choice.
    FullDuplexStreamed,
}

impl ExternalProcessor {
    /// The clusters that the filter sends requests to.
    pub fn clusters(&self) -> impl Iterator<Item = &ClusterKey> {
        std::iter::once(&self.cluster)
    }
}
