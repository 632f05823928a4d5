//! Manages the file system watches.

use super::events::Effect;
use super::reloader::Message;
use notify::{ErrorKind, RecommendedWatcher, RecursiveMode, Watcher as _};
use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::mpsc::Sender;

/// Whether files are polled by design. The watches rely on inotify; kqueue does not report writes to a directory's
/// files.
const ALWAYS_POLL: bool = cfg!(any(not(target_os = "linux"), feature = "portable"));

/// Non-recursive directory watches. We recurse ourselves, because which subdirectories count depends on names and
/// symlinks.
pub(super) struct Notifier {
    /// `None` if notifications are unavailable.
    watcher: Option<RecommendedWatcher>,
    watched: HashSet<PathBuf>,
    incomplete: bool,
}

impl Notifier {
    pub(super) fn new(watcher: Option<RecommendedWatcher>) -> Self {
        Self { incomplete: watcher.is_none(), watcher, watched: HashSet::new() }
    }

    /// Creates a notifier that sends events to the reloader.
    pub(super) fn sending_to(messages: Sender<Message>) -> Self {
        if ALWAYS_POLL {
            return Self::new(None);
        }
        let watcher = notify::recommended_watcher(move |event: notify::Result<notify::Event>| {
            // Every `open` causes an event. Drop those before they wake the reloader.
            let is_relevant =
                event.as_ref().map_or(true, |event| event.need_rescan() || Effect::of(&event.kind).is_some());
            if is_relevant {
                // Sending fails only once the reloader has stopped.
                let _ = messages.send(Message::Event(event));
            }
        });
        Self::new(
            watcher.inspect_err(|error| tracing::warn!(%error, "cannot watch files; polling instead")).ok(),
        )
    }

    /// Whether some readable directory is not watched.
    pub(super) fn incomplete(&self) -> bool {
        self.incomplete
    }

    /// Whether polling is due to a failure, which the user may be able to fix.
    pub(super) fn has_failed(&self) -> bool {
        self.incomplete && !ALWAYS_POLL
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
        match watcher.watch(folder, RecursiveMode::NonRecursive) {
            Ok(()) => drop(self.watched.insert(folder.to_owned())),
            // The scan reports a directory that is unreadable or was just deleted.
            Err(error) if matches!(error.kind, ErrorKind::PathNotFound | ErrorKind::Io(_)) => {}
            Err(error) => {
                if !self.incomplete {
                    tracing::warn!(folder = %folder.display(), %error, "cannot watch this directory; polling instead");
                }
                self.incomplete = true;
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

    /// Stops all watches except these.
    pub(super) fn retain(&mut self, needed: &HashSet<PathBuf>) {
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
