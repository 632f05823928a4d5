//! The end of a traced request, after its filters have run.
//!
//! If the request has passed all filters, the proxy's *router step* comes next, which applies header modifiers and
//! rewrites. If the proxy responds itself, that local reply passes back through the filters, which may change or
//! replace it. This module runs both with the proxy's own code, and corrects the `Explanation` that was recorded from
//! the rule's action alone.

use std::task::{Context, Poll, Waker};

use portcullis_filters::{Chain, CompiledResponse, Host, LocalReply, ResponseContext, RouterStep, Stop};
use portcullis_http1::{Fields, Framing, Known, ResponseHead, Version};
use portcullis_model::{
    Action, CustomResponse, ErrorPage, Filter, FilterKind, HostSource, OverrideRule, Reason, ResponseSource,
    RuleExtras, WeightedBackend,
};

use super::Evaluation;
use super::unknown_inputs::Causes;
use crate::trace::action;
use crate::trace::explanation::{BackendView, Explanation, Outcome};
use crate::trace::unjudged::{Cause, Scope, Unjudged};

/// Whether a filter's reply is content or a redirect, and not an error.
pub(super) fn serves_content_or_redirect(reply: &LocalReply) -> bool {
    reply.status < 400 && !reply.headers.has(Known::GrpcStatus)
}

