//! Request mirroring: sends copies of a request to other backends, and discards their responses.
//!
//! Each copy runs in its own task, which the original request never waits for. A copy is counted as lost when there is
//! no memory for it, when its namespace has too many copies in flight, or when forwarding it fails.

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use portcullis_http1::{Fields, Framing, RequestHead, ResponseHead, Version};

use super::operators::RequestFormatter;
use super::route::RouteMatch;
use super::{Client, ConnectionContext, Downstream, Exchange};
use crate::budget::Reservation;
use crate::buffers::READ_BUFFER_BYTES;
use crate::error::{ProxyError, Stage};
use crate::outgoing::Outgoing;
use crate::outgoing::mirror_queue::{MirrorSender, MirroredPart, Queue};
use crate::overload::{Account, Priority};
use crate::reason::Reason;
use crate::scratch::Scratch;
use crate::tables::BoundChain;
use crate::tables::rule::{Backend, RoutePolicy};
use crate::telemetry::Record;
use crate::timer::Timer;
use crate::worker::Worker;

/// Starts the mirrored copies of a request. They get the body through `scratch.outgoing`, which passes it on to each copy
/// as it arrives.
pub(super) fn spawn_all(
    ctx: &ConnectionContext<'_>,
    scratch: &mut Scratch,
    record: &Record,
    bound: &BoundChain,
    matched: &RouteMatch,
) {
    let worker = ctx.worker;
    let router = bound.chain.router();

    // Only the rule of an Ingress, which has `proxying` settings, can ask for mirrors without the body.
    let mirrors_body = matched.entry.rule().proxying().is_none_or(|proxying| proxying.mirrors_bodies);

    // A mirror may be configured for only a fraction of the requests. `sample_mirrors` makes that random choice.
    for service in router.sample_mirrors(&scratch.request, || worker.random()) {
        let Some(mirror) = bound.service(service) else { continue };
        // The namespace may have only so many mirrored requests in flight.
        let Some(permit) = Reservation::of(&worker.mirror_limit.share(matched.namespace()), 1) else {
            worker.metrics.mirrors_lost.add(1);
            continue;
        };

        // The copy gets the rule's header modifications and rewrites. If the rule asks for it, placeholders in the header
        // values, such as `%REQ(user-agent)%`, are expanded first.
        let formatter = RequestFormatter::new(ctx.client, &scratch.request, record);
        let expanded = record.expands_headers.then(|| router.for_request(&formatter));
        let modifications = expanded.as_ref().unwrap_or(router);
        let Ok(mut head) = modifications.mirrored_head(&scratch.request, matched.prefix_len) else {
            return; // the rewrite is invalid, and would be for every mirror
        };
        if let Some(host) = router.mirror_host(service) {
            let _ = head.set_authority(host.as_str().as_bytes()); // a hostname is a valid authority
        }
        if !mirrors_body {
            head.remove_body();
        }
        worker.metrics.mirrored.add(1);

        // The body reaches the mirror through a queue, whose memory is charged to the route.
        let max_queued_bytes = worker.shared.options.limits.mirror_bytes.0;
        let budget = worker.body_budget(Some(matched.namespace()));
        let account = worker.overload.account(&matched.entry.rule().id.route);
        let mut reservation = Reservation::new(&budget);
        account.charge_body(&mut reservation, Priority::Optional);
        let is_bodiless = head.framing() == Framing::None;
        let queue = Queue::new(reservation, max_queued_bytes, is_bodiless);
        if mirrors_body {
            scratch.outgoing.mirror(MirrorSender::new(&queue));
        }

        // Both copying the body and sending the mirrored request count against the namespace's CPU share.
        let cpu_share = || worker.cpu_share(Some(matched.namespace()));
        if !is_bodiless {
            scratch.outgoing.mirror_turns.get_or_insert_with(|| Box::new(cpu_share()));
        }
        let cpu = cpu_share();
        let worker = Rc::clone(worker);
        let mirror = Arc::clone(mirror);
        ctx.worker.tasks.spawn(async move {
            cpu.in_turns(pin!(send(&worker, account, &mirror, head, queue))).await;
            drop(permit);
        });
    }
}

