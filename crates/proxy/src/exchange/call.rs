//! gRPC calls that the proxy makes of its own accord, by the way that requests take.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use portcullis_http1::{RequestHead, Version};

use super::asked::Asked;
use super::forward::forward;
use super::{Client, Surroundings};
use crate::buffers::READ;
use crate::grpc;
use crate::tables::rule::{Backend, Treatment};
use crate::telemetry::Record;
use crate::worker::Worker;

/// Calls a backend; true if it says within the time that the call has succeeded.
pub(crate) async fn call(
    worker: &Rc<Worker>,
    backend: &Backend,
    (head, body): (RequestHead, Bytes),
    timeout: Duration,
) -> bool {
    let (timer, client) = (worker.timer(), Client::nobody());
    let around = Surroundings { worker, timer: &timer, client: &client, served: None };
    let mut scratch = worker.scratches.take();
    scratch.request = head;
    let mut asked = Asked::new(None, body, READ);
    let mut record = Record::new(client.address, Version::Http2);
    let treatment = Treatment { request_timeout: Some(timeout), ..Treatment::default() };
    if forward(&around, &mut scratch, &mut asked, &mut record, (&treatment, backend), None).await.is_err() {
        return false;
    }
    worker.scratches.give_back(scratch);
    asked.answer().is_some_and(|answer| grpc::reply(&answer.head, &answer.trailers, &answer.body).is_some())
}
