//! The proxy's side of a request's [`preparation`]: what happens to its head before any filter or route sees it. That
//! includes finding the client's address, and setting the forwarding headers and the request ID.

use std::net::{IpAddr, SocketAddr};

use portcullis_filters::LocalReply;
use portcullis_filters::preparation::{self, PreparationError, RequestSource};
use portcullis_http1::{Fields, RequestHead};
use portcullis_model::{CertificateDetail, FormatString, Rule};
use portcullis_routing::Scheme;
use portcullis_telemetry::ExpansionBudget;

use super::client_options::{BAD_REQUEST, check_path};
use super::operators::RequestFormatter;
use super::route::RouteMatch;
use super::{Client, ConnectionContext, Exchange, RequestError};
use crate::error::ProxyError;
use crate::reason::Reason;
use crate::scratch::Scratch;
use crate::telemetry::{Record, RequestId};
use crate::worker::Worker;

/// Prepares a request for filters and route matching. Returns a reply if the listener responds itself.
pub(super) fn prepare(
    ctx: &ConnectionContext<'_>,
    Scratch { request: head, received, .. }: &mut Scratch,
    record: &mut Record,
) -> Result<Option<Box<LocalReply>>, RequestError> {
    let prepared = preparation::prepare(&mut Source::new(ctx, record), ctx.options(), head, received);
    start_logging(ctx, head, record); // rejected requests are logged too

    // Without client options, preparation cannot have failed, and there is no path normalization or health check to do.
    // `ctx.options()` are the client options of the listener, which come from its ClientTrafficPolicy.
    let Some(options) = ctx.options() else { return Ok(None) };

    // The values of `lateResponseHeaders` may contain command operators: placeholders such as `%REQ(user-agent)%`.
    record.has_operators |= !options.headers.late_response.is_empty();
    match prepared {
        Ok(()) => Ok(check_path(ctx, options, head, record)?),
        Err(PreparationError::ClientUnknown) => {
            Err(RequestError { status: 403, error: ProxyError::configuration(Reason::ClientIpUnknown) })
        }
        Err(_) => Err(BAD_REQUEST.into()),
    }
}

/// Captures what the port's access logs and traces need of the request, if it has any.
fn start_logging(ctx: &ConnectionContext<'_>, head: &mut RequestHead, record: &mut Record) {
    if let Some(logs) = ctx.served().as_ref().and_then(|served| served.logs.as_ref()) {
        record.log_context = Some(Box::new(ctx.client.log_context(logs, head, ctx.worker)));
        record.refresh_request_id(head);
    }
}

impl<D> Exchange<'_, D> {
    /// Sets the client address of the request, for the rule that it has matched.
    ///
    /// A rule may take the client's address from a header. If the request first matched another rule that did so, this
    /// rule must not rely on that address. So the original address is restored first.
    #[inline]
    pub(super) fn detect_rule_client(&mut self, matched: &RouteMatch) {
        self.record.restore_client();
        let chain = matched.entry.compiled().policy.filters.chain();
        let Some(detection) = chain.and_then(|bound| bound.chain.client_detection()) else { return };

        let peer = self.ctx.client.address;
        let detected = detection.client(peer.ip(), &self.scratch.request);
        let is_unknown = detected.is_none();
        let address = match detected {
            Some(ip) if ip != peer.ip() => SocketAddr::new(ip, 0), // a header names no port
            _ => peer,
        };
        self.record.replace_client(address, is_unknown);
    }

    /// Sets the forwarding headers as the rule prescribes, if it has its own settings for them.
    #[inline]
    pub(super) fn apply_forwarding(&mut self, rule: &Rule) {
        if let Some(forwarding) = rule.forwarding() {
            let Scratch { request, received, .. } = self.scratch;
            let mut source = Source::new(self.ctx, self.record);
            preparation::apply_forwarding(
                &mut source,
                self.ctx.options(),
                forwarding,
                received,
                &mut request.fields,
            );
        }
    }

    /// Replaces the request's host with the one that a proxy in front has forwarded, if the rule asks for that.
    #[inline]
    pub(super) fn apply_forwarded_host(&mut self, rule: &Rule) {
        preparation::apply_forwarded_host(rule, &self.scratch.received, &mut self.scratch.request);
    }
}

/// The connection and the record of a request, as its preparation reads and updates them.
struct Source<'r> {
    worker: &'r Worker,
    client: &'r Client,
    record: &'r mut Record,
    budget: ExpansionBudget,
}

impl<'r> Source<'r> {
    #[inline]
    fn new(ctx: &ConnectionContext<'r>, record: &'r mut Record) -> Self {
        Source { worker: ctx.worker, client: ctx.client, record, budget: ExpansionBudget::default() }
    }
}

impl RequestSource for Source<'_> {
    fn peer(&self) -> IpAddr {
        self.client.address.ip()
    }

    fn peer_text(&self) -> Option<&str> {
        Some(&self.client.ip)
    }

    fn is_trusted(&self) -> bool {
        self.client.trusted
    }

    fn scheme(&self) -> Scheme {
        self.client.scheme
    }

    fn destination_port(&self) -> u16 {
        self.client.destination.port()
    }

    fn has_proxy_header(&self) -> bool {
        self.client.address != self.client.peer
    }

    fn keeps_forwarding_headers(&self) -> bool {
        // This worker is serving a pod of the mesh. The mesh must be transparent, so it leaves the headers as they are.
        self.worker.pod.is_some()
    }

    fn has_verified_certificate(&self) -> bool {
        self.client.client_auth.as_ref().is_some_and(|client_auth| client_auth.is_verified())
    }

    fn describe_certificate(&self, details: Option<&[CertificateDetail]>, write: impl FnOnce(&[u8])) {
        let Client { client_auth: Some(client_auth), tls_listener: Some(listener), .. } = self.client else {
            return;
        };
        match details {
            None => write(client_auth.forwarded().unwrap_or_default()),
            Some(details) => write(&client_auth.forwarded_with(details, listener).unwrap_or_default()),
        }
    }

    fn expand(&self, head: &RequestHead, format: &FormatString, absent: &str) -> String {
        let formatter = RequestFormatter::new(self.client, head, self.record);
        formatter.expand_within(&self.budget, format, None, absent)
    }

    fn set_client(&mut self, address: Option<IpAddr>) {
        match address {
            Some(address) => self.record.client = SocketAddr::new(address, 0),
            None => self.record.is_client_unknown = true,
        }
    }

    #[inline]
    fn generate_request_id(&mut self, write: impl FnOnce(&[u8])) {
        let id = RequestId::new(self.worker.random(), self.worker.random());
        write(id.as_bytes());
        self.keep_request_id(id.as_bytes());
    }

    #[inline]
    fn keep_request_id(&mut self, id: &[u8]) {
        // The ID is needed later only for a log entry or the debug header. Otherwise save the copy.
        if self.record.summary.is_some() || self.record.wants_debug_header {
            id.clone_into(&mut self.record.request_id);
        }
    }

    #[inline]
    fn take_debug_header(&mut self, fields: &mut Fields) {
        if let Some(name) = &self.worker.shared.options.debug_header {
            // The header is removed from every request, and honoured only from a trusted proxy.
            let was_present = fields.remove(name.as_str().as_bytes());
            self.record.wants_debug_header = was_present && self.client.trusted;
        }
    }
}
