//! The order of the queries within one DNS lookup.
//!
//! A name may stand for several absolute names, its *candidates*: the name itself, and the name with each search
//! domain. A *search* tries the candidates in turn. For each, it queries A and AAAA, and each query tries the
//! nameservers in turn. A nameserver is *silent* if it does not respond at all.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures::future::select;
use hickory_proto::rr::{Name, RecordType};
use tokio::time::timeout;

use crate::limits::{QUICK_TIMEOUT, RESOLUTION_DELAY};
use crate::nameserver::Nameserver;
use crate::search_list::Candidate;
use crate::{Answer, LookupError};

type LookupResult = Result<Answer, LookupError>;

/// How long a search waits for a silent nameserver.
pub(crate) enum SearchMode {
    /// Waits for the nameserver's whole timeout, in every query.
    Strict,
    /// Waits only for [`QUICK_TIMEOUT`], except for the last nameserver, and then skips the silent one in later queries.
    /// The number says how many nameservers at the start of the list are skipped by now.
    Quick(AtomicUsize),
}

impl SearchMode {
    /// How many nameservers at the start of the list are no longer queried.
    pub(crate) fn skipped_nameservers(&self) -> usize {
        match self {
            SearchMode::Strict => 0,
            SearchMode::Quick(skipped) => skipped.load(Ordering::Relaxed),
        }
    }
}

/// Which address families are queried, and when.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum AddressQueries {
    /// A and AAAA at once.
    Concurrent,
    /// AAAA after the result for A.
    Sequential,
    /// Only A.
    Ipv4Only,
}

/// The nameservers of one search, and how they are queried.
pub(crate) struct Search<'a> {
    /// The nameservers, in the order in which they are queried.
    pub(crate) nameservers: Vec<&'a Nameserver>,
    /// How many times one query goes through the list of nameservers.
    pub(crate) attempts: usize,
    pub(crate) address_queries: AddressQueries,
    pub(crate) mode: SearchMode,
}

impl Search<'_> {
    /// The addresses of the first candidate that has any.
    ///
    /// When a name is refreshed, `previous` is the candidate that had the last answer. If the query for that candidate
    /// fails with anything but `NotFound`, the search ends with that failure. Going on could find an address for a later
    /// candidate, which would be a different host.
    pub(crate) async fn run(
        &self,
        mut candidates: VecDeque<Candidate>,
        previous: Option<&str>,
        on_partial: &impl Fn(Answer),
    ) -> LookupResult {
        let is_previous = |candidate: &Candidate| previous == Some(&candidate.name.to_ascii());
        let mut failure = LookupError::NotFound;
        while let Some(candidate) = candidates.pop_front() {
            let (first, second) = self.query_families(&candidate.name, on_partial).await;

            // Whether no nameserver has responded to any query for this candidate. With `Ipv4Only`, there was no second
            // query, and `second` is a made-up `NotFound`.
            let is_silent = match (&first, &second) {
                (Err(LookupError::NoResponse(_)), Err(LookupError::NoResponse(_))) => true,
                (Err(LookupError::NoResponse(_)), _) => self.address_queries == AddressQueries::Ipv4Only,
                _ => false,
            };

            match merge(first, second) {
                Ok(answer) => return Ok(answer),
                Err(LookupError::NotFound) => continue,
                Err(error) => failure = error,
            }
            if is_previous(&candidate) {
                break;
            }

            // If the nameservers are silent, each further search domain would cost another timeout. So skip those
            // candidates, and try only the name itself.
            if is_silent && candidate.has_search_domain {
                // But if `previous` is among the skipped candidates, the name itself may be a different host. Give up
                // instead.
                if candidates.iter().any(|later| later.has_search_domain && is_previous(later)) {
                    break;
                }
                candidates.retain(|later| !later.has_search_domain);
            }
        }
        Err(failure)
    }

    /// Queries A and AAAA for a name, and returns the results in the order of their arrival.
    ///
    /// If the second is slow, `on_partial` gets the addresses of the first meanwhile.
    async fn query_families(
        &self,
        name: &Name,
        on_partial: &impl Fn(Answer),
    ) -> (LookupResult, LookupResult) {
        let v4 = pin!(self.query(name, RecordType::A));
        let v6 = pin!(self.query(name, RecordType::AAAA));
        let (first, mut second_query) = match self.address_queries {
            AddressQueries::Concurrent => select(v4, v6).await.into_inner(),
            AddressQueries::Sequential => (v4.await, v6),
            AddressQueries::Ipv4Only => return (v4.await, Err(LookupError::NotFound)),
        };

        if let Ok(second) = timeout(RESOLUTION_DELAY, &mut second_query).await {
            return (first, second);
        }
        if let Ok(answer) = &first {
            on_partial(Answer { is_partial: true, ..answer.clone() });
        }
        (first, second_query.await)
    }

    /// Queries the nameservers in order, for one type of record.
    ///
    /// The first nameserver that gives a definite answer decides, even if it says that the name does not exist. A later
    /// nameserver may be a public fallback, which does not know private names.
    async fn query(&self, name: &Name, kind: RecordType) -> LookupResult {
        let mut failure = LookupError::NoResponse("no nameserver is configured".to_owned());
        let nameservers = self.nameservers.iter().enumerate().skip(self.mode.skipped_nameservers());
        let max_queries = nameservers.len().saturating_mul(self.attempts);

        for (index, nameserver) in nameservers.cycle().take(max_queries) {
            let querying = nameserver.lookup(name, kind);
            let is_last = index + 1 >= self.nameservers.len();
            let result = match &self.mode {
                SearchMode::Quick(skipped) if !is_last => {
                    let result = timeout(QUICK_TIMEOUT, querying).await;
                    // After a timeout, skip this nameserver from now on. Some nameservers drop only AAAA queries, so
                    // only the timeout of an A query proves that it is silent.
                    if result.is_err() && kind == RecordType::A {
                        skipped.fetch_max(index + 1, Ordering::Relaxed);
                    }
                    result.unwrap_or_else(|_| Err(nameserver.timed_out()))
                }
                SearchMode::Quick(_) | SearchMode::Strict => querying.await,
            };

            match result {
                Ok(_) | Err(LookupError::NotFound) => return result,
                // If one nameserver has sent an error, report that rather than a later timeout. After an error, `run`
                // goes on to the next search domain, but after silence it skips them.
                Err(_) if matches!(failure, LookupError::ErrorResponse(_)) => {}
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}

/// Combines the results of the two address families.
///
/// The answer is partial if one family has failed. Without any address, a failure wins over "not found".
fn merge(one: LookupResult, other: LookupResult) -> LookupResult {
    match (one, other) {
        (Ok(mut one), Ok(other)) => {
            one.addresses.extend(other.addresses);
            Ok(Answer { valid_until: one.valid_until.min(other.valid_until), ..one })
        }
        (Ok(answer), Err(error)) | (Err(error), Ok(answer)) => {
            Ok(Answer { is_partial: !matches!(error, LookupError::NotFound), ..answer })
        }
        (Err(LookupError::NotFound), Err(error)) | (Err(error), Err(_)) => Err(error),
    }
}