impl Evaluation<'_> {
    /// Updates the explanation with the effect of the filters. `stop` is the response with which a filter ended the
    /// request, if one did.
    pub(super) fn record_response(&mut self, stop: Option<Stop>, explanation: &mut Explanation) {
        let router_chain = self.router_chain();
        let router = router_chain.as_ref().map(Chain::router);
        match stop {
            // `action::record` has already recorded the response to a CORS preflight, with more detail.
            Some(stop) if stop.reason() == Reason::Preflight => {}
            Some(stop) => {
                let message =
                    stop_message(stop.reason(), self.visited_filters.last().map(|filter| filter.kind()));
                self.record_stop(stop, message, explanation);
            }
            None => {
                self.record_action(router, explanation);
                if self.arrival.query.is_grpc() {
                    explanation.convert_to_grpc();
                }
            }
        }

        // A backend's response is unknown, so only a local reply can be followed back through the filters.
        if explanation.outcome != Outcome::Forward
            && let Some(status) = explanation.status
        {
            self.check_replacements(status);
            self.run_response_hooks(status, explanation);
        }
    }

    /// The chain of the rule's header modifiers and rewrites. `None` if they do not compile.
    fn router_chain(&self) -> Option<Chain> {
        use FilterKind::{DynamicRewrite, RequestHeaders, ResponseHeaders, Rewrite};

        let filters = self.host.rule.rule().filters.iter();
        let modifiers = filters.filter(|filter| {
            matches!(filter.kind(), RequestHeaders | ResponseHeaders | Rewrite | DynamicRewrite)
        });
        Chain::new(modifiers, self.chain_scope(), &RuleExtras::default()).ok()
    }

    /// Updates the explanation with the effect of the router step, for a request that has passed all filters.
    fn record_action(&mut self, router: Option<&RouterStep>, explanation: &mut Explanation) {
        match &self.host.rule.rule().action {
            Action::Forward(forward) => {
                for (backend, view) in forward.backends.iter().zip(&mut explanation.backends) {
                    self.rewrite_for(backend, router, view);
                }
                action::record_error_if_all_backends_fail(explanation);
                return;
            }
            Action::Respond(response) => explanation.location = self.location_of(response),
            Action::Redirect(_) => {}
            Action::Fail(_) => return,
        }

        // A response header modifier may change the Location of a redirect.
        if let Some(router) = router
            && let Some(status) = explanation.status
        {
            let mut head = response_head(status, explanation);
            router.on_response(&mut head);
            explanation.location = location(status, &head.fields);
        }
    }

    /// Runs the rewrites that depend on the request, such as a host taken from a header, and updates the backend's
    /// `view` with the result.
    fn rewrite_for(
        &mut self,
        backend: &WeightedBackend,
        router: Option<&RouterStep>,
        view: &mut BackendView,
    ) {
        let filters = self.host.rule.rule().filters.iter().chain(&backend.filters);
        let mut rewrites = Vec::new();
        for filter in filters {
            if let Filter::DynamicRewrite(rewrite) = filter {
                rewrites.push(rewrite);
            }
        }
        if rewrites.is_empty() || view.is_invalid() {
            return;
        }

        let backend_chain = Chain::for_backend(&backend.filters).ok();
        let steps = [router, backend_chain.as_ref().map(Chain::router)];
        let mut head = self.host.request().clone();
        if let Err(error) = RouterStep::on_request(steps, &mut head, self.host.rule.matched.prefix_len()) {
            view.status = Some(400);
            view.reason = Some(Reason::BadRequest.as_str());
            view.message = Some(error.to_string());
            return;
        }

        // If the rewrite adds a query, the view already shows that. `head.path()` would drop it.
        if !view.path.contains('?') {
            view.path = String::from_utf8_lossy(head.path()).into_owned();
        }

        for source in rewrites.iter().filter_map(|rewrite| rewrite.host.as_ref()) {
            if let HostSource::Header(name) = source {
                let causes = self.unknown.header_causes(name.as_str());
                self.note_unknown_input("the rewrite", causes, Scope::Target);
            }

            // A host that is taken from the endpoint is not known until an endpoint is chosen, so the view keeps its
            // placeholder.
            if *source != HostSource::Endpoint {
                view.host = String::from_utf8_lossy(head.authority().unwrap_or_default()).into_owned();
            }
        }
    }

    /// Records that `scope` cannot be judged, because `reader` (such as "the rewrite") uses an unknown value. There is
    /// one record per cause.
    fn note_unknown_input(&mut self, reader: &'static str, causes: Causes, scope: Scope) {
        for cause in causes {
            self.unjudged.push(Unjudged::unknown_input(reader, cause, scope));
        }
    }

    /// Where a direct response redirects to, as the `return` of a snippet may. `None` if it is no redirect.
    fn location_of(&mut self, response: &CustomResponse) -> Option<String> {
        let reply = CompiledResponse::compile(response).ok()?.direct_reply(&self.host);

        let headers = &response.headers;
        for (name, format) in headers.add.iter().chain(&headers.set).chain(&headers.add_if_absent) {
            if name.as_str() == "location" {
                let causes = self.unknown.format_causes(format);
                self.note_unknown_input("the Location", causes, Scope::Location);
            }
        }

        location(reply.status, &reply.headers)
    }

    /// Records a filter's reply in place of what has been recorded.
    fn record_stop(&mut self, stop: Stop, message: &str, explanation: &mut Explanation) {
        match stop {
            Stop::Reply(reply) => {
                action::respond(explanation, reply.status, reply.reason.as_str(), message);
                explanation.location = location(reply.status, &reply.headers);
                let grpc_status = reply.headers.known_value(Known::GrpcStatus);
                explanation.grpc_status =
                    grpc_status.and_then(|code| str::from_utf8(code).ok()?.parse().ok());
                if reply.reason == Reason::Redirect && explanation.location.is_some() {
                    explanation.outcome = Outcome::Redirect;

                    // A redirect is recorded without a reason.
                    explanation.reason = None;
                }
            }
            Stop::Error { status, reason } => {
                action::respond(explanation, status, reason.as_str(), message);
                explanation.location = None;
                if self.arrival.query.is_grpc() {
                    explanation.convert_to_grpc();
                }
            }
            Stop::Redirect(_) | Stop::ClientFailed => {
                let message = "a response override replaces the response with that of another URL";
                self.cannot_judge(Cause::ErrorPages, Scope::Response, message);
                return;
            }
        }

        // The request has ended here, so it reaches none of the backends that were recorded.
        explanation.backends.clear();
    }

    /// Records the response as not judged if it may be replaced in a way that a trace cannot follow: by an error page
    /// that comes from a service, or by a response override that depends on headers.
    fn check_replacements(&mut self, status: u16) {
        for filter in &self.visited_filters {
            let message = match filter {
                Filter::ErrorPages(pages) if matches!(pages.page(status), Some(ErrorPage::Service(..))) => {
                    format!("the service for error pages replaces the {status}")
                }
                Filter::ResponseOverride(config)
                    if config.rules.iter().any(|rule| depends_on_headers(rule, status)) =>
                {
                    format!("a response override may replace the {status}, depending on its headers")
                }
                _ => continue,
            };
            self.unjudged.push(Unjudged::new(Cause::ErrorPages, Scope::Response, message));
        }
    }

    /// Passes the recorded local reply through the response hooks of the filters that have run, and records the result.
    fn run_response_hooks(&mut self, status: u16, explanation: &mut Explanation) {
        let mut head = response_head(status, explanation);
        let reason = recorded_reason(explanation);
        let context = ResponseContext {
            is_local: true,
            reason,
            formatter: &self.host,
            request_headers: self.host.request_headers(),
        };

        let mut task_context = Context::from_waker(Waker::noop());
        match self.active.poll_response_head(&mut task_context, &mut head, &mut Framing::None, context) {
            Poll::Ready(Err(stop)) => {
                let message = format!("an error page or a response override replaces the {status}");
                self.record_stop(stop, &message, explanation);
            }
            Poll::Ready(Ok(())) | Poll::Pending => explanation.location = location(status, &head.fields),
        }
    }
}

