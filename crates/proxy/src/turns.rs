//! Keeps large transfers and TLS handshakes from holding up a worker's other requests.
//!
//! Each kind of work counts as one more namespace of the worker's [`CpuScheduler`]. So all transfers together get one time
//! slice between two polls for I/O, however many there are, and so do all handshakes.

use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use portcullis_filters::budget::{CpuScheduler, CpuShare, FilterBudgets};

/// The names under which transfers and handshakes are scheduled. No namespace can have these names.
const TRANSFERS: &str = "(transfers)";
const HANDSHAKES: &str = "(handshakes)";

/// A transfer takes turns once it has moved this many bytes, so that an ordinary page never waits.
const MIN_TRANSFER_BYTES: u64 = 256 << 10;

/// After a transfer has run out of data, it may move this much without a turn, so that the messages of a long stream
/// never wait.
const MESSAGE_BYTES: u64 = 16 << 10;

/// The bytes that count as one time slice. Counting them is cheaper than reading the clock.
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
            // A thread that the kernel has preempted meanwhile must not owe many rounds.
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
    /// The transfer's bytes that have been counted.
    counted: u64,
    /// The transfer's bytes when it last ran out of data.
    idle_at: u64,
    /// The transfer waits for its turn.
    is_waiting: bool,
}

impl TransferTurn {
    /// Ready when a transfer that has `moved` this many bytes so far may move more.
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
                counted: moved,
                idle_at: 0,
                is_waiting: false,
            })
        });

        // The bytes since the last call are charged as time, at most one slice.
        let bytes = moved.saturating_sub(transfer.counted).min(BYTES_PER_SLICE.into()) as u32;
        transfer.counted = moved;
        transfer.share.count(CpuScheduler::TIME_SLICE * bytes / BYTES_PER_SLICE);

        if moved.saturating_sub(transfer.idle_at) < MESSAGE_BYTES {
            return Poll::Ready(());
        }
        let turn = transfer.share.poll_ready(cx);
        transfer.is_waiting = turn.is_pending();
        turn
    }

    /// Notes that the transfer waits for no receiver. Unless it waits for its turn, it has run out of data.
    #[inline]
    pub(crate) fn note_idle(&mut self) {
        if let Some(transfer) = &mut self.0
            && !transfer.is_waiting
        {
            transfer.idle_at = transfer.counted;
        }
    }
}
