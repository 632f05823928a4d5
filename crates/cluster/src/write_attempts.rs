//! The retry loop for one write of a Kubernetes object that we generate, such as a Gateway's Service or Deployment.
//!
//! The loop limits concurrent requests, backs off after failures, and slows down a write that something else keeps undoing.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use crate::contention::{Contention, WriteIntent};
use crate::deletions::Effect;
use crate::requests::ApiError;
use crate::write_tasks::CancellationToken;
use crate::writer::retry;

/// The longest delay before a retry.
const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// What the writes of one writer share.
#[derive(Clone)]
pub(crate) struct WriteLimits {
    permits: Arc<Semaphore>,
    contention: Contention,
    request_timeout: Duration,
}

/// An attempt that will be repeated.
pub(crate) struct FailedAttempt {
    pub(crate) error: ApiError,
    /// Whether this is the first attempt, or the previous attempt failed with a different error. Only then is the failure
    /// logged.
    pub(crate) is_new: bool,
}

impl WriteLimits {
    /// Creates the limits of one writer. `subject` says in reports what that writer writes.
    pub(crate) fn new(
        subject: &str,
        max_concurrent_requests: usize,
        request_timeout: Duration,
    ) -> WriteLimits {
        WriteLimits {
            permits: Arc::new(Semaphore::new(max_concurrent_requests)),
            contention: Contention::new(subject),
            request_timeout,
        }
    }

    /// Repeats `send` with backoff until it succeeds, and calls `report` for each failure. Returns `None` if the task is
    /// cancelled first. A request that was already sent is not cancelled.
    pub(crate) async fn retry<SendFuture, ReportFuture>(
        &self,
        intent: &WriteIntent,
        cancellation: &mut CancellationToken,
        send: impl Fn() -> SendFuture,
        report: impl Fn(FailedAttempt) -> ReportFuture,
    ) -> Option<()>
    where
        SendFuture: Future<Output = Result<Effect, ApiError>>,
        ReportFuture: Future<Output = ()>,
    {
        let mut delays = retry::delays();
        let mut previous_error = None;
        loop {
            // The permit is held only during the request, and not during the waits. So an object whose writes keep failing, or keep being
            // undone, does not delay the others.
            cancellation.wait(self.contention.wait(intent)).await?;
            let permit = cancellation.wait(self.permits.acquire()).await?.ok()?;
            let result = timeout(self.request_timeout, send()).await;
            drop(permit);

            match result.unwrap_or_else(|_| Err(ApiError::timeout(self.request_timeout))) {
                Ok(effect) => {
                    if effect == Effect::Written {
                        self.contention.record(intent.clone());
                    }
                    return Some(());
                }
                Err(error) => {
                    let is_new = previous_error.as_ref() != Some(&error);
                    previous_error = Some(error.clone());
                    report(FailedAttempt { error, is_new }).await;
                }
            }
            cancellation.wait(sleep(delays.next().unwrap_or(MAX_BACKOFF))).await?;
        }
    }
}