/// Sends a mirrored request and discards its response.
async fn send(
    worker: &Rc<Worker>,
    account: Rc<Account>,
    mirror: &Backend,
    head: RequestHead,
    queue: Rc<Queue>,
) {
    let timer = worker.timer();
    // The real client is not needed: the forwarding headers are already in the head.
    let client = Client::internal();
    let ctx = ConnectionContext::new(worker, &timer, &client);

    let mut scratch = worker.scratches.take();
    scratch.request = head;
    let mut client_side = MirrorClient {
        queue,
        timeout: worker.shared.options.limits.mirror_timeout,
        timer: timer.new_timer(),
        is_body_sent: false,
        response_started: false,
        progress: 0,
    };
    let mut record = Record::new(client.address, Version::Http11);
    let policy = RoutePolicy::default();

    let mut exchange = Exchange::new(&ctx, &mut scratch, &mut client_side, &mut record);
    if exchange.admit_for(Some(account), Priority::Optional).is_err() {
        return worker.metrics.mirrors_lost.add(1);
    }
    match exchange.forward(&policy, mirror, None).await {
        Ok(_) => worker.scratches.give_back(scratch),
        Err(_) => worker.metrics.mirrors_lost.add(1),
    }
}

/// Stands in for the client of a mirrored request: it supplies the body from the queue, and discards the response.
struct MirrorClient {
    queue: Rc<Queue>,
    /// How long to wait for the response.
    timeout: Duration,
    timer: Timer,
    /// The whole body has been handed over.
    is_body_sent: bool,
    response_started: bool,
    progress: u64,
}

fn client_closed() -> ProxyError {
    ProxyError::downstream(Stage::ReceiveBody, Reason::ClientClosed)
}

impl Downstream for MirrorClient {
    fn poll_body(&mut self, cx: &mut Context<'_>, into: &mut Outgoing) -> Poll<Result<(), ProxyError>> {
        self.progress += 1;
        match ready!(self.queue.poll_next(cx)) {
            MirroredPart::Data(data) => Poll::Ready(into.shared_data(data)),
            MirroredPart::End => {
                into.end(&self.queue.trailers());
                Poll::Ready(Ok(()))
            }
            MirroredPart::Cancelled => Poll::Ready(Err(client_closed())),
        }
    }

    /// Pretends that the client has disconnected, which cancels the mirrored request. That happens when the queue has given
    /// up on the body, or when the response takes too long.
    fn poll_disconnected(&mut self, cx: &mut Context<'_>) -> Poll<ProxyError> {
        if self.queue.poll_cancelled(cx).is_ready() {
            return Poll::Ready(client_closed());
        }

        // The timeout starts only when the whole body is sent, because the real client decides how long that takes.
        if !self.is_body_sent && self.queue.is_drained() {
            self.is_body_sent = true;
            self.timer.set(self.timeout);
        }
        self.timer.poll_expired(cx).map(|()| client_closed())
    }

    fn send_interim(&mut self, _: &ResponseHead) {}

    fn send_head(&mut self, _: &ResponseHead, _: Framing, _: bool) -> Result<(), ProxyError> {
        self.response_started = true;
        Ok(())
    }

    fn poll_capacity(&mut self, _: &mut Context<'_>) -> Poll<Result<usize, ProxyError>> {
        Poll::Ready(Ok(READ_BUFFER_BYTES))
    }

    fn data(&mut self, _: &[u8]) -> Result<(), ProxyError> {
        Ok(())
    }

    fn end(&mut self, _: Option<&Fields>) -> Result<(), ProxyError> {
        Ok(())
    }

    fn poll_flush(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ProxyError>> {
        Poll::Ready(Ok(()))
    }

    fn response_started(&self) -> bool {
        self.response_started
    }

    fn progress(&self) -> u64 {
        self.progress
    }
}
