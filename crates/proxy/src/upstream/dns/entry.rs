//! What the DNS cache knows of one name: its last answer, and which addresses failed. It does no I/O.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use portcullis_dns::{Answer, LookupError};

/// How long an expired answer is used while DNS fails (RFC 8767 §5 suggests one to three days).
pub(super) const MAX_STALE: Duration = Duration::from_secs(24 * 60 * 60);
/// Replaces [`MAX_STALE`] once DNS says that the name does not exist. It is not zero, because a misconfigured server may
/// say that for a while about a name that does exist.
pub(super) const MAX_STALE_NOT_FOUND: Duration = Duration::from_secs(300);
/// The minimum time between two lookups of a name, whatever its TTL.
const MIN_TTL: Duration = Duration::from_secs(1);
/// How long an address that failed is tried after the others.
const FAILURE_MEMORY: Duration = Duration::from_secs(30);

/// Tells a connection whether its DNS name still has the address that it was opened to. The lease *ends* when the name
/// loses that address. The connection is then no longer reused.
#[derive(Clone, Debug, Default)]
pub(in crate::upstream) struct AddressLease(Arc<AtomicBool>);

impl AddressLease {
    pub(in crate::upstream) fn has_ended(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// The cached state of one name.
pub(super) struct Entry {
    answer: Option<Answer>,
    /// When the answer is too stale to use.
    usable_until: Instant,
    /// Why the last lookup failed, if it did.
    error: Option<LookupError>,
    /// When the next lookup is due; `None` while one runs.
    refresh_at: Option<Instant>,
    /// No lookup starts before this.
    earliest_refresh: Instant,
    /// The leases of the addresses that have been connected to.
    leases: BTreeMap<IpAddr, AddressLease>,
    pub(super) last_used: Instant,
    /// Rotates the addresses, to spread connections over them.
    rotation: usize,
    /// The addresses that could not be reached, and when.
    failures: Vec<(SocketAddr, Instant)>,
    /// The ports on which some address has replied to a UDP flow.
    pub(super) replying_ports: Vec<u16>,
}

impl Entry {
    pub(super) fn new(now: Instant) -> Entry {
        Entry {
            answer: None,
            usable_until: now,
            error: None,
            refresh_at: Some(now),
            earliest_refresh: now,
            leases: BTreeMap::new(),
            last_used: now,
            rotation: 0,
            failures: Vec::new(),
            replying_ports: Vec::new(),
        }
    }

    /// The last answer, unless it is too stale to use.
    fn usable_answer(&self, now: Instant) -> Option<&Answer> {
        if now < self.usable_until { self.answer.as_ref() } else { None }
    }

    /// The full name of the answer in use, including any search domain that was appended.
    pub(super) fn absolute_name(&self, now: Instant) -> Option<String> {
        self.usable_answer(now).map(|answer| answer.name.clone())
    }

    /// Whether a connection has to wait for the running lookup.
    pub(super) fn is_pending(&self, now: Instant) -> bool {
        self.is_looking_up() && self.usable_answer(now).is_none()
    }

    pub(super) fn is_looking_up(&self) -> bool {
        self.refresh_at.is_none()
    }

    /// Makes the next lookup due as soon as one may start.
    pub(super) fn expire(&mut self) {
        if let Some(due) = &mut self.refresh_at {
            *due = self.earliest_refresh;
        }
    }

    /// The lease for a new connection to `ip`. It has already ended if the name no longer has that address.
    pub(super) fn lease(&mut self, ip: IpAddr, now: Instant) -> AddressLease {
        let lease = self.leases.entry(ip).or_default().clone();
        self.end_leases(now); // the answer may have changed during the connect
        lease
    }

    /// Ends the leases of the addresses that the name no longer has.
    fn end_leases(&mut self, now: Instant) {
        let answer = if now < self.usable_until { self.answer.as_ref() } else { None };
        self.leases.retain(|ip, lease| {
            let is_current = answer.is_some_and(|answer| answer.addresses.contains(ip));
            if !is_current {
                lease.0.store(true, Ordering::Relaxed);
            }
            is_current
        });
    }

    /// Whether a lookup is due. If so, the caller runs it and calls [`Self::finish_lookup`].
    pub(super) fn start_lookup(&mut self, now: Instant) -> bool {
        self.refresh_at.take_if(|due| *due <= now).is_some()
    }

    /// Stores the addresses of the IP family that has answered first, while the lookup still runs, so that waiting
    /// connections can start. An older usable answer is complete, and is kept instead.
    pub(super) fn store_partial(&mut self, answer: Answer, now: Instant) {
        if self.usable_answer(now).is_none() {
            self.answer = Some(answer);
            self.usable_until = now + MAX_STALE;
        }
    }

    /// Stores the result of a lookup. After a failure, the previous answer stays in use. Returns true if this is the first
    /// of consecutive failures and such a stale answer is in use, so that the caller logs only that failure.
    pub(super) fn finish_lookup(&mut self, result: Result<Answer, LookupError>, now: Instant) -> bool {
        let was_failing = self.error.take().is_some();
        self.earliest_refresh = now + MIN_TTL;
        self.refresh_at = Some(self.earliest_refresh);

        match result {
            Ok(answer) => self.store(answer, now),
            Err(error) => {
                if matches!(error, LookupError::NotFound) {
                    self.usable_until = self.usable_until.min(now + MAX_STALE_NOT_FOUND);
                }
                self.error = Some(error);
            }
        }

        self.end_leases(now);
        let is_first_failure = self.error.is_some() && !was_failing;
        is_first_failure && self.usable_answer(now).is_some()
    }

    /// Stores a successful answer, and schedules the next lookup for the end of its TTL.
    fn store(&mut self, mut answer: Answer, now: Instant) {
        if answer.is_partial
            && let Some(previous) = self.usable_answer(now).filter(|previous| previous.name == answer.name)
        {
            // Only one of the queries for IPv4 and IPv6 has succeeded. The other family keeps its previous addresses.
            let has_ipv4 = answer.addresses.iter().any(IpAddr::is_ipv4);
            answer.addresses.extend(previous.addresses.iter().filter(|ip| ip.is_ipv4() != has_ipv4));
        }

        let valid_until = answer.valid_until.max(now + MIN_TTL);
        self.refresh_at = Some(valid_until);
        self.answer = Some(answer);
        self.usable_until = valid_until + MAX_STALE;
    }

    /// The addresses in the order to try them: the families alternate (RFC 8305 §4), and those that failed come last.
    /// IPv4 is first, because most pod networks have no IPv6.
    pub(super) fn addresses(&mut self, port: u16, now: Instant) -> Result<Vec<SocketAddr>, LookupError> {
        self.failures.retain(|(_, failed_at)| now < *failed_at + FAILURE_MEMORY);
        let answer =
            self.usable_answer(now).ok_or_else(|| self.error.clone().unwrap_or(LookupError::NotFound))?;

        // The addresses fall into four groups, by whether they have failed and by family. Each group is rotated, and an
        // address's `rank` is then its index in its group. Sorting by `(has_failed, rank, is_ipv6)` gives the first IPv4
        // address, the first IPv6 address, the second IPv4 address, and so on, and then the failed ones in the same way.
        let mut ranked = Vec::with_capacity(answer.addresses.len());
        for has_failed in [false, true] {
            for is_ipv6 in [false, true] {
                let all = answer.addresses.iter().map(|ip| SocketAddr::new(*ip, port));
                let mut group: Vec<SocketAddr> = all
                    .filter(|address| address.is_ipv6() == is_ipv6 && self.has_failed(*address) == has_failed)
                    .collect();
                let first = self.rotation.checked_rem(group.len()).unwrap_or(0);
                group.rotate_left(first);

                for (rank, address) in group.into_iter().enumerate() {
                    ranked.push(((has_failed, rank, is_ipv6), address));
                }
            }
        }
        ranked.sort_unstable();
        self.rotation = self.rotation.wrapping_add(1);
        Ok(ranked.into_iter().map(|(_, address)| address).collect())
    }

    fn has_failed(&self, address: SocketAddr) -> bool {
        self.failures.iter().any(|(failed, _)| *failed == address)
    }

    /// Records whether an address could be reached. A failure also makes the next lookup due, because the host may have
    /// moved.
    pub(super) fn record(&mut self, address: SocketAddr, is_reachable: bool, now: Instant) {
        self.failures.retain(|(failed, _)| *failed != address);
        if !is_reachable {
            self.failures.push((address, now));
            self.expire();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TTL: Duration = Duration::from_secs(5);

    fn answer(addresses: &[&str], now: Instant) -> Answer {
        let addresses = addresses.iter().map(|ip| ip.parse().unwrap()).collect();
        Answer::new(String::new(), addresses, now + TTL)
    }

    fn entry(addresses: &[&str], now: Instant) -> Entry {
        let mut entry = Entry::new(now);
        entry.finish_lookup(Ok(answer(addresses, now)), now);
        entry
    }

    fn order(entry: &mut Entry, now: Instant) -> String {
        let addresses = entry.addresses(80, now).unwrap_or_default();
        addresses.iter().map(|address| address.ip().to_string()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn families_alternate_and_each_rotates() {
        let now = Instant::now();
        let mut entry = entry(&["fd00::1", "fd00::2", "10.0.0.1", "10.0.0.2", "10.0.0.3"], now);
        assert_eq!(order(&mut entry, now), "10.0.0.1 fd00::1 10.0.0.2 fd00::2 10.0.0.3");
        assert_eq!(order(&mut entry, now), "10.0.0.2 fd00::2 10.0.0.3 fd00::1 10.0.0.1");
    }

    #[test]
    fn a_failed_address_is_last_for_a_while_and_the_others_share_evenly() {
        let now = Instant::now();
        let mut entry = entry(&["10.0.0.1", "10.0.0.2", "10.0.0.3"], now);
        entry.record("10.0.0.1:80".parse().unwrap(), false, now);
        assert_eq!(order(&mut entry, now), "10.0.0.2 10.0.0.3 10.0.0.1");
        assert_eq!(order(&mut entry, now), "10.0.0.3 10.0.0.2 10.0.0.1");
        assert_eq!(order(&mut entry, now), "10.0.0.2 10.0.0.3 10.0.0.1");
        assert_eq!(order(&mut entry, now + FAILURE_MEMORY), "10.0.0.1 10.0.0.2 10.0.0.3");
    }

    #[test]
    fn a_stale_answer_is_not_used_for_ever() {
        let (now, one_ms) = (Instant::now(), Duration::from_millis(1));
        for (error, end) in [
            (LookupError::NoResponse(String::new()), now + TTL + MAX_STALE),
            (LookupError::NotFound, now + TTL + MAX_STALE_NOT_FOUND),
        ] {
            let mut entry = entry(&["10.0.0.1"], now);
            assert!(entry.finish_lookup(Err(error.clone()), now + TTL), "the first failure is logged");
            assert!(!entry.finish_lookup(Err(error), now + 2 * TTL));
            assert_eq!(order(&mut entry, end - one_ms), "10.0.0.1");
            assert_eq!(order(&mut entry, end), "");
        }
    }

    #[test]
    fn a_family_whose_query_fails_keeps_its_addresses() {
        let now = Instant::now();
        let mut entry = entry(&["10.0.0.1", "fd00::1"], now);
        let mut partial = answer(&["fd00::2"], now);
        partial.is_partial = true;
        entry.finish_lookup(Ok(partial), now);
        assert_eq!(order(&mut entry, now), "10.0.0.1 fd00::2");
        entry.finish_lookup(Ok(answer(&["fd00::2"], now)), now);
        assert_eq!(order(&mut entry, now), "fd00::2");
    }

    #[test]
    fn one_lookup_runs_at_a_time_and_at_most_one_a_second() {
        let now = Instant::now();
        let mut entry = Entry::new(now);
        assert_eq!([entry.start_lookup(now), entry.start_lookup(now + TTL)], [true, false]);
        entry.finish_lookup(Ok(answer(&["10.0.0.1"], now - TTL)), now);
        assert_eq!([entry.start_lookup(now), entry.start_lookup(now + MIN_TTL)], [false, true]);
    }

    #[test]
    fn a_failed_connect_brings_the_next_lookup_forward() {
        let now = Instant::now();
        let mut entry = entry(&["10.0.0.1"], now);
        assert!(!entry.start_lookup(now + MIN_TTL));
        entry.record("10.0.0.1:80".parse().unwrap(), false, now);
        assert_eq!([entry.start_lookup(now), entry.start_lookup(now + MIN_TTL)], [false, true]);
    }

    #[test]
    fn a_lease_ends_with_its_address_and_survives_an_outage() {
        let now = Instant::now();
        let mut entry = entry(&["10.0.0.1", "10.0.0.2"], now);
        let leases = ["10.0.0.1", "10.0.0.2", "10.0.0.3"].map(|ip| entry.lease(ip.parse().unwrap(), now));
        let ended = || leases.each_ref().map(AddressLease::has_ended);
        entry.finish_lookup(Err(LookupError::NoResponse(String::new())), now + TTL);
        assert_eq!(ended(), [false, false, true]);
        entry.finish_lookup(Ok(answer(&["10.0.0.2"], now)), now);
        assert_eq!(ended(), [true, false, true]);
    }
}
