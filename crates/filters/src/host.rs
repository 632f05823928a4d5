//! The interface from filters to the proxy that hosts them.
//!
//! Filters do no I/O of their own. They wait, buffer bodies and call other services through [`Host`], which the proxy
//! implements. The name has nothing to do with the Host header.

use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use portcullis_http1::{Fields, RequestHead, ResponseHead};
use portcullis_model::{FilterKind, FormatString, Origin, Reason};

use crate::budget::{CpuShare, FilterBudgets, MemoryAccount};
use crate::{
    BodyChunk, BodyFilter, BodySource, DynamicMetadata, FilterOutcomes, SkippedFilters, Stop, TrustedHeaders,
};

/// The proxy's side of one request, as the request hooks see it.
///
/// As a [`BodySource`] it yields the request body. A hook that takes chunks must put them back with
/// [`set_body`](Host::set_body), or emit them from a [`BodyFilter`]. Otherwise they are lost.
#[expect(async_fn_in_trait, reason = "a request stays on its worker thread, so the futures need not be Send")]
pub trait Host: BodySource {
    /// The request head. Its path is canonical.
    fn request(&mut self) -> &mut RequestHead;

    /// The client's address.
    fn client_address(&self) -> SocketAddr;

    /// Whether a trusted proxy has named a client whose address cannot be read. [`client_address`](Host::client_address) is
    /// then that proxy's.
    fn is_client_unknown(&self) -> bool {
        false
    }

    /// The client's connection.
    fn connection(&self) -> ConnectionInfo<'_>;

    /// The ends of the client's connection, for an authorization service. This parses their certificates.
    fn identities(&self) -> ConnectionIdentities {
        ConnectionIdentities::default()
    }

    /// The certificate that the client presented, for a hostname that has its own mTLS settings. `None` unless the handshake
    /// checked the client against the CAs in this Secret.
    fn client_certificate(&self, _secret: &Origin) -> Option<Rc<PresentedCertificate>> {
        None
    }

    /// Whether this is a CORS preflight request that was routed as the actual request would be: by
    /// `Access-Control-Request-Method` and `Access-Control-Request-Headers`.
    fn is_preflight(&self) -> bool;

    /// The request's dynamic metadata.
    fn metadata(&mut self) -> DynamicMetadata;

    /// Where an authentication filter names the request headers that it sets or removes, and that the backend therefore trusts.
    /// They are restored if the route is recomputed.
    fn trusted_headers(&mut self) -> &mut TrustedHeaders;

    /// Has the request matched again once this filter is done with it, like Envoy's clearing of the route cache.
    fn recompute_route(&mut self);

    /// Whether the request now belongs to another rule. The chain calls this after each filter.
    ///
    /// # Errors
    /// When the recomputed route is invalid, or there is none.
    fn has_route_changed(&mut self) -> Result<bool, Stop>;

    /// Where the filters' decisions are recorded, if someone is watching the request through the admin endpoint's `/tap`.
    fn outcomes(&mut self) -> Option<&mut FilterOutcomes> {
        None
    }

    /// Where filters note that they have failed open.
    fn skipped_filters(&mut self) -> SkippedFilters {
        SkippedFilters::default()
    }

    /// Reports that a filter's request hooks have run, with `stop` if they ended the request. The chain calls this.
    fn on_filter_result(&mut self, _kind: FilterKind, _stop: Option<&Stop>) {}

    /// Whether the proxy is shutting down.
    fn is_draining(&self) -> bool;

    /// A uniformly distributed number, for sampling.
    fn random(&self) -> u64;

    /// A timer for the hooks that are polled.
    fn timer(&self) -> Box<dyn Timer>;

    /// Waits for this long.
    ///
    /// # Errors
    /// When the client disconnects meanwhile.
    async fn sleep(&mut self, duration: Duration) -> Result<(), Stop>;

    /// Waits for a future.
    ///
    /// # Errors
    /// When the client disconnects meanwhile.
    async fn wait_for<T>(&mut self, future: impl Future<Output = T>) -> Result<T, Stop>;

    /// Does slow work on another thread, so that it does not delay the worker's other requests. The caller limits how
    /// much of it runs at once.
    ///
    /// # Errors
    /// When the client disconnects meanwhile. The work still runs to its end.
    async fn run_blocking<T: Send + 'static>(
        &mut self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Stop>;

    /// Waits until the whole request body is buffered. It is still sent to the backend afterwards.
    ///
    /// # Errors
    /// When the body exceeds `limit` bytes, or the client fails to send it.
    async fn receive_body(&mut self, limit: usize) -> Result<(), Stop>;

