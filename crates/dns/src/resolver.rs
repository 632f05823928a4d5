//! DNS queries, in the order that `/etc/hosts` and `resolv.conf(5)` prescribe.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use futures::future::{Either, select};
use hickory_proto::rr::{Name, RecordType};
use tokio::time::timeout;

use crate::Settings;
use crate::hosts::Hosts;
use crate::limits::{MAX_TTL, PROVISIONAL_TTL, QUICK_TIMEOUT, RESOLUTION_DELAY};
use crate::nameserver::Nameserver;

/// How long a search waits for a silent nameserver.
enum SearchMode {
    /// For its timeout, in every query.
    Strict,
    /// Once, for [`QUICK_TIMEOUT`]. This many nameservers have been passed over since.
    Quick(AtomicUsize),
}

impl SearchMode {
    fn skipped_nameservers(&self) -> usize {
        match self {
            SearchMode::Strict => 0,
            SearchMode::Quick(skipped) => skipped.load(Ordering::Relaxed),
        }
    }
}

/// A stub resolver without a cache.
pub struct Resolver {
    nameservers: Vec<Nameserver>,
    attempts: usize,
    hosts: Hosts,
    search: Vec<Name>,
    ndots: usize,
}

/// The addresses of a name.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Answer {
    /// The absolute name that has them, with its search domain.
    pub name: String,
    /// Never empty.
    pub addresses: Vec<IpAddr>,
    /// The end of their TTL.
    pub valid_until: Instant,
    /// Whether the query for the other address family has failed or is still pending.
    pub is_partial: bool,
}

impl Answer {
    /// An answer for both address families.
    #[must_use]
    pub fn new(name: String, addresses: Vec<IpAddr>, valid_until: Instant) -> Answer {
        Answer { name, addresses, valid_until, is_partial: false }
    }
}

/// Why a name has no addresses.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LookupError {
    /// NXDOMAIN, or no record of either address family.
    #[error("the name does not exist or has no address")]
    NotFound,
    /// Such as SERVFAIL or REFUSED.
    #[error("the DNS server responded with an error: {0}")]
    ErrorResponse(String),
    /// No nameserver could be reached in time.
    #[error("no response from a DNS server: {0}")]
    NoResponse(String),
}

impl Resolver {
    /// Opens no socket yet.
    ///
    /// # Errors
    /// None at present.
    pub fn new(settings: &Settings) -> Result<Resolver, LookupError> {
        let nameservers = settings.nameservers.iter().map(|address| Nameserver::new(*address, settings));
        Ok(Resolver {
            nameservers: nameservers.collect(),
            attempts: settings.attempts.max(1),
            hosts: Hosts::parse(&settings.hosts),
            search: settings.search.iter().filter_map(|domain| Name::from_ascii(domain).ok()).collect(),
            ndots: settings.ndots,
        })
    }

    /// Resolves a name, which is absolute if it ends with a dot. `on_partial` gets the addresses of one family early
    /// if the other is slow.
    ///
    /// As in glibc, the search continues after an error response and ends if no server responds. It also ends at an
    /// error for `previous`, the absolute name of the last answer: a later match would be another host.
    ///
    /// # Errors
    /// When the name has no address, or no nameserver says which.
    pub async fn lookup(
        &self,
        name: &str,
        previous: Option<&str>,
        on_partial: impl Fn(Answer),
    ) -> Result<Answer, LookupError> {
        let name = Name::from_ascii(name).map_err(|_| LookupError::NotFound)?;
        if let Some(addresses) = self.hosts.addresses(&name) {
            return Ok(Answer::new(name.to_ascii(), addresses, Instant::now() + MAX_TTL));
        }
        // RFC 6761 §6.3.
        if name.is_localhost() {
            let loopback = vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
            return Ok(Answer::new(name.to_ascii(), loopback, Instant::now() + MAX_TTL));
        }

        if previous.is_none() {
            let quick = SearchMode::Quick(AtomicUsize::new(0));
            let result = self.search(&name, None, &quick, &on_partial).await;
            if quick.skipped_nameservers() == 0 {
                return result;
            }
            // A nameserver that was only slow may know better. A cache asks it when this answer expires.
            if let Ok(answer) = result {
                return Ok(Answer { valid_until: Instant::now() + PROVISIONAL_TTL, ..answer });
            }
        }
        self.search(&name, previous, &SearchMode::Strict, &on_partial).await
    }

