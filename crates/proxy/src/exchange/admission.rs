//! Admission control: the *permits* that a request takes before it may use memory and connections.
//!
//! Each route has an *account* of permits. A request whose route cannot get them is *shed*: it fails at once. That way
//! one overloaded route does not starve the others.

use std::rc::Rc;

use portcullis_http1::Framing;
use portcullis_model::Origin;

use super::{Downstream, Exchange, RequestError};
use crate::budget::Reservation;
use crate::error::ProxyError;
use crate::overload::{
    Account, Admission, ClientConnection, Descriptors, Priority, ReceiveBuffer, RequestCost, costs,
};
use crate::reason::Reason;
use crate::upstream::{LocalTarget, UpstreamConnection};

impl<D: Downstream> Exchange<'_, D> {
    /// Takes the permits of a client's request from the account of `route`, in place of any earlier ones. Fails if that
    /// account cannot get them.
    #[inline]
    pub(super) fn admit(&mut self, route: &Origin) -> Result<(), ProxyError> {
        // Return the earlier permits first, so that they do not count against the new ones.
        self.admission = None;

        let worker = self.ctx.worker;
        let request = &self.scratch.request;

        // A body of unknown length counts as being as large as possible.
        let body_bytes = match request.framing() {
            Framing::None => 0,
            Framing::Length(length) => usize::try_from(length).unwrap_or(usize::MAX),
            Framing::Chunked | Framing::UntilClose | Framing::Tunnel => usize::MAX,
        };
        let port = self.ctx.address().and_then(|address| worker.limited_port(address));
        let cost = RequestCost {
            bytes: costs::request_bytes(request.fields.text_len()),
            body_bytes,
            is_tunnel: request.upgrade().is_some(),
            client: self.down.client_connection(),
            port: port.as_ref(),
        };
        let admission = Admission::new(worker.overload.account(route), &cost, Priority::Required)?;

        self.down.on_admitted(admission.account(), request);
        if body_bytes > 0 {
            self.scratch.outgoing.charge_to(admission.account());
        }
        self.admission = Some(admission);
        Ok(())
    }

    /// Takes the permits of a request that the proxy makes on behalf of a route, such as a mirror or an authorization
    /// check. Without an `account` the request is the proxy's own, and needs no permits.
    pub(super) fn admit_for(
        &mut self,
        account: Option<Rc<Account>>,
        priority: Priority,
    ) -> Result<(), ProxyError> {
        let Some(account) = account else { return Ok(()) };
        let bytes = costs::request_bytes(self.scratch.request.fields.text_len());
        let cost = RequestCost {
            bytes,
            body_bytes: 0,
            is_tunnel: false,
            client: ClientConnection::None,
            port: None,
        };
        self.scratch.outgoing.charge_to(&account);
        self.admission = Some(Admission::new(account, &cost, priority)?);
        Ok(())
    }

    /// The account of the request's route.
    pub(super) fn account(&self) -> Option<Rc<Account>> {
        self.admission.as_ref().map(|admission| Rc::clone(admission.account()))
    }

    /// A reservation of memory for a body that must be buffered for the request to go on. It starts empty, and what it
    /// grows by is charged to the route's account.
    pub(super) fn body_reservation(&self) -> Reservation {
        let mut reservation = Reservation::new(&self.body_budget());
        if let Some(admission) = &self.admission {
            admission.account().charge_body(&mut reservation, Priority::Required);
        }
        reservation
    }

    /// Takes the permit for the bytes that filters have added to the request head since the request was admitted.
    #[inline]
    pub(super) fn admit_final_head(&mut self) -> Result<(), ProxyError> {
        let Some(admission) = &mut self.admission else { return Ok(()) };
        admission.cover_head(self.scratch.request.fields.text_len())
    }

    /// Takes the permit for the connection that an attempt uses.
    #[inline]
    pub(super) fn admit_to_endpoint(&mut self, connection: &UpstreamConnection) -> Result<(), ProxyError> {
        let Some(admission) = &mut self.admission else { return Ok(()) };
        match connection {
            UpstreamConnection::Http1(upstream) => {
                admission.use_own_endpoint(upstream.stream.is_tls(), || upstream.stream.receive_buffer())
            }
            UpstreamConnection::Http2(slot) => admission.use_shared_endpoint(slot.connection_permits()),
        }
    }

    /// Takes the permit for a new connection to an endpoint. Returns the size of socket receive buffer to give it, which
    /// may be small if the route is short of memory.
    pub(super) fn admit_to_new_connection(
        &mut self,
        endpoint: &LocalTarget,
    ) -> Result<ReceiveBuffer, ProxyError> {
        let Some(admission) = &mut self.admission else { return Ok(ReceiveBuffer::Default) };
        let receive_buffer_size = if endpoint.tolerates_small_buffer() {
            admission.affordable_receive_buffer()
        } else {
            ReceiveBuffer::Default
        };
        admission.use_own_endpoint(endpoint.target.is_secure(), || receive_buffer_size)?;
        Ok(receive_buffer_size)
    }
}

impl RequestError {
    /// Whether a filter's call to an external service failed because the proxy itself is overloaded. The service is not
    /// at fault then, so `failOpen` must not let the request pass.
    pub(super) fn is_overload(&self) -> bool {
        // Running out of file descriptors is overload too, but it shows up as other errors. The call times out (504) if its
        // timeout is shorter than the wait for a descriptor. And name resolution fails, because a DNS query needs a socket.
        let may_lack_descriptor = self.status == 504 || self.error.reason == Reason::ResolveFailed;
        self.error.reason == Reason::Overloaded
            || (may_lack_descriptor && Descriptors::are_connections_delayed())
    }
}
