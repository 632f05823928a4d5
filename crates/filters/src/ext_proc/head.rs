//! The first phase of external processing, during which a request or response head is held back. The processor sees the headers,
//! and then the body if that is buffered. Its replies may change the head. A body that streams is only set up here, and is
//! processed after the head has been sent on.

use std::rc::Rc;
use std::task::{Context, Poll, ready};

use envoy_types::pb::envoy::service::ext_proc::v3::CommonResponse;
use envoy_types::pb::envoy::service::ext_proc::v3::common_response::ResponseStatus;
use portcullis_model::{BodySendMode, Reason};

use super::call::{Direction, ProcessorCall, Reply, SharedCall};
use super::chunk::ChunkProcessing;
use super::message::HttpMessage;
use super::mutation::{InvalidMutation, mutate_headers, replacement};
use super::streamed::{DuplexBody, DuplexSender, ObservedBody, StreamedBody};
use crate::body::BodyBuffer;
use crate::filter::{BodyChunk, Stop};
use crate::host::Host;
use crate::limits::SMALL_STREAMED_BODY_BYTES;

/// The state machine that processes one head.
pub(super) struct HeadProcessing {
    direction: Direction,
    step: Step,
    buffer: BodyBuffer,
}

enum Step {
    Start,
    /// Waiting for the reply to the headers.
    Headers,
    /// Waiting for the reply to the headers, and sending the body meanwhile. A processor in full-duplex mode may want to see the
    /// whole body before it replies.
    DuplexHeaders(DuplexSender),
    /// Collecting the body. With `is_partial`, the part beyond the buffer may pass unprocessed.
    Buffering {
        is_partial: bool,
    },
    /// Waiting for the replies to the buffered body.
    Body(Box<ChunkProcessing>),
    Done,
}

/// What the steps work on.
struct StepContext<'s, M> {
    direction: Direction,
    /// The handle to the call that `call` is borrowed from. Body filters get clones of it.
    shared_call: &'s SharedCall,
    call: &'s mut ProcessorCall,
    message: &'s mut M,
    buffer: &'s mut BodyBuffer,
}

impl HeadProcessing {
    pub(super) fn new(direction: Direction, host: &impl Host) -> HeadProcessing {
        HeadProcessing { direction, step: Step::Start, buffer: BodyBuffer::new(host) }
    }

    /// Ready when the head may be sent on.
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        shared_call: &SharedCall,
        message: &mut impl HttpMessage,
    ) -> Poll<Result<(), Stop>> {
        let mut context = StepContext {
            direction: self.direction,
            shared_call,
            call: &mut shared_call.borrow_mut(),
            message,
            buffer: &mut self.buffer,
        };
        loop {
            self.step = match &mut self.step {
                Step::Start => context.start()?,
                Step::Headers => ready!(context.poll_headers(cx))?,
                Step::DuplexHeaders(sender) => ready!(context.poll_duplex_headers(cx, sender))?,
                Step::Buffering { is_partial } => ready!(context.poll_buffer(cx, *is_partial))?,
                Step::Body(processing) => ready!(context.poll_body(cx, processing))?,
                Step::Done => return Poll::Ready(Ok(())),
            };
        }
    }
}

