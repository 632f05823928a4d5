//! A stand-in for the proxy, in which real filters can run on a traced request (the *query*).
//!
//! Filters reach the proxy through the `Host` trait. This implementation has the request's head and the routing table,
//! which is all that the filters run in a trace need. It does no I/O: those methods are stubs.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use portcullis_filters::preparation::{RequestSource, RuleClientDetection};
use portcullis_filters::{
    BodyChunk, BodyFilter, BodySource, CallFailed, ConnectionInfo, DeferredSubrequest, DynamicMetadata,
    Formatter, Host, Reservation, ServiceId, Stop, StreamingCall, Subrequest, Subresponse, Timer,
    TrustedHeaders,
};
use portcullis_http1::{Framing, RequestHead, ResponseHead};
use portcullis_model::{FormatString, Reason};
use portcullis_routing::Scheme;
use portcullis_telemetry::{InFlightRequest, RequestEntry};

use super::Arrival;
use crate::trace::explanation::Rejection;
use crate::trace::matching::{self, RuleMatch};
use crate::trace::preparation::Client;
use crate::trace::query::RequestQuery;
use crate::trace::scheme_name;

/// The error of the operations that need I/O. Only filters that the evaluation never runs ask for them.
const UNAVAILABLE: Stop = Stop::Error { status: 500, reason: Reason::Internal };
/// The dummy for an address that the query does not give. Conditions on the address are removed before filters run, so
/// none reads it.
const NO_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// The `Host` that filters run in during an evaluation.
pub(super) struct SimulatedHost<'t> {
    arrival: Arrival<'t>,
    /// The rule whose filters run.
    pub(super) rule: RuleMatch<'t>,
    /// The client's address according to that rule, which may read it from a header of its own.
    pub(super) client: Client,
    /// Whether route matching has run again after a filter.
    pub(super) has_matched_again: bool,
    /// Whether a filter has asked for route matching to run again, and that is still to do.
    is_route_stale: bool,
    /// The rule that the request has moved to, until the evaluation takes it.
    new_rule: Option<RuleMatch<'t>>,
    head: RequestHead,
    metadata: DynamicMetadata,
    trusted_headers: TrustedHeaders,
}

impl<'t> SimulatedHost<'t> {
    pub(super) fn request_headers(&self) -> &portcullis_http1::Fields {
        &self.head.fields
    }

    pub(super) fn new(arrival: Arrival<'t>, rule: RuleMatch<'t>) -> Result<Self, Rejection> {
        Ok(SimulatedHost {
            arrival,
            rule,
            client: arrival.source.client,
            has_matched_again: false,
            is_route_stale: false,
            new_rule: None,
            head: arrival.query.prepared_head()?,
            metadata: DynamicMetadata::default(),
            trusted_headers: TrustedHeaders::default(),
        })
    }

    /// Sets `client` to the client that the current rule detects.
    ///
    /// A rule can name a header that holds the client's address. As in the proxy, that applies only to the rule itself,
    /// so if the request has moved here from another rule, detection starts again from the listener's result.
    pub(super) fn detect_rule_client(&mut self) {
        let source = self.arrival.source;
        self.client = source.client;
        if source.client != Client::Unspecified
            && let Ok(extras) = self.rule.rule().parse_extras()
            && let Some(detection) = RuleClientDetection::new(&extras)
        {
            let peer = source.peer();
            self.client = detection.client(peer, &self.head).map_or(Client::Behind(peer), Client::At);
        }
    }

    pub(super) fn path(&self) -> String {
        String::from_utf8_lossy(self.head.path()).into_owned()
    }

    /// The request as the filters have left it so far.
    pub(super) fn query(&self) -> RequestQuery {
        self.arrival.query.with_head(&self.head)
    }

    /// The rule that the request has moved to, if it has.
    pub(super) fn take_new_rule(&mut self) -> Option<RuleMatch<'t>> {
        self.new_rule.take()
    }

    /// Rejects the request if its body exceeds `limit` bytes. A query has no body, but may declare its length.
    pub(super) fn check_body_length(&self, limit: u64) -> Result<(), Stop> {
        match self.head.framing() {
            Framing::Length(length) if length > limit => {
                Err(Stop::Error { status: 413, reason: Reason::BodyTooLarge })
            }
            _ => Ok(()),
        }
    }

    /// Routes the request again, as the filters have left it. `None` if the result is the same match as before.
    fn match_again(&self) -> Result<Option<RuleMatch<'t>>, Stop> {
        // The empty closure ignores the request, which only the search for candidates needs.
        let new_match = match matching::find(self.arrival.table, &self.query(), |_| {}) {
            Ok(Some(new_match)) => new_match,
            Ok(None) => return Err(Stop::Error { status: 404, reason: Reason::NoRule }),
            Err(rejection) => return Err(Stop::Error { status: 400, reason: rejection.reason }),
        };

        let is_same = Arc::ptr_eq(new_match.matched.entry(), self.rule.matched.entry())
            && new_match.matched.prefix_len() == self.rule.matched.prefix_len();
        Ok(if is_same { None } else { Some(new_match) })
    }
}

