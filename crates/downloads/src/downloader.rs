//! Runs one task for each download that the configuration asks for, and turns their results into changes of the store of
//! configuration objects.
//!
//! Tenants can ask for downloads, so each namespace has a quota of concurrent attempts and of memory.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use portcullis_model::UpstreamScope;
use portcullis_store::{Change, Content, DownloadKey, DownloadOutcome, DownloadSource, Report, ReportKey};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use crate::error::DownloadError;
use crate::fetch::fetch;
use crate::limits::{DOCUMENT_REFRESH, MAX_CONCURRENT, MAX_CONCURRENT_PER_NAMESPACE, MAX_NAMESPACE_BYTES};
use crate::retry::RetryDelays;

/// The downloads of one controller. Dropping it cancels them.
pub struct Downloader {
    scope: UpstreamScope,
    wanted: Arc<BTreeSet<DownloadKey>>,
    entries: BTreeMap<DownloadKey, Entry>,
    /// The permits for attempts in progress, across all namespaces.
    attempts: Arc<Semaphore>,
    quotas: HashMap<Arc<str>, Arc<NamespaceQuota>>,
    sender: UnboundedSender<AttemptResult>,
    results: UnboundedReceiver<AttemptResult>,
}

/// What a task sends to the downloader after each attempt.
type AttemptResult = (DownloadKey, Result<StoredContent, DownloadError>);

/// The state of one download.
struct Entry {
    /// The last good result.
    stored: Option<StoredContent>,
    /// The error of the last attempt, if it failed.
    error: Option<Arc<str>>,
    /// Aborts the task when dropped.
    _task: JoinSet<()>,
}

/// Content that counts against its namespace's quota, until its last clone is dropped.
#[derive(Clone)]
struct StoredContent {
    content: Content,
    _bytes: Arc<OwnedSemaphorePermit>,
}

/// What one namespace may use: permits for attempts in progress, and for bytes of stored content.
struct NamespaceQuota {
    attempts: Semaphore,
    bytes: Arc<Semaphore>,
}

impl Downloader {
    /// A downloader that connects only to addresses in `scope`.
    #[must_use]
    pub fn new(scope: UpstreamScope) -> Downloader {
        let (sender, results) = unbounded_channel();
        Downloader {
            scope,
            wanted: Arc::default(),
            entries: BTreeMap::new(),
            attempts: Arc::new(Semaphore::new(MAX_CONCURRENT)),
            quotas: HashMap::new(),
            sender,
            results,
        }
    }

    /// Starts a task, on the current runtime, for each download that is new in `wanted`, and cancels those that are no
    /// longer wanted.
    ///
    /// A download's key includes its credentials and CAs, so changing a pull secret, for example, replaces the download
    /// with a new one. The new download starts out with the old one's content, so that traffic is not interrupted while
    /// it is fetched again.
    pub fn sync(&mut self, wanted: Arc<BTreeSet<DownloadKey>>) -> Vec<Change> {
        if Arc::ptr_eq(&wanted, &self.wanted) {
            return Vec::new();
        }

        let dropped: Vec<_> = self.entries.extract_if(.., |key, _| !wanted.contains(key)).collect();
        let mut changes: Vec<Change> =
            dropped.iter().map(|(key, _)| Change::Retract(ReportKey::Download(Arc::clone(key)))).collect();

        let added: Vec<_> = wanted.iter().filter(|key| !self.entries.contains_key(*key)).collect();
        for key in added {
            let mut replaced = dropped.iter().filter(|(old, _)| is_same_content(old, key));
            let stored = replaced.find_map(|(_, entry)| entry.stored.clone());
            if let Some(stored) = &stored {
                changes.push(report(key, DownloadOutcome::Done(stored.content.clone())));
            }
            let entry = Entry { stored, error: None, _task: self.spawn(key) };
            self.entries.insert(Arc::clone(key), entry);
        }

        let namespaces: BTreeSet<_> = wanted.iter().map(|key| &key.namespace).collect();
        self.quotas.retain(|namespace, _| namespaces.contains(namespace));
        self.wanted = wanted;
        changes
    }

    /// Whether the content for `key` is already downloaded, either under that key or under one that differs only in
    /// credentials or trust.
    #[must_use]
    pub fn has_content(&self, key: &DownloadKey) -> bool {
        self.entries.iter().any(|(other, entry)| entry.stored.is_some() && is_same_content(other, key))
    }

    /// Waits for the result of an attempt, and returns the changes for all results that have arrived. Safe to cancel.
    pub async fn next(&mut self) -> Vec<Change> {
        // The channel cannot close, since `self` has a sender.
        let mut results = Vec::from_iter(self.results.recv().await);
        while let Ok(result) = self.results.try_recv() {
            results.push(result);
        }
        results.into_iter().filter_map(|result| self.record(result)).collect()
    }

