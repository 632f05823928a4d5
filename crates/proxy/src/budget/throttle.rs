//! Limits the rate and concurrency of each namespace's background operations.

use std::sync::Arc;

use portcullis_filters::budget::ByNamespace;
use tokio::sync::Semaphore;
use tokio::time::sleep;

use crate::limits::TaskLimit;

/// A rate and concurrency limit for each Kubernetes namespace. A namespace has `limit.count` permits. An operation holds
/// a permit until it ends, which limits concurrency. Even a short operation holds its permit for `limit.period`, which
/// limits the rate to `count` operations in a period.
pub(crate) struct Throttle {
    limit: TaskLimit,
    permits: ByNamespace<Arc<Semaphore>>,
}

impl Throttle {
    pub(crate) fn new(limit: TaskLimit) -> Throttle {
        Throttle { limit, permits: ByNamespace::default() }
    }

    /// Waits for a permit of `namespace`, and then runs the operation that `make_operation` creates. Operations get their
    /// permits in order of arrival.
    pub(crate) async fn run<F: Future>(
        &self,
        namespace: &str,
        make_operation: impl FnOnce() -> F,
    ) -> F::Output {
        let permits = self.permits.get_or_insert(namespace, || Arc::new(Semaphore::new(self.limit.count)));
        let permit = Arc::new(Arc::clone(&permits).acquire_owned().await); // the semaphore is never closed

        // The permit is released once both this function and the timer's task have dropped their references.
        let period = sleep(self.limit.period);
        let permit_for_period = Arc::clone(&permit);
        tokio::spawn(async move {
            period.await;
            drop(permit_for_period);
        });
        make_operation().await
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn operations_wait_for_the_rate_and_concurrency_of_their_own_namespace_only() {
        let throttle = Throttle::new(TaskLimit { count: 2, period: Duration::from_secs(1) });
        let epoch = Instant::now();
        let start = |namespace, seconds| {
            throttle.run(namespace, move || async move {
                let started = epoch.elapsed().as_secs();
                sleep(Duration::from_secs(seconds)).await;
                started
            })
        };
        let started = tokio::join!(start("a", 5), start("a", 0), start("a", 9), start("a", 0), start("b", 0));
        assert_eq!(started, (0, 0, 1, 5, 0));
    }
}
