//! The loop that turns file system events into updates of the configuration.
//!
//! One save by an editor causes several events, and leaves the file incomplete or missing in between. So events are
//! collected into a batch, and the files are read when the batch ends. Changes that could remove a protection, such as
//! authentication, are then held back further by `Deferral`, until the files have *settled*: none has changed for a
//! while.

use super::Update;
use super::clock::Clock;
use super::deferral::Deferral;
use super::events::Effect;
use super::index::WatchIndex;
use super::notifier::Notifier;
use super::unreadable;
use crate::limits::{COALESCE_WINDOW, DEBOUNCE, POLL_INTERVAL, RENAME_TIMEOUT, WRITE_IDLE_TIMEOUT};
use crate::load::{LoadResult, Loader};
use crate::reader::Reader;
use crate::rules::{NOT_WATCHED, STILL_OPEN};
use crate::tree::{ScanCause, is_manifest};
use notify::EventKind;
use notify::event::{ModifyKind, RenameMode};
use portcullis_api::{Diagnostic, FieldPath};
use portcullis_io::{Operation, Retry};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Instant;
use tokio::sync::mpsc;

/// What the reloader's thread receives.
pub(super) enum Message {
    Event(notify::Result<notify::Event>),
    Stop,
}

/// Collects the paths that events name into a batch, and rescans them when the batch ends. A file that is being written
/// is left out until it is complete or has been idle for a while.
pub(super) struct Reloader {
    reader: Reader,
    pub(super) notifier: Notifier,
    pub(super) clock: Clock,
    watch_index: WatchIndex,
    /// Files that are being written, with the time of the last write event.
    being_written: HashMap<PathBuf, Instant>,
    /// Paths to rescan.
    pending_scans: BTreeMap<PathBuf, ScanCause>,
    batch: Option<Batch>,
    deferral: Deferral,
    /// When to scan the unreadable paths again.
    retry: Retry,
    /// The tracker IDs of renames whose second event has not arrived yet.
    pending_renames: HashSet<usize>,
    /// When all roots were last scanned.
    last_scan: Instant,
    /// The diagnostics that were last reported, so that an update that changes nothing is not sent.
    last_diagnostics: Vec<Diagnostic>,
}

/// Events that will be processed together.
struct Batch {
    /// When the first event arrived.
    first: Instant,
    /// When the latest event arrived.
    last: Instant,
    /// Whether one of the events is a removal. Editors save by removing a file and creating it again, so more events
    /// may follow.
    has_removal: bool,
}

impl Batch {
    /// When to process the batch.
    ///
    /// Normally that is as soon as events pause, and at the latest at the end of the window. After a removal, the file
    /// may come back, so the batch waits for the whole window. If the removal is the first half of a rename, it waits
    /// for the second half.
    fn end(&self, has_pending_rename: bool) -> Instant {
        let end_of_window = self.first + COALESCE_WINDOW;
        if !self.has_removal {
            end_of_window.min(self.last + DEBOUNCE)
        } else if has_pending_rename {
            self.first + RENAME_TIMEOUT
        } else {
            end_of_window
        }
    }
}

impl Reloader {
    /// Loads everything. Each directory is watched before it is read, so no change is missed.
    pub(super) fn start(
        loader: &Loader,
        paths: &[PathBuf],
        mut notifier: Notifier,
        clock: Clock,
    ) -> (LoadResult, Self) {
        let mut reader = Reader::start(loader, paths, &mut |folder| notifier.ensure_watched(folder));
        let mut loaded = LoadResult::from_reader(&mut reader);
        let watch_index = WatchIndex::new(&reader.tree);
        let mut reloader = Self {
            reader,
            notifier,
            clock,
            watch_index,
            being_written: HashMap::new(),
            pending_scans: BTreeMap::new(),
            batch: None,
            deferral: Deferral::default(),
            retry: Retry::new(Operation::ReadManifests, ""),
            pending_renames: HashSet::new(),
            last_scan: clock.now(),
            last_diagnostics: Vec::new(),
        };

        reloader.notifier.report();
        reloader.update_read_retry();
        loaded.diagnostics = reloader.diagnostics();
        reloader.last_diagnostics.clone_from(&loaded.diagnostics);
        (loaded, reloader)
    }

