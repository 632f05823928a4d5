//! The processing mode: which parts of a request or response an external processor is sent. The processor may change it for a
//! single request.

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

    /// Applies a processor's override. For headers and trailers, the value `Default` keeps the current setting. The body mode has
    /// no such value, so it is always replaced.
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
