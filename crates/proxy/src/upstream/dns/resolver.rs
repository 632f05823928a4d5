//! DNS queries, in the order that `/etc/hosts` and `resolv.conf(5)` prescribe.

use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::{Either, select};
use hickory_resolver::config::{ResolveHosts, ResolverConfig, ResolverOpts};
use hickory_resolver::lookup::Lookup;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::op::Query;
use hickory_resolver::proto::rr::{Name, RecordType};
use hickory_resolver::{Hosts, TokioResolver, system_conf};
use portcullis_io::{LoadAttempt, is_absent};
use tokio::time::timeout;

/// How long the addresses of one family wait for those of the other (RFC 8305 §3, "Resolution Delay").
const RESOLUTION_DELAY: Duration = Duration::from_millis(50);

/// A stub resolver without a cache.
pub(super) struct Resolver {
    client: TokioResolver,
    hosts: Hosts,
    search: Vec<Name>,
    ndots: usize,
}

/// The resolver that all lookups share, or why there is none.
pub(super) type SharedResolver = Result<Arc<Resolver>, LookupError>;

/// The addresses of a name.
#[derive(Clone, Debug)]
pub(super) struct Answer {
    /// The absolute name that has them, with its search domain.
    pub(super) name: Name,
    pub(super) addresses: Vec<IpAddr>,
    pub(super) valid_until: Instant,
    /// Whether the query for the other address family has failed or is still pending.
    pub(super) is_partial: bool,
}

/// Why a name has no addresses.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum LookupError {
    #[error("the name does not exist or has no address")]
    NotFound,
    #[error("the DNS server responded with an error: {0}")]
    ErrorResponse(String),
    #[error("no response from a DNS server: {0}")]
    NoResponse(String),
}

impl From<NetError> for LookupError {
    fn from(error: NetError) -> LookupError {
        match error {
            NetError::Dns(DnsError::NoRecordsFound(_)) => LookupError::NotFound,
            NetError::Dns(error) => LookupError::ErrorResponse(error.to_string()),
            error => LookupError::NoResponse(error.to_string()),
        }
    }
}

impl Resolver {
    /// Reads `/etc/resolv.conf` and `/etc/hosts`. Without a usable `resolv.conf`, only the hosts file and `localhost`
    /// resolve.
    pub(super) fn system() -> LoadAttempt<SharedResolver> {
        let mut failure = None;
        let hosts = Hosts::from_system().unwrap_or_else(|error| {
            if !is_absent(&error) {
                failure = Some(format!("/etc/hosts: {error}"));
            }
            Hosts::default()
        });
        let (config, options) = system_conf::read_system_conf().unwrap_or_else(|error| {
            failure = Some(format!("/etc/resolv.conf: {error}"));
            (ResolverConfig::from_parts(None, Vec::new(), Vec::new()), ResolverOpts::default())
        });
        let value = Resolver::new(config, options, hosts).map(Arc::new).map_err(LookupError::from);
        let error = failure.or_else(|| value.as_ref().err().map(ToString::to_string));
        LoadAttempt { value, error }
    }

    pub(super) fn new(
        config: ResolverConfig,
        mut options: ResolverOpts,
        hosts: Hosts,
    ) -> Result<Resolver, NetError> {
        let (search, ndots) = (config.search.clone(), options.ndots);
        options.cache_size = 0;
        options.use_hosts_file = ResolveHosts::Never;
        let builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
        Ok(Resolver { client: builder.with_options(options).build()?, hosts, search, ndots })
    }

    /// Resolves a name, which is absolute if it ends with a dot. `on_partial` gets the addresses of one family early
    /// if the other is slow.
    ///
    /// As in glibc, the search continues after an error response and ends if no server responds. It also ends at an
    /// error for `previous`, the absolute name of the last answer: a later match would be another host.
    pub(super) async fn lookup(
        &self,
        name: &str,
        previous: Option<&Name>,
        on_partial: impl Fn(Answer),
    ) -> Result<Answer, LookupError> {
        let name = Name::from_ascii(name).map_err(|_| LookupError::NotFound)?;
        if let Some(answer) = self.lookup_hosts(&name) {
            return Ok(answer);
        }
        let mut failure = LookupError::NotFound;
        for candidate in self.candidates(&name) {
            match self.query_both(&candidate, &on_partial).await {
                Err(LookupError::NotFound) => {}
                Err(error @ LookupError::ErrorResponse(_)) if previous != Some(&candidate) => failure = error,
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
        if name.is_fqdn() || absolute.is_localhost() {
            return vec![absolute];
        }
        let searched = self.search.iter().filter_map(|domain| name.clone().append_domain(domain).ok());
        let mut candidates: Vec<Name> = searched.collect();
        let is_absolute_first = usize::from(name.num_labels()) > self.ndots;
        candidates.insert(if is_absolute_first { 0 } else { candidates.len() }, absolute);
        candidates
    }

    /// Queries A and AAAA concurrently.
    async fn query_both(&self, name: &Name, on_partial: &impl Fn(Answer)) -> Result<Answer, LookupError> {
        let (v4, v6) = (pin!(self.query(name, RecordType::A)), pin!(self.query(name, RecordType::AAAA)));
        let (Either::Left((first, mut other)) | Either::Right((first, mut other))) = select(v4, v6).await;
        if let Ok(second) = timeout(RESOLUTION_DELAY, &mut other).await {
            return merge(first, second);
        }
        if let Ok(answer) = &first {
            on_partial(Answer { is_partial: true, ..answer.clone() });
        }
        merge(first, other.await)
    }

    async fn query(&self, name: &Name, kind: RecordType) -> Result<Answer, LookupError> {
        answer(name, &self.client.lookup(name.clone(), kind).await?).ok_or(LookupError::NotFound)
    }
}

fn answer(name: &Name, lookup: &Lookup) -> Option<Answer> {
    let addresses: Vec<IpAddr> = lookup.answers().iter().filter_map(|record| record.data.ip_addr()).collect();
    let valid_until = lookup.valid_until();
    (!addresses.is_empty()).then(|| Answer { name: name.clone(), addresses, valid_until, is_partial: false })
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
