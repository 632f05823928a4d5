//! Requests and gRPC calls that the proxy makes itself, for example to an authorization service. They take the same
//! forwarding path as clients' requests, with a `SubrequestClient` in place of a client connection.
//!
//! A request that is made on behalf of a route counts against that route's share of memory and connections, its
//! `account`.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use portcullis_filters::{Subresponse, grpc};
use portcullis_http1::{Fields, RequestHead, ResponseHead, Version};

use super::subrequest_client::SubrequestClient;
use super::{Client, ConnectionContext, Exchange};
use crate::buffers::READ_BUFFER_BYTES;
use crate::overload::{Account, Priority};
use crate::tables::rule::{Backend, RoutePolicy};
use crate::telemetry::Record;
use crate::worker::Worker;

/// Sends a request and returns the whole response. If the response's body exceeds `max_body_bytes`, the body is
/// returned empty. The error is a message for the log.
pub(crate) async fn send(
    worker: &Rc<Worker>,
    account: Option<Rc<Account>>,
    (policy, backend): (&RoutePolicy, &Backend),
    (head, body): (RequestHead, Bytes),
    max_body_bytes: usize,
) -> Result<Subresponse, &'static str> {
    let timer = worker.timer();
    let client = Client::internal();
    let ctx = ConnectionContext::new(worker, &timer, &client);
    let mut scratch = worker.scratches.take();
    scratch.request = head;
    let mut caller = SubrequestClient::new(None, body, max_body_bytes);
    let mut record = Record::new(client.address, Version::Http2);

    let mut exchange = Exchange::new(&ctx, &mut scratch, &mut caller, &mut record);
    exchange.admit_for(account, Priority::Required).map_err(|error| error.reason.as_str())?;
    let forwarded = exchange.forward(policy, backend, None).await;
    forwarded.map_err(|failed| failed.error.reason.as_str())?;

    worker.scratches.give_back(scratch);
    caller.into_response().ok_or("no response")
}

/// Makes a unary gRPC call and returns the response message. If the call fails or times out, the error is a message for
/// the log.
pub(crate) async fn call(
    worker: &Rc<Worker>,
    account: Option<Rc<Account>>,
    backend: &Backend,
    request: (RequestHead, Bytes),
    timeout: Duration,
) -> Result<Vec<u8>, String> {
    let policy = RoutePolicy { request_timeout: Some(timeout), ..RoutePolicy::default() };
    let Subresponse { head, body, trailers } =
        send(worker, account, (&policy, backend), request, READ_BUFFER_BYTES).await?;
    match grpc::reply(&head, &trailers, &body) {
        Some(message) => Ok(message.to_vec()),
        None => Err(describe_failed_call(&head, &trailers)),
    }
}

/// The statuses and message of a failed gRPC call, for the log. The service controls them, so they are truncated.
fn describe_failed_call(head: &ResponseHead, trailers: &Fields) -> String {
    // A gRPC response without a body carries its status in the head instead of the trailers.
    let received =
        |name: &[u8]| String::from_utf8_lossy(trailers.get(name).or(head.fields.get(name)).unwrap_or(b"-"));
    format!(
        "status {}, grpc-status {:.8}: {:.200}",
        head.status(),
        received(b"grpc-status"),
        received(b"grpc-message")
    )
}
