//! Debounces events, reads the changed files and sends updates.

use super::Update;
use super::deferral::Deferral;
use super::events::Effect;
use super::index::WatchIndex;
use super::notifier::Notifier;
use super::unreadable;
use crate::limits::{COALESCE_WINDOW, DEBOUNCE, POLL_INTERVAL, RENAME_TIMEOUT, WRITE_IDLE_TIMEOUT};
use crate::load::LoadResult;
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

pub(super) enum Message {
    Event(notify::Result<notify::Event>),
    Stop,
}

/// Collects the paths that events name into a batch, and rescans them when the batch ends. A file that is being written
/// is left out until it is complete or has been idle for a while.
pub(super) struct Reloader {
    reader: Reader,
    notifier: Notifier,
    watch_index: WatchIndex,
    messages: Receiver<Message>,
    updates: mpsc::Sender<Update>,
    /// Files that are being written, with the time of the last write event.
    busy: HashMap<PathBuf, Instant>,
    /// Paths to rescan.
    pending_scans: BTreeMap<PathBuf, ScanCause>,
    batch: Option<Batch>,
    deferral: Deferral,
    /// When to scan the unreadable paths again.
    retry: Retry,
    /// The tracker IDs of renames whose second event has not arrived yet.
    pending_renames: HashSet<usize>,
    last_scan: Instant,
    /// Those last reported, so that an update that changes nothing is not sent.
    last_diagnostics: Vec<Diagnostic>,
}

/// Events that will be processed together.
struct Batch {
    /// When the first event arrived.
    first: Instant,
    /// When the latest event arrived.
    last: Instant,
    /// Whether one of them is a removal, which may be half of a replacement.
    removal: bool,
}

impl Batch {
    /// When to process the batch: once events pause, or at the end of the window. After a removal it waits for the
    /// whole window, or for the timeout of an unfinished rename, since the file may come back.
    fn end(&self, pending_renames: bool) -> Instant {
        let latest = self.first + COALESCE_WINDOW;
        match self.removal {
            true if pending_renames => self.first + RENAME_TIMEOUT,
            true => latest,
            false => latest.min(self.last + DEBOUNCE),
        }
    }
}

impl Reloader {
    /// Loads everything. Each directory is watched before it is read, so no change is missed.
    pub(super) fn start(
        paths: &[PathBuf],
        mut notifier: Notifier,
        messages: Receiver<Message>,
        updates: mpsc::Sender<Update>,
    ) -> (LoadResult, Self) {
        let mut reader = Reader::start(paths, &mut |folder| notifier.ensure_watched(folder));
        let mut loaded = LoadResult::from_reader(&mut reader);
        let watch_index = WatchIndex::new(&reader.tree);
        let mut reloader = Self {
            reader,
            notifier,
            watch_index,
            messages,
            updates,
            busy: HashMap::new(),
            pending_scans: BTreeMap::new(),
            batch: None,
            deferral: Deferral::default(),
            retry: Retry::new(Operation::ReadManifests, ""),
            pending_renames: HashSet::new(),
            last_scan: Instant::now(),
            last_diagnostics: Vec::new(),
        };
        reloader.notifier.report();
        reloader.record_reads();
        loaded.diagnostics = reloader.diagnostics();
        reloader.last_diagnostics.clone_from(&loaded.diagnostics);
        (loaded, reloader)
    }

    /// Runs until it is stopped or the update receiver is dropped.
    pub(super) fn run(mut self) {
        loop {
            let wait = self
                .next_deadline()
                .map(|next_deadline| next_deadline.saturating_duration_since(Instant::now()));
            let message = match wait {
                Some(wait) => self.messages.recv_timeout(wait),
                None => self.messages.recv().map_err(|_| RecvTimeoutError::Disconnected),
            };
            match message {
                Ok(Message::Event(event)) => self.handle_event(event),
                Ok(Message::Stop) | Err(RecvTimeoutError::Disconnected) => return,
                Err(RecvTimeoutError::Timeout) => {}
            }
            let now = Instant::now();
            self.check_timers(now);
            if self.next_reload().is_some_and(|due| due <= now) && !self.reload() {
                return;
            }
        }
    }

    /// The next time at which there is work to do even without an event.
    fn next_deadline(&self) -> Option<Instant> {
        let reload = self.next_reload();
        let idle_deadline = self.busy.values().min().map(|last| *last + WRITE_IDLE_TIMEOUT);
        let poll = self.notifier.incomplete().then(|| self.last_scan + POLL_INTERVAL);
        [reload, idle_deadline, poll].into_iter().flatten().min()
    }

    /// When the batch ends or, without one, deferred changes or a retry are due. Without notifications only the next poll can
    /// show that the files have settled.
    fn next_reload(&self) -> Option<Instant> {
        let settled = self.deferral.deadline().filter(|_| !self.notifier.incomplete());
        self.batch_end().or_else(|| settled.into_iter().chain(self.retry.due()).min())
    }

