//! A value that is read once. If that fails, it is read again in the background until a read succeeds.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use crate::{Operation, Retry};

/// The result of reading a value.
pub struct LoadAttempt<T> {
    /// What could be read. It is used until the next attempt.
    pub value: T,
    /// Why the value is incomplete. `None` if the attempt succeeded.
    pub error: Option<String>,
}

/// A value that is read until that succeeds, and then never again. Retries run on a thread of their own, so they delay no
/// request.
pub struct RetriedLoad<T>(Arc<Shared<T>>);

struct Shared<T> {
    load: Box<dyn Fn() -> LoadAttempt<T> + Send + Sync>,
    state: Mutex<State<T>>,
}

struct State<T> {
    value: T,
    /// The retry state of a failed first attempt, until a retry thread takes it over.
    unclaimed_retry: Option<Retry>,
}

impl<T: Clone + Send + 'static> RetriedLoad<T> {
    /// Makes the first attempt on the calling thread.
    pub fn start(operation: Operation, load: impl Fn() -> LoadAttempt<T> + Send + Sync + 'static) -> Self {
        let LoadAttempt { value, error } = load();
        let unclaimed_retry = error.map(|error| {
            let no_subject = "";
            let mut retry = Retry::new(operation, no_subject);
            retry.failed(error);
            retry
        });

        let state = Mutex::new(State { value, unclaimed_retry });
        let started = Self(Arc::new(Shared { load: Box::new(load), state }));
        started.start_retries();
        started
    }

    /// The result of the last attempt.
    #[must_use]
    pub fn get(&self) -> T {
        self.start_retries();
        self.0.state().value.clone()
    }

    /// Starts the retry thread, if the first attempt failed and no thread has taken over yet. If the thread cannot be
    /// started, the next call of `get` tries again.
    fn start_retries(&self) {
        if self.0.state().unclaimed_retry.is_some() {
            let shared = Arc::downgrade(&self.0);
            let _ = std::thread::Builder::new()
                .name("io-retry".into())
                .spawn(move || retry_until_loaded(&shared));
        }
    }
}

impl<T> Shared<T> {
    fn state(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The body of the retry thread. It ends when an attempt succeeds or the value is dropped, and at once if another thread
/// has already claimed the retries.
fn retry_until_loaded<T>(shared: &Weak<Shared<T>>) {
    let Some(mut retry) = shared.upgrade().and_then(|shared| shared.state().unclaimed_retry.take()) else {
        return;
    };

    loop {
        retry.sleep();
        let Some(shared) = shared.upgrade() else { return };
        let LoadAttempt { value, error } = (shared.load)();
        shared.state().value = value;
        match error {
            Some(error) => retry.failed(error),
            None => return retry.succeeded(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;
    use crate::{FailureChanges, failures};

    #[tokio::test]
    async fn a_failed_load_is_repeated_without_being_used() {
        let is_failing =
            || failures().iter().any(|failure| failure.operation == Operation::ReadDnsConfiguration);
        let mut changes = FailureChanges::subscribe();
        let attempts = AtomicU32::new(0);
        let loaded = RetriedLoad::start(Operation::ReadDnsConfiguration, move || {
            let value = attempts.fetch_add(1, Ordering::Relaxed);
            LoadAttempt { value, error: (value < 2).then(|| "not yet".to_owned()) }
        });
        while is_failing() {
            changes.next().await;
        }
        assert_eq!(loaded.get(), 2);
    }
}
