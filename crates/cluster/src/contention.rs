//! [`Contention`]: notices writes that something else keeps undoing, slows them down, and reports them.
//!
//! Two controllers that serve one class each correct what the other wrote, as fast as the API server responds. Neither
//! can tell which of them is right, so both keep writing, but with growing delays.
//!
//! The evidence is a *repeat*: having to write what we last wrote to that object. A change of leader, a write conflict
//! or another implementation's entry in the same status causes no repeat.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use portcullis_io::{Operation, Retry};
use tokio::time::{Instant, sleep, sleep_until};

/// After this many repeats an object is contended. Fewer may be the edits of a user.
const MAX_REPEATS: u32 = 5;
/// The delay before the first repeat of a contended object. It doubles with each further one.
const FIRST_DELAY: Duration = Duration::from_secs(1);
/// The longest delay, which is also how long the other writer's last value can outlast it.
const MAX_DELAY: Duration = Duration::from_secs(30);
/// How long writes and repeats are remembered. It exceeds [`MAX_DELAY`], which the other controller waits too.
const MEMORY: Duration = Duration::from_secs(60);
/// How often writes older than `MEMORY` are forgotten.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);

/// One writer's recent writes. Clones share them.
#[derive(Clone)]
pub(crate) struct Contention(Arc<Mutex<State>>);

/// A write to one object, as far as it is needed to recognise a repeat.
#[derive(Clone, Debug)]
pub(crate) struct WriteIntent {
    /// The object, as it is reported.
    object: String,
    /// A hash of what the object should become.
    content: u64,
    /// The version that is replaced, for writers that may send one write twice.
    replaces: Option<String>,
}

struct State {
    writes: BTreeMap<String, LastWrite>,
    /// Reports a problem while any object is contended.
    report: Retry,
}

/// Our last write to one object, and how often it had to be repeated.
struct LastWrite {
    /// The hash of what was written.
    content: u64,
    /// The version that the write replaced, if the writer names it.
    replaced: Option<String>,
    written_at: Instant,
    repeats: u32,
    /// When the last repeat was written, or else the first write.
    repeated_at: Instant,
}

impl WriteIntent {
    pub(crate) fn new(object: String, content: &impl Hash) -> Self {
        let mut hasher = DefaultHasher::new();
        content.hash(&mut hasher);
        Self { object, content: hasher.finish(), replaces: None }
    }

    /// Names the version that is replaced. Replacing the same version again is no repeat: it only means that our first
    /// write is not observed yet.
    pub(crate) fn replacing(self, version: Option<&str>) -> Self {
        Self { replaces: version.map(str::to_owned), ..self }
    }
}

impl Contention {
    /// Creates the record of one writer. `subject` says in reports what that writer writes.
    pub(crate) fn new(subject: &str) -> Self {
        let report = Retry::new(Operation::KeepWrites, subject);
        Self(Arc::new(Mutex::new(State { writes: BTreeMap::new(), report })))
    }

    /// Until when a write must wait. `None` if it may be sent now. Only the repeats of a contended object wait, so a
    /// change takes effect at once.
    pub(crate) fn delayed_until(&self, write: &WriteIntent) -> Option<Instant> {
        let state = self.lock();
        let last = state.writes.get(&write.object)?;
        if last.content != write.content || !last.is_contended() {
            return None;
        }

        let doublings = last.repeats - MAX_REPEATS;
        let delay = FIRST_DELAY.saturating_mul(2_u32.saturating_pow(doublings)).min(MAX_DELAY);
        let until = last.written_at + delay;
        (until > Instant::now()).then_some(until)
    }

    /// Waits until a write may be sent. Cancel safe.
    pub(crate) async fn wait(&self, write: &WriteIntent) {
        if let Some(until) = self.delayed_until(write) {
            sleep_until(until).await;
        }
    }

    /// Records a write that succeeded. Spawns a task on the current runtime, which ends when no write is remembered.
    pub(crate) fn record(&self, write: WriteIntent) {
        let mut state = self.lock();
        if state.writes.is_empty() {
            tokio::spawn(sweep(Arc::downgrade(&self.0)));
        }
        state.record(write);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn record(&mut self, write: WriteIntent) {
        let WriteIntent { object, content, replaces } = write;
        let now = Instant::now();
        let Some(last) = self.writes.get_mut(&object) else {
            let first =
                LastWrite { content, replaced: replaces, written_at: now, repeats: 0, repeated_at: now };
            self.writes.insert(object, first);
            return;
        };

        let was_contended = last.is_contended();
        let replaces_same_version = replaces.is_some() && replaces == last.replaced;
        if last.content != content {
            // The delays start again, so that a change is not hidden for long if its first write is undone.
            last.repeats = last.repeats.min(MAX_REPEATS);
        } else if !replaces_same_version {
            last.repeats = last.repeats.saturating_add(1);
            last.repeated_at = now;
        }

        last.content = content;
        last.replaced = replaces;
        last.written_at = now;

        if last.is_contended() && !was_contended {
            self.report.failed(contention_message(&object));
        }
    }

    /// Forgets old writes and old repeats, and updates the report to whether some object is still contended.
    fn forget_old_writes(&mut self) {
        self.writes.retain(|_, last| last.written_at.elapsed() < MEMORY);
        for last in self.writes.values_mut().filter(|last| last.repeated_at.elapsed() >= MEMORY) {
            last.repeats = 0;
        }

        match self.writes.iter().find(|(_, last)| last.is_contended()) {
            Some((object, _)) => self.report.failed(contention_message(object)),
            None => self.report.succeeded(),
        }
    }
}

impl LastWrite {
    fn is_contended(&self) -> bool {
        self.repeats >= MAX_REPEATS
    }
}

fn contention_message(object: &str) -> String {
    format!(
        "something keeps overwriting {object}, so writes are slowed down; if two installations serve one \
         class, give one of them an --own-controller-name"
    )
}

/// Periodically forgets old writes, until none is left or the writer is gone.
async fn sweep(state: Weak<Mutex<State>>) {
    loop {
        sleep(SWEEP_INTERVAL).await;
        let Some(contention) = state.upgrade().map(Contention) else { return };
        let mut state = contention.lock();
        state.forget_old_writes();
        if state.writes.is_empty() {
            return;
        }
    }
}
