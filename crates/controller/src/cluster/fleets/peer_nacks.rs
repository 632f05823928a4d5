//! Shares NACKs between controllers, so that the leader can report them in statuses.
//!
//! A proxy connects to one controller, which is usually not the leader. Each follower writes the NACKs it received
//! to a Secret that all controllers watch; it is a Secret because error messages may concern any namespace. Nothing
//! is written while there are no NACKs.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use portcullis_cluster::{ManagedSecret, ObservedSecret};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::nacks::Complaints;

const KEY: &str = "refusals.json";
/// How long an entry is valid, so that those of a dead controller expire. It is renewed at half of this.
const LIFETIME: Duration = Duration::from_secs(60);
/// How often entries are checked while nothing changes.
const INTERVAL: Duration = Duration::from_secs(5);
/// The most objects in an entry, because a Secret is limited to 1 MiB.
const MOST_OBJECTS: usize = 100;

/// The NACKs that one controller received.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
struct Note {
    until: Timestamp,
    said: Complaints,
}

/// Entries by controller identity.
type Notes = BTreeMap<String, Note>;

/// One controller's access to the shared Secret.
pub(super) struct Hearsay {
    pub(super) secret: ManagedSecret,
    pub(super) identity: String,
    pub(super) leading: watch::Receiver<bool>,
    /// The NACKs of this controller's proxies.
    pub(super) here: watch::Receiver<Complaints>,
}

impl Hearsay {
    /// Keeps this controller's entry current, and passes the other controllers' entries to `on_update`.
    pub(super) async fn run(mut self, tell: impl Fn(Vec<Complaints>)) {
        let mut held = self.secret.watch();
        loop {
            let state = held.borrow_and_update().clone();
            if let Some(state) = state {
                tell(self.exchange(state.as_ref()).await);
            }
            let changed = tokio::select! {
                changed = held.changed() => changed,
                changed = self.here.changed() => changed,
                () = sleep(INTERVAL) => Ok(()),
            };
            if changed.is_err() {
                return;
            }
        }
    }

    async fn exchange(&self, held: Option<&ObservedSecret>) -> Vec<Complaints> {
        let read = held.and_then(|held| serde_json::from_slice(held.data().get(KEY)?).ok());
        let read: Notes = read.unwrap_or_default();
        let most = if *self.leading.borrow() { 0 } else { MOST_OBJECTS };
        let own = self.here.borrow().clone().into_iter().take(most).collect();
        let mut notes = renewed(read.clone(), &self.identity, own, Timestamp::now());
        if notes.get(&self.identity) != read.get(&self.identity)
            && let Ok(text) = serde_json::to_string(&notes)
            && let Err(problem) = self.secret.write(held, &[(KEY, text)].into()).await
        {
            tracing::info!("what proxies refuse is not left for the leading controller yet: {problem}");
        }
        notes.remove(&self.identity);
        notes.into_values().map(|note| note.said).collect()
    }
}

/// Drops expired entries, and updates the entry of `identity`.
fn renewed(mut notes: Notes, identity: &str, said: Complaints, now: Timestamp) -> Notes {
    notes.retain(|_, note| note.until > now);
    let fresh = notes.remove(identity).filter(|note| note.said == said && note.until > now + LIFETIME / 2);
    if !said.is_empty() {
        notes.insert(identity.to_owned(), fresh.unwrap_or(Note { until: now + LIFETIME, said }));
    }
    notes
}

#[cfg(test)]
mod tests {
    use portcullis_model::Origin;

    use super::*;

    #[test]
    fn an_entry_is_renewed_in_time_and_removed_when_empty_or_expired() {
        let origin = Origin { kind: "HTTPRoute".into(), namespace: "n".into(), name: "r".into() };
        let said = Complaints::from([(origin, ["no".into()].into())]);
        let at = |second| Timestamp::from_second(second).unwrap();
        let notes = renewed(Notes::new(), "a", said.clone(), at(0));
        let until = |who, said: &Complaints, now| {
            renewed(notes.clone(), who, said.clone(), at(now)).get("a").map(|note| note.until.as_second())
        };
        assert_eq!([29, 30].map(|now| until("a", &said, now)), [Some(60), Some(90)]);
        assert_eq!(until("a", &Complaints::new(), 1), None);
        assert_eq!([59, 60].map(|now| until("b", &Complaints::new(), now)), [Some(60), None]);
    }
}
