//! The open requests of one route on one worker. Tunnels, L4 connections and UDP flows count as requests.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::future::poll_fn;
use std::ops::Range;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use portcullis_model::Origin;
use portcullis_telemetry::Resource;
use slab::Slab;

use super::ledger::{Ledger, PARTS_PER_DESCRIPTOR, Usage, WeightedUsage};
use super::manager::OverloadManager;
use super::progress::RequestProgress;
use crate::error::ProxyError;

/// The memory of a request without its head and body: its task, its state and its sockets. In bytes.
const REQUEST_BYTES: usize = 16 << 10;
/// A head is kept as received and as sent, in buffers that have grown by doubling.
const HEAD_COPIES: usize = 3;
/// What the buffers and sockets of a transfer hold when its receiver does not keep up, in bytes.
const FULL_BACKLOG_BYTES: usize = 512 << 10;

/// The cap of a route that is no longer heavy rises by one in this many requests at a time.
const CAP_STEP: usize = 16;

/// What a new request holds.
pub(crate) struct RequestCost {
    pub(crate) head_bytes: usize,
    /// The body that may arrive before the endpoint is connected.
    pub(crate) body_bytes: usize,
    pub(crate) client_socket: ClientSocket,
}

/// How a request holds the descriptor of its client's connection.
pub(crate) enum ClientSocket {
    /// The connection has none.
    None,
    /// The connection carries no other request meanwhile.
    Own,
    /// The connection's requests hold equal parts.
    Shared(SocketShare),
}

/// Counts the requests of a connection. The connection has the original, and each request a clone.
#[derive(Clone, Default)]
pub(crate) struct SocketShare(Rc<()>);

impl ClientSocket {
    fn descriptor_parts(&self) -> usize {
        match self {
            ClientSocket::None => 0,
            ClientSocket::Own => PARTS_PER_DESCRIPTOR,
            ClientSocket::Shared(share) => {
                let requests = Rc::strong_count(&share.0) - 1;
                PARTS_PER_DESCRIPTOR.div_ceil(requests.max(1))
            }
        }
    }
}

/// What a transfer holds of its bodies.
#[derive(Clone, Copy)]
pub(crate) struct Backlog {
    /// Its receiver does not keep up, so its buffers are full.
    pub(crate) is_stalled: bool,
    /// The bytes that are kept for a retry.
    pub(crate) replay_bytes: usize,
}

/// One route's requests.
pub(super) struct Account {
    pub(super) route: Origin,
    requests: RefCell<Slab<OpenRequest>>,
    /// Set once the route is heavy: a new request can then only take the place of one that has ended.
    cap: Cell<Option<Cap>>,
    /// What the ledger has for it.
    published: Cell<WeightedUsage>,
}

#[derive(Clone, Copy)]
struct Cap {
    requests: usize,
    /// What is short.
    resource: Resource,
}

pub(super) struct OpenRequest {
    /// Later requests have higher ones.
    number: u64,
    head_bytes: usize,
    backlog_bytes: usize,
    client_socket: ClientSocket,
    has_endpoint_socket: bool,
    is_cancelled: bool,
    waker: Option<Waker>,
    pub(super) progress: RequestProgress,
}

impl OpenRequest {
    /// Wakes its task to describe it, if it waits and has not done so.
    pub(super) fn ask_for_details(&mut self) {
        if self.progress.ask_for_details() {
            self.waker.iter().for_each(Waker::wake_by_ref);
        }
    }

    fn usage(&self) -> WeightedUsage {
        if self.is_cancelled {
            return WeightedUsage::default(); // it ends when its task runs next
        }
        let endpoint_parts = if self.has_endpoint_socket { PARTS_PER_DESCRIPTOR } else { 0 };
        let held = Usage {
            bytes: REQUEST_BYTES + HEAD_COPIES * self.head_bytes + self.backlog_bytes,
            descriptor_parts: self.client_socket.descriptor_parts() + endpoint_parts,
        };
        // A request without a waker has only just arrived, and has yet to say what it waits for.
        let is_working = self.waker.is_some() && self.progress.is_running() && self.backlog_bytes == 0;
        if is_working { WeightedUsage::working(held) } else { WeightedUsage::stalled(held) }
    }