    /// Waits until every download has succeeded or failed once, or until the deadline. This is for startup, so that
    /// routes do not fail just because their downloads have not finished yet.
    pub async fn first_results(&mut self, deadline: Instant) -> Vec<Change> {
        let mut changes = Vec::new();
        while self.entries.values().any(|entry| entry.stored.is_none() && entry.error.is_none())
            && let Ok(results) = timeout_at(deadline, self.next()).await
        {
            changes.extend(results);
        }
        changes
    }

    /// Records the result of an attempt, and returns the change for the store, if any.
    ///
    /// A failure is not reported if it repeats the previous one. Nor is it reported if an earlier attempt has
    /// succeeded, since that content stays in use.
    fn record(&mut self, (key, result): AttemptResult) -> Option<Change> {
        // The download may have been cancelled since its task sent this.
        let entry = self.entries.get_mut(&key)?;
        let namespace = &key.namespace;
        let source = &key.source;
        match result {
            Ok(stored) => {
                let content = stored.content.clone();
                if entry.stored.as_ref().is_none_or(|previous| previous.content != content) {
                    tracing::info!(%namespace, %source, sha256 = %content.sha256(), "downloaded");
                }
                entry.stored = Some(stored);
                entry.error = None;
                Some(report(&key, DownloadOutcome::Done(content)))
            }
            Err(error) => {
                let error: Arc<str> = error.to_string().into();
                let previous_error = entry.error.replace(Arc::clone(&error));
                if previous_error.as_ref() == Some(&error) {
                    return None;
                }
                if entry.stored.is_some() {
                    tracing::warn!(%namespace, %source, %error, "cannot download again; keeping the last good result");
                    return None;
                }
                Some(report(&key, DownloadOutcome::Failed(error)))
            }
        }
    }

    /// Starts the task for a download. Dropping the result aborts it.
    fn spawn(&mut self, key: &DownloadKey) -> JoinSet<()> {
        let quota = self.quotas.entry(Arc::clone(&key.namespace)).or_insert_with(|| {
            let attempts = Semaphore::new(MAX_CONCURRENT_PER_NAMESPACE);
            Arc::new(NamespaceQuota { attempts, bytes: Arc::new(Semaphore::new(MAX_NAMESPACE_BYTES)) })
        });
        let task = DownloadTask {
            key: Arc::clone(key),
            scope: self.scope.clone(),
            attempts: Arc::clone(&self.attempts),
            quota: Arc::clone(quota),
            results: self.sender.clone(),
        };

        let mut tasks = JoinSet::new();
        tasks.spawn(task.run());
        tasks
    }
}

/// Whether two downloads give the same content, although they may differ in credentials or trust.
fn is_same_content(one: &DownloadKey, other: &DownloadKey) -> bool {
    one.namespace == other.namespace && one.source == other.source && one.sha256 == other.sha256
}

fn report(key: &DownloadKey, outcome: DownloadOutcome) -> Change {
    Change::Report(Report::Download(Arc::clone(key), outcome))
}

/// Tries a download until it succeeds. A JSON document, such as an OIDC discovery document, can change, so it is then
/// refreshed periodically.
struct DownloadTask {
    key: DownloadKey,
    scope: UpstreamScope,
    attempts: Arc<Semaphore>,
    quota: Arc<NamespaceQuota>,
    results: UnboundedSender<AttemptResult>,
}

impl DownloadTask {
    async fn run(self) {
        let mut delays = RetryDelays::new(&self.key.source);
        loop {
            let result = self.attempt().await;
            let retry_delay = result.as_ref().err().map(|error| delays.after(error));
            let _ = self.results.send((Arc::clone(&self.key), result));

            if let Some(delay) = retry_delay {
                sleep(delay).await;
            } else if matches!(self.key.source, DownloadSource::Document(_)) {
                delays = RetryDelays::new(&self.key.source);
                sleep(DOCUMENT_REFRESH).await;
            } else {
                return;
            }
        }
    }

    /// Downloads the content once, as soon as the limits on concurrent attempts allow, and charges it to the quota.
    async fn attempt(&self) -> Result<StoredContent, DownloadError> {
        // Take the namespace's permit first. In the other order, downloads that wait for their namespace would hold
        // shared permits, and so block other namespaces.
        let _namespace_permit = self.quota.attempts.acquire().await;
        let _shared_permit = self.attempts.acquire().await;
        let content = fetch(&self.key, &self.scope).await?;

        let size = u32::try_from(content.bytes().len()).unwrap_or(u32::MAX);
        let bytes = Arc::clone(&self.quota.bytes)
            .try_acquire_many_owned(size)
            .map_err(|_| DownloadError::OverQuota)?;
        Ok(StoredContent { content, _bytes: Arc::new(bytes) })
    }
}
