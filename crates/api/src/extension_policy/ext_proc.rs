//! External processors: gRPC services that inspect and change requests and responses.

use std::sync::Arc;

use serde_json::json;

use crate::{
    backend_cluster::{BackendCluster, ERROR_STATUSES},
    cel::extensions as rules,
    duration::Duration,
    patterns::ENVOY_ATTRIBUTE,
    schema::{object, open_enum},
    text::text,
};

object! {
    /// A service that implements `envoy.service.ext_proc.v3.ExternalProcessor`.
    pub struct ExtProc {
        /// The time limit for the response to each message; 200 milliseconds if absent.
        pub message_timeout as "messageTimeout": Option<Duration>,
        /// Whether requests pass when the service fails.
        pub fail_open as "failOpen": Option<bool> = json!(false),
        /// What is sent to the service; nothing if absent.
        pub processing_mode as "processingMode": Option<ExtProcProcessingMode>,
        /// Whether the service only observes, so that requests do not wait for it.
        pub shadow_mode as "shadowMode": Option<bool>,
        /// The dynamic metadata that the service may read and write.
        pub metadata: Option<ExtProcMetadata>,
        /// The response status when the service fails; 500 if absent.
        pub status_on_error as "statusOnError": Option<u16> [.one_of_integers(ERROR_STATUSES)],
    }
    inline {
        /// The service.
        pub backend: BackendCluster,
    }
    rules rules::EXT_PROC
}

object! {
    /// What is sent to an external processor.
    #[derive(Eq)]
    pub struct ExtProcProcessingMode {
        /// If present, request headers are sent.
        pub request: Option<ProcessingModeOptions>,
        /// If present, response headers are sent.
        pub response: Option<ProcessingModeOptions>,
        /// Whether the service may change the mode for a request.
        pub allow_mode_override as "allowModeOverride": Option<bool>,
    }
}

object! {
    /// What is sent besides the headers of a request or response.
    #[derive(Eq)]
    pub struct ProcessingModeOptions {
        /// How the body is sent; not at all if absent.
        pub body: Option<BodyProcessingMode>,
        /// Envoy attributes to send.
        pub attributes: Vec<AttributeName>,
    }
}

text! {
    /// The name of an Envoy attribute, such as `request.path`.
    pub struct AttributeName { pattern: &ENVOY_ATTRIBUTE }
}

open_enum! {
    /// How a body is sent to an external processor.
    pub enum BodyProcessingMode {
        /// In chunks as they arrive, each of which gets a response.
        Streamed = "Streamed",
        /// Whole. A body beyond the buffer limit is an error.
        Buffered = "Buffered",
        /// Whole, or as much as fits into the buffer.
        BufferedPartial = "BufferedPartial",
        /// In chunks as they arrive. The service returns any number of chunks.
        FullDuplexStreamed = "FullDuplexStreamed",
    }
}

object! {
    /// The namespaces of dynamic metadata that an external processor may use.
    #[derive(Eq)]
    pub struct ExtProcMetadata {
        /// The namespaces that are sent to the processor.
        pub accessible_namespaces as "accessibleNamespaces": Vec<Arc<str>>,
        /// The namespaces that the processor may write.
        pub writable_namespaces as "writableNamespaces": Vec<Arc<str>> [.max_items(8).rules(&[&rules::NO_FILTER_NAMESPACES])],
    }
}
