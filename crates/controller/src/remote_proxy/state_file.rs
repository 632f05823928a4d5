//! The last complete configuration, in a file: a proxy that starts while no controller is there serves with it.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use portcullis_xds::Held;
use tempfile::NamedTempFile;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::Failure;

/// The name of the file.
const FILE: &str = "configuration";
/// The least time between two files: changes that come close together are written as one.
const PAUSE: Duration = Duration::from_secs(1);
/// How long the last file may take at the end.
const LAST: Duration = Duration::from_secs(5);

/// The file of a fleet.
pub(super) struct Cache {
    file: PathBuf,
    fleet: Arc<str>,
    newest: watch::Sender<Option<Held>>,
    writing: JoinHandle<()>,
}

/// Who says what the file shall hold.
pub(super) type Writer = watch::Sender<Option<Held>>;

impl Cache {
    /// Begins to write, on the current runtime, whatever is said to be newest.
    ///
    /// # Errors
    /// When there is no folder for it.
    pub(super) fn open(folder: &Path, fleet: &str) -> Result<Cache, Failure> {
        std::fs::create_dir_all(folder).map_err(|error| {
            Failure::new(format!("cannot make {}: {error}", folder.display()))
                .hint("name a folder that can be written with --state-dir")
        })?;
        let (file, fleet) = (folder.join(FILE), Arc::from(fleet));
        let (newest, said) = watch::channel(None);
        let writing = tokio::spawn(write_all(file.clone(), Arc::clone(&fleet), said));
        Ok(Cache { file, fleet, newest, writing })
    }

    /// What the file holds, if it is whole and this fleet's.
    pub(super) fn read(&self) -> Option<Held> {
        let file = self.file.display();
        let bytes = match std::fs::read(&self.file) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            Err(error) => {
                tracing::error!(%file, "the configuration of before cannot be read: {error}; a controller has to give it");
                return None;
            }
        };
        match Held::from_file(&bytes, &self.fleet) {
            Ok(held) => Some(held),
            Err(error) => {
                tracing::error!(%file, "the configuration of before is of no use: {error}; a controller has to give it");
                None
            }
        }
    }

    /// Who says what the file shall hold.
    pub(super) fn writer(&self) -> Writer {
        self.newest.clone()
    }

    /// Waits until what was said last is written; nobody may say more.
    pub(super) async fn end(self) {
        drop(self.newest);
        if timeout(LAST, self.writing).await.is_err() {
            tracing::warn!("the last configuration was not written in time");
        }
    }
}

/// Writes what is newest until nobody says more.
async fn write_all(file: PathBuf, fleet: Arc<str>, mut said: watch::Receiver<Option<Held>>) {
    let mut failing = None;
    while said.changed().await.is_ok() {
        let Some(held) = said.borrow_and_update().clone() else { continue };
        let (to, fleet) = (file.clone(), Arc::clone(&fleet));
        let written = tokio::task::spawn_blocking(move || write(&to, &held.to_file(&fleet))).await;
        let problem = written.unwrap_or_else(|ended| Err(io::Error::other(ended))).err();
        let problem = problem.map(|error| error.to_string());
        if let Some(error) = problem.as_ref().filter(|error| failing.as_ref() != Some(*error)) {
            let file = file.display();
            tracing::warn!(%file, "the configuration cannot be kept for a start without a controller: {error}");
        }
        failing = problem;
        tokio::select! {
            () = sleep(PAUSE) => {}
            () = ended(&said) => {}
        }
    }
}

/// Ready when nobody says more.
async fn ended(said: &watch::Receiver<Option<Held>>) {
    let mut said = said.clone();
    while said.changed().await.is_ok() {}
}

/// Puts a file with these bytes, for its owner's eyes alone, in the place of the one before: at once, or not at all.
fn write(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let folder = file.parent().unwrap_or(Path::new("."));
    let mut new = NamedTempFile::new_in(folder)?;
    new.write_all(bytes)?;
    new.as_file().sync_all()?;
    new.persist(file).map(drop).map_err(|error| error.error)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    /// What was said last is in the file at the end, however soon that comes; only its owner reads it.
    #[tokio::test]
    async fn what_is_newest_at_the_end_is_kept() {
        let folder = tempfile::tempdir().unwrap();
        let cache = Cache::open(&folder.path().join("state"), "site/web").unwrap();
        assert_eq!(cache.read(), None);
        let writer = cache.writer();
        let mut held = Held::default();
        for version in ["1", "2"] {
            let (name, version) = ("a".to_owned(), version.to_owned());
            let resource = portcullis_xds::native::Received { name, version, body: Vec::new() };
            held.put(portcullis_xds::ResourceType::NativePort, &resource);
            writer.send_replace(Some(held.clone()));
            tokio::task::yield_now().await;
        }
        drop(writer);
        cache.end().await;
        let file = folder.path().join("state").join(FILE);
        assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
        let again = Cache::open(&folder.path().join("state"), "site/web").unwrap();
        assert_eq!(again.read(), Some(held));
        let of_another = Cache::open(&folder.path().join("state"), "site/other").unwrap();
        assert_eq!(of_another.read(), None);
    }
}
