//! Holds back changes that may come from a half-written file, if they could remove a *protection*: authentication, an
//! allow list, or anything else that restricts requests.
//!
//! A file that is read in the middle of a save may lack its policy, which looks just like the user removing that
//! policy. So such a *removal* waits until its file is closed, and then until the files have *settled*: none has
//! changed for `SETTLE_TIME`.
//!
//! Other changes wait along with a removal, because half of an edit can be less safe than all or none of it. A new
//! route, for example, may rely on a deferred edit of its policy. A change that adds a protection never waits for the
//! files to settle.

use crate::catalog::{Impact, PendingChange};
use crate::limits::{MAX_SETTLE_LATENESS, MAX_SETTLE_TIME, SETTLE_TIME};
use portcullis_api::ObjectKey;
use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

/// Which files are open or have just changed, and so which changes must wait.
#[derive(Default)]
pub(super) struct Deferral {
    /// Files that were written to and not closed since.
    open: HashSet<PathBuf>,
    /// The open files whose changes are deferred. Each has one of its changed objects, to name in the warning.
    blocking: BTreeMap<Arc<Path>, ObjectKey>,
    /// The removals that wait for the files to settle, and the time since which that list has not changed.
    removals: Option<(Vec<PendingChange>, Instant)>,
    /// When any file last changed.
    last_change: Option<Instant>,
}

impl Deferral {
    /// Records that a file is being written.
    pub(super) fn opened(&mut self, path: PathBuf) {
        self.open.insert(path);
    }

    /// Records that the files at or under a path were closed, replaced or removed.
    pub(super) fn closed(&mut self, path: &Path) {
        self.open.retain(|open| !open.starts_with(path));
    }

    /// Forgets each open file for which `is_kept` is false. This is for files whose closing would never be reported.
    pub(super) fn retain_open(&mut self, is_kept: impl Fn(&Path) -> bool) {
        self.open.retain(|open| is_kept(open));
    }

    /// Records that some file changed.
    pub(super) fn changed(&mut self, now: Instant) {
        self.last_change = Some(now);
    }

    /// The open files whose changes are deferred. Each has one of its changed objects, to name in the warning.
    pub(super) fn blocking_files(&self) -> impl Iterator<Item = (&Path, &ObjectKey)> {
        self.blocking.iter().map(|(path, key)| (&**path, key))
    }