    /// Runs until it is stopped or the update receiver is dropped.
    pub(super) fn run(mut self, messages: &Receiver<Message>, updates: &mpsc::Sender<Update>) {
        loop {
            let message = match self.next_deadline() {
                Some(deadline) => messages.recv_timeout(deadline.saturating_duration_since(self.clock.now())),
                None => messages.recv().map_err(|_| RecvTimeoutError::Disconnected),
            };
            match message {
                Ok(Message::Event(event)) => self.handle_event(event),
                Ok(Message::Stop) | Err(RecvTimeoutError::Disconnected) => return,
                Err(RecvTimeoutError::Timeout) => {}
            }

            if let Some(update) = self.run_due_work()
                && updates.blocking_send(update).is_err()
            {
                return;
            }
        }
    }

    /// Does what is due by the clock, and returns the update that results, if any.
    pub(super) fn run_due_work(&mut self) -> Option<Update> {
        let now = self.clock.now();
        // If this process has stalled, the wait for the files to settle starts again. That is skipped while polling:
        // the deadline is then normally noticed late, at the next poll, and that poll reads the files again anyway.
        if !self.notifier.needs_polling() {
            self.deferral.restart_if_overdue(now);
        }
        self.check_timers(now);
        if self.next_reload()? <= now { self.reload() } else { None }
    }

