//! Replaces error responses with custom pages, as nginx's `error_page` does for an Ingress. A page is either fetched from a
//! service, or made by the directives of a named location.

use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use portcullis_http1::{Fields, Known, RequestHead};
use portcullis_model::{ErrorPage, ErrorPages, Reason};

use crate::budget::CpuShare;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::directives::Evaluation;
use crate::filter::{HttpFilter, LocalReply, Next, Response, ResponseHooks, Stop};
use crate::forward_auth::bodiless_request;
use crate::header_edits::HeaderEdits;
use crate::host::{Host, PendingSubresponse, Reservation, ServiceId, SubrequestSender, Subresponse};
use crate::proxy_headers::ExpandedHeaders;
use crate::response_override::kept_headers;
use crate::variables::Variables;

#[derive(Debug)]
pub(crate) struct ErrorPagesFilter {
    config: Arc<ErrorPages>,
    /// The service that pages are fetched from. All pages of a rule that have a service use the same one.
    service: Option<ServiceId>,
}

/// The filter's state for a request.
pub(crate) struct PendingErrorPage {
    config: Arc<ErrorPages>,
    request: RequestHead,
    /// `None` once a page has been chosen.
    variables: Option<Variables>,
    cpu: CpuShare,
    /// The memory for the body of a fetched page.
    memory: Box<dyn Reservation>,
    /// Sends the request for a page to the service. `None` if there is no service, or once it has been used.
    sender: Option<SubrequestSender>,
    /// The page that is being fetched.
    pending_fetch: Option<PendingSubresponse>,
}

impl HttpFilter for ErrorPagesFilter {
    type Config = Arc<ErrorPages>;
    type State = Box<PendingErrorPage>;

    fn compile(config: &Self::Config, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let service = config.clusters().next().map(|cluster| context.services.add(cluster));
        Ok(ErrorPagesFilter { config: Arc::clone(config), service })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Self::State>, Stop> {
        Ok(Next::ContinueWith(Box::new(PendingErrorPage {
            config: Arc::clone(&self.config),
            request: host.request().clone(),
            variables: Some(Variables::new(host)),
            cpu: host.cpu_share(),
            memory: host.reservation(),
            sender: self
                .service
                .and_then(|id| host.sender(id, ErrorPages::TIMEOUT, ErrorPages::MAX_PAGE_BYTES)),
            pending_fetch: None,
        })))
    }
}

impl ResponseHooks for Box<PendingErrorPage> {
    fn poll_response_head(
        &mut self,
        cx: &mut Context<'_>,
        response: &mut Response<'_>,
    ) -> Poll<Result<(), Stop>> {
        let status = response.head.status();
        let is_undecided = self.variables.is_some();
        // The proxy's own errors may always be replaced. A backend's errors are replaced only if nginx's
        // `proxy_intercept_errors` is on.
        let may_replace = self.config.intercepts || response.context.is_local;
        if is_undecided && may_replace && self.config.page(status).is_some() {
            ready!(self.cpu.poll_ready(cx));
            self.start_page(status)?;
        }

        let Some(pending) = &mut self.pending_fetch else { return Poll::Ready(Ok(())) };
        let fetched = ready!(pending.as_mut().poll(cx));
        self.pending_fetch = None;
        Poll::Ready(match fetched {
            Some(page) => Err(reply(page, &response.head.fields, response.context.reason).into()),
            None => Ok(()), // the fetch has failed, so the original response is sent
        })
    }
}

impl PendingErrorPage {
    /// Starts to produce the page for a status. A page of directives is run at once, and its reply comes back as the
    /// `Err`. For a page from a service, this starts the fetch.
    fn start_page(&mut self, status: u16) -> Result<(), Stop> {
        let Some(variables) = self.variables.take() else { return Ok(()) };
        match self.config.page(status) {
            Some(ErrorPage::Directives(block)) => {
                Evaluation::new(variables).run(&self.cpu, block, &mut self.request)?;
            }
            Some(ErrorPage::Service(_, headers)) => {
                if !self.memory.grow(ErrorPages::MAX_PAGE_BYTES) {
                    return Ok(()); // without memory for the page, the original response is sent
                }
                let mut head = bodiless_request("GET", self.request.authority().unwrap_or_default(), b"/")?;
                head.fields.push(b"x-code", status.to_string().as_bytes());
                ExpandedHeaders::new(headers, &self.request, &variables)?.apply(&mut head);
                self.pending_fetch = self.sender.take().map(|send| send(head, Bytes::new()));
            }
            None => {}
        }
        Ok(())
    }
}

/// Turns a fetched page into the reply. `replaced_headers` are those of the response that the page replaces. Of them,
/// only `ErrorPages::KEPT_HEADERS` are kept.
fn reply(
    Subresponse { head, body, .. }: Subresponse,
    replaced_headers: &Fields,
    reason: Reason,
) -> LocalReply {
    let mut headers = kept_headers(&head.fields);
    for value in head.fields.known_values(Known::ContentType) {
        headers.push_known(Known::ContentType, value);
    }
    for name in ErrorPages::KEPT_HEADERS.map(str::as_bytes) {
        for value in replaced_headers.get_all(name) {
            headers.push(name, value);
        }
    }
    LocalReply { status: head.status(), reason, headers, body }
}
