//! Shares xDS ACKs between the replicas of the controller.
//!
//! Each proxy is connected to one replica, but the leader needs to know which listeners all proxies have, to write the statuses. So
//! each replica (called a controller below) has an entry in a shared Secret, which also survives a restart.
//!
//! An entry is written only when it changes, so there are no heartbeats to show that a replica is alive. Instead, a
//! replica asks the others for a sign of life whenever one of them may have died: when it starts, when its leadership or
//! its proxies change, or when more listeners are overdue for an ACK. To ask, it writes a new *round* number, and the
//! others confirm by copying that number into their entries. A replica that does not confirm in time counts as dead. Its
//! proxies no longer count, and the leader removes its entry.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_cluster::{ManagedSecret, ObservedSecret};
use portcullis_io::{Operation, Retry};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::Fleets;
use super::acks::{AckSummary, PeerAcks, RECONNECT_GRACE};

/// The key in the Secret. If the format ever changes, the new format must get a new key.
const KEY: &str = "acks.v1.json";
/// How often the entries are checked while no listener changes.
const INTERVAL: Duration = Duration::from_secs(3);
/// The pause after each exchange, which joins a burst of changes into few writes.
const PAUSE: Duration = Duration::from_millis(200);
/// How many writes may fail in a row before that is reported. Conflicts are normal, because all controllers confirm a round at once.
const TOLERATED_FAILURES: usize = 5;

/// What one controller has written.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Entry {
    /// The last round that the controller began or confirmed.
    round: u64,
    is_leader: bool,
    acks: AckSummary,
}

/// The entries, by the identity of their controller. A restarted controller has a new identity.
type Entries = BTreeMap<String, Entry>;

/// One controller's part in the exchange, without I/O.
struct Exchange {
    identity: String,
    /// Whether there were no entries at the first read. `None` before it.
    was_unrecorded: Option<bool>,
    /// The controllers that have not confirmed the current round. For each, this holds the round that its entry has, and the
    /// time at which we began to wait for it.
    unconfirmed: BTreeMap<String, (u64, Instant)>,
}

impl Exchange {
    fn new(identity: String) -> Self {
        Self { identity, was_unrecorded: None, unconfirmed: BTreeMap::new() }
    }

    /// What the other controllers' entries say. Also notes which controllers have not confirmed the current round.
    ///
    /// The listeners in a dead controller's entry still count as acknowledged, because the proxies keep them. Its proxies do not count as
    /// connected.
    fn read(&mut self, entries: &Entries, now: Instant) -> PeerAcks {
        // A controller is waited for only as long as its entry stays at the same round. If it is still behind, the wait starts anew below.
        let round = current_round(entries);
        self.unconfirmed.retain(|identity, (last_round, _)| {
            entries.get(identity).is_some_and(|entry| entry.round == *last_round)
        });
        for (identity, entry) in entries.iter().filter(|(_, entry)| entry.round < round) {
            self.unconfirmed.entry(identity.clone()).or_insert((entry.round, now));
        }

        let was_unrecorded = *self.was_unrecorded.get_or_insert(entries.is_empty());
        let mut peers = PeerAcks { was_unrecorded, ..PeerAcks::default() };
        for (identity, entry) in entries.iter().filter(|(identity, _)| **identity != self.identity) {
            peers.listeners.extend(&entry.acks.listeners);
            if self.is_dead(identity, now) {
                continue;
            }
            for (fleet, proxies) in &entry.acks.proxies {
                peers.proxies.entry(Arc::clone(fleet)).or_default().extend(proxies.clone());
            }
        }
        peers
    }

    fn is_dead(&self, identity: &str, now: Instant) -> bool {
        self.unconfirmed.get(identity).is_some_and(|(_, since)| *since + RECONNECT_GRACE <= now)
    }

    /// The entries to write, or `None` if they are up to date.
    ///
    /// `acks` is this controller's summary. It must already include the listeners that were [read](Self::read) from the entries, or the
    /// listeners of a dead controller would be lost when its entry is removed.
    fn update(&self, entries: &Entries, acks: AckSummary, is_leader: bool, now: Instant) -> Option<Entries> {
        // There is nothing to share yet, so do not create the Secret.
        if entries.is_empty() && acks == AckSummary::default() {
            return None;
        }

        // Each of these changes may mean that another controller has died. If we have no entry, we are new, and may be its
        // replacement. Otherwise we may have taken over its leadership or its proxies, or be waiting in vain for its ACKs.
        let begins_round = entries.get(&self.identity).is_none_or(|written| {
            written.is_leader != is_leader
                || written.acks.proxies != acks.proxies
                || written.acks.overdue < acks.overdue
        });
        let mut round = current_round(entries);
        if begins_round {
            round = round.saturating_add(1);
        }

        let mut updated = entries.clone();
        if is_leader {
            updated.retain(|identity, _| !self.is_dead(identity, now));
        }
        updated.insert(self.identity.clone(), Entry { round, is_leader, acks });
        (updated != *entries).then_some(updated)
    }
}

fn current_round(entries: &Entries) -> u64 {
    entries.values().map(|entry| entry.round).max().unwrap_or_default()
}

/// One controller's access to the shared Secret.
pub(super) struct PeerAckStore {
    secret: ManagedSecret,
    leading: watch::Receiver<bool>,
    exchange: Exchange,
    /// The number of consecutive failed writes.
    failures: usize,
    retry: Retry,
}

