//! Gives the dashboard, which runs on another thread, *snapshots*: copies of the control loop's state.
//!
//! The loop does not copy its state on every change. It only increments a counter. A reader that finds the counter changed asks the loop for a new copy.
//! So the dashboard costs next to nothing while nobody looks at it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use portcullis_controller_core::{ChangeHistory, ProcessReader, Snapshot};
use portcullis_telemetry::{EndpointsReport, TrafficReader};

/// How long a reader waits for a busy control loop, before it falls back to its previous copy.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// Where a snapshot is sent.
pub(crate) type Reply = mpsc::Sender<Snapshot>;

/// The control loop's side: it counts changes, and receives the readers' requests.
pub(crate) struct SnapshotRequests {
    /// The number of changes so far. 0 until there is a configuration.
    version: Arc<AtomicU64>,
    sender: tokio::sync::mpsc::Sender<Reply>,
    receiver: tokio::sync::mpsc::Receiver<Reply>,
}

impl SnapshotRequests {
    pub(crate) fn new() -> Self {
        let (sender, receiver) = tokio::sync::mpsc::channel(1);
        Self { version: Arc::default(), sender, receiver }
    }

    /// Marks the readers' copies as outdated.
    pub(crate) fn invalidate(&self) {
        self.version.fetch_add(1, Ordering::Relaxed);
    }

    /// The next request. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Reply> {
        self.receiver.recv().await
    }

    pub(crate) fn reader(&self, changes: ChangeHistory) -> SnapshotReader {
        SnapshotReader {
            version: Arc::clone(&self.version),
            requests: self.sender.clone(),
            latest_version: 0,
            latest: None,
            changes,
        }
    }
}

/// The dashboard's side: it keeps the latest copy, and asks the control loop for another when that copy is outdated.
pub(crate) struct SnapshotReader {
    version: Arc<AtomicU64>,
    requests: tokio::sync::mpsc::Sender<Reply>,
    /// The value of `version` when `latest` was requested.
    latest_version: u64,
    latest: Option<Arc<Snapshot>>,
    changes: ChangeHistory,
}

impl SnapshotReader {
    /// Combines this reader with the readers of what only the proxy knows: the health of endpoints, and the traffic.
    pub(crate) fn into_process_reader(
        mut self,
        endpoints: impl FnMut(&Snapshot) -> Option<EndpointsReport> + Send + Sync + 'static,
        traffic: Option<TrafficReader>,
    ) -> ProcessReader {
        let changes = self.changes.clone();
        ProcessReader::new(move || self.read(), endpoints, traffic).with_changes(changes)
    }

    /// The current state. While nothing changes, every call returns the same `Arc`. Blocks for at most [`REPLY_TIMEOUT`]. `None` until a first copy has been
    /// made.
    pub(crate) fn read(&mut self) -> Option<Arc<Snapshot>> {
        // Read before the copy is made, so that a change in between causes another copy instead of being missed.
        let version = self.version.load(Ordering::Relaxed);
        if version != self.latest_version
            && let Some(snapshot) = self.request()
        {
            self.latest_version = version;
            self.latest = Some(Arc::new(snapshot));
        }
        self.latest.clone()
    }

    /// Asks the control loop for a copy. `None` if another request is waiting, or the reply is late.
    fn request(&self) -> Option<Snapshot> {
        let (reply, snapshot) = mpsc::channel();
        self.requests.try_send(reply).ok()?;
        snapshot.recv_timeout(REPLY_TIMEOUT).ok()
    }
}

#[cfg(test)]
mod tests {
    use portcullis_files::SourceMap;
    use portcullis_resolve::{Engine, Resolved};
    use portcullis_store::Store;

    use super::*;

    fn empty() -> Snapshot {
        Snapshot {
            store: Store::new(),
            sources: SourceMap::default(),
            admission: Arc::default(),
            resolved: Resolved::default(),
            acme_requests: Arc::default(),
            engine: Engine::native_from_files(),
            port_offset: 0,
        }
    }

    #[test]
    fn a_copy_is_made_once_per_change_and_outlives_the_control_loop() {
        let mut requests = SnapshotRequests::new();
        let mut reader = requests.reader(ChangeHistory::default());
        assert!(reader.read().is_none(), "there is no configuration yet");
        assert!(requests.receiver.is_empty());

        (0..3).for_each(|_| requests.invalidate());
        let first = std::thread::scope(|scope| {
            scope.spawn(|| assert!(requests.receiver.blocking_recv().unwrap().send(empty()).is_ok()));
            reader.read().unwrap()
        });
        assert!(Arc::ptr_eq(&first, &reader.read().unwrap()));
        assert!(requests.receiver.is_empty());

        requests.invalidate();
        drop(requests);
        assert!(Arc::ptr_eq(&first, &reader.read().unwrap()));
    }
}
