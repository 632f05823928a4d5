//! A file watcher for deterministic tests. It runs on the caller's thread, with a clock that only the caller advances.

use super::Update;
use super::clock::Clock;
use super::events::Effect;
use super::notifier::Notifier;
use super::reloader::{Message, Reloader};
use crate::load::LoadResult;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

/// A [`Watcher`](crate::Watcher) for tests whose result must not depend on scheduling. Files and their events are real,
/// but time passes only in [`next_within`](Self::next_within): all edits between two calls happen at the same instant.
pub struct ManualWatcher {
    reloader: Reloader,
    messages: Receiver<Message>,
    started: Instant,
    /// Where marker files are created, whose events show that all earlier events have arrived.
    marker_folder: PathBuf,
    /// How many marker files have been created.
    markers: u64,
}

impl ManualWatcher {
    /// Loads and watches paths like [`watch`](crate::watch()). The watcher creates files in `marker_folder`, which must
    /// not be within `paths`.
    ///
    /// # Errors
    /// If `marker_folder` does not exist.
    pub fn start(paths: &[PathBuf], marker_folder: &Path) -> io::Result<(LoadResult, Self)> {
        let marker_folder = fs::canonicalize(marker_folder)?;
        let (sender, messages) = std::sync::mpsc::channel();
        let started = Instant::now();
        let (loaded, reloader) = Reloader::start(
            &crate::Loader::default(),
            paths,
            Notifier::new(Some(sender)),
            Clock::Manual(started),
        );
        Ok((loaded, Self { reloader, messages, started, marker_folder, markers: 0 }))
    }

    /// The time that has passed on this watcher's clock.
    #[must_use]
    pub fn time(&self) -> Duration {
        self.reloader.clock.now() - self.started
    }

    /// Advances the clock to the next update, but by no more than `limit`. `None` if there is no update in that time.
    ///
    /// # Errors
    /// If no marker file can be created.
    pub fn next_within(&mut self, limit: Duration) -> io::Result<Option<Update>> {
        self.handle_past_events()?;
        Ok(advance(&mut self.reloader, limit))
    }

    /// Hands the reloader the events of all edits so far.
    ///
    /// Events arrive from another thread, so there is no direct way to know that all have arrived. But they arrive in
    /// order. So this creates a *marker* file, and handles events until it sees the marker's own.
    fn handle_past_events(&mut self) -> io::Result<()> {
        self.reloader.notifier.ensure_watched(&self.marker_folder);
        if !self.reloader.notifier.is_watched(&self.marker_folder) {
            return Ok(()); // the files are polled
        }

        self.markers += 1;
        let marker = self.marker_folder.join(self.markers.to_string());
        File::create(&marker)?;
        while let Ok(Message::Event(event)) = self.messages.recv() {
            let is_last = match &event {
                // Events were lost, and the marker's may be among them. Stop waiting. The reloader rescans everything
                // anyway.
                Err(_) => true,
                Ok(event) if event.need_rescan() => true,
                Ok(event) => {
                    event.paths.contains(&marker)
                        && Effect::from_event(&event.kind) == Some(Effect::Completed)
                }
            };
            self.reloader.handle_event(event);
            if is_last {
                break;
            }
        }
        Ok(())
    }
}

/// Moves the clock from deadline to deadline, until there is an update or `limit` has passed.
pub(super) fn advance(reloader: &mut Reloader, limit: Duration) -> Option<Update> {
    let end = reloader.clock.now() + limit;
    while let Some(deadline) = reloader.next_deadline().filter(|deadline| *deadline <= end) {
        reloader.clock = Clock::Manual(deadline.max(reloader.clock.now()));
        if let Some(update) = reloader.run_due_work() {
            return Some(update);
        }
    }
    reloader.clock = Clock::Manual(end);
    None
}
