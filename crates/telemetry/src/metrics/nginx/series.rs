//! The series of the ingress-nginx metrics for one path of an Ingress.
//!
//! A *series* is the set of counters for one combination of labels. A path has a series for each method and status. A series
//! is created by its first request, and freed together with its path. The total number of series is capped, to bound memory.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arc_swap::ArcSwap;
use portcullis_http1::Method;
use portcullis_model::{NginxMetricLabels, Origin};

use super::counters::{Counters, NginxRequest};
use crate::metrics::sharded::Sharded;
use crate::metrics::traffic::has_share;

/// What nginx reports for a request that ended without a response.
const CLIENT_CLOSED: u16 = 499;

/// The labels of a series that come from the configuration. They identify one path of an Ingress.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NginxPathKey {
    pub(super) ingress: Origin,
    pub(super) controller_class: Arc<str>,
    pub(super) host: Arc<str>,
    pub(super) path: Arc<str>,
    pub(super) service: Arc<str>,
    /// The value of the label `canary`. Empty for the requests that do not go to a canary.
    pub(super) canary: Arc<str>,
}

impl NginxPathKey {
    /// The key of a rule's requests to `backend`. Without a backend, it is the key of the requests that reach none.
    #[must_use]
    pub fn new(ingress: &Origin, labels: &NginxMetricLabels, backend: Option<&Origin>) -> NginxPathKey {
        let canary = labels.canaries.iter().find(|canary| Some(&canary.service) == backend);
        NginxPathKey {
            ingress: ingress.clone(),
            controller_class: Arc::clone(&labels.controller_class),
            host: Arc::clone(&labels.host),
            path: Arc::clone(&labels.path),
            service: Arc::clone(&labels.service),
            canary: canary.map_or_default(|canary| Arc::clone(&canary.value)),
        }
    }
}

/// The labels of a series that come from the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RequestLabels {
    pub(super) status: u16,
    pub(super) method: &'static str,
}

impl RequestLabels {
    fn for_request(request: &NginxRequest) -> RequestLabels {
        let method = match request.method {
            Method::Get => "GET",
            Method::Head => "HEAD",
            Method::Post => "POST",
            Method::Put => "PUT",
            Method::Delete => "DELETE",
            Method::Connect => "CONNECT",
            Method::Options => "OPTIONS",
            Method::Trace => "TRACE",
            Method::Patch => "PATCH",
            // A client can invent any number of methods.
            Method::Other => "OTHER",
        };
        let status = if request.status == 0 { CLIENT_CLOSED } else { request.status };
        RequestLabels { status, method }
    }
}

/// The series of one [`NginxPathKey`].
#[derive(Debug, Default)]
pub struct NginxPathSeries(ArcSwap<BTreeMap<RequestLabels, Arc<Series>>>);

impl NginxPathSeries {
    /// Counts a request on a worker.
    ///
    /// The first request with its method and status creates a series. If `limit` has no room for another series, the request
    /// is counted in the limit's overflow counters. Once a series is busy, counting in it takes no lock.
    pub fn count(&self, key: &NginxPathKey, limit: &NginxSeriesLimit, worker: usize, request: &NginxRequest) {
        let labels = RequestLabels::for_request(request);
        let count_in =
            |workers: &Sharded<Counters>| workers.write(worker, |counters| counters.count(request));
        if let Some(series) = self.0.load().get(&labels) {
            count_in(&series.workers);
        } else if let Some(series) = self.insert(labels, &key.ingress.namespace, limit) {
            count_in(&series.workers);
        } else if let Some(overflow) = limit.overflow_of(labels.status) {
            count_in(overflow);
        }
    }

    /// Creates the series with these labels, unless another worker has just done so. `None` if the namespace has no
    /// room for it.
    #[cold]
    fn insert(
        &self,
        labels: RequestLabels,
        namespace: &Arc<str>,
        limit: &NginxSeriesLimit,
    ) -> Option<Arc<Series>> {
        // Besides guarding the usage, this lock keeps two workers from replacing the map at once and losing a series.
        let mut usage = lock(&limit.usage);
        let current = self.0.load_full();
        if let Some(series) = current.get(&labels) {
            return Some(Arc::clone(series));
        }

        let in_namespace = usage.by_namespace.get(namespace).copied().unwrap_or(0);

        // `has_share` applies the rule of `NginxSeriesLimit::new`.
        if !has_share(in_namespace, usage.total, limit.limit) {
            return None;
        }
        usage.by_namespace.insert(Arc::clone(namespace), in_namespace + 1);
        usage.total += 1;

        let series = Arc::new(Series {
            workers: new_counters(limit.workers),
            namespace: Arc::clone(namespace),
            usage: Arc::clone(&limit.usage),
        });
        let mut updated = BTreeMap::clone(&current);
        updated.insert(labels, Arc::clone(&series));
        self.0.store(Arc::new(updated));
        Some(series)
    }

