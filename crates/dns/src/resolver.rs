//! Resolves a name to addresses: from `/etc/hosts` if it is there, and otherwise by DNS, with the search domains and
//! nameservers of `resolv.conf(5)`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use hickory_proto::rr::Name;

use crate::Settings;
use crate::hosts::Hosts;
use crate::limits::{MAX_TTL, PROVISIONAL_TTL};
use crate::nameserver::Nameserver;
use crate::search::{AddressQueries, Search, SearchMode};
use crate::search_list::SearchList;

/// A stub resolver without a cache.
pub struct Resolver {
    nameservers: Vec<Nameserver>,
    /// Present with the option `rotate`: a counter that selects the first nameserver of each search.
    rotation: Option<AtomicUsize>,
    attempts: usize,
    address_queries: AddressQueries,
    hosts: Hosts,
    search_list: SearchList,
}

/// The addresses of a name.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Answer {
    /// The absolute name that has the addresses, with its search domain.
    pub name: String,
    /// The IPv4 and IPv6 addresses. Never empty.
    pub addresses: Vec<IpAddr>,
    /// When the TTL of the addresses ends.
    pub valid_until: Instant,
    /// Whether the query for the other address family has failed or is still pending.
    pub is_partial: bool,
}

impl Answer {
    /// An answer that is complete, so that `is_partial` is false.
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
    /// A nameserver responded with an error, such as SERVFAIL or REFUSED.
    #[error("the DNS server responded with an error: {0}")]
    ErrorResponse(String),
    /// No nameserver could be reached in time.
    #[error("no response from a DNS server: {0}")]
    NoResponse(String),
}

impl Resolver {
    /// Creates a resolver with these settings. It opens no socket until the first lookup.
    ///
    /// # Errors
    /// None at present.
    pub fn new(settings: &Settings) -> Result<Resolver, LookupError> {
        let nameservers = settings.nameservers.iter().map(|address| Nameserver::new(*address, settings));
        // Start the rotation at random. A resolver may be used for only one lookup, and would otherwise always start at
        // the first nameserver.
        let rotation = settings.rotate.then(|| AtomicUsize::new(fastrand::usize(..)));
        let address_queries = if settings.no_aaaa {
            AddressQueries::Ipv4Only
        } else if settings.single_request {
            AddressQueries::Sequential
        } else {
            AddressQueries::Concurrent
        };

        Ok(Resolver {
            nameservers: nameservers.collect(),
            rotation,
            attempts: settings.attempts.max(1),
            address_queries,
            hosts: Hosts::parse(&settings.hosts),
            search_list: SearchList::new(settings),
        })
    }

    /// Resolves a name, which is absolute if it ends with a dot. `on_partial` gets the addresses of one family early
    /// if the other is slow.
    ///
    /// The name is tried with each search domain in turn, also after an error response. If no server responds at all
    /// for one search domain, the other search domains are skipped, as in glibc.
    ///
    /// When a name is refreshed, `previous` is the absolute name that had the last answer, such as `db.prod.svc.` for
    /// `db`. If the query for that name gets an error response or no response, the search stops there. Going on could
    /// find `db` in a later search domain, which would be a different host. If that name no longer exists, the search
    /// does go on.
    ///
    /// # Errors
    /// When the name has no address, or no nameserver gives a usable response.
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
        // `localhost` and the names below it never go to a nameserver (RFC 6761 §6.3).
        if name.is_localhost() {
            let loopback = vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
            return Ok(Answer::new(name.to_ascii(), loopback, Instant::now() + MAX_TTL));
        }

        // This is the name's first lookup, so requests are waiting for it. Try a quick search first, which moves on to
        // the next nameserver if one does not respond soon.
        if previous.is_none() {
            // The number counts the skipped nameservers, of which there are none yet.
            let quick = self.search(SearchMode::Quick(AtomicUsize::new(0)));
            let result = quick.run(self.search_list.candidates(&name), None, &on_partial).await;
            if quick.mode.skipped_nameservers() == 0 {
                return result;
            }
            // A nameserver was skipped. It may only have been slow, and may have a different answer. So this answer
            // expires soon, and the refresh waits for that nameserver. If there is no answer, the strict search below
            // waits for it now.
            if let Ok(answer) = result {
                return Ok(Answer { valid_until: Instant::now() + PROVISIONAL_TTL, ..answer });
            }
        }
        self.search(SearchMode::Strict).run(self.search_list.candidates(&name), previous, &on_partial).await
    }

    /// Prepares a search over the nameservers, which with `rotate` starts at the next one.
    fn search(&self, mode: SearchMode) -> Search<'_> {
        let mut nameservers: Vec<&Nameserver> = self.nameservers.iter().collect();
        if let Some(rotation) = &self.rotation
            && let Some(first) = rotation.fetch_add(1, Ordering::Relaxed).checked_rem(nameservers.len())
        {
            nameservers.rotate_left(first);
        }
        Search { nameservers, attempts: self.attempts, address_queries: self.address_queries, mode }
    }
}
