//! *Taps*: live subscriptions to single requests, served at `/tap` on the admin endpoint. A tap gets a JSON line for each
//! selected request when that request ends.
//!
//! Each tap has a [`TapFilter`] and a bounded queue of lines. Workers never wait for a slow reader: if the queue is full, the
//! line is dropped and counted. `telemetry::tap` writes the lines, and `admin::tap` serves them.

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::{Context, Poll, Waker};

use arc_swap::ArcSwap;
use futures::Stream;
use portcullis_model::WeightedBackend;
use portcullis_telemetry::{RequestEntry, TapFilter};

use crate::limits::Limits;

/// The taps of a proxy.
pub(crate) struct Taps {
    /// Whether `open` has any tap. While no tap is open, this flag is all that a request reads.
    is_active: AtomicBool,
    open: ArcSwap<Vec<Arc<Tap>>>,
    /// Why the taps have ended, once the proxy stops. This lock also serializes changes to `open`.
    end_reason: Mutex<Option<TapEnd>>,
    /// Why this process allows no taps, if it does not.
    disabled: OnceLock<&'static str>,
    max_taps: usize,
    queue_bytes: usize,
}

/// Why the proxy ends its taps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TapEnd {
    Shutdown,
    /// A new process has the admin address.
    Takeover,
}

/// Why a tap is not opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TapError {
    #[error("{0}")]
    Disabled(&'static str),
    #[error("the limit of {0} open taps is reached: close one, or start the proxy with --limit taps=N")]
    TooMany(usize),
}

struct Tap {
    filter: TapFilter,
    queue: Mutex<LineQueue>,
}

/// What a tap's reader has not fetched yet.
#[derive(Default)]
struct LineQueue {
    lines: Vec<u8>,
    /// The number of lines that did not fit. All of them are later than those in `lines`.
    dropped: u64,
    end: Option<TapEnd>,
    reader_waker: Option<Waker>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Taps {
    pub(crate) fn new(limits: &Limits) -> Taps {
        Taps {
            is_active: AtomicBool::new(false),
            open: ArcSwap::default(),
            end_reason: Mutex::new(None),
            disabled: OnceLock::new(),
            max_taps: limits.taps,
            queue_bytes: limits.tap_bytes.0,
        }
    }

    /// Whether any tap is open.
    #[inline]
    pub(crate) fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Relaxed)
    }

    /// Refuses new taps with this explanation.
    pub(crate) fn disable(&self, explanation: &'static str) {
        self.disabled.get_or_init(|| explanation);
    }

    /// Fails if this process allows no taps.
    pub(crate) fn check_enabled(&self) -> Result<(), TapError> {
        match self.disabled.get() {
            Some(explanation) => Err(TapError::Disabled(explanation)),
            None => Ok(()),
        }
    }

    /// Opens a tap, which gets the requests that start from now on.
    pub(crate) fn subscribe(self: &Arc<Self>, filter: TapFilter) -> Result<Subscription, TapError> {
        self.check_enabled()?;
        let end_reason = lock(&self.end_reason);
        if self.open.load().len() >= self.max_taps {
            return Err(TapError::TooMany(self.max_taps));
        }

        // A tap that is opened while the proxy stops ends at once.
        let queue = LineQueue { end: *end_reason, ..LineQueue::default() };
        let tap = Arc::new(Tap { filter, queue: Mutex::new(queue) });
        self.set_open(self.open.load().iter().chain([&tap]).cloned().collect());
        Ok(Subscription { taps: Arc::clone(self), tap, has_ended: false })
    }

    /// Replaces the list of open taps. The caller holds the lock of `end_reason`.
    fn set_open(&self, open: Vec<Arc<Tap>>) {
        self.is_active.store(!open.is_empty(), Ordering::Relaxed);
        self.open.store(Arc::new(open));
    }

    /// Queues a request's line for each tap that selects it. `render` is called at most once, and only if one of those taps
    /// has room.
    pub(crate) fn publish(
        &self,
        entry: &RequestEntry<'_>,
        backend: Option<&WeightedBackend>,
        render: impl Fn() -> String,
    ) {
        let backend = backend.map(|backend| (&backend.origin, backend.port));
        let selects = |filter: &TapFilter| filter.matches(entry) && filter.matches_backend(backend);

        let mut rendered = None;
        for tap in self.open.load().iter().filter(|tap| selects(&tap.filter)) {
            // Take the lock only to check for room. Rendering happens outside it, because other workers would wait meanwhile.
            let has_room = lock(&tap.queue).lines.len() < self.queue_bytes;
            let line = if has_room { Some(&*rendered.get_or_insert_with(&render)) } else { None };

            // Another worker may have filled the queue meanwhile.
            tap.update(|queue| match line {
                Some(line) if queue.lines.len() < self.queue_bytes => {
                    queue.lines.extend_from_slice(line.as_bytes());
                }
                _ => queue.dropped += 1,
            });
        }
    }

    /// Ends every tap, after the lines that it has queued. If this is called again, the first reason is kept.
    pub(crate) fn end(&self, reason: TapEnd) {
        let mut end_reason = lock(&self.end_reason);
        let reason = *end_reason.get_or_insert(reason);
        for tap in self.open.load().iter() {
            tap.update(|queue| queue.end = Some(reason));
        }
    }
}

impl Tap {
    /// Changes the queue, and wakes its reader.
    fn update(&self, change: impl FnOnce(&mut LineQueue)) {
        let mut queue = lock(&self.queue);
        change(&mut queue);
        let reader_waker = queue.reader_waker.take();
        drop(queue);

        if let Some(reader_waker) = reader_waker {
            reader_waker.wake();
        }
    }
}

/// The reading end of a tap: a stream of whole lines. Dropping it closes the tap.
pub(crate) struct Subscription {
    taps: Arc<Taps>,
    tap: Arc<Tap>,
    has_ended: bool,
}

impl Stream for Subscription {
    type Item = Vec<u8>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Vec<u8>>> {
        if self.has_ended {
            return Poll::Ready(None);
        }

        // Take all that is queued, and leave a waker for the next line.
        let empty = LineQueue { reader_waker: Some(cx.waker().clone()), ..LineQueue::default() };
        let LineQueue { mut lines, dropped, end, .. } = std::mem::replace(&mut *lock(&self.tap.queue), empty);

        if dropped > 0 {
            lines.extend(format!("{{\"type\":\"dropped\",\"count\":{dropped}}}\n").bytes());
        }
        if let Some(end) = end {
            let reason = match end {
                TapEnd::Shutdown => "shutdown",
                TapEnd::Takeover => "takeover",
            };
            lines.extend(format!("{{\"type\":\"end\",\"reason\":\"{reason}\"}}\n").bytes());
            self.has_ended = true;
        }
        if lines.is_empty() { Poll::Pending } else { Poll::Ready(Some(lines)) }
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let _serialized = lock(&self.taps.end_reason);
        let open = self.taps.open.load_full();
        self.taps.set_open(open.iter().filter(|tap| !Arc::ptr_eq(tap, &self.tap)).cloned().collect());
    }
}
