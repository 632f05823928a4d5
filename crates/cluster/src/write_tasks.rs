//! Write tasks, which retry until they succeed or are superseded.
//!
//! When a newer write supersedes a task, a request that the task has already sent is not aborted. The API server might apply an aborted
//! request all the same, even after the newer write, and it would log the request as timed out. So a task is cancelled only while it is
//! waiting, and its successor starts after it has ended. Tasks are aborted outright only when leadership is lost, or on drop.

use std::collections::HashMap;
use std::hash::Hash;

use tokio::sync::watch;
use tokio::task::JoinSet;

/// Runs at most one write task per key. Dropping it aborts them all.
pub(crate) struct WriteTasks<K> {
    /// For each key's latest task, a channel that says whether the task should keep running. It closes when the task ends.
    latest: HashMap<K, watch::Sender<bool>>,
    tasks: JoinSet<()>,
}

/// Tells a write task when it is cancelled. The task must keep the token until it ends, because dropping the token is what lets its
/// successor start.
pub(crate) struct CancellationToken(watch::Receiver<bool>);

impl<K: Eq + Hash> WriteTasks<K> {
    pub(crate) fn new() -> Self {
        WriteTasks { latest: HashMap::new(), tasks: JoinSet::new() }
    }

    /// Starts a task on the current runtime, replacing the previous one for this key.
    pub(crate) fn spawn<F>(&mut self, key: K, task: impl FnOnce(CancellationToken) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (active, cancellation) = watch::channel(true);
        let previous = self.latest.insert(key, active);
        let task = task(CancellationToken(cancellation));
        self.tasks.spawn(async move {
            // Cancel the previous task, and wait until it has ended.
            if let Some(previous) = previous {
                previous.send_replace(false);
                previous.closed().await;
            }
            task.await;
        });
    }

    /// Cancels the tasks whose keys `keep` rejects, and forgets the tasks that have ended.
    pub(crate) fn retain(&mut self, keep: impl Fn(&K) -> bool) {
        while self.tasks.try_join_next().is_some() {} // reap finished tasks
        self.latest.retain(|key, active| {
            if !keep(key) {
                active.send_replace(false);
            }

            // A cancelled task stays until it has ended, so that a successor can wait for it.
            !active.is_closed()
        });
    }

    /// Aborts all tasks immediately: a controller that lost leadership must send nothing more.
    pub(crate) fn abort(&mut self) {
        *self = Self::new();
    }
}

impl CancellationToken {
    /// Awaits the future, or returns `None` as soon as the task is cancelled.
    pub(crate) async fn wait<T>(&mut self, future: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            _ = self.0.wait_for(|active| !active) => None,
            outcome = future => Some(outcome),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
    use tokio::time::{Instant, sleep};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Two requests of ten seconds each.
    async fn task(
        name: &'static str,
        mut cancellation: CancellationToken,
        completed: UnboundedSender<&'static str>,
    ) {
        for _ in 0..2 {
            let Some(()) = cancellation.wait(async {}).await else { return };
            sleep(10 * SECOND).await;
            completed.send(name).unwrap();
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_sent_request_completes_before_the_newest_task_starts() {
        let (mut tasks, start) = (WriteTasks::new(), Instant::now());
        let (completed, mut completions) = unbounded_channel();
        for name in ["first", "overtaken", "newest"] {
            tasks.spawn((), |cancellation| task(name, cancellation, completed.clone()));
            sleep(SECOND).await;
            tasks.retain(|()| name != "first");
        }
        drop(completed);
        let mut seen = Vec::new();
        while let Some(name) = completions.recv().await {
            seen.push((name, start.elapsed().as_secs()));
        }
        assert_eq!(seen, [("first", 10), ("newest", 20), ("newest", 30)]);
    }
}
