//! A worker's answers to questions about its open requests.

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

/// After a survey that took longer than [`BRIEF`], a worker rests this many times as long, so that frequent readers
/// cannot take its time.
const REST_FACTOR: u32 = 4;
const BRIEF: Duration = Duration::from_millis(1);
const MAX_REST: Duration = Duration::from_millis(500);

/// Answers whenever somebody asks. Never completes.
pub(crate) async fn answer_surveys(worker: Rc<Worker>) {
    let Some(mailbox) = worker.shared.surveys.mailbox(worker.index) else { return };
    loop {
        mailbox.asked().await;
        let began = Instant::now();
        mailbox.publish(count(&worker.overload, began).await);
        for (query, reply) in mailbox.take_queries() {
            if !reply.is_closed() {
                let _ = reply.send(list(&worker.overload, &query).await); // its reader may have left
            }
        }
        let took = began.elapsed();
        if took > BRIEF {
            tokio::time::sleep((took * REST_FACTOR).min(MAX_REST)).await;
        }
    }
}

async fn count(accounts: &OverloadManager, now: Instant) -> OpenCounts {
    let mut counts: HashMap<OpenKey, OpenRequests, foldhash::fast::RandomState> = HashMap::default();
    let mut stalled = std::collections::HashMap::new();
    let add = |_: &Origin, request: &RequestProgress| {
        let Some(key) = request.key() else { return };
        if let (OpenKey::Series(series), Some(since)) = (key, request.silent_since())
            && now.saturating_duration_since(since) >= OpenRequests::OVERDUE_AFTER
        {
            *stalled.entry(*series).or_default() += 1;
        }
        let wait = request.wait().map(|(_, since)| now.saturating_duration_since(since));
        let one = OpenRequests {
            in_flight: 1,
            waiting: wait.is_some().into(),
            overdue: (wait >= Some(OpenRequests::OVERDUE_AFTER)).into(),
            longest_wait: wait.unwrap_or_default(),
        };
        match counts.get_mut(key) {
            Some(sum) => sum.add(&one),
            None => drop(counts.insert(key.clone(), one)),
        }
    };
    accounts.visit_requests(add).await;
    OpenCounts { taken: now, requests: counts.into_iter().collect(), stalled }
}

async fn list(accounts: &OverloadManager, query: &WaitingQuery) -> WaitingList {
    accounts.collect_details().await;
    let mut longest = BTreeMap::new();
    let mut count = 0;
    let select = |account: &Origin, request: &RequestProgress| {
        // A request without details has only just begun to wait.
        let (Some((wait, since)), Some(details)) = (request.wait(), &request.details) else { return };
        let beyond_limit;
        let key = match known_key(request, query) {
            Some(key) => key,
            None => {
                beyond_limit = SeriesKey { route: Some(account.clone()), ..SeriesKey::default() };
                &beyond_limit
            }
        };
        if !query.filter.matches_waiting(&details.summary, key) {
            return;
        }
        count += 1;
        if longest.len() >= MAX_LISTED {
            if longest.last_key_value().is_some_and(|((newest, _), _)| since >= *newest) {
                return;
            }
            longest.pop_last();
        }
        let listed = WaitingRequest { since, wait, key: key.clone(), details: (**details).clone() };
        longest.insert((since, count), listed);
    };
    accounts.visit_requests(select).await;
    WaitingList { longest: longest.into_values().collect(), count }
}

/// `None` for a request beyond the limit on series.
fn known_key<'k>(request: &'k RequestProgress, query: &'k WaitingQuery) -> Option<&'k SeriesKey> {
    match request.key()? {
        OpenKey::Series(id) => query.series.get(id),
        OpenKey::Filtering(key) => Some(key),
    }
}