    #[inline]
    fn poll_cancelled(&mut self, cx: &Context<'_>) -> Poll<ProxyError> {
        if self.is_cancelled {
            return Poll::Ready(ProxyError::OVERLOADED);
        }
        if self.waker.as_ref().is_none_or(|waker| !waker.will_wake(cx.waker())) {
            self.waker = Some(cx.waker().clone());
        }
        Poll::Pending
    }
}

impl Account {
    pub(super) fn new(route: &Origin) -> Account {
        Account {
            route: route.clone(),
            requests: RefCell::default(),
            cap: Cell::new(None),
            published: Cell::default(),
        }
    }

    /// The resource for lack of which the route may have no further request, if any.
    #[inline]
    pub(super) fn lacks(&self) -> Option<Resource> {
        let cap = self.cap.get()?;
        (self.requests.borrow().len() >= cap.requests).then_some(cap.resource)
    }

    /// Keeps the route from growing for lack of a resource, or lets it grow again.
    pub(super) fn set_cap(&self, lacking: Option<Resource>) {
        let requests = || self.requests.borrow().iter().filter(|(_, request)| !request.is_cancelled).count();
        self.cap.set(lacking.map(|resource| Cap { requests: requests(), resource }));
    }

    /// Raises the cap, if there is one, by a step. Lifting it would admit all waiting clients at once, before their
    /// memory shows.
    pub(super) fn raise_cap(&self) {
        let raised =
            |cap: Cap| Cap { requests: cap.requests.saturating_add(cap.requests / CAP_STEP + 1), ..cap };
        self.cap.set(self.cap.get().map(raised));
    }

    pub(super) fn usage(&self) -> WeightedUsage {
        let mut total = WeightedUsage::default();
        for (_, request) in self.requests.borrow().iter() {
            total += request.usage();
        }
        total
    }

    /// Reports this usage in place of the previous one.
    pub(super) fn publish(&self, ledger: &mut Ledger, usage: WeightedUsage) {
        ledger.replace(&self.route, self.published.replace(usage), usage);
    }

    /// Cancels one in `divisor` of the requests that hold a resource: those that weigh the most, and of those the
    /// newest, which lose the least work. Returns their number.
    pub(super) fn cancel(&self, resource: Resource, divisor: usize) -> usize {
        let mut requests = self.requests.borrow_mut();
        let open = requests.iter_mut().map(|(_, request)| request);
        let mut holders: Vec<_> = open.filter(|request| request.usage().weighted.of(resource) > 0).collect();
        holders
            .sort_unstable_by_key(|request| Reverse((request.usage().weighted.of(resource), request.number)));
        holders.truncate(holders.len().div_ceil(divisor));
        for request in &mut holders {
            request.is_cancelled = true;
            request.waker.take().into_iter().for_each(Waker::wake);
        }
        holders.len()
    }

    /// Visits the requests in a range of places. False if there are no further places.
    pub(super) fn visit(&self, places: Range<usize>, mut visit: impl FnMut(&mut OpenRequest)) -> bool {
        let mut requests = self.requests.borrow_mut();
        let count = requests.capacity();
        for place in places.start..places.end.min(count) {
            if let Some(request) = requests.get_mut(place) {
                visit(request);
            }
        }
        places.end < count
    }

    /// Frees spare memory. Returns whether the account is still needed.
    pub(super) fn sweep(&self) -> bool {
        let mut requests = self.requests.borrow_mut();
        requests.shrink_to_fit();
        !requests.is_empty() || self.published.get() != WeightedUsage::default()
    }
}

/// A request's entry in its route's account, which it leaves on drop.
pub(crate) struct Admission {
    manager: Rc<OverloadManager>,
    account: Rc<Account>,
    key: usize,
}

