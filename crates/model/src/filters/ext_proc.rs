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
    /// The object that the first reference names.
    pub origin: Origin,
    /// The service.
    pub cluster: ClusterKey,
    /// The `:authority` of its calls.
    pub authority: Arc<str>,
    /// What it is sent of the request. `None` is nothing.
    pub request: Option<ProcessingOptions>,
    /// What it is sent of the response. `None` is nothing.
    pub response: Option<ProcessingOptions>,
    /// Whether its response to headers may change what it is sent for the rest of that request.
    pub allow_mode_override: bool,
    /// The time allowed for its response to each message.
    #[serde(with = "crate::serial::time")]
    pub message_timeout: Duration,
    /// Whether a request continues without it when it fails.
    pub fail_open: bool,
    /// Otherwise, the status when it fails. A timeout gives 504.
    pub status_on_error: u16,
    /// Whether it only observes: its responses are neither awaited nor applied.
    pub shadow_mode: bool,
    /// The namespaces of dynamic metadata that it is sent.
    pub accessible_namespaces: Vec<Arc<str>>,
    /// The namespaces of dynamic metadata that it may write.
    pub writable_namespaces: Vec<Arc<str>>,
}

/// What an external processor is sent of a request or response, besides the headers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ProcessingOptions {
    /// How the body is sent. `None` if it is not.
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
    /// The clusters that it sends requests to.
    pub fn clusters(&self) -> impl Iterator<Item = &ClusterKey> {
        std::iter::once(&self.cluster)
    }
}