    fn batch_end(&self) -> Option<Instant> {
        self.batch.as_ref().map(|batch| batch.end(!self.pending_renames.is_empty()))
    }

    fn handle_event(&mut self, event: notify::Result<notify::Event>) {
        let event = match event {
            Ok(event) if !event.need_rescan() => event,
            _ => {
                self.deferral.retain_open(|_| false);
                self.notifier.forget_all();
                return self.schedule_full_scan(ScanCause::EventsLost);
            }
        };
        let Some(effect) = Effect::of(&event.kind) else { return };
        self.track_rename(&event);
        for path in &event.paths {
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
            RenameMode::From => drop(self.pending_renames.insert(tracker_id)),
            RenameMode::To => drop(self.pending_renames.remove(&tracker_id)),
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
            Effect::FileCreated | Effect::Written => {
                if path.file_name().is_some_and(is_manifest) || self.reader.tree.links.contains_key(&path) {
                    // A file that appears with contents and without a write was linked here, and is never closed.
                    if effect == Effect::Written || fs::metadata(&path).is_ok_and(|file| file.len() == 0) {
                        self.deferral.opened(path.clone());
                    }
                    self.pending_scans.remove(&path);
                    self.busy.insert(path, Instant::now());
                    if let Some(batch) = &mut self.batch {
                        batch.last = Instant::now();
                    }
                }
            }
            Effect::DirectoryCreated => self.schedule_scan(path, ScanCause::Created),
            Effect::Touched => {
                if !self.busy.contains_key(&path) {
                    self.schedule_scan(path, ScanCause::Changed);
                }
            }
            Effect::Completed => {
                self.busy.remove(&path);
                self.schedule_scan(path, ScanCause::Changed);
            }
            Effect::Removed => {
                self.busy.remove(&path);
                self.schedule_scan(path, ScanCause::Changed);
                if let Some(batch) = &mut self.batch {
                    batch.removal = true;
                }
            }
        }
    }

    /// Adds a path to the current batch.
    fn schedule_scan(&mut self, path: PathBuf, cause: ScanCause) {
        let now = Instant::now();
        let strongest = self.pending_scans.entry(path).or_insert(cause);
        *strongest = cause.max(*strongest);
        self.batch.get_or_insert(Batch { first: now, last: now, removal: false }).last = now;
    }

    fn schedule_full_scan(&mut self, cause: ScanCause) {
        for root in self.reader.roots() {
            self.schedule_scan(root, cause);
        }
    }

    /// Treats files that have been idle long enough as complete, and polls if that is due.
    fn check_timers(&mut self, now: Instant) {
        let idle: Vec<PathBuf> = self
            .busy
            .iter()
            .filter(|(_, last)| **last + WRITE_IDLE_TIMEOUT <= now)
            .map(|(path, _)| path.clone())
            .collect();
        for path in idle {
            self.busy.remove(&path);
            self.schedule_scan(path, ScanCause::Changed);
        }
        if self.notifier.incomplete() && self.last_scan + POLL_INTERVAL <= now {
            self.notifier.ensure_started();
            self.schedule_full_scan(ScanCause::Changed);
        }
    }

    fn schedule_retries(&mut self) {
        // A directory that cannot be listed is not watched, so its files may have been closed unnoticed.
        self.reader.tree.unscanned().for_each(|path| self.deferral.closed(path));
        let paths: Vec<PathBuf> = self.reader.tree.unreadable().map(|(path, _)| path.clone()).collect();
        for path in paths {
            self.schedule_scan(path, ScanCause::Changed);
        }
    }

    /// After a scan, records whether every path has been read.
    fn record_reads(&mut self) {
        match unreadable::worst_error(&self.reader) {
            Some(error) => self.retry.failed_with(error),
            None => self.retry.succeeded(),
        }
    }

    /// Rescans the due paths and sends the update. Returns false if the receiver was dropped.
    fn reload(&mut self) -> bool {
        // Every reload is a retry, so that an edit is read as a whole if it can be.
        self.schedule_retries();
        self.batch = None;
        self.pending_renames.clear();
        if self.is_full_scan_pending() {
            self.last_scan = Instant::now();
        }
        let Self { reader, notifier, busy, deferral, .. } = self;
        let mut structure_changed = false;
        let mut still_being_written = Vec::new();
        for (path, cause) in std::mem::take(&mut self.pending_scans) {
            let is_busy = |path: &Path| busy.contains_key(path);
            let result = reader.scan(&path, cause, &is_busy, &mut |folder| notifier.ensure_watched(folder));
            structure_changed |= result.structure_changed;
            if result.files_changed {
                deferral.changed(Instant::now());
            }
            still_being_written.extend(result.still_being_written);
        }
        let now = Instant::now();
        self.busy.extend(still_being_written.into_iter().map(|path| (path, now)));
        if structure_changed {
            self.watch_index = WatchIndex::new(&self.reader.tree);
            self.notifier.retain(&self.watch_index.watched());
        }
        self.notifier.report();
        self.record_reads();
        self.send_update()
    }

