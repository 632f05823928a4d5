//! Connects the filters, which do no I/O themselves, to the *exchange*: one request and its response in the proxy.
//!
//! A *hook* is the part of a filter that runs on the request, or on the response. [`hooks`] runs the request hooks, and
//! [`host`] is the interface through which they see the exchange. The I/O that they ask for is in [`body`] (reading the
//! request body) and [`subrequest`] (calling their services).

mod body;
mod hooks;
mod host;
mod subrequest;

use portcullis_filters::{ActiveFilters, DynamicMetadata, PickedEndpoints, SkippedFilters, Stop};

pub(super) use self::hooks::{HooksOutcome, RequestHooks};
use super::Exchange;
use super::request_body::FilteredRequestBody;
use super::response::LocalResponse;
use super::revocation::TunnelAccess;
use crate::error::ProxyError;

/// The filters' state for one request.
#[derive(Default)]
pub(super) struct RequestFilters {
    pub(super) active: ActiveFilters,
    metadata: Option<DynamicMetadata>,
    /// The filters that were skipped because they failed and have `failOpen`. `None` until a filter first calls
    /// `Host::skipped_filters`, which creates the list.
    pub(super) skipped: Option<SkippedFilters>,
    /// The request body as filters handle it. `None` unless a filter has taken a part of it, or changes it as it
    /// streams.
    pub(super) request_body: Option<Box<FilteredRequestBody>>,
    /// The result of the backend's endpoint picker.
    pub(super) picked: Option<Box<PickedEndpoints>>,
    /// Set when a response hook or a body filter has stopped the request. It says what to do instead: send another
    /// response, or redirect internally.
    stop: Option<Stop>,
    /// The request is a CONNECT that the proxy responds to itself. Only the payload goes to the backend.
    pub(super) terminates_connect: bool,
    /// What decides whether the request's tunnel may stay open. `None` unless the request asks for a tunnel.
    pub(super) tunnel_access: Option<Box<TunnelAccess>>,
}

impl RequestFilters {
    /// Keeps a response hook's decision, and returns the error that abandons the current response.
    #[cold]
    pub(super) fn stop(&mut self, stop: Stop) -> ProxyError {
        let reason = stop.reason();
        self.stop = Some(stop);
        ProxyError::configuration(reason)
    }

    /// The response that a hook wants to send in place of the abandoned one. `None` if the hook wants an internal
    /// redirect. That decision stays in `stop`, for `follow_redirect` to take.
    pub(super) fn take_response(&mut self) -> Option<LocalResponse<'static>> {
        if self.wants_redirect() {
            return None;
        }
        LocalResponse::from_stop(self.stop.take()?)
    }

    /// Whether a response hook has made a decision that has not been acted on.
    pub(super) fn is_stopped(&self) -> bool {
        self.stop.is_some()
    }

    /// Whether a response hook wants the request to be redirected.
    pub(super) fn wants_redirect(&self) -> bool {
        matches!(self.stop, Some(Stop::Redirect(_)))
    }
}

impl<D> Exchange<'_, D> {
    /// Follows an internal redirect: replaces the client's request with the one that a response hook has asked for, and
    /// resets the state that belonged to the old one.
    #[cold]
    pub(super) fn follow_redirect(&mut self) {
        if let Some(Stop::Redirect(redirect)) = self.filters.stop.take() {
            self.filters.active.follow_redirect(redirect, &mut self.scratch.request);
            self.filters.metadata = None;
            self.filters.request_body = None;
            self.filters.picked = None;
            self.filters.tunnel_access = None;
            self.scratch.outgoing.reset();
            self.record.restart();
            self.ctx.hold_port();
        }
    }
}
