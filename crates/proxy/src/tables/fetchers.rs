//! Keeps the background fetches of filters, such as that of a JWKS, running for as long as some filter chain needs them.
//!
//! All chains with the same fetch and cluster share one [`Fetcher`], even across configurations. The `Fetcher` holds the
//! fetch's task until a worker takes and starts it. When the last chain is dropped, so is the `Fetcher`, which ends the task.

use std::sync::{Arc, Mutex, PoisonError};

use portcullis_filters::{BackgroundFetch, SharedState, StateKey, StateRegistry};
use portcullis_model::Retry;
use tokio::sync::oneshot;

use super::rule::{Backend, CompiledTarget, RoutePolicy};
use super::{BoundChain, Config};

pub(super) type SharedFetcher = Arc<SharedState<FetcherKey>>;

/// The memory addresses of a fetch and a cluster. No other fetch or cluster can get these addresses while the fetcher
/// exists, because its task keeps both alive.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct FetcherKey {
    fetch: usize,
    cluster: usize,
}

impl StateKey for FetcherKey {
    type State = Fetcher;
}

/// Keeps a background fetch, such as that of a JWKS, running.
pub(super) struct Fetcher {
    /// The task, until a worker takes it.
    unstarted: Mutex<Option<FetchTask>>,
    /// Dropping this sender ends the task.
    _stop: oneshot::Sender<()>,
}

impl Fetcher {
    fn new(fetch: &Arc<dyn BackgroundFetch>, backend: &Arc<Backend>, retry: Option<&Retry>) -> Fetcher {
        let policy = RoutePolicy {
            request_timeout: Some(fetch.settings().timeout),
            retry: retry.cloned().map(Box::new),
            ..RoutePolicy::default()
        };
        let (stop, stopped) = oneshot::channel();
        let task = FetchTask { fetch: Arc::clone(fetch), backend: Arc::clone(backend), policy, stopped };
        Fetcher { unstarted: Mutex::new(Some(task)), _stop: stop }
    }
}

/// A series of fetches for a worker to run.
pub(crate) struct FetchTask {
    pub(crate) fetch: Arc<dyn BackgroundFetch>,
    pub(crate) backend: Arc<Backend>,
    pub(crate) policy: RoutePolicy,
    /// Completes when no chain needs the fetches any more.
    pub(crate) stopped: oneshot::Receiver<()>,
}

/// The fetchers for a chain's background fetches. A fetcher that another chain already has is shared with that chain.
pub(super) fn fetchers(bound: &BoundChain, registry: &StateRegistry) -> Box<[SharedFetcher]> {
    let mut fetchers = Vec::new();
    for (service, fetch) in bound.chain.background_fetches() {
        let Some(backend) = bound.service(*service) else { continue };
        let CompiledTarget::Cluster(cluster) = &backend.target else { continue };

        let key = FetcherKey { fetch: Arc::as_ptr(fetch).addr(), cluster: Arc::as_ptr(cluster).addr() };
        fetchers
            .push(registry.get_or_insert(key, || Fetcher::new(fetch, backend, bound.chain.retry(*service))));
    }
    fetchers.into()
}

impl Config {
    /// Takes the tasks that no worker has started yet.
    pub(crate) fn take_fetch_tasks(&self) -> impl Iterator<Item = FetchTask> {
        let fetchers = self.registry.all::<FetcherKey>().into_iter();
        fetchers.filter_map(|fetcher| fetcher.unstarted.lock().unwrap_or_else(PoisonError::into_inner).take())
    }
}