impl Admission {
    /// A request is presumed to need a socket to its endpoint.
    #[inline]
    pub(super) fn new(
        manager: &Rc<OverloadManager>,
        account: Rc<Account>,
        number: u64,
        cost: RequestCost,
    ) -> Admission {
        let key = account.requests.borrow_mut().insert(OpenRequest {
            number,
            head_bytes: cost.head_bytes,
            backlog_bytes: cost.body_bytes.min(FULL_BACKLOG_BYTES),
            client_socket: cost.client_socket,
            has_endpoint_socket: true,
            is_cancelled: false,
            waker: None,
            progress: RequestProgress::default(),
        });
        Admission { manager: Rc::clone(manager), account, key }
    }

    /// Notes that the request shares its connection to the endpoint with others.
    pub(crate) fn share_endpoint_socket(&self) {
        if let Some(request) = self.account.requests.borrow_mut().get_mut(self.key) {
            request.has_endpoint_socket = false;
        }
    }

    /// Changes what is known about the request's progress.
    #[inline]
    pub(crate) fn update_progress(&self, update: impl FnOnce(&mut RequestProgress)) {
        if let Some(request) = self.account.requests.borrow_mut().get_mut(self.key) {
            update(&mut request.progress);
        }
    }

    /// Ready when the request may move data. Cancelled requests free their memory only when their tasks run, and that is
    /// after all that were ready before. So those of a heavy route let them go first, instead of filling more buffers.
    #[inline]
    pub(crate) fn poll_turn(&self, cx: &Context<'_>) -> Poll<Result<(), ProxyError>> {
        if self.account.cap.get().is_none_or(|cap| cap.resource != Resource::Memory) {
            return Poll::Ready(Ok(()));
        }
        if self.account.requests.borrow().get(self.key).is_some_and(|request| request.is_cancelled) {
            return Poll::Ready(Err(ProxyError::OVERLOADED));
        }
        if self.manager.has_pending_cancellations() {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        Poll::Ready(Ok(()))
    }

    /// Notes the state of the request's transfer. Ready when the request must end to make room for others.
    #[inline]
    pub(crate) fn poll_cancelled(&self, cx: &Context<'_>, backlog: Backlog) -> Poll<ProxyError> {
        self.manager.tick();
        let mut requests = self.account.requests.borrow_mut();
        let Some(request) = requests.get_mut(self.key) else { return Poll::Pending };
        let buffered_bytes = if backlog.is_stalled { FULL_BACKLOG_BYTES } else { 0 };
        request.backlog_bytes = buffered_bytes + backlog.replay_bytes;
        request.poll_cancelled(cx)
    }

    /// Completes when the request must end. It does not borrow the admission, but must not outlive it.
    pub(crate) fn cancelled(&self) -> impl Future<Output = ProxyError> + Unpin + use<> {
        let account = Rc::clone(&self.account);
        let key = self.key;
        poll_fn(move |cx| {
            let mut requests = account.requests.borrow_mut();
            requests.get_mut(key).map_or(Poll::Pending, |request| request.poll_cancelled(cx))
        })
    }
}

impl Drop for Admission {
    #[inline]
    fn drop(&mut self) {
        self.account.requests.borrow_mut().try_remove(self.key);
        self.manager.on_request_end();
    }
}

/// Runs a step of a request until `cancelled`, from [`Admission::cancelled`], completes. The proxy's own requests have
/// no admission.
pub(crate) fn cancellable<T, E: From<ProxyError>>(
    mut cancelled: Option<impl Future<Output = ProxyError> + Unpin>,
    mut step: impl Future<Output = Result<T, E>> + Unpin,
) -> impl Future<Output = Result<T, E>> {
    poll_fn(move |cx| match (pin!(&mut step).poll(cx), &mut cancelled) {
        (Poll::Pending, Some(cancelled)) => pin!(cancelled).poll(cx).map(|error| Err(error.into())),
        (polled, _) => polled,
    })
}