/// Whether a response override applies to local replies with this status, but only to those with certain headers.
fn depends_on_headers(rule: &OverrideRule, status: u16) -> bool {
    let has_status = rule.statuses.is_empty() || rule.statuses.iter().any(|range| range.contains(&status));
    has_status && rule.source != ResponseSource::Backend && !rule.headers.is_empty()
}

/// The head of the local reply that has been recorded.
fn response_head(status: u16, explanation: &Explanation) -> ResponseHead {
    let mut head = ResponseHead::new();
    head.start(Version::Http11, status);
    if let Some(location) = &explanation.location {
        head.fields.push_known(Known::Location, location.as_bytes());
    }
    if let Some(grpc_status) = explanation.grpc_status {
        head.fields.push_known(Known::GrpcStatus, grpc_status.to_string().as_bytes());
    }
    head
}

/// The reason of the local reply that has been recorded. Only a redirect is recorded without one.
fn recorded_reason(explanation: &Explanation) -> Reason {
    let recorded = Reason::ALL.iter().copied().find(|reason| Some(reason.as_str()) == explanation.reason);
    recorded.unwrap_or(Reason::Redirect)
}

/// The target of a redirect. `None` for another response.
fn location(status: u16, headers: &Fields) -> Option<String> {
    if !(300..400).contains(&status) {
        return None;
    }
    let location = headers.known_value(Known::Location)?;
    Some(String::from_utf8_lossy(location).into_owned())
}

/// Why a filter of this kind has ended a request.
fn stop_message(reason: Reason, filter: Option<FilterKind>) -> &'static str {
    match (reason, filter) {
        (Reason::RouteRecomputation, _) => {
            "the request is rewritten in a cycle, or moves to another rule twice"
        }
        (Reason::NoRule, _) => "no rule matches the request once a filter has changed it",
        (Reason::AmbiguousPath, _) => "the path is ambiguous once a filter has changed the request",
        (Reason::BodyTooLarge, _) => "its Content-Length exceeds the limit",
        (Reason::CsrfDenied, _) => "it has no Origin or Referer that the CSRF check allows",
        (Reason::FaultAbort, _) => "fault injection aborts every request",
        (Reason::ClientCertificate, _) => "a client certificate is required, and there is none without TLS",
        (Reason::AccessDenied, Some(FilterKind::AddressFilter)) => "the Ingress's access rules deny it",
        (Reason::AccessDenied, _) => "the authorization rules deny it",
        (Reason::DirectResponse | Reason::Redirect, _) => "a snippet returns it",
        (_, Some(FilterKind::Directives)) => "a snippet fails",
        _ => "a filter fails",
    }
}
