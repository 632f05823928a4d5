//! Responses that the configuration defines: direct responses, and the replacements of a response override.

use std::sync::Arc;

use bytes::Bytes;
use portcullis_http1::{Fields, Known, ResponseHead};
use portcullis_model::{
    CustomResponse, FormatString, HeaderMutations, HeaderValue, Part, Reason, ResponseBody,
};

use crate::chain::CompileError;
use crate::filter::LocalReply;
use crate::header_mutations::ExpandedMutations;
use crate::host::Formatter;

/// A [`CustomResponse`], with its body rendered unless that depends on the request.
#[derive(Debug)]
pub struct CompiledResponse {
    status: Option<u16>,
    content_type: Option<HeaderValue>,
    headers: HeaderMutations,
    body: CompiledBody,
}

#[derive(Debug)]
enum CompiledBody {
    Fixed(Bytes),
    Formatted(FormatString),
}

impl CompiledResponse {
    /// Compiles a response.
    ///
    /// # Errors
    /// When its status is not that of a final response.
    pub fn compile(response: &CustomResponse) -> Result<CompiledResponse, CompileError> {
        if let Some(status) = response.status.filter(|status| !(200..=999).contains(status)) {
            return Err(CompileError::Status(status));
        }

        let body = match &response.body {
            None => CompiledBody::Fixed(Bytes::new()),
            Some(ResponseBody::Binary(bytes)) => CompiledBody::Fixed(Bytes::copy_from_slice(bytes)),
            Some(ResponseBody::Text(format)) => match format.parts() {
                // Share the text with the model instead of copying it. A Gateway's error page is compiled once for each of its
                // rules, which could mean thousands of copies.
                [Part::Literal(text)] => {
                    CompiledBody::Fixed(Bytes::from_owner(Arc::<[u8]>::from(Arc::clone(text))))
                }
                _ => CompiledBody::Formatted(format.clone()),
            },
        };
        Ok(CompiledResponse {
            status: response.status,
            content_type: response.content_type.clone(),
            headers: response.headers.clone(),
            body,
        })
    }

    /// The reply as a rule's direct response.
    #[must_use]
    pub fn direct_reply(&self, formatter: &dyn Formatter) -> LocalReply {
        let mut head = ResponseHead::new();
        head.set_status(self.status.unwrap_or(200));
        self.reply(&head, Fields::new(), Reason::DirectResponse, formatter)
    }

    /// The reply that replaces the response `original`. Placeholders such as `%RESPONSE_CODE%` refer to that response. The reply
    /// starts with `headers`, and keeps the original status unless another is configured.
    pub(crate) fn reply(
        &self,
        original: &ResponseHead,
        headers: Fields,
        reason: Reason,
        formatter: &dyn Formatter,
    ) -> LocalReply {
        let mut reply =
            LocalReply { headers, ..LocalReply::new(self.status.unwrap_or(original.status()), reason) };
        reply.body = match &self.body {
            CompiledBody::Fixed(bytes) => bytes.clone(),
            // A placeholder without a value becomes `-`.
            CompiledBody::Formatted(format) => formatter.expand(format, Some(original), "-").into(),
        };

        if let Some(content_type) = &self.content_type {
            reply.headers.push_known(Known::ContentType, content_type.as_bytes());
        }
        ExpandedMutations::new(&self.headers, formatter, Some(original)).apply(&mut reply.headers);
        if !reply.body.is_empty() && !reply.headers.has(Known::ContentType) {
            reply.headers.push_known(Known::ContentType, b"text/plain");
        }
        reply
    }
}
