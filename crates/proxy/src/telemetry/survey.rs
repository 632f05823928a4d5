//! A worker's side of a *survey*: the admin endpoint asks every worker to count its open requests, or to list those
//! that are waiting. Requests thus need not update shared counters themselves.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use portcullis_model::Origin;
use portcullis_telemetry::{OpenKey, OpenRequests, SeriesKey};

use super::waiting::MAX_LISTED;
use crate::overload::{OverloadManager, RequestProgress};
use crate::shared::surveys::{OpenCounts, WaitingList, WaitingQuery, WaitingRequest};
use crate::worker::Worker;

/// After a survey that took longer than [`NEGLIGIBLE_SURVEY_TIME`], a worker pauses for this many times the survey's
/// duration before it answers the next. Otherwise frequent surveys could take much of the worker's time from its
/// requests.
const REST_FACTOR: u32 = 4;
const NEGLIGIBLE_SURVEY_TIME: Duration = Duration::from_millis(1);
const MAX_REST: Duration = Duration::from_millis(500);

/// Answers each survey that arrives in this worker's mailbox. Never completes.
pub(crate) async fn answer_surveys(worker: Rc<Worker>) {
    let Some(mailbox) = worker.shared.surveys.mailbox(worker.index) else { return };
    loop {
        mailbox.asked().await;

        let began = Instant::now();
        mailbox.publish(count_open_requests(&worker.overload, began).await);
        for (query, reply) in mailbox.take_queries() {
            if !reply.is_closed() {
                let _ = reply.send(list_waiting_requests(&worker.overload, &query).await); // its reader may have left
            }
        }

        let took = began.elapsed();
        if took > NEGLIGIBLE_SURVEY_TIME {
            tokio::time::sleep((took * REST_FACTOR).min(MAX_REST)).await;
        }
    }
}

/// Counts the worker's open requests by series.
async fn count_open_requests(overload: &OverloadManager, now: Instant) -> OpenCounts {
    let mut counts: HashMap<OpenKey, OpenRequests, foldhash::fast::RandomState> = HashMap::default();
    let mut stalled = std::collections::HashMap::new();

    let add = |_: &Origin, request: &RequestProgress| {
        let Some(key) = request.key() else { return };
        if let OpenKey::Series(series) = key
            && has_stalled(request, now)
        {
            *stalled.entry(*series).or_default() += 1;
        }

        let figures = figures_of(request, now);
        if let Some(sum) = counts.get_mut(key) {
            sum.add(&figures);
        } else {
            counts.insert(key.clone(), figures);
        }
    };
    overload.visit_requests(add).await;

    OpenCounts { taken: now, requests: counts.into_iter().collect(), stalled }
}

/// Whether the backend has been silent for too long in the middle of a response.
fn has_stalled(request: &RequestProgress, now: Instant) -> bool {
    request
        .silent_since()
        .is_some_and(|since| now.saturating_duration_since(since) >= OpenRequests::OVERDUE_AFTER)
}

/// What one request contributes to the figures of open requests.
fn figures_of(request: &RequestProgress, now: Instant) -> OpenRequests {
    let waited = request.wait().map(|(_, since)| now.saturating_duration_since(since));
    let is_overdue = waited.is_some_and(|waited| waited >= OpenRequests::OVERDUE_AFTER);
    OpenRequests {
        in_flight: 1,
        waiting: waited.is_some().into(),
        overdue: is_overdue.into(),
        longest_wait: waited.unwrap_or_default(),
    }
}

/// Lists the worker's waiting requests that a query selects.
async fn list_waiting_requests(overload: &OverloadManager, query: &WaitingQuery) -> WaitingList {
    overload.collect_details().await;

    let mut selection = Selection::default();
    overload.visit_requests(|route, request| selection.offer(route, request, query)).await;
    WaitingList { longest: selection.longest.into_values().collect(), count: selection.count }
}

/// The waiting requests that a query has selected so far.
#[derive(Default)]
struct Selection {
    /// The requests that have waited longest, at most `MAX_LISTED`. The key is the start of the wait, and a number that
    /// makes it unique.
    longest: BTreeMap<(Instant, usize), WaitingRequest>,
    /// The number of all selected requests, listed or not.
    count: usize,
}

impl Selection {
    /// Adds a request of `route`, if it is waiting and the query selects it.
    fn offer(&mut self, route: &Origin, request: &RequestProgress, query: &WaitingQuery) {
        let Some((wait, since)) = request.wait() else { return };
        // `collect_details` has just had every waiting request fill in its details. A request without them has begun to wait
        // since then.
        let Some(details) = &request.details else { return };

        // A request that has no series of its own is shown with its route alone.
        let route_only;
        let key = match series_key(request, query) {
            Some(key) => key,
            None => {
                route_only = SeriesKey { route: Some(route.clone()), ..SeriesKey::default() };
                &route_only
            }
        };
        if !query.filter.matches_waiting(&details.summary, key) {
            return;
        }
        self.count += 1;

        // In a full list, a request can only replace one that has waited less.
        if self.longest.len() >= MAX_LISTED {
            if self.longest.last_key_value().is_some_and(|((newest, _), _)| since >= *newest) {
                return;
            }
            self.longest.pop_last();
        }
        let listed = WaitingRequest { since, wait, key: key.clone(), details: (**details).clone() };
        self.longest.insert((since, self.count), listed);
    }
}

/// The Gateway, route and backend that a request is counted for. `None` if the request has no metrics series of its own,
/// because the limit on series was reached.
fn series_key<'k>(request: &'k RequestProgress, query: &'k WaitingQuery) -> Option<&'k SeriesKey> {
    match request.key()? {
        OpenKey::Series(id) => query.series.get(id),
        OpenKey::Filtering(key) => Some(key),
    }
}
