//! Manages the inotify watches on the directories of manifests.
//!
//! A watch can fail, for example at the kernel's limit of watches. The reloader then falls back to polling, and each
//! poll tries the watch again.

use super::events::Effect;
use super::reloader::Message;
use notify::{ErrorKind, RecommendedWatcher, RecursiveMode, Watcher as _};
use portcullis_io::{Operation, Retry};
use std::collections::{BTreeMap, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::Sender;

/// Whether files are always polled, without any watches. We need inotify's events for the files in a watched directory.
/// kqueue, on other systems, does not report writes to those files.
const ALWAYS_POLL: bool = cfg!(any(not(target_os = "linux"), feature = "portable"));

/// A set of watches, each on a single directory. The library's recursive watches are not used, because they would not
/// skip hidden directories or follow symlinks as our scan does.
pub(super) struct Notifier {
    /// `None` if notifications are unavailable.
    watcher: Option<RecommendedWatcher>,
    /// Where a watcher sends its events. `None` if files are always polled.
    messages: Option<Sender<Message>>,
    watched: HashSet<PathBuf>,
    /// The directories that could not be watched, with the reason.
    unwatched: BTreeMap<PathBuf, notify::Error>,
    /// Records whether watching is currently failing, for the process's list of failing I/O. `Retry` also computes when
    /// to try again, but that time is not used, since every poll tries again anyway.
    failure_state: Retry,
}

impl Notifier {
    /// Creates a notifier that sends events to the reloader. Without `messages`, everything is polled.
    pub(super) fn new(messages: Option<Sender<Message>>) -> Self {
        let mut notifier = Self {
            watcher: None,
            messages: if ALWAYS_POLL { None } else { messages },
            watched: HashSet::new(),
            unwatched: BTreeMap::new(),
            failure_state: Retry::new(Operation::WatchManifests, ""),
        };
        notifier.ensure_started();
        notifier
    }

    /// Creates the watcher, unless there is one. A new one has no watches until the next full scan adds them.
    pub(super) fn ensure_started(&mut self) {
        if self.watcher.is_some() {
            return;
        }
        let Some(messages) = self.messages.clone() else { return };
        let watcher = notify::recommended_watcher(move |event: notify::Result<notify::Event>| {
            // Every `open` causes an event. Drop those before they wake the reloader.
            let is_relevant = match &event {
                Ok(event) => event.need_rescan() || Effect::from_event(&event.kind).is_some(),
                Err(_) => true,
            };
            if is_relevant {
                // Sending fails only once the reloader has stopped.
                let _ = messages.send(Message::Event(event));
            }
        });

        match watcher {
            Ok(watcher) => self.watcher = Some(watcher),
            Err(error) => {
                // Only the first of a series of failures is logged. It is the first if no retry has been scheduled yet.
                let is_first_failure = self.failure_state.due().is_none();
                if is_first_failure {
                    tracing::warn!(%error, "cannot watch files; polling instead");
                }
                self.failure_state.failed(error);
            }
        }
    }

    /// Whether some directory is not watched, so that the files must be polled.
    pub(super) fn needs_polling(&self) -> bool {
        self.watcher.is_none() || !self.unwatched.is_empty()
    }

    /// Whether polling is due to a failure, which the user may be able to fix.
    pub(super) fn has_failed(&self) -> bool {
        !ALWAYS_POLL && (self.watcher.is_none() || self.failed_watch().is_some())
    }

    /// The first directory that could not be watched, and why.
    ///
    /// A permission error is not reported here. We often may not watch the parent directories of the manifests, and
    /// that is harmless. If we may not read a directory of manifests, the scan reports that itself.
    fn failed_watch(&self) -> Option<(&PathBuf, &notify::Error)> {
        self.unwatched.iter().find(|(_, error)| !is_denied(error))
    }

    /// After a scan, records whether any watch is failing. Only the first of a series of failures is logged.
    pub(super) fn report(&mut self) {
        if let Some((folder, error)) = self.failed_watch() {
            let is_first_failure = self.failure_state.due().is_none();
            if is_first_failure {
                tracing::warn!(folder = %folder.display(), %error, "cannot watch this directory; polling instead");
            }
            let cause = error.to_string();
            self.failure_state.failed(cause);
        } else if self.watcher.is_some() {
            self.failure_state.succeeded();
        }
    }

    pub(super) fn is_watched(&self, folder: &Path) -> bool {
        self.watched.contains(folder)
    }

    /// Starts watching a directory, unless it is watched already.
    pub(super) fn ensure_watched(&mut self, folder: &Path) {
        let Some(watcher) = &mut self.watcher else { return };
        if self.watched.contains(folder) {
            return;
        }
        self.unwatched.remove(folder);
        match watcher.watch(folder, RecursiveMode::NonRecursive) {
            Ok(()) => {
                self.watched.insert(folder.to_owned());
            }
            // The directory was just deleted. That is no failure: the watch on its parent reports the deletion.
            Err(error) if is_gone(&error) => {}
            Err(error) => {
                self.unwatched.insert(folder.to_owned(), error);
            }
        }
    }

    /// Drops the watches at and under a directory that was deleted or moved away.
    pub(super) fn forget(&mut self, folder: &Path) {
        let obsolete: Vec<PathBuf> =
            self.watched.iter().filter(|path| path.starts_with(folder)).cloned().collect();
        for path in obsolete {
            self.stop_watching(&path);
        }
    }

    /// Drops every watch. After events were lost, any of them may belong to a directory that has been replaced.
    pub(super) fn forget_all(&mut self) {
        self.forget(Path::new("/"));
    }

    /// Stops all watches except these.
    pub(super) fn retain(&mut self, needed: &HashSet<PathBuf>) {
        self.unwatched.retain(|folder, _| needed.contains(folder));
        let obsolete: Vec<PathBuf> = self.watched.difference(needed).cloned().collect();
        for path in obsolete {
            self.stop_watching(&path);
        }
    }

    fn stop_watching(&mut self, folder: &Path) {
        self.watched.remove(folder);
        if let Some(watcher) = &mut self.watcher {
            // A deleted directory's watch has ended already.
            let _ = watcher.unwatch(folder);
        }
    }
}

fn is_denied(error: &notify::Error) -> bool {
    matches!(&error.kind, ErrorKind::Io(error) if error.kind() == io::ErrorKind::PermissionDenied)
}

/// Whether a watch failed because its directory does not exist.
fn is_gone(error: &notify::Error) -> bool {
    match &error.kind {
        ErrorKind::Io(error) => portcullis_io::is_absent(error),
        kind => matches!(kind, ErrorKind::PathNotFound),
    }
}