    /// Only such a scan counts as a poll. Frequent events or retries must not put the next one off.
    fn is_full_scan_pending(&self) -> bool {
        self.reader.tree.roots().iter().all(|root| self.pending_scans.contains_key(&root.path))
    }

    /// Sends an update if objects or diagnostics changed. Returns false if the receiver was dropped.
    fn send_update(&mut self) -> bool {
        self.deferral.retain_open(|path| path.try_exists().unwrap_or(true));
        let mut deferred = unreadable::waiting_objects(&self.reader);
        let mut pending = self.reader.pending_changes();
        pending.retain(|change| !deferred.contains(&change.key));
        deferred.extend(self.deferral.defer(pending, Instant::now()));
        let changes = self.reader.take_changes(&deferred);
        let diagnostics = self.diagnostics();
        // The diagnostics of files that are settling are reported with their changes.
        if changes.is_empty() && (diagnostics == self.last_diagnostics || self.deferral.deadline().is_some())
        {
            return true;
        }
        self.last_diagnostics.clone_from(&diagnostics);
        self.updates.blocking_send(Update { changes, diagnostics }).is_ok()
    }

    fn diagnostics(&self) -> Vec<Diagnostic> {
        let mut diagnostics = self.reader.diagnostics();
        diagnostics.extend(self.deferral.blocking_files().map(|(path, key)| {
            let message = format!("still open for writing; {key} stays as it was until the file is closed");
            self.reader.tree.path_error(path, &STILL_OPEN, message)
        }));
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
    use super::*;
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
        let (_sender, messages) = std::sync::mpsc::channel();
        let (updates, mut receiver) = mpsc::channel(16);
        let (_, mut reloader) =
            Reloader::start(&[folder.path().to_owned()], Notifier::new(None), messages, updates);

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
        assert!(reloader.reload());
        assert!(receiver.try_recv().is_err(), "the same object, from another file, is no change");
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
        let (sender, messages) = std::sync::mpsc::channel();
        let (updates, mut receiver) = mpsc::channel(16);
        let (loaded, reloader) =
            Reloader::start(&[folder.path().to_owned()], Notifier::new(None), messages, updates);
        assert_eq!(loaded.diagnostics.iter().map(|d| d.rule.code).collect::<Vec<_>>(), ["PC0108"]);
        let thread = std::thread::spawn(move || reloader.run());

        let start = Instant::now();
        write("b");
        let lost = Event::new(EventKind::Other).set_flag(Flag::Rescan);
        sender.send(Message::Event(Ok(lost))).expect("the reloader is running");
        let update = receiver.blocking_recv().expect("the reloader is running");
        assert_eq!(names(&update), ["ConfigMap/default/b"]);
        assert!(start.elapsed() < POLL_INTERVAL, "{:?}", start.elapsed());

        write("c");
        let update = receiver.blocking_recv().expect("the reloader is running");
        assert_eq!(names(&update), ["ConfigMap/default/c"]);
        assert!(start.elapsed() < POLL_INTERVAL * 2 + Duration::from_secs(2), "{:?}", start.elapsed());

        sender.send(Message::Stop).expect("the reloader is running");
        thread.join().expect("the reloader does not panic");
    }

    /// The lost events were those of the directory's replacement, so its watch is that of the old one.
    #[test]
    fn lost_events_renew_every_watch() {
        let folder = tempfile::tempdir().expect("a temporary folder can be made");
        let inner = folder.path().join("inner");
        fs::create_dir(&inner).expect("it can be made");
        let (sender, messages) = std::sync::mpsc::channel();
        let (updates, _receiver) = mpsc::channel(16);
        let (_, mut reloader) =
            Reloader::start(&[folder.path().to_owned()], Notifier::new(Some(sender)), messages, updates);
        fs::remove_dir(&inner).expect("it can be removed");
        fs::create_dir(&inner).expect("it can be made");
        reloader.handle_event(Ok(Event::new(EventKind::Other).set_flag(Flag::Rescan)));
        assert!(reloader.reload());

        fs::write(inner.join("a.yaml"), "").expect("it can be written");
        loop {
            let message =
                reloader.messages.recv_timeout(Duration::from_secs(10)).expect("the file is noticed");
            if matches!(message, Message::Event(Ok(event)) if event.paths.iter().any(|path| path.ends_with("a.yaml")))
            {
                break;
            }
        }
    }
}
