//! [`ClusterWatcher`]: turns a cluster into a stream of batches of changes, for the control loop to apply.
//!
//! The decisions are made by a `WatchCache`, which does no I/O: what to watch, what to read, and when a change is safe to pass on. The
//! watcher runs the tasks that the cache asks for, and feeds their messages back into the cache.

use crate::batch::Batch;
use crate::cache::{Command, WatchCache};
use crate::collection::Collection;
use crate::discovery;
use crate::freshness::{Freshness, WatchTracker};
use crate::kinds::{WatchScope, resource, watch_scope};
use crate::limits::{MAX_MESSAGES_PER_BATCH, MESSAGE_QUEUE_CAPACITY};
use crate::message::{WatchKey, WatcherMessage};
use crate::reads::{self, Dependency};
use crate::scope::NamespaceScope;
use crate::watch;
use kube::Client;
use portcullis_api::ObjectKey;
use std::collections::{BTreeSet, HashMap};
use std::future::pending;
use std::sync::Arc;
use tokio::sync::Notify;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until};

/// A cluster as a stream of batches: first the full state, then the changes.
///
/// Dropping it stops its watches.
pub struct ClusterWatcher {
    client: Client,
    cache: WatchCache,
    freshness: Freshness,
    /// Whether the cache's *view*, its summary of how far its objects can be trusted, may have changed since it was copied to `freshness`.
    has_view_changed: bool,
    sender: Sender<WatcherMessage>,
    messages: Receiver<WatcherMessage>,
    /// Triggers API discovery.
    refresh: Arc<Notify>,
    tasks: JoinSet<()>,
    watches: HashMap<WatchKey, AbortHandle>,
    reads: HashMap<Dependency, AbortHandle>,
}

/// What a [`ClusterWatcher`] watches. The default is all namespaces.
#[derive(Clone, Debug, Default)]
pub struct WatchOptions {
    scope: NamespaceScope,
}

impl WatchOptions {
    /// Watches only the namespaces of this scope.
    #[must_use]
    pub fn scope(mut self, scope: NamespaceScope) -> WatchOptions {
        self.scope = scope;
        self
    }
}

impl ClusterWatcher {
    /// Starts watching the namespaces that `options` name, and all cluster-scoped kinds. Requires a tokio runtime.
    ///
    /// When a namespace starts or stops being watched, all its objects are added or removed in one batch. That batch also reports the new
    /// set of watched namespaces.
    pub fn spawn(client: Client, options: WatchOptions) -> Self {
        let WatchOptions { scope } = options;
        let (sender, messages) = channel(MESSAGE_QUEUE_CAPACITY);
        let refresh = Arc::new(Notify::new());
        let mut tasks = JoinSet::new();
        tasks.spawn(discovery::run(client.clone(), scope.clone(), sender.clone(), Arc::clone(&refresh)));
        let freshness = Freshness::default();
        tasks.spawn(freshness.clone().probe_connection(client.clone()));
        Self {
            client,
            cache: WatchCache::new(scope, Instant::now()),
            freshness,
            has_view_changed: false,
            sender,
            messages,
            refresh,
            tasks,
            watches: HashMap::new(),
            reads: HashMap::new(),
        }
    }

    /// Configures the watcher for reading the cluster only once. Each kind then only has to be listed. It does not matter if its watch fails
    /// afterwards, for example because we lack the permission to watch.
    #[must_use]
    pub fn for_snapshot(mut self) -> Self {
        self.cache.ignore_failures_after_lists();
        self
    }

    /// The objects whose newest version is being held back, because something that it depends on cannot be read. Every change of this set is
    /// followed by a batch, which may be empty.
    #[must_use]
    pub fn waiting(&self) -> &BTreeSet<ObjectKey> {
        self.cache.waiting()
    }

    /// A handle that tells whether the watches are up to date.
    #[must_use]
    pub fn freshness(&self) -> Freshness {
        self.freshness.clone()
    }

    /// Waits for the next batch, which is returned as soon as there is something to report. A batch is empty only if it announces
    /// the end of the initial sync, or a change in `waiting`.
    ///
    /// Cancellation safe. While the API server is unreachable, earlier batches stay valid and only the problem is
    /// reported. Once it is back, only the differences follow.
    pub async fn next(&mut self) -> Batch {
        loop {
            if let Some(batch) = self.cache.take_batch() {
                return batch;
            }

            // The view is published only here, when no batch is left and the caller has applied all earlier ones. Otherwise it could say
            // "up to date" while the caller's objects are not yet.
            if std::mem::take(&mut self.has_view_changed) {
                self.freshness.set_view(self.cache.view());
            }

            let deadline = self.cache.deadline();
            let deadline_passed = async {
                match deadline {
                    Some(deadline) => sleep_until(deadline).await,
                    None => pending().await,
                }
            };
            let first_message = tokio::select! {
                message = self.messages.recv() => message,
                () = deadline_passed => None,
            };
            self.process(first_message);
        }
    }

    /// Processes a message together with those queued behind it. `first_message` is `None` if a deadline of the cache has passed.
    fn process(&mut self, first_message: Option<WatcherMessage>) {
        let mut messages: Vec<WatcherMessage> = first_message.into_iter().collect();
        while messages.len() < MAX_MESSAGES_PER_BATCH
            && let Ok(message) = self.messages.try_recv()
        {
            messages.push(message);
        }

        self.has_view_changed |= self.cache.process(Instant::now(), messages);
        for command in self.cache.commands() {
            self.execute(command);
        }
        while self.tasks.try_join_next().is_some() {} // reap finished tasks
    }

    /// Starts or stops a task for the cache. A new watch or read aborts the one that it replaces.
    fn execute(&mut self, command: Command) {
        match command {
            Command::Watch { key, version, task_id } => {
                let task = self.tasks.spawn(watch_kind(
                    self.client.clone(),
                    key.clone(),
                    version,
                    task_id,
                    self.freshness.register(),
                    self.sender.clone(),
                ));
                abort(self.watches.insert(key, task));
            }
            Command::Unwatch(key) => abort(self.watches.remove(&key)),
            Command::Read(read) => {
                let dependency = read.dependency.clone();
                let task = self.tasks.spawn(reads::run(self.client.clone(), read, self.sender.clone()));
                abort(self.reads.insert(dependency, task));
            }
            Command::CancelRead(dependency) => abort(self.reads.remove(&dependency)),
            Command::RefreshDiscovery => self.refresh.notify_one(),
        }
    }
}

fn abort(task: Option<AbortHandle>) {
    if let Some(task) = task {
        task.abort();
    }
}

/// Watches one kind, and sends its updates to the watcher.
async fn watch_kind(
    client: Client,
    key: WatchKey,
    version: &'static str,
    task_id: u64,
    tracker: WatchTracker,
    messages: Sender<WatcherMessage>,
) {
    let mut collection = Collection::new(client, key.namespace.as_deref(), &resource(key.kind, version));
    if watch_scope(key.kind) == WatchScope::Referenced {
        collection = collection.metadata_only();
    }
    let wrap = |update| WatcherMessage::Watch { key: key.clone(), task_id, update };
    watch::run_tracked(collection, tracker, messages, wrap).await;
}
