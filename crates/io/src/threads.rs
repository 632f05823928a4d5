//! Starts threads, and retries if that fails. A running process may temporarily lack the memory or the permission for
//! another thread, and should not lose a feature for good because of that.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::Builder;
use std::time::Instant;

use tokio::sync::Notify;

use crate::Retry;

/// The threads that could not be started.
static PENDING: Mutex<Vec<PendingThread>> = Mutex::new(Vec::new());
/// Notified when a thread is added to `PENDING`.
static ADDED: Notify = Notify::const_new();

type Body = Box<dyn FnOnce() + Send>;

struct PendingThread {
    /// Creates the thread's builder. Tests replace it to make the start fail.
    builder: fn() -> Builder,
    name: &'static str,
    /// What the thread runs. A failed start drops the closure that it was given. So that closure only gets a reference,
    /// and takes the body out once the thread is running.
    body: Arc<Mutex<Option<Body>>>,
    retry: Retry,
}

/// Runs `body` on a thread of this name. If that cannot be started now, `retry` records it, and
/// [`retry_thread_starts`] starts it later.
pub fn start_thread(name: &'static str, retry: Retry, body: impl FnOnce() + Send + 'static) {
    PendingThread::new(name, retry, body).start();
}

/// Starts the threads that [`start_thread`] could not. Never completes. It runs as a task, because a thread of its own
/// might fail to start too.
pub async fn retry_thread_starts() {
    loop {
        match start_due_threads() {
            Some(due) => {
                let _ = tokio::time::timeout_at(due.into(), ADDED.notified()).await;
            }
            None => ADDED.notified().await,
        }
    }
}

/// Tries to start each pending thread whose retry is due. Returns when the next retry is due, if any thread is left.
fn start_due_threads() -> Option<Instant> {
    let mut pending = lock(&PENDING);
    pending.retain_mut(|thread| {
        let has_started = thread.retry.is_due() && thread.try_start();
        !has_started
    });
    pending.iter().filter_map(|thread| thread.retry.due()).min()
}

impl PendingThread {
    fn new(name: &'static str, retry: Retry, body: impl FnOnce() + Send + 'static) -> PendingThread {
        PendingThread { builder: Builder::new, name, body: Arc::new(Mutex::new(Some(Box::new(body)))), retry }
    }

    /// Starts the thread now, or else leaves it to `retry_thread_starts`.
    fn start(mut self) {
        if !self.try_start() {
            lock(&PENDING).push(self);
            ADDED.notify_one();
        }
    }

    fn try_start(&mut self) -> bool {
        let shared = Arc::clone(&self.body);
        let started = (self.builder)().name(self.name.to_owned()).spawn(move || {
            let body = lock(&shared).take();
            if let Some(body) = body {
                body();
            }
        });

        self.retry.record(&started);
        started.is_ok()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;
    use crate::{Operation, failures};

    static ATTEMPTS: AtomicU32 = AtomicU32::new(0);

    /// No address space has room for the first two stacks.
    fn fails_twice() -> Builder {
        let is_failing = ATTEMPTS.fetch_add(1, Ordering::Relaxed) < 2;
        if is_failing { Builder::new().stack_size(usize::MAX / 4) } else { Builder::new() }
    }

    #[tokio::test]
    async fn a_thread_that_cannot_be_started_is_a_failure_until_a_retry_starts_it() {
        let is_failing = || failures().iter().any(|failure| failure.subject == "thread");
        tokio::spawn(retry_thread_starts());
        tokio::task::yield_now().await; // it now waits with nothing to do
        let (report, reported) = tokio::sync::oneshot::channel();
        let body = move || report.send(std::thread::current().name().map(str::to_owned)).unwrap();
        let thread = PendingThread::new("late", Retry::new(Operation::StartLogWriter, "thread"), body);
        PendingThread { builder: fails_twice, ..thread }.start();
        assert!(is_failing());
        assert_eq!(reported.await.unwrap().as_deref(), Some("late"));
        assert_eq!(ATTEMPTS.load(Ordering::Relaxed), 3);
        assert!(!is_failing());
    }
}