impl Formatter for SimulatedHost<'_> {
    fn expand(&self, format: &FormatString, response: Option<&ResponseHead>, absent: &str) -> String {
        let rule = self.rule.rule();
        let entry = RequestEntry {
            started: Instant::now(),
            client: self.client_address(),
            client_pod: None,
            version: self.head.version(),
            request_id: &[],
            summary: None,
            listener: Some(self.arrival.table.listener()),
            route: Some(&rule.id.route),
            rule: Some(&rule.id),
            cluster: None,
            endpoint: None,
            attempts: 0,
            status: 0,
            reason: Reason::Ok,
            received: 0,
            sent: 0,
        };

        let connection = self.connection();
        let request = InFlightRequest {
            entry,
            request: &self.head,
            response,
            scheme: scheme_name(self.arrival.query.scheme),
            server_name: connection.server_name,
            peer: connection.peer,
            fingerprints: None,
        };
        request.expand(format, absent)
    }
}

impl BodySource for SimulatedHost<'_> {
    fn poll_chunk(&mut self, _: &mut Context<'_>) -> Poll<Result<BodyChunk, Stop>> {
        Poll::Ready(Ok(BodyChunk::last(Bytes::new())))
    }
}

impl Host for SimulatedHost<'_> {
    fn request(&mut self) -> &mut RequestHead {
        &mut self.head
    }

    fn client_address(&self) -> SocketAddr {
        SocketAddr::new(self.client.address().unwrap_or(NO_ADDRESS), 0)
    }

    fn is_client_unknown(&self) -> bool {
        matches!(self.client, Client::Behind(_))
    }

    fn connection(&self) -> ConnectionInfo<'_> {
        let query = self.arrival.query;
        let is_tls = query.scheme == Scheme::Https;
        ConnectionInfo {
            port: query.port,
            peer: SocketAddr::new(query.peer.unwrap_or(NO_ADDRESS), 0),
            is_tls,
            server_name: if is_tls { query.server_name() } else { None },
            is_mutual_tls: false,
        }
    }

    fn is_preflight(&self) -> bool {
        self.rule.is_preflight
    }

    fn metadata(&mut self) -> DynamicMetadata {
        self.metadata.clone()
    }

    fn trusted_headers(&mut self) -> &mut TrustedHeaders {
        &mut self.trusted_headers
    }

    fn recompute_route(&mut self) {
        self.is_route_stale = true;
    }

    fn has_route_changed(&mut self) -> Result<bool, Stop> {
        if std::mem::take(&mut self.is_route_stale) {
            self.has_matched_again = true;
            self.new_rule = self.match_again()?;
        }
        Ok(self.new_rule.is_some())
    }

    fn is_draining(&self) -> bool {
        false
    }

    /// Always the largest number. A filter that acts on a percentage of requests then only acts if that is 100%, which
    /// keeps traces repeatable.
    fn random(&self) -> u64 {
        u64::MAX
    }

    fn timer(&self) -> Box<dyn Timer> {
        Box::new(NoIo)
    }

    async fn sleep(&mut self, _: Duration) -> Result<(), Stop> {
        Ok(())
    }

    async fn wait_for<T>(&mut self, future: impl Future<Output = T>) -> Result<T, Stop> {
        Ok(future.await)
    }

    async fn run_blocking<T: Send + 'static>(
        &mut self,
        _: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Stop> {
        Err(UNAVAILABLE)
    }

    async fn receive_body(&mut self, _: usize) -> Result<(), Stop> {
        Err(UNAVAILABLE)
    }

    fn declare_body_length(&mut self) {}

    fn set_body(&mut self, _: BodyChunk) -> Result<(), Stop> {
        Ok(())
    }

    fn stream_body(&mut self, _: Box<dyn BodyFilter>) -> Result<(), Stop> {
        Ok(())
    }

    fn buffer_limit(&self) -> usize {
        0
    }

    fn reservation(&self) -> Box<dyn Reservation> {
        Box::new(NoIo)
    }

    fn poll_disconnected(&mut self, _: &mut Context<'_>) -> Poll<Stop> {
        Poll::Pending
    }

    fn streaming_call(&self, _: ServiceId, _: RequestHead) -> Box<dyn StreamingCall> {
        Box::new(NoIo)
    }

    async fn buffer_body(&mut self, _: usize) -> Result<Bytes, Stop> {
        Err(UNAVAILABLE)
    }

    async fn send(&mut self, _: Subrequest) -> Result<Subresponse, Stop> {
        Err(UNAVAILABLE)
    }

    fn defer(&self, _: Subrequest) -> DeferredSubrequest {
        Box::new(|_| {})
    }
}

/// The stub for three I/O traits: a timer that has already expired, a memory budget without a limit, and a call that
/// fails.
struct NoIo;

impl Timer for NoIo {
    fn poll_until(&self, _: &mut Context<'_>, _: Instant) -> Poll<()> {
        Poll::Ready(())
    }
}

impl Reservation for NoIo {
    fn grow(&mut self, _: usize) -> bool {
        true
    }
}

impl StreamingCall for NoIo {
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<()> {
        Poll::Ready(())
    }

    fn send(&mut self, _: Bytes) {}

    fn poll_receive(&mut self, _: &mut Context<'_>) -> Poll<Result<Option<Bytes>, CallFailed>> {
        Poll::Ready(Err(CallFailed))
    }

    fn abort(self: Box<Self>, _: Reason) {}
}
