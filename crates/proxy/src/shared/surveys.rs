//! Lets other threads ask the workers about their open requests, for metrics and the admin endpoint.
//!
//! Open requests are private to their worker, so that serving them needs no locks. A thread that wants to know about them,
//! the *reader*, therefore runs a *survey*: it wakes each worker, and the worker goes through its own requests and
//! publishes the result. There are two kinds of question: counts of the open requests, and a list of the waiting ones.
//!
//! A worker may be stuck. A reader does not wait long for such a worker, and questions do not pile up for it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use portcullis_telemetry::{OpenKey, OpenRequests, SeriesId, SeriesKey, TapFilter};
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::timeout_at;

use crate::overload::{RequestDetails, Wait};

/// How long a reader waits for new counts. After that it takes a worker's previous ones.
const COUNT_TIMEOUT: Duration = Duration::from_millis(250);
/// How often a reader that blocks checks for new counts.
const COUNT_POLL: Duration = Duration::from_millis(1);
/// How long a reader waits for the workers' lists.
const LIST_TIMEOUT: Duration = Duration::from_secs(3);

/// The mailboxes of all workers.
pub(crate) struct Surveys(Box<[SurveyMailbox]>);

/// The questions to one worker, and its last counts.
pub(crate) struct SurveyMailbox {
    asked: Notify,
    counts: watch::Sender<OpenCounts>,
    queries: Mutex<Vec<(Arc<WaitingQuery>, oneshot::Sender<WaitingList>)>>,
}

/// A worker's open requests.
pub(crate) struct OpenCounts {
    /// When the worker began to count.
    pub(crate) taken: Instant,
    pub(crate) requests: Vec<(OpenKey, OpenRequests)>,
    /// For each metric series, the number of responses whose backend has been silent for [`OpenRequests::OVERDUE_AFTER`].
    pub(crate) stalled: HashMap<SeriesId, u64>,
}

/// Which waiting requests to list.
pub(crate) struct WaitingQuery {
    pub(crate) filter: TapFilter,
    /// The Gateway, route and backend of each metric series. An open request knows only the ID of its series.
    pub(crate) series: HashMap<SeriesId, SeriesKey>,
}

/// The requests that a [`WaitingQuery`] selects on one worker.
pub(crate) struct WaitingList {
    /// The requests that have waited longest.
    pub(crate) longest: Vec<WaitingRequest>,
    /// How many requests the query selects in all.
    pub(crate) count: usize,
}

pub(crate) struct WaitingRequest {
    pub(crate) since: Instant,
    pub(crate) wait: Wait,
    pub(crate) key: SeriesKey,
    pub(crate) details: RequestDetails,
}

impl Surveys {
    pub(crate) fn new(workers: usize) -> Surveys {
        let mailbox = |_| SurveyMailbox {
            asked: Notify::new(),
            counts: watch::Sender::new(OpenCounts {
                stalled: HashMap::new(),
                taken: Instant::now(),
                requests: Vec::new(),
            }),
            queries: Mutex::default(),
        };
        Surveys((0..workers).map(mailbox).collect())
    }

    pub(crate) fn mailbox(&self, worker: usize) -> Option<&SurveyMailbox> {
        self.0.get(worker)
    }

    /// Asks the workers to count their open requests again, and waits for that. [`Surveys::counts`] returns the result.
    pub(crate) async fn recount(&self) {
        let asked_at = self.wake_workers();
        for mailbox in &self.0 {
            let mut counts = mailbox.counts.subscribe();
            let recounted = async { counts.wait_for(|counts| counts.taken >= asked_at).await.is_ok() };
            let _ = timeout_at((asked_at + COUNT_TIMEOUT).into(), recounted).await;
        }
    }

    /// Like `recount`, but blocks, for a thread without a runtime.
    pub(crate) fn recount_blocking(&self) {
        let asked_at = self.wake_workers();
        let is_late = |mailbox: &SurveyMailbox| mailbox.counts.borrow().taken < asked_at;
        while self.0.iter().any(is_late) && asked_at.elapsed() < COUNT_TIMEOUT {
            std::thread::sleep(COUNT_POLL);
        }
    }

    /// Wakes all workers, and returns the current time. A worker has answered once its counts are from that time or later.
    fn wake_workers(&self) -> Instant {
        let asked_at = Instant::now();
        for mailbox in &self.0 {
            mailbox.asked.notify_one();
        }
        asked_at
    }

    /// The last counts of each worker. A stuck worker's counts are old, and its requests have kept waiting since. So the age
    /// of the counts is added to the longest wait.
    pub(crate) fn counts(&self) -> Vec<(OpenKey, OpenRequests)> {
        let mut all = Vec::new();
        for mailbox in &self.0 {
            let counts = mailbox.counts.borrow();
            let age = counts.taken.elapsed();
            for (key, mut requests) in counts.requests.iter().cloned() {
                if requests.waiting > 0 {
                    requests.longest_wait += age;
                }
                all.push((key, requests));
            }
        }
        all
    }

    /// The stalled responses of each worker, as it last counted them.
    pub(crate) fn stalled(&self) -> Vec<(SeriesId, u64)> {
        self.0.iter().flat_map(|mailbox| mailbox.counts.borrow().stalled.clone()).collect()
    }

    /// Asks each worker for its waiting requests. A worker that has not responded in time yields `None`.
    pub(crate) async fn list(&self, query: WaitingQuery) -> Vec<Option<WaitingList>> {
        let query = Arc::new(query);
        let replies: Vec<_> = self.0.iter().map(|mailbox| mailbox.post(&query)).collect();
        let deadline = self.wake_workers() + LIST_TIMEOUT;

        let mut lists = Vec::new();
        for reply in replies {
            lists.push(timeout_at(deadline.into(), reply).await.ok().and_then(Result::ok));
        }
        lists
    }
}

impl SurveyMailbox {
    /// Queues a query, and drops those whose readers have given up, so that they do not pile up for a stuck worker.
    fn post(&self, query: &Arc<WaitingQuery>) -> oneshot::Receiver<WaitingList> {
        let (sender, reply) = oneshot::channel();
        let mut queries = self.queries.lock().unwrap_or_else(PoisonError::into_inner);
        queries.retain(|(_, sender)| !sender.is_closed());
        queries.push((Arc::clone(query), sender));
        reply
    }

    /// Completes when somebody wants new counts, or has a query.
    pub(crate) async fn asked(&self) {
        self.asked.notified().await;
    }

    pub(crate) fn publish(&self, counts: OpenCounts) {
        self.counts.send_replace(counts);
    }

    pub(crate) fn take_queries(&self) -> Vec<(Arc<WaitingQuery>, oneshot::Sender<WaitingList>)> {
        std::mem::take(&mut self.queries.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_worker_that_is_stuck_is_read_with_its_last_counts_whose_waits_go_on() {
        let surveys = Surveys::new(1);
        let requests = OpenRequests { in_flight: 2, waiting: 1, ..OpenRequests::default() };
        let requests = vec![(OpenKey::Filtering(Box::default()), requests)];
        surveys.mailbox(0).unwrap().publish(OpenCounts {
            stalled: HashMap::new(),
            taken: Instant::now(),
            requests,
        });
        surveys.recount().await;
        surveys.recount_blocking();
        let [(_, read)] = surveys.counts()[..] else { panic!("one count was published") };
        assert_eq!((read.in_flight, read.waiting, read.longest_wait >= 2 * COUNT_TIMEOUT), (2, 1, true));
    }
}
