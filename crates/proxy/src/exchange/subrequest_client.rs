//! Stands in for the client when the proxy sends a request of its own, for example to an authorization service. It supplies
//! the request body and collects the response.

use std::task::{Context, Poll};

use bytes::Bytes;
use portcullis_filters::Subresponse;
use portcullis_http1::{Fields, Framing, ResponseHead};

use crate::buffers::READ_BUFFER_BYTES;
use crate::error::ProxyError;
use crate::exchange::Downstream;
use crate::outgoing::Outgoing;

/// The stand-in for the client. If the request is made on behalf of a real client, that client's disconnect cancels it.
pub(super) struct SubrequestClient<'d> {
    /// The real client, if there is one.
    down: Option<&'d mut dyn Downstream>,
    request_body: Bytes,
    head: Option<ResponseHead>,
    body: Vec<u8>,
    trailers: Fields,
    /// The size limit of the response body.
    max_body_bytes: usize,
    progress: u64,
}

impl<'d> SubrequestClient<'d> {
    pub(super) fn new(
        down: Option<&'d mut dyn Downstream>,
        request_body: Bytes,
        max_body_bytes: usize,
    ) -> SubrequestClient<'d> {
        SubrequestClient {
            down,
            request_body,
            head: None,
            body: Vec::new(),
            trailers: Fields::new(),
            max_body_bytes,
            progress: 0,
        }
    }

    /// The collected response, with an empty body if that exceeded the limit. `None` if no response has arrived.
    pub(super) fn into_response(self) -> Option<Subresponse> {
        let body = if self.body.len() > self.max_body_bytes { Bytes::new() } else { self.body.into() };
        let trailers = self.trailers;
        self.head.map(|head| Subresponse { head, body, trailers })
    }
}

impl Downstream for SubrequestClient<'_> {
    fn poll_body(&mut self, _: &mut Context<'_>, into: &mut Outgoing) -> Poll<Result<(), ProxyError>> {
        self.progress += 1;
        into.shared_data(std::mem::take(&mut self.request_body))?;
        into.end(&Fields::new());
        Poll::Ready(Ok(()))
    }

    fn poll_disconnected(&mut self, cx: &mut Context<'_>) -> Poll<ProxyError> {
        self.down.as_mut().map_or(Poll::Pending, |down| down.poll_disconnected(cx))
    }

    fn send_interim(&mut self, _: &ResponseHead) {}

    fn send_head(&mut self, head: &ResponseHead, _: Framing, _: bool) -> Result<(), ProxyError> {
        self.head = Some(head.clone());
        Ok(())
    }

    fn poll_capacity(&mut self, _: &mut Context<'_>) -> Poll<Result<usize, ProxyError>> {
        Poll::Ready(Ok(READ_BUFFER_BYTES))
    }

    /// Keeps one byte more than the limit, to detect that it was exceeded.
    fn data(&mut self, data: &[u8]) -> Result<(), ProxyError> {
        let capacity = (self.max_body_bytes + 1).saturating_sub(self.body.len());
        self.body.extend_from_slice(data.get(..capacity).unwrap_or(data));
        Ok(())
    }

    fn end(&mut self, trailers: Option<&Fields>) -> Result<(), ProxyError> {
        self.trailers = trailers.cloned().unwrap_or_default();
        Ok(())
    }

    fn poll_flush(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ProxyError>> {
        Poll::Ready(Ok(()))
    }

    fn response_started(&self) -> bool {
        self.head.is_some()
    }

    fn progress(&self) -> u64 {
        self.progress
    }
}
