//! Shares xDS NACKs between the replicas of the controller, so that the leader can report them in statuses.
//!
//! A proxy is connected to one replica, which is usually not the leader. So each of the other replicas writes the NACKs that it has
//! received to a Secret, which all replicas watch. It is a Secret rather than a ConfigMap because the error messages may be about objects
//! in any namespace. Nothing is written while there are no NACKs.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use portcullis_cluster::{ManagedSecret, ObservedSecret};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::nacks::NackMessages;

/// The key in the Secret.
const KEY: &str = "refusals.json";
/// How long an entry is valid. A controller renews its entry after half this time, so only the entry of a dead controller expires.
const LIFETIME: Duration = Duration::from_secs(60);
/// How often entries are checked while nothing changes.
const INTERVAL: Duration = Duration::from_secs(5);
/// The most objects in an entry, because a Secret is limited to 1 MiB.
const MAX_OBJECTS: usize = 100;

/// The NACKs that one controller received.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
struct Entry {
    /// When the entry expires.
    until: Timestamp,
    #[serde(rename = "said")]
    nacks: NackMessages,
}

/// Entries by controller identity.
type Entries = BTreeMap<String, Entry>;

/// One controller's access to the shared Secret.
pub(super) struct PeerNackStore {
    pub(super) secret: ManagedSecret,
    pub(super) identity: String,
    pub(super) leading: watch::Receiver<bool>,
    /// The NACKs of this controller's proxies.
    pub(super) local_messages: watch::Receiver<NackMessages>,
}

impl PeerNackStore {
    /// Keeps this controller's entry current, and passes the other controllers' entries to `on_update`.
    pub(super) async fn run(mut self, on_update: impl Fn(Vec<NackMessages>)) {
        let mut observed = self.secret.watch();
        loop {
            let secret_state = observed.borrow_and_update().clone();
            // The outer `None` means that the Secret has not been read yet; the inner one, that it does not exist.
            if let Some(secret) = secret_state {
                on_update(self.exchange(secret.as_ref()).await);
            }

            let changed = tokio::select! {
                changed = observed.changed() => changed,
                changed = self.local_messages.changed() => changed,
                () = sleep(INTERVAL) => Ok(()),
            };
            if changed.is_err() {
                return;
            }
        }
    }

    /// Writes this controller's entry if it changed or is due for renewal. Returns the other controllers' NACKs.
    async fn exchange(&self, observed: Option<&ObservedSecret>) -> Vec<NackMessages> {
        let stored = observed.and_then(decode_entries).unwrap_or_default();

        // The leader reports its own NACKs directly, so it shares none.
        let max_objects = if *self.leading.borrow() { 0 } else { MAX_OBJECTS };
        let local_nacks = self.local_messages.borrow().clone().into_iter().take(max_objects).collect();
        let mut entries = renewed(stored.clone(), &self.identity, local_nacks, Timestamp::now());

        let has_own_entry_changed = entries.get(&self.identity) != stored.get(&self.identity);
        if has_own_entry_changed
            && let Ok(text) = serde_json::to_string(&entries)
            && let Err(problem) = self.secret.write(observed, &[(KEY, text)].into()).await
        {
            tracing::info!("cannot share proxy NACKs with the leader yet: {problem}");
        }

        entries.remove(&self.identity);
        entries.into_values().map(|entry| entry.nacks).collect()
    }
}

/// The entries in the Secret. `None` if they are missing or cannot be decoded.
fn decode_entries(secret: &ObservedSecret) -> Option<Entries> {
    serde_json::from_slice(secret.data().get(KEY)?).ok()
}

/// Drops expired entries, and updates the entry of `identity`. Without NACKs, that entry is removed.
fn renewed(mut entries: Entries, identity: &str, nacks: NackMessages, now: Timestamp) -> Entries {
    entries.retain(|_, entry| entry.until > now);
    let previous = entries.remove(identity);
    if nacks.is_empty() {
        return entries;
    }

    // An entry that is unchanged and has over half of its lifetime left stays, so that nothing is written.
    let entry = match previous {
        Some(previous) if previous.nacks == nacks && previous.until > now + LIFETIME / 2 => previous,
        _ => Entry { until: now + LIFETIME, nacks },
    };
    entries.insert(identity.to_owned(), entry);
    entries
}

#[cfg(test)]
mod tests {
    use portcullis_model::Origin;

    use super::*;

    #[test]
    fn an_entry_is_renewed_in_time_and_removed_when_empty_or_expired() {
        let origin = Origin { kind: "HTTPRoute".into(), namespace: "n".into(), name: "r".into() };
        let nacks = NackMessages::from([(origin, ["no".into()].into())]);
        let at = |second| Timestamp::from_second(second).unwrap();
        let entries = renewed(Entries::new(), "a", nacks.clone(), at(0));
        let until = |identity, nacks: &NackMessages, now| {
            renewed(entries.clone(), identity, nacks.clone(), at(now))
                .get("a")
                .map(|entry| entry.until.as_second())
        };
        assert_eq!([29, 30].map(|now| until("a", &nacks, now)), [Some(60), Some(90)]);
        assert_eq!(until("a", &NackMessages::new(), 1), None);
        assert_eq!([59, 60].map(|now| until("b", &NackMessages::new(), now)), [Some(60), None]);
    }
}