    /// Gives a buffered body a Content-Length. One with trailers gets none, because HTTP/1.1 sends trailers only in chunked
    /// encoding.
    fn declare_body_length(&mut self);

    /// Sends this body to the backend in place of the buffered one.
    ///
    /// # Errors
    /// When the proxy has no room for the body.
    fn replace_body(&mut self, body: Bytes) -> Result<(), Stop> {
        self.set_body(BodyChunk::last(body))
    }

    /// Puts a chunk before what is left of the request body. If the chunk is marked as the last, it replaces the whole body
    /// instead.
    ///
    /// # Errors
    /// When the proxy has no room for the chunk.
    fn set_body(&mut self, chunk: BodyChunk) -> Result<(), Stop>;

    /// Passes what is left of the request body through a filter, as later filters or the backend read it. Has no
    /// effect without a body.
    ///
    /// # Errors
    /// When the body's declared length exceeds the proxy's limit.
    fn stream_body(&mut self, filter: Box<dyn BodyFilter>) -> Result<(), Stop>;

    /// The bytes of a body that a filter may buffer, unless it has a limit of its own.
    fn buffer_limit(&self) -> usize;

    /// An empty reservation of memory for bodies. It counts against the share of the route's namespace.
    fn reservation(&self) -> Box<dyn Reservation>;

    /// An empty temporary file for a request body. It counts against the disk share of the route's namespace. `None` if none is
    /// available.
    fn spool(&self) -> Option<Box<dyn BodySpool>> {
        None
    }

    /// The worker's budgets for everything but bodies. By default nothing is limited.
    fn budgets(&self) -> &FilterBudgets {
        FilterBudgets::unlimited()
    }

    /// The account of the request's route. `None` if the host does not limit its memory.
    #[doc(hidden)]
    fn route_account(&self) -> Option<Rc<dyn MemoryAccount>> {
        None
    }

    /// Charges the route for bytes that the request keeps until it ends.
    ///
    /// # Errors
    /// When the request's route may not have that much more memory.
    #[doc(hidden)]
    fn hold_memory(&mut self, _bytes: usize) -> Result<(), Stop> {
        Ok(())
    }

    /// The account for a namespace's scripts, which outlive requests and may serve many routes.
    #[doc(hidden)]
    fn script_account(&self, _namespace: &str) -> Option<Rc<dyn MemoryAccount>> {
        None
    }

    /// The share of the worker's time that the route's namespace has.
    fn cpu_share(&self) -> CpuShare {
        self.budgets().cpu.share("")
    }

    /// Ready when the client has disconnected. To notice that, it may read ahead in the request body, so poll this before polling
    /// the body.
    fn poll_disconnected(&mut self, cx: &mut Context<'_>) -> Poll<Stop>;

    /// Prepares a gRPC call to a service. It starts when its first message is sent.
    fn streaming_call(&self, service: ServiceId, head: RequestHead) -> Box<dyn StreamingCall>;

    /// How long the rule's timeouts let the request wait for an endpoint picker, if they limit that.
    fn picker_timeout(&self) -> Option<Duration> {
        None
    }

    /// Has the request sent to the endpoints that its backend's picker has listed.
    fn set_picked_endpoints(&mut self, _picked: PickedEndpoints) {}

    /// Buffers the whole request body as [`receive_body`](Host::receive_body) does, and returns it in one piece.
    ///
    /// # Errors
    /// When the body exceeds `limit` bytes, or the client fails to send it.
    async fn buffer_body(&mut self, limit: usize) -> Result<Bytes, Stop>;

    /// Sends a request to a service and waits for the whole response.
    ///
    /// # Errors
    /// When the service does not respond in time, or the client disconnects.
    async fn send(&mut self, subrequest: Subrequest) -> Result<Subresponse, Stop>;

    /// Prepares a request to a service that may be sent after the client's request has ended.
    fn defer(&self, subrequest: Subrequest) -> DeferredSubrequest;

    /// A way for a response hook to call a service. The response's body is empty if it exceeds `limit` bytes.
    fn sender(&self, _: ServiceId, _timeout: Duration, _limit: usize) -> Option<SubrequestSender> {
        None
    }
}

/// The result of an endpoint picker.
#[derive(Debug)]
pub struct PickedEndpoints {
    /// The endpoints, in order of preference. Those outside the pool must be ignored.
    pub addresses: Vec<SocketAddr>,
    /// Whether the request must fail rather than go to another endpoint of the pool.
    pub is_exclusive: bool,
}

/// Sends a request with this head and body.
pub type SubrequestSender = Box<dyn FnOnce(RequestHead, Bytes) -> PendingSubresponse>;

/// The response to a request that a `SubrequestSender` has sent. `None` if the service gives none.
pub type PendingSubresponse = Pin<Box<dyn Future<Output = Option<Subresponse>>>>;

/// A client's certificate. All fields are empty if the client presented none.
#[derive(Debug, Default)]
pub struct PresentedCertificate {
    /// Whether the certificate is valid.
    pub is_verified: bool,
    /// The certificate's subject, in the form of RFC 4514.
    pub subject: String,
    /// The certificate's issuer, in the form of RFC 4514.
    pub issuer: String,
    /// The certificate in PEM, percent-encoded.
    pub escaped_pem: String,
}

/// The properties of a client's connection.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionInfo<'c> {
    /// The port that the client connected to.
    pub port: u16,
    /// The client's address according to the connection, whatever its requests' headers say.
    pub peer: SocketAddr,
    /// Whether the connection has TLS.
    pub is_tls: bool,
    /// The SNI of the TLS handshake.
    pub server_name: Option<&'c str>,
    /// Whether the client presented a certificate that was verified.
    pub is_mutual_tls: bool,
}

