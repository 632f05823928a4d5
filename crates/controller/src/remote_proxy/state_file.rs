//! Saves the last complete configuration, so that a proxy can start while no controller is reachable.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_ads::ResourceCache;
use portcullis_io::{Operation, Retry};
use tempfile::NamedTempFile;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::FatalError;

/// The name of the file.
const FILE: &str = "configuration";
/// The minimum time between writes. Changes within it are written together.
const MIN_WRITE_INTERVAL: Duration = Duration::from_secs(1);
/// The longest pause before a pending change is written, which bounds how outdated the file is after a crash.
const MAX_WRITE_INTERVAL: Duration = Duration::from_secs(5);
/// After a write, we pause this many times as long as the write took, within the two limits above. Each write saves the
/// whole configuration. Without the pause, a large configuration that keeps changing would take a tenth of a core.
const INTERVAL_FACTOR: u32 = 100;
/// How long the final write may take at shutdown.
const FINAL_WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// The file in which a proxy saves its configuration. The file names the proxy's *fleet*, the Gateway or GatewayClass that it serves.
pub(super) struct StateFile {
    file: PathBuf,
    fleet: Arc<str>,
    sender: watch::Sender<Option<ResourceCache>>,
    write_task: JoinHandle<()>,
    /// When to read the file again after a failure.
    read_retry: Retry,
}

/// A handle through which the configuration to save is sent.
pub(super) type StateFileWriter = watch::Sender<Option<ResourceCache>>;

impl StateFile {
    /// Spawns the task that writes the latest configuration.
    ///
    /// Fails if the directory cannot be created.
    pub(super) fn open(directory: &Path, fleet: &str) -> Result<StateFile, FatalError> {
        std::fs::create_dir_all(directory).map_err(|error| {
            FatalError::new(format!("cannot create {}: {error}", directory.display()))
                .hint("set --state-dir to a writable directory")
        })?;

        let file = directory.join(FILE);
        let fleet = Arc::from(fleet);
        let (sender, latest) = watch::channel(None);
        let write_task = tokio::spawn(write_all(file.clone(), Arc::clone(&fleet), latest));
        let read_retry = Retry::new(Operation::ReadSavedConfiguration, file.display());
        Ok(StateFile { file, fleet, sender, write_task, read_retry })
    }

    /// The saved configuration, if the file is intact and belongs to this fleet.
    pub(super) fn read(&mut self) -> Option<ResourceCache> {
        let content = match std::fs::read(&self.file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some),
        };
        self.read_retry.record(&content);
        let Ok(Some(bytes)) = content else { return None };
        let file = self.file.display();
        match ResourceCache::from_file(&bytes, &self.fleet) {
            Ok(cache) => Some(cache),
            Err(error) => {
                tracing::error!(%file, "the saved configuration is unusable: {error}; waiting for a controller");
                None
            }
        }
    }

    /// If [`read`](Self::read) failed with an I/O error, keeps retrying it. Completes only if a retry gives a configuration. The retries stop once a
    /// controller has sent a configuration.
    pub(super) async fn retry_read(&mut self) -> ResourceCache {
        loop {
            self.read_retry.wait().await;
            let has_configuration = self.sender.borrow().is_some();
            if has_configuration {
                self.read_retry.cancel();
            } else if let Some(saved) = self.read() {
                return saved;
            }
        }
    }

    /// A handle that sets the content of the file.
    pub(super) fn writer(&self) -> StateFileWriter {
        self.sender.clone()
    }

    /// Waits for the final write. All writers must have been dropped.
    pub(super) async fn end(self) {
        drop(self.sender);
        if timeout(FINAL_WRITE_TIMEOUT, self.write_task).await.is_err() {
            tracing::warn!("timed out saving the last configuration");
        }
    }
}

/// Writes the latest configuration whenever it changes, until all senders are dropped. Failed writes are retried.
async fn write_all(file: PathBuf, fleet: Arc<str>, mut latest: watch::Receiver<Option<ResourceCache>>) {
    let mut retry = Retry::new(Operation::SaveConfiguration, file.display());
    loop {
        let is_closed = tokio::select! {
            biased;
            changed = latest.changed() => changed.is_err(),
            () = retry.wait() => false,
        };

        // At shutdown there is nothing left to write, unless the last write failed. That gets one more attempt.
        let has_failed_write = retry.due().is_some();
        if is_closed && !has_failed_write {
            return;
        }
        let Some(cache) = latest.borrow_and_update().clone() else { continue };

        let path = file.clone();
        let fleet = Arc::clone(&fleet);
        let started = Instant::now();
        let written = tokio::task::spawn_blocking(move || write(&path, &cache.to_file(&fleet))).await;
        retry.record(&written.unwrap_or_else(|error| Err(io::Error::other(error))));
        if is_closed {
            return;
        }

        tokio::select! {
            () = sleep(write_interval(started.elapsed())) => {}
            () = closed(&latest) => {}
        }
    }
}

fn write_interval(write_time: Duration) -> Duration {
    write_time.saturating_mul(INTERVAL_FACTOR).clamp(MIN_WRITE_INTERVAL, MAX_WRITE_INTERVAL)
}

/// Completes when all senders are dropped.
async fn closed(latest: &watch::Receiver<Option<ResourceCache>>) {
    let mut latest = latest.clone();
    while latest.changed().await.is_ok() {}
}

/// Replaces the file atomically. Only its owner can read it.
fn write(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let directory = file.parent().unwrap_or(Path::new("."));
    std::fs::create_dir_all(directory)?;
    let mut temporary = NamedTempFile::new_in(directory)?;
    temporary.write_all(bytes)?;
    temporary.as_file().sync_all()?;
    temporary.persist(file).map(drop).map_err(|error| error.error)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn writes_take_a_hundredth_of_the_time_and_are_one_to_five_seconds_apart() {
        let intervals = [1, 30, 2000].map(|millis| write_interval(Duration::from_millis(millis)).as_secs());
        assert_eq!(intervals, [1, 3, 5]);
    }

    /// The latest configuration is written even if shutdown follows at once, with mode 0600.
    #[tokio::test]
    async fn the_latest_configuration_is_saved_at_shutdown() {
        let directory = tempfile::tempdir().unwrap();
        let mut state_file = StateFile::open(&directory.path().join("state"), "site/web").unwrap();
        assert_eq!(state_file.read(), None);
        let writer = state_file.writer();
        let mut cache = ResourceCache::default();
        for version in ["1", "2"] {
            let (name, version) = ("a".to_owned(), version.to_owned());
            let resource = portcullis_ads::ReceivedResource { name, version, body: Vec::new() };
            cache.put(portcullis_ads::ResourceType::NativePort, &resource);
            writer.send_replace(Some(cache.clone()));
            tokio::task::yield_now().await;
        }
        drop(writer);
        state_file.end().await;
        let file = directory.path().join("state").join(FILE);
        assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
        let mut reopened = StateFile::open(&directory.path().join("state"), "site/web").unwrap();
        assert_eq!(reopened.read(), Some(cache));
        let mut other_fleet = StateFile::open(&directory.path().join("state"), "site/other").unwrap();
        assert_eq!(other_fleet.read(), None);
    }
}