    /// The next time at which there is work to do even without an event.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let reload = self.next_reload();
        let idle_deadline = self.being_written.values().min().map(|last| *last + WRITE_IDLE_TIMEOUT);
        [reload, idle_deadline, self.next_poll()].into_iter().flatten().min()
    }

    /// When to poll next. `None` if every directory is watched, or the poll's scan is already scheduled.
    fn next_poll(&self) -> Option<Instant> {
        let is_needed = self.notifier.needs_polling() && !self.is_full_scan_pending();
        is_needed.then(|| self.last_scan + POLL_INTERVAL)
    }

    /// When to reload next: when the batch ends or, without one, when deferred changes or a retry are due.
    fn next_reload(&self) -> Option<Instant> {
        if let Some(end) = self.batch_end() {
            return Some(end);
        }

        // Without notifications, only the next poll can show that the files have settled.
        let settled = if self.notifier.needs_polling() { None } else { self.deferral.deadline() };
        [settled, self.retry.due()].into_iter().flatten().min()
    }

    /// When to process the current batch, if there is one.
    fn batch_end(&self) -> Option<Instant> {
        self.batch.as_ref().map(|batch| batch.end(!self.pending_renames.is_empty()))
    }

    /// Records an event, and schedules the scans that it calls for.
    pub(super) fn handle_event(&mut self, event: notify::Result<notify::Event>) {
        let event = match event {
            Ok(event) if !event.need_rescan() => event,
            _ => {
                // Events were lost, so nothing is known any more about open files or about the watches. Forget them all.
                self.deferral.retain_open(|_| false);
                self.notifier.forget_all();
                return self.schedule_full_scan(ScanCause::EventsLost);
            }
        };

        let Some(effect) = Effect::from_event(&event.kind) else { return };
        self.track_rename(&event);
        for path in &event.paths {
            // A watched directory is gone. Rescan every path that led to it or through it.
            if effect == Effect::Removed && self.notifier.is_watched(path) {
                for tree_path in self.watch_index.within(path) {
                    self.schedule_scan(tree_path, ScanCause::Changed);
                }
                self.notifier.forget(path);
            }
            for tree_path in self.watch_index.affected(path) {
                self.apply_effect(tree_path, effect);
            }
        }
    }

    /// Tracks renames whose second event is outstanding, so that the file is not treated as deleted meanwhile.
    fn track_rename(&mut self, event: &notify::Event) {
        let (EventKind::Modify(ModifyKind::Name(half)), Some(tracker_id)) = (event.kind, event.tracker())
        else {
            return;
        };
        match half {
            RenameMode::From => {
                self.pending_renames.insert(tracker_id);
            }
            RenameMode::To => {
                self.pending_renames.remove(&tracker_id);
            }
            RenameMode::Both | RenameMode::Any | RenameMode::Other => {}
        }
    }

    /// Marks a path as being written, or schedules its scan.
    fn apply_effect(&mut self, path: PathBuf, effect: Effect) {
        if matches!(effect, Effect::Completed | Effect::Removed) {
            self.deferral.closed(&path);
        }
        match effect {
            Effect::FileCreated if is_complete(&path) => self.schedule_scan(path, ScanCause::Changed),
            Effect::FileCreated | Effect::Written => self.mark_being_written(path, effect),
            Effect::DirectoryCreated => self.schedule_scan(path, ScanCause::Created),
            Effect::Touched => {
                if !self.being_written.contains_key(&path) {
                    self.schedule_scan(path, ScanCause::Changed);
                }
            }
            Effect::Completed => {
                self.being_written.remove(&path);
                self.schedule_scan(path, ScanCause::Changed);
            }
            Effect::Removed => {
                self.being_written.remove(&path);
                self.schedule_scan(path, ScanCause::Changed);
                if let Some(batch) = &mut self.batch {
                    batch.has_removal = true;
                }
            }
        }
    }

    /// Puts off reading a file that was created or written to, until it is closed or idle. Does nothing for a file that
    /// would not be read. A file is read if it is named like a manifest, or is a given path or a symlink. The last two
    /// are the keys of `Tree::links`.
    fn mark_being_written(&mut self, path: PathBuf, effect: Effect) {
        let would_be_read =
            path.file_name().is_some_and(is_manifest) || self.reader.tree.links.contains_key(&path);
        if !would_be_read {
            return;
        }

        // A file that already has contents when it is created, without a write event, was linked into place. No close
        // event will follow, so it must not count as open.
        let is_open = effect == Effect::Written || fs::metadata(&path).is_ok_and(|file| file.len() == 0);
        if is_open {
            self.deferral.opened(path.clone());
        }

        self.pending_scans.remove(&path);
        self.being_written.insert(path, self.clock.now());
        if let Some(batch) = &mut self.batch {
            batch.last = self.clock.now();
        }
    }

    /// Adds a path to the current batch, and starts a batch if there is none. If the path is already in it, the cause
    /// that needs the more thorough scan is kept.
    fn schedule_scan(&mut self, path: PathBuf, cause: ScanCause) {
        let now = self.clock.now();
        let most_thorough = self.pending_scans.entry(path).or_insert(cause);
        *most_thorough = cause.max(*most_thorough);

        let batch = self.batch.get_or_insert(Batch { first: now, last: now, has_removal: false });
        batch.last = now;
    }

    fn schedule_full_scan(&mut self, cause: ScanCause) {
        for root in self.reader.roots() {
            self.schedule_scan(root, cause);
        }
    }

    /// Treats files that have been idle long enough as complete, and polls if that is due.
    fn check_timers(&mut self, now: Instant) {
        let idle: Vec<PathBuf> = self
            .being_written
            .iter()
            .filter(|(_, last)| **last + WRITE_IDLE_TIMEOUT <= now)
            .map(|(path, _)| path.clone())
            .collect();
        for path in idle {
            self.being_written.remove(&path);
            self.schedule_scan(path, ScanCause::Changed);
        }

        if self.next_poll().is_some_and(|due| due <= now) {
            self.notifier.ensure_started();
            self.schedule_full_scan(ScanCause::Changed);
        }
    }

    /// Schedules a scan of each path that could not be read.
    fn schedule_retries(&mut self) {
        // A directory that cannot be listed is not watched, so we would miss the event that closes one of its files.
        // Treat them as closed.
        for path in self.reader.tree.unscanned() {
            self.deferral.closed(path);
        }
        let paths: Vec<PathBuf> = self.reader.tree.unreadable().map(|(path, _)| path.clone()).collect();
        for path in paths {
            self.schedule_scan(path, ScanCause::Changed);
        }
    }

    /// After a scan, schedules a retry if some path could not be read, and otherwise ends the retries.
    fn update_read_retry(&mut self) {
        match unreadable::worst_error(&self.reader) {
            Some(error) => self.retry.failed_at(error, self.clock.now()),
            None => self.retry.succeeded(),
        }
    }

    /// Rescans the due paths, and returns the update, if any.
    fn reload(&mut self) -> Option<Update> {
        // Retry the unreadable paths at every reload, not only when the retry is due. An edit may span several files,
        // and should be applied as a whole if they can all be read now.
        self.schedule_retries();
        self.batch = None;
        self.pending_renames.clear();
        if self.is_full_scan_pending() {
            self.last_scan = self.clock.now();
        }

        let Self { reader, notifier, being_written, deferral, clock, .. } = self;
        let mut structure_changed = false;
        let mut still_being_written = Vec::new();
        for (path, cause) in std::mem::take(&mut self.pending_scans) {
            let is_being_written = |path: &Path| being_written.contains_key(path);
            let result =
                reader.scan(&path, cause, &is_being_written, &mut |folder| notifier.ensure_watched(folder));
            structure_changed |= result.structure_changed;
            if result.files_changed {
                deferral.changed(clock.now());
            }
            still_being_written.extend(result.still_being_written);
        }

        let now = self.clock.now();
        self.being_written.extend(still_being_written.into_iter().map(|path| (path, now)));
        if structure_changed {
            self.watch_index = WatchIndex::new(&self.reader.tree);
            self.notifier.retain(&self.watch_index.watched());
        }

        self.notifier.report();
        self.update_read_retry();
        self.take_update()
    }

    /// Whether a scan of all roots is scheduled.
    ///
    /// Only such a scan resets the poll timer. If any scan did, frequent events or retries for one path could put off
    /// polling forever.
    fn is_full_scan_pending(&self) -> bool {
        self.reader.tree.roots().iter().all(|root| self.pending_scans.contains_key(&root.path))
    }

    /// Passes on the changes that need not wait. `None` if neither objects nor diagnostics have changed.
    fn take_update(&mut self) -> Option<Update> {
        // A file that no longer exists will never be reported as closed.
        self.deferral.retain_open(|path| path.try_exists().unwrap_or(true));

        let mut deferred = unreadable::waiting_objects(&self.reader);
        let mut pending = self.reader.pending_changes();
        pending.retain(|change| !deferred.contains(&change.key));
        let mut waiting = self.deferral.defer(pending, self.clock.now());

        // A change to endpoints need not wait for changes that do not affect its routes. Such an unrelated change still
        // waits if it is blocked, because its own file is open.
        let unrelated = self.reader.unrelated_endpoints(&waiting);
        waiting.retain(|change| !unrelated.contains(&change.key) || self.deferral.is_blocked(change));
        deferred.extend(waiting.into_iter().map(|change| change.key));

        let changes = self.reader.take_changes(&deferred);
        let diagnostics = self.diagnostics();
        // While the files are settling, their diagnostics may be those of a half-written state. So they do not cause an
        // update by themselves.
        let is_settling = self.deferral.deadline().is_some();
        if changes.is_empty() && (is_settling || diagnostics == self.last_diagnostics) {
            return None;
        }
        self.last_diagnostics.clone_from(&diagnostics);
        Some(Update { changes, diagnostics })
    }

    /// The reader's diagnostics, and then those about deferred changes and about watching.
    fn diagnostics(&self) -> Vec<Diagnostic> {
        let mut diagnostics = self.reader.diagnostics();
        for (path, key) in self.deferral.blocking_files() {
            let message = format!("still open for writing; {key} stays as it was until the file is closed");
            diagnostics.push(self.reader.tree.path_error(path, &STILL_OPEN, message));
        }
        diagnostics.extend(unreadable::deferred_deletions(&self.reader));
        if self.notifier.has_failed() {
            let message = "file system notifications are unavailable for some paths";
            diagnostics.push(Diagnostic::new(&NOT_WATCHED, FieldPath::ROOT, message));
        }
        diagnostics
    }
}

