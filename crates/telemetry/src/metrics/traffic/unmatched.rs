//! Counts the requests that matched no route rule, by Gateway and host.
//!
//! A client can send any host name, so a count for every host would let clients use up our memory. Only some hosts
//! therefore get a count of their own. The requests for the remaining hosts are counted together.
//!
//! - A *named* host is one that a listener or a route has as its exact hostname. Up to `NAMED_HOSTS` get a count.
//! - Of all *other* hosts, up to `OTHER_HOSTS` get a count. Once half of those counts are taken, a host gets one only
//!   if it is requested repeatedly, so that names that are each sent once do not take the rest.
//! - While more than half of either limit is in use, idle hosts of that kind lose their counts, to make room.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use portcullis_model::Origin;

use crate::UnmatchedRequests;

/// The most named hosts that may have a count.
const NAMED_HOSTS: usize = 1_024;
/// The most other hosts that may have a count.
const OTHER_HOSTS: usize = 128;
/// A host without a request for this long gives up its count, if more than half of its limit is in use.
const IDLE_TIME: Duration = Duration::from_secs(60);
/// How many of the hosts that got no count are remembered, to recognize their next request.
const CANDIDATES: usize = 16_384;
/// The longest host name. Source: RFC 1035 §2.3.4.
const MAX_HOST_BYTES: usize = 253;

/// The unmatched requests of a proxy.
#[derive(Debug, Default)]
pub struct UnmatchedCounts(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    gateways: BTreeMap<Origin, GatewayCounts>,
    /// The requests that matched no listener of a port that several Gateways share.
    without_gateway: GatewayCounts,
    room: Room,
}

#[derive(Debug, Default)]
struct GatewayCounts {
    total: u64,
    /// The requests whose host has no count of its own in `hosts`.
    without_host: u64,
    hosts: HashMap<Box<str>, HostCount>,
}

#[derive(Debug)]
struct HostCount {
    requests: u64,
    last_request: Instant,
    /// Whether a listener or a route has exactly this hostname.
    is_named: bool,
}

/// Decides which hosts get a count.
#[derive(Debug, Default)]
struct Room {
    /// How many named hosts have a count.
    named_hosts: usize,
    /// How many other hosts have a count.
    other_hosts: usize,
    /// A hash table that `is_repeated` uses to recognize hosts that recently got no count. It stores 32 bits of each
    /// host's hash in place of the name, and a later host may overwrite the entry. Empty until it is needed.
    candidates: Vec<u32>,
    hasher: RandomState,
}

impl UnmatchedCounts {
    /// Counts a request. `host` is in lower case and has no port. `is_named` says whether a listener or a route has
    /// exactly that hostname; it is called only for a host without a count.
    pub fn count(&self, gateway: Option<&Origin>, host: &str, now: Instant, is_named: impl FnOnce() -> bool) {
        let State { gateways, without_gateway, room } = &mut *self.lock();
        let Some(gateway) = gateway else { return without_gateway.count(host, now, room, is_named) };

        // The key is cloned only for a Gateway's first request.
        match gateways.get_mut(gateway) {
            Some(counts) => counts.count(host, now, room, is_named),
            None => gateways.entry(gateway.clone()).or_default().count(host, now, room, is_named),
        }
    }

    /// Frees the counts of the Gateways that are gone, and those of idle hosts if room is short.
    pub fn prune(&self, now: Instant, is_configured: impl Fn(&Origin) -> bool) {
        // Workers need the lock to count requests. The keys are copied so that `is_configured` runs without the lock.
        let mut gone: Vec<Origin> = self.lock().gateways.keys().cloned().collect();
        gone.retain(|gateway| !is_configured(gateway));

        let State { gateways, without_gateway, room } = &mut *self.lock();
        for gateway in &gone {
            let Some(counts) = gateways.remove(gateway) else { continue };
            for host in counts.hosts.values() {
                room.release(host);
            }
        }

        for counts in gateways.values_mut().chain([without_gateway]) {
            counts.hosts.retain(|_, host| {
                let is_freed = room.reclaim(host, now);
                !is_freed
            });
        }
    }

    /// The counts by Gateway and host. The count of a host is lost when the host is freed.
    #[must_use]
    pub fn by_host(&self) -> Vec<UnmatchedRequests> {
        let mut unmatched = Vec::new();
        for (gateway, counts) in self.lock().iter() {
            let hosts = counts.hosts.iter().map(|(host, count)| (Some(host.to_string()), count.requests));
            for (host, requests) in hosts.chain([(None, counts.without_host)]) {
                if requests > 0 {
                    unmatched.push(UnmatchedRequests { gateway: gateway.cloned(), host, requests });
                }
            }
        }

        unmatched
            .sort_unstable_by(|one, other| (&one.gateway, &one.host).cmp(&(&other.gateway, &other.host)));
        unmatched
    }

