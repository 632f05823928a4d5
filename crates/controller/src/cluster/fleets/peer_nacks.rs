//! What proxies refuse, from the controllers that hear it to the one that writes statuses.
//!
//! A proxy speaks to one controller, which mostly does not lead. Each that does not leaves what it has heard in a Secret that all
//! follow: proxies' words may be about any namespace. Where nothing is refused, nothing is written.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use portcullis_cluster::{ManagedSecret, ObservedSecret};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::nacks::Complaints;

const KEY: &str = "refusals.json";
/// How long a note counts, so that those of a controller that is gone do not stay; it is renewed after half of that.
const LIFETIME: Duration = Duration::from_secs(60);
/// How often notes are looked at while nothing changes.
const INTERVAL: Duration = Duration::from_secs(5);
/// Objects of which a note tells at most: a Secret holds 1 MiB.
const MOST_OBJECTS: usize = 100;

/// What one controller has heard.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
struct Note {
    until: Timestamp,
    said: Complaints,
}

/// By controller.
type Notes = BTreeMap<String, Note>;

/// One controller's part in it.
pub(super) struct Hearsay {
    pub(super) secret: ManagedSecret,
    pub(super) identity: String,
    pub(super) leading: watch::Receiver<bool>,
    /// What its own proxies refuse.
    pub(super) here: watch::Receiver<Complaints>,
}

impl Hearsay {
    /// Keeps the controller's note, and tells of the others', for as long as it runs.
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

/// The notes that still count, with what one controller has to say now.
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
    fn a_note_is_renewed_in_time_and_goes_with_its_cause_or_its_controller() {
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
