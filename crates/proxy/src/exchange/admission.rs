//! A request's part in load shedding: it enters its route's account, and ends early if it is cancelled there.

use portcullis_http1::Framing;
use portcullis_model::Origin;

use super::{Downstream, Exchange, RequestError};
use crate::error::ProxyError;
use crate::overload::{Admission, Descriptors, RequestCost};
use crate::reason::Reason;

impl<D: Downstream> Exchange<'_, D> {
    /// Counts the request against a route, in place of any earlier one. Fails if that route may not grow.
    #[inline]
    pub(super) fn admit(&mut self, route: &Origin) -> Result<(), ProxyError> {
        let request = &self.scratch.request;
        let body_bytes = match request.framing() {
            Framing::None => 0,
            Framing::Length(length) => usize::try_from(length).unwrap_or(usize::MAX),
            Framing::Chunked | Framing::UntilClose | Framing::Tunnel => usize::MAX,
        };
        let cost = RequestCost {
            head_bytes: request.fields.text_len(),
            body_bytes,
            client_socket: self.down.client_socket(),
        };
        self.admission = Some(self.ctx.worker.overload.admit(route, cost)?);
        Ok(())
    }

    /// For [`cancellable`](crate::overload::cancellable).
    pub(super) fn cancelled(&self) -> Option<impl Future<Output = ProxyError> + Unpin + use<D>> {
        self.admission.as_ref().map(Admission::cancelled)
    }
}

impl RequestError {
    /// Whether a filter's call failed for the proxy's own overload. That is no failure of the service, so `failOpen` must not
    /// let the request pass. A call's timeout may be shorter than the wait for a descriptor, and a DNS query needs one too.
    pub(super) fn is_overload(&self) -> bool {
        let may_lack_descriptor = self.status == 504 || self.error.reason == Reason::ResolveFailed;
        self.error.reason == Reason::Overloaded || (may_lack_descriptor && Descriptors::delay_connections())
    }
}