    /// The counts by Gateway, which include those of freed hosts.
    #[must_use]
    pub fn by_gateway(&self) -> Vec<UnmatchedRequests> {
        let state = self.lock();
        let totals = state.iter().map(|(gateway, counts)| UnmatchedRequests {
            gateway: gateway.cloned(),
            host: None,
            requests: counts.total,
        });
        totals.filter(|total| total.requests > 0).collect()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn iter(&self) -> impl Iterator<Item = (Option<&Origin>, &GatewayCounts)> {
        let gateways = self.gateways.iter().map(|(gateway, counts)| (Some(gateway), counts));
        [(None, &self.without_gateway)].into_iter().chain(gateways)
    }
}

impl GatewayCounts {
    fn count(&mut self, host: &str, now: Instant, room: &mut Room, is_named: impl FnOnce() -> bool) {
        self.total += 1;

        // An empty or overlong host is no valid name, and gets no count of its own.
        if !(1..=MAX_HOST_BYTES).contains(&host.len()) {
            self.without_host += 1;
            return;
        }

        if let Some(host_count) = self.hosts.get_mut(host) {
            host_count.requests += 1;
            host_count.last_request = now;
            return;
        }

        let is_named = is_named();
        if room.admit(host, is_named) {
            self.hosts.insert(host.into(), HostCount { requests: 1, last_request: now, is_named });
        } else {
            self.without_host += 1;
        }
    }
}

impl Room {
    /// The number of hosts of a kind that have a count, and its limit.
    fn usage(&mut self, is_named: bool) -> (&mut usize, usize) {
        if is_named { (&mut self.named_hosts, NAMED_HOSTS) } else { (&mut self.other_hosts, OTHER_HOSTS) }
    }

    /// Takes room for a host's count. Returns false if the host gets none.
    fn admit(&mut self, host: &str, is_named: bool) -> bool {
        let is_eligible = is_named || self.other_hosts < OTHER_HOSTS / 2 || self.is_repeated(host);
        let (used, limit) = self.usage(is_named);
        let is_admitted = is_eligible && *used < limit;
        if is_admitted {
            *used += 1;
        }
        is_admitted
    }

    /// Whether the host is recorded in `candidates` from an earlier request. Records the host there in either case.
    fn is_repeated(&mut self, host: &str) -> bool {
        self.candidates.resize(CANDIDATES, 0);

        // The low bits of the hash choose the place, and the high bits are stored there.
        let hash = self.hasher.hash_one(host);
        let fingerprint = (hash >> 32) as u32;
        let Some(candidate) = self.candidates.get_mut(hash as usize % CANDIDATES) else { return false };
        let previous = std::mem::replace(candidate, fingerprint);
        previous == fingerprint
    }

    /// Takes back the room of `host` if the host is idle, and more than half of the limit for its kind is in use.
    /// Returns true if so, and the caller must then remove the host's count.
    fn reclaim(&mut self, host: &HostCount, now: Instant) -> bool {
        let (used, limit) = self.usage(host.is_named);
        let is_reclaimable =
            *used > limit / 2 && now.saturating_duration_since(host.last_request) >= IDLE_TIME;
        if is_reclaimable {
            self.release(host);
        }
        is_reclaimable
    }

    fn release(&mut self, host: &HostCount) {
        let (used, _) = self.usage(host.is_named);
        *used -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gateway() -> Origin {
        Origin { kind: "Gateway".into(), namespace: "edge".into(), name: "web".into() }
    }

    fn request(counts: &UnmatchedCounts, host: &str, times: usize, now: Instant) {
        (0..times).for_each(|_| counts.count(Some(&gateway()), host, now, || host == "named.test"));
    }

    fn requests(counts: &UnmatchedCounts, host: Option<&str>) -> Option<u64> {
        counts.by_host().iter().find(|one| one.host.as_deref() == host).map(|one| one.requests)
    }

    #[test]
    fn hosts_that_are_requested_once_leave_room_for_a_repeated_one() {
        let counts = UnmatchedCounts::default();
        let now = Instant::now();
        (0..1_000).for_each(|number| request(&counts, &format!("{number}.test"), 1, now));
        request(&counts, "steady.test", 3, now);
        assert_eq!(requests(&counts, Some("steady.test")), Some(2));
        assert_eq!(requests(&counts, None), Some(1_000 - 64 + 1));
    }

    #[test]
    fn a_scan_keeps_out_no_named_host_and_another_only_until_it_has_moved_on() {
        let counts = UnmatchedCounts::default();
        let start = Instant::now();
        request(&counts, "early.test", 1, start);
        (0..1_000).for_each(|number| request(&counts, &format!("{number}.test"), 2, start));
        request(&counts, "named.test", 1, start);
        request(&counts, "late.test", 2, start);
        assert_eq!(counts.by_host().len(), OTHER_HOSTS + 2);
        assert_eq!(requests(&counts, Some("late.test")), None);

        let later = start + IDLE_TIME;
        request(&counts, "early.test", 1, later);
        counts.prune(later, |_| true);
        request(&counts, "late.test", 1, later);
        let kept = ["early.test", "named.test", "late.test"].map(|host| requests(&counts, Some(host)));
        assert_eq!(kept, [Some(2), Some(1), Some(1)]);
        assert_eq!(
            counts.by_gateway(),
            [UnmatchedRequests { gateway: Some(gateway()), host: None, requests: 2_006 }]
        );
    }

    #[test]
    fn what_is_no_host_name_gets_no_count() {
        let counts = UnmatchedCounts::default();
        for host in [String::new(), "a".repeat(MAX_HOST_BYTES + 1)] {
            counts.count(None, &host, Instant::now(), || true);
        }
        assert_eq!(counts.by_host(), [UnmatchedRequests { gateway: None, host: None, requests: 2 }]);
    }

    #[test]
    fn a_gateway_that_is_gone_frees_its_room() {
        let counts = UnmatchedCounts::default();
        let now = Instant::now();
        (0..OTHER_HOSTS).for_each(|number| request(&counts, &format!("{number}.test"), 2, now));
        counts.prune(now, |_| false);
        assert_eq!(counts.by_gateway(), []);
        request(&counts, "new.test", 1, now);
        assert_eq!(requests(&counts, Some("new.test")), Some(1));
    }
}