impl PeerAckStore {
    pub(super) fn new(secret: ManagedSecret, identity: String, leading: watch::Receiver<bool>) -> Self {
        let retry = Retry::new(Operation::ShareAcks, "");
        Self { secret, leading, exchange: Exchange::new(identity), failures: 0, retry }
    }

    /// Keeps this controller's entry current, and passes the others to `fleets`.
    pub(super) async fn run(mut self, fleets: Arc<Fleets>) {
        let mut observed = self.secret.watch();
        let mut reported = fleets.state().reported.subscribe();
        loop {
            reported.mark_unchanged();
            // The outer `None` means that the Secret has not been read yet; the inner one, that it does not exist.
            let secret_state = observed.borrow_and_update().clone();
            let has_written = match secret_state {
                Some(secret) => self.exchange(secret.as_ref(), &fleets).await,
                None => false,
            };

            // After a write, wait for the watch to show it, even if we have more news. Another write would be based on the old version of the
            // Secret, and would conflict.
            let change = async {
                tokio::select! {
                    changed = observed.changed() => changed,
                    changed = reported.changed(), if !has_written => changed,
                }
            };
            if let Ok(Err(_)) = timeout(INTERVAL, change).await {
                return; // a channel is closed
            }
            sleep(PAUSE).await;
        }
    }

    /// Passes the other controllers' ACKs to `fleets`, and updates this controller's entry. Returns whether the Secret
    /// was written.
    async fn exchange(&mut self, observed: Option<&ObservedSecret>, fleets: &Fleets) -> bool {
        let entries = observed.and_then(decode_entries).unwrap_or_default();
        let now = Instant::now();
        let peers = self.exchange.read(&entries, now);
        let Some(acks) = fleets.exchange_acks(peers, now) else { return false };

        let is_leader = *self.leading.borrow();
        let updated = self.exchange.update(&entries, acks, is_leader, now);
        let text = updated.and_then(|updated| serde_json::to_string(&updated).ok());
        let has_changed = text.is_some();
        if let Some(text) = text
            && let Err(problem) = self.secret.write(observed, &[(KEY, text)].into()).await
        {
            self.failures += 1;
            if self.failures > TOLERATED_FAILURES {
                self.retry.failed(problem);
            }
            return false;
        }

        self.failures = 0;
        self.retry.succeeded();
        has_changed
    }
}

/// The entries in the Secret. `None` if they are missing or cannot be decoded.
fn decode_entries(secret: &ObservedSecret) -> Option<Entries> {
    serde_json::from_slice(secret.data().get(KEY)?).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn acks(listener: u64, proxy: &str) -> AckSummary {
        let acks =
            json!({"listeners": [listener], "overdue": 0, "proxies": {"edge/web": {proxy: "current"}}});
        serde_json::from_value(acks).unwrap()
    }

    /// One exchange of the controller whose proxy has its name. `a` is the leader. Returns whether it wrote.
    fn step(exchange: &mut Exchange, entries: &mut Entries, listener: u64, now: Instant) -> bool {
        exchange.read(entries, now);
        let own = acks(listener, &exchange.identity);
        let updated = exchange.update(entries, own, exchange.identity == "a", now);
        updated.map(|updated| *entries = updated).is_some()
    }

    #[test]
    fn a_start_is_confirmed_once_and_a_new_listener_not_at_all() {
        let [mut leader, mut follower] = ["a", "b"].map(|identity| Exchange::new(identity.into()));
        let mut entries = Entries::new();
        let mut now = Instant::now();
        let mut both = |listeners: [u64; 2]| {
            now += 10 * RECONNECT_GRACE;
            [
                step(&mut leader, &mut entries, listeners[0], now),
                step(&mut follower, &mut entries, listeners[1], now),
            ]
        };
        assert_eq!(both([1, 1]), [true, true]);
        assert_eq!(both([1, 1]), [true, false]);
        assert_eq!(both([1, 1]), [false, false]);
        assert_eq!(both([1, 2]), [false, true]);
        assert_eq!(both([1, 2]), [false, false]);
    }

    #[test]
    fn a_controller_that_does_not_confirm_a_round_loses_its_proxies_and_its_entry() {
        let mut entries = Entries::new();
        let start = Instant::now();
        step(&mut Exchange::new("dead".into()), &mut entries, 7, start);
        let mut leader = Exchange::new("a".into());
        step(&mut leader, &mut entries, 1, start);
        assert_eq!(leader.read(&entries, start).proxies, acks(7, "dead").proxies);

        let later = start + RECONNECT_GRACE;
        let expected = PeerAcks { listeners: acks(7, "").listeners, ..PeerAcks::default() };
        assert_eq!(leader.read(&entries, later), expected);
        assert!(step(&mut leader, &mut entries, 1, later));
        assert_eq!(
            serde_json::to_value(&entries).unwrap(),
            json!({"a": {"round": 2, "isLeader": true, "acks": acks(1, "a")}})
        );
    }

    #[test]
    fn only_the_first_read_decides_whether_nothing_was_recorded() {
        let mut entries = Entries::new();
        let now = Instant::now();
        let mut first = Exchange::new("a".into());
        step(&mut first, &mut entries, 7, now);
        assert_eq!(first.read(&entries, now), PeerAcks { was_unrecorded: true, ..PeerAcks::default() });
        assert!(!Exchange::new("b".into()).read(&entries, now).was_unrecorded);
    }
}
