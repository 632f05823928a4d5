//! gRPC calls that the proxy makes of its own accord, by the way that requests take.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use portcullis_filters::{Subresponse, grpc};
use portcullis_http1::{RequestHead, Version};

use super::filters::RequestFilters;
use super::forward::forward;
use super::subrequest::SubrequestClient;
use super::{Client, Surroundings};
use crate::buffers::READ;
use crate::tables::rule::{Backend, Treatment};
use crate::telemetry::Record;
use crate::worker::Worker;

/// Calls a backend; fails, with words for a log, unless it says within the time that the call has succeeded.
pub(crate) async fn call(
    worker: &Rc<Worker>,
    backend: &Backend,
    (head, body): (RequestHead, Bytes),
    timeout: Duration,
) -> Result<(), String> {
    let (timer, client) = (worker.timer(), Client::nobody());
    let around = Surroundings { worker, timer: &timer, client: &client, served: None };
    let mut scratch = worker.scratches.take();
    scratch.request = head;
    let mut caller = SubrequestClient::new(None, body, READ);
    let mut record = Record::new(client.address, Version::Http2);
    let treatment = Treatment { request_timeout: Some(timeout), ..Treatment::default() };
    let forwarded = forward(
        &around,
        &mut scratch,
        &mut caller,
        &mut record,
        &mut RequestFilters::default(),
        (&treatment, backend),
        None,
    )
    .await;
    forwarded.map_err(|failed| failed.error.reason.as_str())?;
    worker.scratches.give_back(scratch);
    let Subresponse { head, body, trailers } = caller.into_response().ok_or("no answer")?;
    grpc::reply(&head, &trailers, &body).map(drop).ok_or_else(|| {
        let said = |name: &[u8]| {
            String::from_utf8_lossy(trailers.get(name).or(head.fields.get(name)).unwrap_or(b"-"))
        };
        format!(
            "status {}, grpc-status {:.8}: {:.200}",
            head.status(),
            said(b"grpc-status"),
            said(b"grpc-message")
        )
    })
}
