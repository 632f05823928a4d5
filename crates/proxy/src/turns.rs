//! Keeps large transfers and TLS handshakes from holding up a worker's other requests.
//!
//! A worker's [`CpuScheduler`] shares CPU time among Kubernetes namespaces: between two polls for I/O, the filters of each
//! namespace get one time slice, their *turn*. We use the same scheduler here, and treat transfers and handshakes as two
//! more namespaces. So all transfers together get one time slice, however many there are, and so do all handshakes.

use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use portcullis_filters::budget::{CpuScheduler, CpuShare, FilterBudgets};

/// The names under which transfers and handshakes are scheduled. No namespace can have these names.
const TRANSFERS: &str = "(transfers)";
const HANDSHAKES: &str = "(handshakes)";

/// A transfer has to wait for turns only once it has moved this many bytes, so that an ordinary web page never waits.
const MIN_TRANSFER_BYTES: u64 = 256 << 10;

/// After a transfer has run out of data, it may move this much without waiting for a turn. A long-lived stream of small
/// messages soon counts as a large transfer, and its messages must not be delayed.
const MESSAGE_BYTES: u64 = 16 << 10;

/// A transfer is charged one time slice for this many bytes. Counting bytes is cheaper than measuring time.
const BYTES_PER_SLICE: u32 = 1 << 20;

/// A worker's scheduler, for the work that is not a filter's.
#[derive(Clone)]
pub(crate) struct Turns(Rc<FilterBudgets>);

impl Turns {
    pub(crate) fn new(budgets: &Rc<FilterBudgets>) -> Turns {
        Turns(Rc::clone(budgets))
    }

    /// A scheduler for tests whose transfers are too short to take turns.
    #[cfg(test)]
    pub(crate) fn unlimited() -> Turns {
        let unlimited = || portcullis_filters::budget::SharedBudget::new(usize::MAX);
        Turns(Rc::new(FilterBudgets {
            encoders: unlimited(),
            scripts: unlimited(),
            script_time: FilterBudgets::DEFAULT_SCRIPT_TIME,
            cpu: CpuScheduler::default(),
        }))
    }

    /// Awaits a TLS handshake, and polls it only in the turns of handshakes.
    pub(crate) async fn handshake<F: Future>(&self, mut handshake: Pin<&mut F>) -> F::Output {
        let mut share = self.0.cpu.share(HANDSHAKES);
        poll_fn(|cx| {
            ready!(share.poll_ready(cx));
            let started = Instant::now();
            let polled = handshake.as_mut().poll(cx);
            // At most one slice is charged. If the kernel has preempted the thread, the elapsed time is far more than the
            // handshake has used, and charging all of it would make handshakes wait for many turns.
            share.count(started.elapsed().min(CpuScheduler::TIME_SLICE));
            polled
        })
        .await
    }
}

/// The scheduling state of one transfer. It is empty until the transfer turns out to be large.
#[derive(Default)]
pub(crate) struct TransferTurn(Option<Box<LargeTransfer>>);

struct LargeTransfer {
    share: CpuShare,
    /// How many of the transfer's bytes have been charged to `share`.
    charged_bytes: u64,
    /// How many bytes the transfer had moved when it last ran out of data.
    bytes_at_last_idle: u64,
    /// The transfer waits for its turn.
    is_waiting: bool,
}

impl TransferTurn {
    /// Ready when the transfer may move more. `moved` is the total of the bytes that it has moved so far.
    #[inline]
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, turns: &Turns, moved: u64) -> Poll<()> {
        if moved < MIN_TRANSFER_BYTES {
            return Poll::Ready(());
        }
        self.poll_large(cx, turns, moved)
    }

    #[inline(never)]
    fn poll_large(&mut self, cx: &mut Context<'_>, turns: &Turns, moved: u64) -> Poll<()> {
        let transfer = self.0.get_or_insert_with(|| {
            Box::new(LargeTransfer {
                share: turns.0.cpu.share(TRANSFERS),
                charged_bytes: moved,
                bytes_at_last_idle: 0,
                is_waiting: false,
            })
        });

        // The bytes since the last call are charged as time, at most one slice.
        let bytes = moved.saturating_sub(transfer.charged_bytes).min(BYTES_PER_SLICE.into()) as u32;
        transfer.charged_bytes = moved;
        transfer.share.count(CpuScheduler::TIME_SLICE * bytes / BYTES_PER_SLICE);

        if moved.saturating_sub(transfer.bytes_at_last_idle) < MESSAGE_BYTES {
            return Poll::Ready(());
        }
        let turn = transfer.share.poll_ready(cx);
        transfer.is_waiting = turn.is_pending();
        turn
    }

    /// Called when the transfer has to wait for anything other than a slow receiver. Unless it waits for its turn, it has
    /// then run out of data, and its next `MESSAGE_BYTES` need no turn.
    #[inline]
    pub(crate) fn note_idle(&mut self) {
        if let Some(transfer) = &mut self.0
            && !transfer.is_waiting
        {
            transfer.bytes_at_last_idle = transfer.charged_bytes;
        }
    }
}
