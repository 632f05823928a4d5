//! The processing mode, which a processor may change for a request.

use envoy_types::pb::envoy::extensions::filters::http::ext_proc::v3::processing_mode::{
    BodySendMode as ProtoBodyMode, HeaderSendMode,
};
use portcullis_model::BodySendMode;

/// What the processor is sent of a request or response.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct SendMode {
    pub(super) headers: bool,
    pub(super) body: Option<BodySendMode>,
    pub(super) trailers: bool,
}

impl SendMode {
    pub(super) fn is_duplex(self) -> bool {
        self.body == Some(BodySendMode::FullDuplexStreamed)
    }

    /// Applies a processor's override. For headers and trailers, `Default` keeps the setting. A body mode has no such
    /// value.
    pub(super) fn change(&mut self, headers: HeaderSendMode, body: ProtoBodyMode, trailers: HeaderSendMode) {
        if headers != HeaderSendMode::Default {
            self.headers = headers == HeaderSendMode::Send;
        }
        if trailers != HeaderSendMode::Default {
            self.trailers = trailers == HeaderSendMode::Send;
        }
        self.body = match body {
            ProtoBodyMode::None | ProtoBodyMode::Grpc => None,
            ProtoBodyMode::Streamed => Some(BodySendMode::Streamed),
            ProtoBodyMode::Buffered => Some(BodySendMode::Buffered),
            ProtoBodyMode::BufferedPartial => Some(BodySendMode::BufferedPartial),
            ProtoBodyMode::FullDuplexStreamed => Some(BodySendMode::FullDuplexStreamed),
        };
    }
}

pub(super) fn encode_body_mode(mode: Option<BodySendMode>) -> ProtoBodyMode {
    match mode {
        None => ProtoBodyMode::None,
        Some(BodySendMode::Streamed) => ProtoBodyMode::Streamed,
        Some(BodySendMode::Buffered) => ProtoBodyMode::Buffered,
        Some(BodySendMode::BufferedPartial) => ProtoBodyMode::BufferedPartial,
        Some(BodySendMode::FullDuplexStreamed) => ProtoBodyMode::FullDuplexStreamed,
    }
}
