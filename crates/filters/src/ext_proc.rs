//! External processing: a gRPC service is sent the parts of a request and its response, and may change them.
//!
//! Requests and responses are treated alike. [`head`] holds a head back while the processor sees it, and a buffered
//! body with it. [`streamed`] handles a body after its head has been sent. Both share one [`call`].
//! An InferencePool's [`picker`] is such a processor too.
//!
//! Source: `envoy.service.ext_proc.v3`, and the behaviour of Envoy's `ext_proc` filter as Envoy Gateway configures it.

mod attributes;
mod call;
mod chunk;
mod head;
mod message;
mod metadata;
mod mode;
mod mutation;
mod outstanding;
mod picker;
mod role;
pub(crate) mod size;
mod streamed;

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use portcullis_model::ExternalProcessor;

use self::attributes::Attributes;
use self::call::{Direction, ProcessorCall, SharedCall};
use self::head::HeadProcessing;
use self::message::HostedRequest;
pub(crate) use self::picker::EndpointPickerFilter;
use self::role::Role;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, Next, Response, ResponseHooks, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::{Host, ServiceId};
use crate::outcome::Verdict;

#[derive(Debug)]
pub(crate) struct ExtProcFilter {
    config: Arc<ExternalProcessor>,
    service: ServiceId,
    namespace: Arc<str>,
    request_attributes: Attributes,
    response_attributes: Arc<Attributes>,
}

/// The state of a request whose response is to be processed. It holds `None` once the response head has been processed.
pub(crate) struct PendingResponse(Option<Box<ResponseProcessing>>);

struct ResponseProcessing {
    call: SharedCall,
    head: HeadProcessing,
    attributes: Option<Arc<Attributes>>,
    /// Whether the response that the processor is being sent is a local reply. `None` until there is one.
    is_local: Option<bool>,
}

impl HttpFilter for ExtProcFilter {
    type Config = ExternalProcessor;
    type State = PendingResponse;

    fn compile(config: &ExternalProcessor, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(ExtProcFilter {
            config: Arc::new(config.clone()),
            service: context.services.add(&config.cluster),
            namespace: context.scope.namespace(),
            request_attributes: Attributes::new(config.request.as_ref(), context.scope.rule_id()),
            response_attributes: Arc::new(Attributes::new(config.response.as_ref(), context.scope.rule_id())),
        })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<PendingResponse>, Stop> {
        let call = self.new_call(host)?;
        call.borrow_mut().add_attributes(Direction::Request, self.request_attributes.request_values(host));
        process_request(&call, host).await?;
        Ok(self.pending_response(call, host).map_or(Next::Continue, Next::ContinueWith))
    }

    /// The processor also sees the local replies of earlier filters, in a call of their own, but not its own replies.
    fn on_local_reply(&self, host: &mut impl Host, is_own: bool) -> Option<PendingResponse> {
        if is_own {
            return None;
        }
        self.pending_response(self.new_call(host).ok()?, host)
    }
}

impl ExtProcFilter {
    fn new_call(&self, host: &mut impl Host) -> Result<SharedCall, Stop> {
        let cpu = host.budgets().cpu.share(&self.namespace);
        ProcessorCall::open(&self.config, self.service, Role::Extension, cpu, host)
    }

    fn pending_response(&self, call: SharedCall, host: &mut impl Host) -> Option<PendingResponse> {
        PendingResponse::new(call, Some(&self.response_attributes), host)
    }
}

/// Waits until the request's head may be sent on.
async fn process_request(call: &SharedCall, host: &mut impl Host) -> Result<(), Stop> {
    let mut head = HeadProcessing::new(Direction::Request, host);
    let processed = poll_fn(|cx| match host.poll_disconnected(cx) {
        Poll::Ready(stop) => Poll::Ready(Err(stop)),
        Poll::Pending => head.poll(cx, call, &mut HostedRequest(&mut *host)),
    });
    processed.await?;
    if call.borrow().has_failed_open() {
        Verdict::FailedOpen.report(host);
    }
    Ok(())
}

impl PendingResponse {
    /// The state for processing the response. `None` if the processor wants nothing of the response; the call then ends
    /// with the request's body.
    fn new(call: SharedCall, attributes: Option<&Arc<Attributes>>, host: &mut impl Host) -> Option<Self> {
        if !call.borrow().wants(Direction::Response) {
            return None;
        }
        if let Some(attributes) = attributes {
            call.borrow_mut().add_attributes(Direction::Response, attributes.request_values(host));
        }

        let head = HeadProcessing::new(Direction::Response, host);
        let processing = ResponseProcessing { call, head, attributes: attributes.cloned(), is_local: None };
        Some(PendingResponse(Some(Box::new(processing))))
    }
}

impl ResponseHooks for PendingResponse {
    fn poll_interrupted(&mut self, cx: &mut Context<'_>) -> Poll<Stop> {
        let Some(processing) = &self.0 else { return Poll::Pending };
        processing.call.borrow_mut().poll_eviction(cx)
    }

    fn poll_response_head(
        &mut self,
        cx: &mut Context<'_>,
        response: &mut Response<'_>,
    ) -> Poll<Result<(), Stop>> {
        let Some(processing) = &mut self.0 else { return Poll::Ready(Ok(())) };
        let outcome = ready!(processing.poll(cx, response));
        self.0 = None;
        Poll::Ready(outcome)
    }
}

impl ResponseProcessing {
    /// Ready when the response head may be sent on.
    fn poll(&mut self, cx: &mut Context<'_>, response: &mut Response<'_>) -> Poll<Result<(), Stop>> {
        let was_local = self.is_local;
        self.is_local = Some(response.context.is_local);

        // An error has replaced the response that was held back. The protocol has no place for a second one.
        if was_local.is_some_and(|was_local| was_local != response.context.is_local) {
            return Poll::Ready(Ok(()));
        }

        let is_first_poll = was_local.is_none();
        if is_first_poll && let Some(attributes) = &self.attributes {
            self.call.borrow_mut().add_attributes(Direction::Response, attributes.response_values(response));
        }
        self.head.poll(cx, &self.call, response)
    }
}