    async fn search(
        &self,
        name: &Name,
        previous: Option<&str>,
        mode: &SearchMode,
        on_partial: &impl Fn(Answer),
    ) -> Result<Answer, LookupError> {
        let mut failure = LookupError::NotFound;
        for candidate in self.candidates(name) {
            match self.query_both(&candidate, mode, on_partial).await {
                Err(LookupError::NotFound) => {}
                Err(error @ LookupError::ErrorResponse(_)) if previous != Some(&candidate.to_ascii()) => {
                    failure = error;
                }
                result => return result,
            }
        }
        Err(failure)
    }

    /// The absolute names to query. A name with at least `ndots` dots is tried as it is before the search domains,
    /// and any other after them.
    fn candidates(&self, name: &Name) -> Vec<Name> {
        let mut absolute = name.clone();
        absolute.set_fqdn(true);
        if name.is_fqdn() {
            return vec![absolute];
        }
        let searched = self.search.iter().filter_map(|domain| name.clone().append_domain(domain).ok());
        let mut candidates: Vec<Name> = searched.collect();
        let is_absolute_first = usize::from(name.num_labels()) > self.ndots;
        candidates.insert(if is_absolute_first { 0 } else { candidates.len() }, absolute);
        candidates
    }

    /// Queries A and AAAA concurrently.
    async fn query_both(
        &self,
        name: &Name,
        mode: &SearchMode,
        on_partial: &impl Fn(Answer),
    ) -> Result<Answer, LookupError> {
        if is_reserved(name) {
            return Err(LookupError::NotFound);
        }
        let v4 = pin!(self.query(name, RecordType::A, mode));
        let v6 = pin!(self.query(name, RecordType::AAAA, mode));
        let (Either::Left((first, mut other)) | Either::Right((first, mut other))) = select(v4, v6).await;
        if let Ok(second) = timeout(RESOLUTION_DELAY, &mut other).await {
            return merge(first, second);
        }
        if let Ok(answer) = &first {
            on_partial(Answer { is_partial: true, ..answer.clone() });
        }
        merge(first, other.await)
    }

    /// Queries the nameservers in order. The first that knows decides, also that the name does not exist: a public
    /// fallback does not know private names.
    async fn query(&self, name: &Name, kind: RecordType, mode: &SearchMode) -> Result<Answer, LookupError> {
        let mut failure = LookupError::NoResponse("no nameserver is configured".to_owned());
        let nameservers = self.nameservers.iter().enumerate().skip(mode.skipped_nameservers());
        let queries = nameservers.len().saturating_mul(self.attempts);
        for (index, nameserver) in nameservers.cycle().take(queries) {
            let querying = nameserver.lookup(name, kind);
            let result = match mode {
                SearchMode::Quick(skipped) if index + 1 < self.nameservers.len() => {
                    let result = timeout(QUICK_TIMEOUT, querying).await;
                    // Some nameservers drop only AAAA queries.
                    if result.is_err() && kind == RecordType::A {
                        skipped.fetch_max(index + 1, Ordering::Relaxed);
                    }
                    result.unwrap_or_else(|_| Err(nameserver.timed_out()))
                }
                SearchMode::Quick(_) | SearchMode::Strict => querying.await,
            };
            match result {
                Ok(answer) => return Ok(answer),
                Err(LookupError::NotFound) => return Err(LookupError::NotFound),
                // An error response lets the search continue, even if another nameserver is silent.
                Err(_) if matches!(failure, LookupError::ErrorResponse(_)) => {}
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}

/// Names that no nameserver may be asked for (RFC 6761 §6.4, RFC 7686 §2).
fn is_reserved(name: &Name) -> bool {
    let Some(top_level) = name.iter().next_back() else { return false };
    top_level.eq_ignore_ascii_case(b"invalid") || top_level.eq_ignore_ascii_case(b"onion")
}

/// Combines the results of the two address families.
fn merge(
    one: Result<Answer, LookupError>,
    other: Result<Answer, LookupError>,
) -> Result<Answer, LookupError> {
    match (one, other) {
        (Ok(mut one), Ok(other)) => {
            one.addresses.extend(other.addresses);
            Ok(Answer { valid_until: one.valid_until.min(other.valid_until), ..one })
        }
        (Ok(answer), Err(error)) | (Err(error), Ok(answer)) => {
            Ok(Answer { is_partial: !matches!(error, LookupError::NotFound), ..answer })
        }
        (Err(LookupError::NotFound), Err(error)) | (Err(error), Err(_)) => Err(error),
    }
}