/// Whether a new path is already complete: a symlink, or a hard link to an existing file.
fn is_complete(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|metadata| metadata.is_symlink() || metadata.nlink() > 1)
}

#[cfg(test)]
mod tests {
    use super::super::manual::advance;
    use super::*;
    use crate::limits::{MAX_SETTLE_TIME, SETTLE_TIME};
    use notify::Event;
    use notify::event::Flag;
    use portcullis_store::Change;
    use std::time::Duration;

    fn names(update: &Update) -> Vec<String> {
        let put = |change: &Change| match change {
            Change::Put(object) => Some(object.key().to_string()),
            _ => None,
        };
        update.changes.iter().filter_map(put).collect()
    }

    /// A rename's two events arrive separately, and we may be descheduled in between. The file must not count as
    /// deleted.
    #[test]
    fn a_rename_waits_longer_for_its_second_event_than_a_removal_for_a_replacement() {
        let folder = tempfile::tempdir().expect("a temporary folder can be made");
        let (old, new) = (folder.path().join("old"), folder.path().join("new"));
        fs::create_dir(&old).expect("it can be made");
        let text = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}";
        fs::write(old.join("a.yaml"), text).expect("it can be written");
        let (_, mut reloader) = Reloader::start(
            &Loader::default(),
            &[folder.path().to_owned()],
            Notifier::new(None),
            Clock::Manual(Instant::now()),
        );

