//! [`Contention`]: notices writes that something else keeps undoing, slows them down, and reports them.
//!
//! If two installations serve the same GatewayClass, each keeps correcting what the other wrote, as fast as the API server
//! responds. Neither can tell which of them is right. So both keep writing, but with growing delays.
//!
//! We notice this by *repeats*. A write is a repeat if it has the same content as our last write to that object, which means
//! that someone has undone our last write. Normal events cause no repeat: not a change of leader, not a write conflict, and not
//! another implementation adding its own entry to the same status.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use portcullis_io::{Operation, Retry};
use tokio::time::{Instant, sleep, sleep_until};

/// After this many repeats, an object counts as *contended*: something is fighting us over it. Fewer repeats may just come from a
/// user's edits.
const MAX_REPEATS: u32 = 5;
/// The delay before the first repeat to a contended object. It doubles with each repeat after that.
const FIRST_DELAY: Duration = Duration::from_secs(1);
/// The longest delay. If the other controller is shut down, its last value stays for at most this long.
const MAX_DELAY: Duration = Duration::from_secs(30);
/// How long writes and repeats are remembered. This must exceed [`MAX_DELAY`]. The other controller delays its writes too, and
/// we must not forget the contention during such a delay.
const MEMORY: Duration = Duration::from_secs(60);
/// How often writes older than `MEMORY` are forgotten.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);

/// One writer's recent writes. Clones share them.
#[derive(Clone)]
pub(crate) struct Contention(Arc<Mutex<State>>);

/// What we need to know about a write to one object in order to recognise a repeat.
#[derive(Clone, Debug)]
pub(crate) struct WriteIntent {
    /// The object's name, as it appears in reports.
    object: String,
    /// A hash of what the object should become.
    content: u64,
    /// The version of the live object that this write replaces, if the writer gives it. See `replacing`.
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

    /// Names the version of the live object that this write replaces.
    ///
    /// A writer may send the same write twice, because its watch has not shown the first write yet. Both writes then replace the same
    /// version. Nobody has undone anything, so the second write does not count as a repeat.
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

    /// Until when a write must wait. `None` if it may be sent now. Only a repeat to a contended object waits. A write with new content
    /// is always sent at once.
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

    /// Records a write that succeeded. If no other write is remembered, this also spawns the task that forgets old writes, on the
    /// current runtime.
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
            // This is new content, so the delay of a contended object goes back to its shortest. Otherwise, if the other
            // controller undid this write, the user's change would be lost for up to `MAX_DELAY`.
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

    /// Forgets old writes and old repeats, and reports whether some object is still contended.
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
