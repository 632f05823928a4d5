//! How other threads wake and end the main loop.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use rustix::io::Errno;

/// The flags that other threads set for the main loop, and the descriptor that wakes it.
pub(super) struct Signals {
    eventfd: OwnedFd,
    is_draining: AtomicBool,
    is_stopped: AtomicBool,
}

impl Signals {
    pub(super) fn new() -> io::Result<Self> {
        let eventfd = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        Ok(Self { eventfd, is_draining: AtomicBool::new(false), is_stopped: AtomicBool::new(false) })
    }

    /// Ends the main loop's current or next `wait`.
    pub(super) fn wake(&self) {
        // The write fails only if the eventfd's counter is full, and then a wake-up is already pending.
        let _ = rustix::io::write(&self.eventfd, &1u64.to_ne_bytes());
    }

    /// Tells the main loop to shut down gracefully.
    pub(super) fn drain(&self) {
        self.is_draining.store(true, Ordering::SeqCst);
        self.wake();
    }

    pub(super) fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::SeqCst)
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::SeqCst)
    }

    /// Waits for a wake-up, a readable descriptor or the deadline.
    pub(super) fn wait(&self, descriptors: &[BorrowedFd<'_>], deadline: Instant) -> io::Result<()> {
        let remaining = deadline.saturating_duration_since(Instant::now());
        let timeout = Timespec::try_from(remaining).map_err(io::Error::other)?;
        let mut polled: Vec<_> = descriptors
            .iter()
            .copied()
            .chain([self.eventfd.as_fd()])
            .map(|descriptor| PollFd::from_borrowed_fd(descriptor, PollFlags::IN))
            .collect();

        // Reading resets the eventfd's counter. It fails with `AGAIN` if there was no wake-up.
        let result =
            poll(&mut polled, Some(&timeout)).and_then(|_| rustix::io::read(&self.eventfd, &mut [0; 8]));
        match result {
            Ok(_) | Err(Errno::AGAIN | Errno::INTR) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

/// Tells the main loop to stop at once when it is dropped.
pub(super) struct StopOnDrop(pub(super) Arc<Signals>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.is_stopped.store(true, Ordering::SeqCst);
        self.0.wake();
    }
}