        let half = |half, path: &Path| {
            let kind = EventKind::Modify(ModifyKind::Name(half));
            Ok(Event::new(kind).add_path(path.to_owned()).set_tracker(7))
        };
        let wait = |reloader: &Reloader| {
            let batch = reloader.batch.as_ref().expect("a batch is pending");
            reloader.batch_end().expect("it ends").saturating_duration_since(batch.first)
        };
        reloader.handle_event(half(RenameMode::From, &old));
        assert_eq!(wait(&reloader), RENAME_TIMEOUT);
        fs::rename(&old, &new).expect("it can be moved");
        reloader.handle_event(half(RenameMode::To, &new));
        assert_eq!(wait(&reloader), COALESCE_WINDOW);
        assert!(reloader.reload().is_none(), "the same object, from another file, is no change");
        reloader.handle_event(half(RenameMode::From, &new));
        assert_eq!(wait(&reloader), RENAME_TIMEOUT);
    }

    #[test]
    fn lost_events_trigger_a_full_rescan_and_missing_notifications_trigger_polling() {
        let folder = tempfile::tempdir().expect("a temporary folder can be made");
        let write = |name: &str| {
            let text = format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}}}}}");
            fs::write(folder.path().join(name).with_extension("yaml"), text).expect("it can be written");
        };
        write("a");
        let (loaded, mut reloader) = Reloader::start(
            &Loader::default(),
            &[folder.path().to_owned()],
            Notifier::new(None),
            Clock::Manual(Instant::now()),
        );
        assert_eq!(loaded.diagnostics.iter().map(|d| d.rule.code).collect::<Vec<_>>(), ["PC0108"]);

        write("b");
        reloader.handle_event(Ok(Event::new(EventKind::Other).set_flag(Flag::Rescan)));
        let update = advance(&mut reloader, DEBOUNCE).expect("it does not wait for the next poll");
        assert_eq!(names(&update), ["ConfigMap/default/b"]);

        write("c");
        assert!(advance(&mut reloader, POLL_INTERVAL).is_none());
        let update = advance(&mut reloader, DEBOUNCE).expect("it polls");
        assert_eq!(names(&update), ["ConfigMap/default/c"]);
    }

    #[test]
    fn a_protection_is_not_removed_at_once_after_a_stall() {
        let folder = tempfile::tempdir().expect("a temporary folder can be made");
        let file = folder.path().join("policy.yaml");
        let policy = "{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: SecurityPolicy, metadata: {name: p}, spec: \
            {authorization: {}, targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: g}]}}";
        fs::write(&file, policy).expect("it can be written");
        let (sender, _messages) = std::sync::mpsc::channel();
        let (_, mut reloader) = Reloader::start(
            &Loader::default(),
            &[folder.path().to_owned()],
            Notifier::new(Some(sender)),
            Clock::Manual(Instant::now()),
        );
        fs::write(&file, "").expect("it can be emptied");
        reloader.apply_effect(file, Effect::Completed);
        assert!(advance(&mut reloader, DEBOUNCE).is_none());

        let resumed = reloader.clock.now() + 3 * SETTLE_TIME;
        reloader.clock = Clock::Manual(resumed);
        assert!(reloader.run_due_work().is_none());
        let update = advance(&mut reloader, MAX_SETTLE_TIME).expect("the files settle");
        assert_eq!(reloader.clock.now() - resumed, SETTLE_TIME);
        let removes_policy = |change: &Change| matches!(change, Change::Remove(key) if &*key.name == "p");
        assert!(update.changes.iter().any(removes_policy));
    }

    /// The lost events were those of the directory's replacement, so its watch is that of the old one.
    #[test]
    fn lost_events_renew_every_watch() {
        let folder = tempfile::tempdir().expect("a temporary folder can be made");
        let inner = folder.path().join("inner");
        fs::create_dir(&inner).expect("it can be made");
        let (sender, messages) = std::sync::mpsc::channel();
        let (_, mut reloader) = Reloader::start(
            &Loader::default(),
            &[folder.path().to_owned()],
            Notifier::new(Some(sender)),
            Clock::Manual(Instant::now()),
        );
        fs::remove_dir(&inner).expect("it can be removed");
        fs::create_dir(&inner).expect("it can be made");
        reloader.handle_event(Ok(Event::new(EventKind::Other).set_flag(Flag::Rescan)));
        assert!(reloader.reload().is_none());

        fs::write(inner.join("a.yaml"), "").expect("it can be written");
        loop {
            let message = messages.recv_timeout(Duration::from_secs(60)).expect("the file is noticed");
            if matches!(message, Message::Event(Ok(event)) if event.paths.iter().any(|path| path.ends_with("a.yaml")))
            {
                break;
            }
        }
    }
}