    /// A snapshot of the path's series.
    pub(super) fn all(&self) -> Arc<BTreeMap<RequestLabels, Arc<Series>>> {
        self.0.load_full()
    }
}

/// The counters of a series. Dropping it makes room for another.
#[derive(Debug)]
pub(super) struct Series {
    pub(super) workers: Sharded<Counters>,
    namespace: Arc<str>,
    usage: Arc<Mutex<Usage>>,
}

impl Drop for Series {
    fn drop(&mut self) {
        let mut usage = lock(&self.usage);
        usage.total -= 1;

        // The namespace's count is decremented. If it reaches zero, the entry is not put back.
        let in_namespace = usage.by_namespace.remove(&self.namespace).unwrap_or(0);
        if in_namespace > 1 {
            usage.by_namespace.insert(Arc::clone(&self.namespace), in_namespace - 1);
        }
    }
}

/// How many series exist.
#[derive(Debug, Default)]
struct Usage {
    total: usize,
    by_namespace: BTreeMap<Arc<str>, usize>,
}

/// The cap on the number of series of all paths, and the counters for the requests that get no series because of the cap.
#[derive(Debug)]
pub struct NginxSeriesLimit {
    /// The number of workers.
    workers: usize,
    limit: usize,
    usage: Arc<Mutex<Usage>>,
    /// The counters of the requests without a series. There is a set for each status class from 1xx to 5xx, so that the
    /// overall error rate stays right.
    pub(super) overflow: [Sharded<Counters>; 5],
}

impl NginxSeriesLimit {
    /// A cap under which each namespace may have `limit` series, minus half the number of series that the other
    /// namespaces have. So no namespace can use up the room of all others.
    #[must_use]
    pub fn new(workers: usize, limit: usize) -> NginxSeriesLimit {
        let overflow = std::array::from_fn(|_| new_counters(workers));
        NginxSeriesLimit { workers, limit, usage: Arc::default(), overflow }
    }

    fn overflow_of(&self, status: u16) -> Option<&Sharded<Counters>> {
        // RFC 9110 §15: a status above 599 is to be treated as a server error.
        let class = usize::from(status / 100).clamp(1, 5);
        self.overflow.get(class - 1)
    }
}

fn new_counters(workers: usize) -> Sharded<Counters> {
    Sharded::new(workers, Counters::default())
}

fn lock(usage: &Mutex<Usage>) -> MutexGuard<'_, Usage> {
    // Poisoning is ignored: nothing can panic while the usage is half updated.
    usage.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A path of this namespace, after one request with each of 20 statuses.
    fn path_with_traffic(namespace: &str, limit: &NginxSeriesLimit) -> NginxPathSeries {
        let key = NginxPathKey {
            ingress: Origin { kind: "Ingress".into(), namespace: namespace.into(), name: "a".into() },
            controller_class: Arc::default(),
            host: Arc::default(),
            path: Arc::default(),
            service: Arc::default(),
            canary: Arc::default(),
        };
        let path = NginxPathSeries::default();
        for status in 500..520 {
            path.count(&key, limit, 0, &NginxRequest { status, ..NginxRequest::default() });
        }
        path
    }

    #[test]
    fn namespaces_share_the_limit_and_a_removed_path_makes_room() {
        let limit = NginxSeriesLimit::new(1, 8);
        let paths = ["a", "b", "c"].map(|namespace| path_with_traffic(namespace, &limit));
        assert_eq!(paths.each_ref().map(|path| path.all().len()), [8, 4, 2]);
        assert_eq!(
            limit.overflow.each_ref().map(|workers| workers.iter().next().unwrap().requests.get()),
            [0, 0, 0, 0, 46]
        );
        drop(paths);
        assert_eq!(lock(&limit.usage).by_namespace, BTreeMap::new());
        assert_eq!(path_with_traffic("c", &limit).all().len(), 8);
    }

    #[test]
    fn a_request_without_a_response_has_status_499() {
        assert_eq!(
            RequestLabels::for_request(&NginxRequest::default()),
            RequestLabels { status: 499, method: "GET" }
        );
    }
}
