//! Leader election with a `coordination.k8s.io` Lease, following client-go's algorithm.
//!
//! The leader renews the Lease every 2 s, and steps down 10 s after its last successful renewal. Another candidate takes over once it
//! has seen no change of the Lease for 15 s. It measures that time on its own clock, so clocks are never compared across machines.
//! The 5 s between the two limits let the old leader's last writes finish before the new leader starts.

mod lease;
#[cfg(test)]
mod tests;

use std::time::Duration;

use kube::Client;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tracing::{debug, info, warn};

use crate::freshness::Freshness;
use crate::requests::ApiError;
use lease::LeaseLock;

/// How long a Lease is valid after its last change.
const LEASE_DURATION: Duration = Duration::from_secs(15);
/// How long the holder remains leader after its last renewal.
const RENEW_DEADLINE: Duration = Duration::from_secs(10);
/// The interval between attempts.
const RETRY_PERIOD: Duration = Duration::from_secs(2);

/// A candidate for leader election, and the Lease that it competes for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The namespace of the Lease.
    pub namespace: String,
    /// The name of the Lease.
    pub name: String,
    /// A unique identity for this controller, such as its pod name.
    pub identity: String,
}

/// A running leader election.
#[derive(Debug)]
pub struct LeaderElection {
    leading: watch::Receiver<bool>,
    /// Tells the task to stop.
    end: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

/// How a controller takes part in a [`LeaderElection`].
#[derive(Clone, Debug)]
pub struct ElectionOptions {
    candidate: Candidate,
    freshness: Freshness,
}

impl ElectionOptions {
    /// Takes part as this candidate.
    #[must_use]
    pub fn new(candidate: Candidate) -> ElectionOptions {
        // The default tracks no watch, so it never keeps this candidate from leading.
        ElectionOptions { candidate, freshness: Freshness::default() }
    }

    /// Acquires the Lease only while these watches are up to date, and releases it when they are disconnected. A leader with
    /// stale objects would write wrong statuses and addresses.
    #[must_use]
    pub fn while_fresh(self, freshness: Freshness) -> ElectionOptions {
        ElectionOptions { freshness, ..self }
    }
}

impl LeaderElection {
    /// Joins the election, on the current runtime.
    #[must_use]
    pub fn join(client: Client, options: ElectionOptions) -> LeaderElection {
        let ElectionOptions { candidate, freshness } = options;
        let (is_leader, leading) = watch::channel(false);
        let (end, stop_receiver) = oneshot::channel();
        let elector =
            Elector { lock: LeaseLock::new(client, candidate), freshness, is_leader, last_warning: None };
        LeaderElection { leading, end, task: tokio::spawn(elector.run(stop_receiver)) }
    }

    /// Whether this controller is the leader.
    #[must_use]
    pub fn leading(&self) -> watch::Receiver<bool> {
        self.leading.clone()
    }

    /// Steps down and releases the Lease, so that another candidate need not wait for it to expire.
    pub async fn end(self) {
        // The task may have ended already.
        let _ = self.end.send(());
        let _ = self.task.await;
    }
}

/// The task behind a `LeaderElection`.
struct Elector {
    lock: LeaseLock,
    freshness: Freshness,
    is_leader: watch::Sender<bool>,
    /// The last error that was logged as a warning.
    last_warning: Option<ApiError>,
}

impl Elector {
    async fn run(mut self, mut stop_receiver: oneshot::Receiver<()>) {
        tokio::select! {
            () = self.campaign() => {}
            // Dropping the `LeaderElection` also ends it.
            _ = &mut stop_receiver => {}
        }
        let was_leader = self.is_leader.send_replace(false);
        if was_leader {
            info!(lease = %self.lock, "giving up leadership: shutting down");
            self.release().await;
        }
    }

    /// Releases the Lease, so that the next leader need not wait for it to expire.
    async fn release(&mut self) {
        let cause = match timeout(RETRY_PERIOD, self.try_release()).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error,
            Err(_) => ApiError::timeout(RETRY_PERIOD),
        };
        debug!(lease = %self.lock, %cause, "cannot release the lease");
    }

    /// Releases the Lease. After a conflict, it reads the Lease and tries once more. The conflict may come from our own last renewal,
    /// which the API server can have carried out even though we cancelled the request.
    async fn try_release(&mut self) -> Result<(), ApiError> {
        match self.lock.release().await {
            Err(ApiError::Conflict) => {
                self.lock.refresh().await?;
                self.lock.release().await
            }
            other => other,
        }
    }

    /// Acquires the Lease, leads for as long as it can be renewed, and repeats.
    async fn campaign(&mut self) {
        loop {
            let renewed_at = self.acquire().await;
            info!(lease = %self.lock, "became the leader");
            self.is_leader.send_replace(true);
            self.renew(renewed_at).await;
            self.is_leader.send_replace(false);
            self.step_down().await;
        }
    }

    /// Logs why leadership has ended. If the watches are the cause, the Lease may still be ours, and is released.
    async fn step_down(&mut self) {
        if self.freshness.is_disconnected() {
            warn!(lease = %self.lock, "giving up leadership: the watches are disconnected");
            self.release().await;
        } else {
            warn!(lease = %self.lock, "lost leadership: the lease was not renewed in time");
        }
    }

    /// Retries until the Lease is ours. Returns the time just before the successful request.
    async fn acquire(&mut self) -> Instant {
        loop {
            let start = Instant::now();
            match timeout(RENEW_DEADLINE, self.lock.acquire_or_renew(Some(&self.freshness))).await {
                Ok(Ok(true)) => return start,
                // The request worked, but the Lease is not ours.
                Ok(Ok(false)) => self.last_warning = None,
                Ok(Err(error)) => self.warn_once(error),
                Err(_) => self.warn_once(ApiError::timeout(RENEW_DEADLINE)),
            }

            // The jitter keeps the candidates from trying at the same time.
            sleep(RETRY_PERIOD.mul_f32(1.0 + fastrand::f32())).await;
        }
    }

    /// Renews until another candidate holds the Lease, the renew deadline passes or the watches are disconnected.
    async fn renew(&mut self, mut renewed_at: Instant) {
        let mut next_attempt = renewed_at + RETRY_PERIOD;
        loop {
            let deadline = renewed_at + RENEW_DEADLINE;
            sleep_until(next_attempt.min(deadline)).await;
            if self.freshness.is_disconnected() {
                return;
            }

            let start = Instant::now();
            next_attempt = start + RETRY_PERIOD;

            // `None` skips the check that the watches are up to date. That is only required for taking the Lease over.
            match timeout_at(deadline, self.lock.acquire_or_renew(None)).await {
                Ok(Ok(true)) => renewed_at = start,
                // Another candidate holds the Lease, or the deadline has passed.
                Ok(Ok(false)) | Err(_) => return,
                Ok(Err(error)) => self.warn_once(error),
            }
        }
    }

    /// Logs a warning, unless it would repeat the previous warning. If the API server is unreachable, the watches already report that, and
    /// this logs only at debug level.
    fn warn_once(&mut self, error: ApiError) {
        if self.freshness.has_unreachable_watch() {
            debug!(lease = %self.lock, refusal = %error, "cannot acquire or renew the lease, retrying");
        } else if self.last_warning.as_ref() != Some(&error) {
            warn!(lease = %self.lock, refusal = %error, "cannot acquire or renew the lease, retrying");
            self.last_warning = Some(error);
        }
    }
}