impl<M: HttpMessage> StepContext<'_, M> {
    /// Sends the headers, if the processor wants them. Each step returns the next.
    fn start(&mut self) -> Result<Step, Stop> {
        let mode = self.call.mode(self.direction);
        let has_body = self.has_body();
        if !mode.headers {
            return self.start_body();
        }
        self.call.send_headers(self.direction, self.message.headers(), !has_body);

        // In shadow mode the processor only observes, so nothing waits for a reply.
        if self.call.config().shadow_mode {
            if has_body && mode.body.is_some() {
                let body = ObservedBody::new(Rc::clone(self.shared_call), self.direction);
                self.message.stream_body(Box::new(body))?;
            }
            return Ok(Step::Done);
        }
        let is_duplex = has_body && mode.is_duplex();
        Ok(if is_duplex { Step::DuplexHeaders(DuplexSender::new(self.direction)) } else { Step::Headers })
    }

    /// Waits for the reply to the headers, and applies it.
    fn poll_headers(&mut self, cx: &mut Context<'_>) -> Poll<Result<Step, Stop>> {
        // As in Envoy, the message timeout does not apply in full-duplex mode.
        let is_duplex = self.call.mode(self.direction).is_duplex();
        let timeout = if is_duplex { self.call.duplex_timeout() } else { self.call.config().message_timeout };

        Poll::Ready(match ready!(self.call.poll_reply(cx, self.direction, Some(timeout)))? {
            Some(Reply::Headers(response)) => match self.apply(response)? {
                ResponseStatus::Continue => self.start_body(),
                ResponseStatus::ContinueAndReplace => Ok(Step::Done),
            },
            Some(_) => self.call.fail(Reason::ExtProcFailed).map(|()| Step::Done),
            None => Ok(Step::Done),
        })
    }

    /// Waits for the reply to the headers, and sends the body meanwhile.
    ///
    /// Afterwards the body must go through a [`DuplexBody`] even if the call has ended, because some of it has already left for
    /// the processor.
    fn poll_duplex_headers(
        &mut self,
        cx: &mut Context<'_>,
        sender: &mut DuplexSender,
    ) -> Poll<Result<Step, Stop>> {
        match ready!(sender.poll_reply(cx, self.call, self.message))? {
            Some(Reply::Headers(response)) if response.status() == ResponseStatus::Continue => {
                self.apply(response)?;
            }
            Some(_) => return Poll::Ready(Err(self.call.reject(Reason::ExtProcFailed))),
            None => {}
        }
        let body = DuplexBody::new(Rc::clone(self.shared_call), sender.clone());
        Poll::Ready(self.message.stream_body(Box::new(body)).map(|()| Step::Done))
    }

    /// Applies a reply to the headers.
    fn apply(&mut self, response: CommonResponse) -> Result<ResponseStatus, Stop> {
        let status = response.status();
        // The reply to the headers may replace the body only with this status.
        let body_mutation =
            if status == ResponseStatus::ContinueAndReplace { response.body_mutation } else { None };
        let mut mutation = response.header_mutation.unwrap_or_default();

        // An endpoint picker may not change the path, because authorization has already judged it.
        self.call.role().restrict(&mut mutation);

        let body = mutate_headers(&mutation, self.message)
            .and_then(|()| replacement(body_mutation))
            .map_err(|InvalidMutation| self.call.reject(Reason::ExtProcFailed))?;
        if let Some(body) = body {
            self.message.set_body(BodyChunk::last(body))?;
        }
        Ok(status)
    }

    /// Starts on the body, as its mode says. Only a buffered body holds the head back any longer.
    fn start_body(&mut self) -> Result<Step, Stop> {
        if !self.has_body() {
            return Ok(Step::Done);
        }

        // A small body is buffered even in streamed mode. That imitates Envoy, which has usually received such a body by now,
        // and then lets the reply to the body change the head.
        let small_limit = SMALL_STREAMED_BODY_BYTES.min(self.buffer.limit()) as u64;
        let is_small = self.message.body_length().is_some_and(|length| length <= small_limit);
        match self.call.mode(self.direction).body {
            None => self.stream_trailers()?,
            Some(BodySendMode::Streamed) if !is_small => self.stream_data()?,
            Some(BodySendMode::Streamed | BodySendMode::Buffered) => {
                return Ok(Step::Buffering { is_partial: false });
            }
            Some(BodySendMode::BufferedPartial) => return Ok(Step::Buffering { is_partial: true }),
            Some(BodySendMode::FullDuplexStreamed) => {
                let body = DuplexBody::new(Rc::clone(self.shared_call), DuplexSender::new(self.direction));
                self.message.stream_body(Box::new(body))?;
            }
        }
        Ok(Step::Done)
    }

    /// Collects the body, and sends it to the processor.
    fn poll_buffer(&mut self, cx: &mut Context<'_>, is_partial: bool) -> Poll<Result<Step, Stop>> {
        let chunk = ready!(self.buffer.poll_fill(cx, self.message))?;
        if !chunk.is_last && !is_partial {
            // 413 blames the client, so it is only for a request's body.
            let status = if self.direction == Direction::Request { 413 } else { 500 };
            return Poll::Ready(Err(Stop::Error { status, reason: Reason::BodyTooLarge }));
        }

        let sends_data = true;
        let processing = ChunkProcessing::start(self.call, self.direction, chunk, sends_data);
        Poll::Ready(Ok(Step::Body(Box::new(processing))))
    }

    /// Waits for the replies to the buffered body, and applies them to the body and the head.
    fn poll_body(
        &mut self,
        cx: &mut Context<'_>,
        processing: &mut ChunkProcessing,
    ) -> Poll<Result<Step, Stop>> {
        let (chunk, mutation) = ready!(processing.poll(cx, self.call))?;
        let is_whole = chunk.is_last;
        self.message.set_body(chunk)?;
        mutate_headers(&mutation, self.message)
            .map_err(|InvalidMutation| self.call.reject(Reason::ExtProcFailed))?;

        if !is_whole {
            self.stream_trailers()?;
        }
        Poll::Ready(Ok(Step::Done))
    }

    /// Has the processor see the rest of the body while it streams, and then its trailers if it wants those.
    fn stream_data(&mut self) -> Result<(), Stop> {
        let sends_data = true;
        self.message.stream_body(Box::new(StreamedBody::new(
            Rc::clone(self.shared_call),
            self.direction,
            sends_data,
        )))
    }

    /// Lets the rest of the body pass unprocessed, and has the processor see the trailers if it wants those.
    fn stream_trailers(&mut self) -> Result<(), Stop> {
        if !self.call.mode(self.direction).trailers {
            return Ok(());
        }
        let sends_data = false;
        self.message.stream_body(Box::new(StreamedBody::new(
            Rc::clone(self.shared_call),
            self.direction,
            sends_data,
        )))
    }

    fn has_body(&mut self) -> bool {
        self.message.body_length() != Some(0)
    }
}