    /// When the waiting removals are due if nothing else happens. `None` if none is waiting.
    ///
    /// They are due once no file has changed for `SETTLE_TIME` and none is open, and at the latest after `MAX_SETTLE_TIME`.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let (_, since) = self.removals.as_ref()?;
        let hard_deadline = *since + MAX_SETTLE_TIME;
        let settled = self.last_change.unwrap_or(*since).max(*since) + SETTLE_TIME;
        Some(if self.open.is_empty() { settled.min(hard_deadline) } else { hard_deadline })
    }

    /// Starts the wait for the files to settle again, if its deadline passed long before `now`.
    ///
    /// That means that this process was suspended or starved of CPU. The program that writes the files may have been
    /// too, or its events may still be unread. So the quiet period proves nothing.
    pub(super) fn restart_if_overdue(&mut self, now: Instant) {
        let is_overdue = self.deadline().is_some_and(|deadline| deadline + MAX_SETTLE_LATENESS < now);
        if is_overdue && let Some((_, since)) = &mut self.removals {
            *since = now;
        }
    }

    /// Returns those of the `pending` changes that must wait. The caller applies the others.
    pub(super) fn defer(&mut self, mut pending: Vec<PendingChange>, now: Instant) -> Vec<PendingChange> {
        self.find_blocking_files(&pending);
        let is_settling = self.track_removals(&pending, now);
        let adds_policy = pending.iter().any(|change| self.can_apply_policy_now(change));
        let awaits_policy =
            pending.iter().any(|change| change.impact == Impact::Overrides && self.is_blocked(change));

        pending.retain(|change| match change.impact {
            Impact::Protects | Impact::Overrides => !self.can_apply_policy_now(change),
            // A policy that is applied now may refer to this object, such as a Secret, so the object must not wait.
            Impact::Supports if adds_policy => false,
            // This change adds a route or listener. A policy that is still being written may be meant to protect it, so
            // it waits too.
            Impact::Exposes if awaits_policy => true,
            _ => is_settling || self.is_blocked(change),
        });
        pending
    }

    /// Whether a change adds or extends a protecting policy, and can be applied at once.
    ///
    /// The first policy of its kind can only restrict more, even if it is half-written. A policy that may override
    /// another could allow more while it is half-written, so it has to wait until its file is closed.
    fn can_apply_policy_now(&self, change: &PendingChange) -> bool {
        match change.impact {
            Impact::Protects => true,
            Impact::Overrides => !self.is_blocked(change),
            _ => false,
        }
    }

    /// Finds the open files whose changes must wait until they are closed. Those are the files with a change that, if
    /// it is incomplete, could allow more requests than the finished file will.
    fn find_blocking_files(&mut self, pending: &[PendingChange]) {
        self.blocking.clear();
        for change in pending {
            if !matches!(change.impact, Impact::Removes | Impact::Overrides | Impact::Exposes) {
                continue;
            }
            for file in change.files.iter().filter(|file| self.open.contains(&***file)) {
                self.blocking.entry(Arc::clone(file)).or_insert_with(|| change.key.clone());
            }
        }
    }

    /// Whether a change waits for its own file to be closed.
    pub(super) fn is_blocked(&self, change: &PendingChange) -> bool {
        change.files.iter().any(|file| self.blocking.contains_key(file))
    }

    /// Records the removals from closed files, and returns whether they must still wait.
    fn track_removals(&mut self, changes: &[PendingChange], now: Instant) -> bool {
        let removals: Vec<PendingChange> = changes
            .iter()
            .filter(|change| change.impact == Impact::Removes && !self.is_blocked(change))
            .cloned()
            .collect();

        // The wait starts again whenever the removals differ from those that were waiting.
        let is_unchanged = self.removals.as_ref().is_some_and(|(waiting, _)| *waiting == removals);
        if !is_unchanged {
            self.removals = if removals.is_empty() { None } else { Some((removals, now)) };
        }
        if self.deadline().is_some_and(|deadline| deadline <= now) {
            self.removals = None;
        }
        self.removals.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use portcullis_api::Kind;
    use std::time::Duration;

    fn change(name: &str, impact: Impact) -> PendingChange {
        let key = ObjectKey::new(Kind::SecurityPolicy, "default", name);
        PendingChange { key, impact, object: None, files: vec![Path::new(name).into()] }
    }

    /// The names of the deferred objects.
    fn deferred(deferral: &mut Deferral, pending: &[PendingChange], now: Instant) -> String {
        let mut names: Vec<_> = deferral
            .defer(pending.to_vec(), now)
            .into_iter()
            .map(|change| change.key.name.to_string())
            .collect();
        names.sort();
        names.join(" ")
    }

    #[test]
    fn a_removal_waits_for_a_quiet_second_and_takes_all_but_protections_with_it() {
        let (mut deferral, start) = (Deferral::default(), Instant::now());
        let at = |millis| start + Duration::from_millis(millis);
        let mut pending =
            vec![change("a", Impact::Removes), change("b", Impact::Other), change("c", Impact::Supports)];
        assert_eq!(deferred(&mut deferral, &pending, start), "a b c");
        deferral.changed(at(600));
        pending.push(change("d", Impact::Protects));
        assert_eq!(deferred(&mut deferral, &pending, at(1_599)), "a b");
        assert_eq!(deferred(&mut deferral, &pending, at(1_600)), "");
        assert_eq!(deferral.deadline(), None);
    }

    #[test]
    fn an_addition_that_may_allow_more_waits_only_for_its_file_to_be_closed() {
        for (impact, while_open) in
            [(Impact::Protects, ""), (Impact::Overrides, "a route"), (Impact::Exposes, "a")]
        {
            let (mut deferral, now) = (Deferral::default(), Instant::now());
            let pending = [change("a", impact), change("route", Impact::Exposes), change("b", Impact::Other)];
            deferral.opened("a".into());
            assert_eq!(deferred(&mut deferral, &pending, now), while_open, "{impact:?}");
            deferral.closed(Path::new("a"));
            assert_eq!(deferred(&mut deferral, &pending, now), "", "{impact:?}");
        }
    }

    #[test]
    fn files_that_never_settle_delay_a_removal_by_ten_seconds() {
        let (mut deferral, start) = (Deferral::default(), Instant::now());
        let pending = [change("a", Impact::Removes)];
        for (millis, expected) in [(0, "a"), (9_999, "a"), (10_000, "")] {
            let now = start + Duration::from_millis(millis);
            deferral.changed(now);
            assert_eq!(deferred(&mut deferral, &pending, now), expected, "{millis}");
        }
    }

    #[test]
    fn an_open_file_keeps_its_protections_for_ever_and_delays_no_other_edit() {
        let (mut deferral, start) = (Deferral::default(), Instant::now());
        let pending = [change("a", Impact::Removes), change("b", Impact::Other)];
        deferral.opened("a".into());
        let later = start + Duration::from_secs(3_600);
        assert_eq!([start, later].map(|now| deferred(&mut deferral, &pending, now)), ["a", "a"]);
        deferral.closed(Path::new("a"));
        assert_eq!(
            [later, later + SETTLE_TIME].map(|now| deferred(&mut deferral, &pending, now)),
            ["a b", ""]
        );
    }
}
