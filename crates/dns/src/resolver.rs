//! DNS queries, in the order that `/etc/hosts` and `resolv.conf(5)` prescribe.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use futures::future::{Either, select};
use hickory_resolver::config::{NameServerConfig, ResolveHosts, ResolverConfig, ResolverOpts};
use hickory_resolver::lookup::Lookup;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::op::Query;
use hickory_resolver::proto::rr::{Name, RecordType};
use hickory_resolver::{Hosts, TokioResolver};
use tokio::time::timeout;

use crate::{CnameChain, Settings};

/// How long the addresses of one family wait for those of the other (RFC 8305 §3, "Resolution Delay").
const RESOLUTION_DELAY: Duration = Duration::from_millis(50);

/// The TTL of `localhost`, which never changes.
const LOCALHOST_TTL: Duration = Duration::from_secs(24 * 60 * 60);

/// How long a name's first lookup waits for a nameserver that is not the last. The default timeout would use up the
/// connect timeout of the requests that wait for it.
const QUICK_TIMEOUT: Duration = Duration::from_secs(1);

/// The TTL of an answer for which a nameserver was passed over.
const PROVISIONAL_TTL: Duration = Duration::from_secs(1);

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
    /// A client for each nameserver. One client for all would share one timeout among them, and give up at a SERVFAIL.
    nameservers: Vec<TokioResolver>,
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

fn lookup_error(error: NetError) -> LookupError {
    match error {
        NetError::Dns(DnsError::NoRecordsFound(_)) => LookupError::NotFound,
        NetError::Dns(error) => LookupError::ErrorResponse(error.to_string()),
        error => LookupError::NoResponse(error.to_string()),
    }
}

/// A client that queries one nameserver once.
fn client(nameserver: SocketAddr, settings: &Settings) -> Result<TokioResolver, LookupError> {
    let mut server = NameServerConfig::udp_and_tcp(nameserver.ip());
    for connection in &mut server.connections {
        connection.port = nameserver.port();
    }

    let mut options = ResolverOpts::default();
    options.timeout = settings.timeout;
    options.attempts = 0;
    options.edns0 = settings.edns0;
    options.cache_size = 0;
    options.use_hosts_file = ResolveHosts::Never;

    let config = ResolverConfig::from_parts(None, Vec::new(), vec![server]);
    let builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
    builder.with_options(options).build().map_err(lookup_error)
}

impl Resolver {
    /// Opens no socket yet.
    ///
    /// # Errors
    /// When the client of a nameserver cannot be set up.
    pub fn new(settings: &Settings) -> Result<Resolver, LookupError> {
        let nameservers = settings.nameservers.iter().map(|nameserver| client(*nameserver, settings));
        let mut hosts = Hosts::default();
        let _ = hosts.read_hosts_conf(settings.hosts.as_bytes()); // it skips invalid lines, and text has no I/O errors
        Ok(Resolver {
            nameservers: nameservers.collect::<Result<_, _>>()?,
            attempts: settings.attempts.max(1),
            hosts,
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
        if let Some(answer) = self.lookup_hosts(&name) {
            return Ok(answer);
        }
        // RFC 6761 §6.3.
        if name.is_localhost() {
            let loopback = vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
            return Ok(Answer::new(name.to_ascii(), loopback, Instant::now() + LOCALHOST_TTL));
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

    fn lookup_hosts(&self, name: &Name) -> Option<Answer> {
        let lookup = |kind| answer(name, &self.hosts.lookup_static_host(&Query::query(name.clone(), kind))?);
        let [v4, v6] =
            [RecordType::A, RecordType::AAAA].map(|kind| lookup(kind).ok_or(LookupError::NotFound));
        merge(v4, v6).ok()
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
            let querying = nameserver.lookup(name.clone(), kind);
            let result = match mode {
                SearchMode::Quick(skipped) if index + 1 < self.nameservers.len() => {
                    let result = timeout(QUICK_TIMEOUT, querying).await.unwrap_or(Err(NetError::Timeout));
                    // Some nameservers drop only AAAA queries.
                    if matches!(result, Err(NetError::Timeout)) && kind == RecordType::A {
                        skipped.fetch_max(index + 1, Ordering::Relaxed);
                    }
                    result
                }
                SearchMode::Quick(_) | SearchMode::Strict => querying.await,
            };
            match result.map_err(lookup_error) {
                Ok(lookup) => return answer(name, &lookup).ok_or(LookupError::NotFound),
                Err(LookupError::NotFound) => return Err(LookupError::NotFound),
                // An error response lets the search continue, even if another nameserver is silent.
                Err(_) if matches!(failure, LookupError::ErrorResponse(_)) => {}
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}

fn answer(name: &Name, lookup: &Lookup) -> Option<Answer> {
    let query = lookup.query();
    let mut absolute = name.clone();
    absolute.set_fqdn(true);
    let chain = CnameChain::new(&absolute, lookup.answers());
    let records = chain.records(query.query_type());
    let addresses: Vec<IpAddr> = records.filter_map(|record| record.data.ip_addr()).collect();
    let valid_until = lookup.valid_until();
    (!addresses.is_empty()).then(|| Answer::new(name.to_ascii(), addresses, valid_until))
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