/// Who is at the ends of a client's connection. A *principal* is a certificate's first URI name, or else its first DNS name,
/// or else its subject.
///
/// Source: `envoy.service.auth.v3.AttributeContext.Peer`.
#[derive(Clone, Debug, Default)]
pub struct ConnectionIdentities {
    /// The principal of the client's certificate. Empty unless that was verified.
    pub client_principal: String,
    /// The principal of the listener's certificate. Empty without TLS.
    pub server_principal: String,
    /// The address that the client connected to.
    pub destination: Option<SocketAddr>,
}

/// Sends a [`Subrequest`] in the background when it is called, with the body that it is given then. The response is
/// discarded.
pub type DeferredSubrequest = Box<dyn FnOnce(Bytes)>;

/// A bidirectional streaming gRPC call. Dropping it ends the proxy's side, after what has been sent.
pub trait StreamingCall {
    /// Ready when the service has taken most of what was sent, or the call has ended.
    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()>;

    /// Queues framed messages.
    fn send(&mut self, data: Bytes);

    /// The next bytes of the service's messages. `None` once it has ended the call with status OK.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, CallFailed>>;

    /// Whether the proxy's own overload is why the call has failed, or is late.
    fn is_shed(&self) -> bool {
        false
    }

    /// Resets the call, and logs that as a failure of the service.
    fn abort(self: Box<Self>, reason: Reason);
}

/// A service could not be reached, or did not end a call with status OK.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallFailed;

/// A part of a worker's budget for buffered bodies. It is released on drop.
pub trait Reservation {
    /// Reserves more bytes. False if the budget has too few left.
    fn grow(&mut self, bytes: usize) -> bool;

    /// Releases all that has been reserved.
    fn release(&mut self) {}
}

/// Keeps the start of a request body on a disk. It is written, and then read once.
pub trait BodySpool {
    /// Appends all of `data`, or else nothing and yields false. After `Pending` it is called with the same data.
    fn poll_append(&mut self, cx: &mut Context<'_>, data: &Bytes) -> Poll<bool>;

    /// The next bytes. `None` at the end.
    fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Stop>>;
}

/// Wakes a request's task.
pub trait Timer {
    /// Ready once this time has passed.
    fn poll_until(&self, cx: &mut Context<'_>, at: Instant) -> Poll<()>;
}

/// Expands the command operators of access log formats for a request in progress.
pub trait Formatter {
    /// The expanded text. `%RESPONSE_CODE%` and `%RESP()%` refer to `response`. Operators without a value give
    /// `absent`.
    fn expand(&self, format: &FormatString, response: Option<&ResponseHead>, absent: &str) -> String;
}

/// A cluster that a filter sends requests to: an index into [`Chain::services`](crate::Chain::services).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServiceId(pub usize);

/// A request that a filter sends to a service.
#[derive(Debug)]
pub struct Subrequest {
    /// The service to send the request to.
    pub service: ServiceId,
    /// The request's head.
    pub head: RequestHead,
    /// The request's whole body.
    pub body: Bytes,
    /// The time allowed for the response. `None` is the proxy's limit for authorization services.
    pub timeout: Option<Duration>,
    /// The reason code of the client's request if the service does not respond.
    pub failure_reason: Reason,
}

/// The response to a [`Subrequest`].
#[derive(Debug)]
pub struct Subresponse {
    /// The response's head.
    pub head: ResponseHead,
    /// The response's whole body. Empty if it exceeded the proxy's limit.
    pub body: Bytes,
    /// The response's trailers.
    pub trailers: Fields,
}
