//! The DNS cache, shared by all workers.
//!
//! A connection waits for DNS only if the name has no usable answer, as on its first use. After that, the name is looked up
//! again in the background when its TTL or the configured refresh rate expires, or when a connect fails. Meanwhile the
//! last answer is used (RFC 8767).
//!
//! A dynamic resolver backend connects to whatever host the client asks for. We call those names *on demand*. Clients could
//! ask for any number of them, so their number in the cache is limited, and they are not refreshed unless they are used.

mod entry;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

pub(crate) use portcullis_dns::LookupError;
use portcullis_dns::{Resolver, Settings};
use portcullis_io::{LoadAttempt, Operation, RetriedLoad};
use tokio::sync::watch;

pub(super) use entry::AddressLease;
use entry::Entry;

use super::settings::ConnectionSettings;

type Map<K, V> = hashbrown::HashMap<K, V, foldhash::fast::RandomState>;

/// The resolver that all lookups share, or why there is none.
type SharedResolver = Result<Arc<Resolver>, LookupError>;

/// How long an unused name is kept and refreshed.
const FORGET_AFTER: Duration = Duration::from_secs(300);

/// Once the cache has this many names, further on-demand names are looked up without being cached.
const MAX_ON_DEMAND_NAMES: usize = 4096;
/// The longest time between two lookups, unless a policy sets it. It is the same as Envoy Gateway's. Following only the TTL
/// is not enough: Docker's DNS gives ten minutes, although a container may be replaced much sooner.
const DEFAULT_REFRESH_RATE: Duration = Duration::from_secs(30);
/// After a failed connect, how long we wait for a new DNS answer. It is short, so that the connect still fails quickly if
/// DNS is down too.
const REFRESH_WAIT: Duration = Duration::from_millis(250);

/// How a name is cached. Clusters share an entry only if they agree on this.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct LookupOptions {
    /// The time until the next lookup, unless the TTL is shorter and not zero.
    refresh_rate: Option<Duration>,
    ignore_ttl: bool,
    /// A client chose the name, so it is refreshed only when it is used.
    is_on_demand: bool,
}

type NameKey = (Arc<str>, LookupOptions);

impl LookupOptions {
    pub(super) fn new(settings: Option<&ConnectionSettings>) -> LookupOptions {
        let Some(settings) = settings else { return LookupOptions::default() };
        LookupOptions {
            refresh_rate: settings.dns.refresh_rate,
            ignore_ttl: settings.dns.ignore_ttl,
            is_on_demand: settings.is_dynamic_resolver,
        }
    }

    /// When an answer is to be refreshed, given the end of its TTL: at the TTL or the refresh rate, whichever is sooner. The
    /// TTL does not count if the policy ignores it, or if it is zero and the policy has a refresh rate.
    fn valid_until(self, ttl_end: Instant, now: Instant) -> Instant {
        let refresh_rate_end = now + self.refresh_rate.unwrap_or(DEFAULT_REFRESH_RATE).min(entry::MAX_STALE);
        let is_zero_ttl_overridden = self.refresh_rate.is_some() && ttl_end <= now;
        if self.ignore_ttl || is_zero_ttl_overridden {
            refresh_rate_end
        } else {
            ttl_end.min(refresh_rate_end)
        }
    }
}

/// The names of endpoints, and their addresses.
#[derive(Default)]
pub(crate) struct Dns {
    /// Created at the first lookup. If the system's DNS configuration cannot be read, that is retried.
    resolver: OnceLock<RetriedLoad<SharedResolver>>,
    names: Mutex<Map<NameKey, CachedName>>,
}

/// A name in the cache.
#[derive(Clone)]
pub(crate) struct CachedName {
    name: Arc<str>,
    options: LookupOptions,
    /// A channel, so that connections can wait for a lookup to finish.
    entry: watch::Sender<Entry>,
}

impl Dns {
    /// The addresses of a name, in the order to try them. Also returns the name's cache entry, in which the caller records
    /// which addresses have worked. The name is absolute if it ends with a dot.
    pub(super) async fn resolve(
        &self,
        name: &str,
        port: u16,
        options: LookupOptions,
    ) -> Result<(Vec<SocketAddr>, CachedName), LookupError> {
        let cached = self.get_or_insert((name.into(), options));
        cached.update(|entry| entry.last_used = Instant::now());
        self.refresh_if_due(&cached, Instant::now());

        // Wait for the lookup only if there is no usable answer. The wait cannot fail, because `cached` holds the sender.
        drop(cached.entry.subscribe().wait_for(|entry| !entry.is_pending(Instant::now())).await);

        let mut addresses = Err(LookupError::NotFound);
        cached.update(|entry| addresses = entry.addresses(port, Instant::now()));
        Ok((addresses?, cached))
    }

    /// Looks a name up before its time, because none of its addresses could be reached.
    pub(super) async fn refresh_early(&self, cached: &CachedName) {
        cached.update(Entry::expire);
        self.refresh_if_due(cached, Instant::now());
        let mut entry = cached.entry.subscribe();
        drop(tokio::time::timeout(REFRESH_WAIT, entry.wait_for(|entry| !entry.is_looking_up())).await);
    }

    /// Keeps a name cached and current. It is called for names with pooled connections, which may go a long time without a
    /// new connect, and must still notice a change of address.
    pub(super) fn mark_used(&self, name: &str, options: LookupOptions, now: Instant) {
        if let Some(cached) = self.names().get(&(Arc::from(name), options)) {
            cached.update(|entry| entry.last_used = now);
            self.refresh_if_due(cached, now);
        }
    }

    /// Forgets unused names, and refreshes those that are due, except for on-demand names.
    pub(crate) fn sweep(&self, now: Instant) {
        let mut names = self.names();
        names.retain(|_, cached| now < cached.entry.borrow().last_used + FORGET_AFTER);
        for cached in names.values() {
            if !cached.options.is_on_demand {
                self.refresh_if_due(cached, now);
            }
        }
    }

    fn names(&self) -> MutexGuard<'_, Map<NameKey, CachedName>> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The cache entry of a name, which is created if it is missing. A name that a client chose is not kept if the cache
    /// is full.
    fn get_or_insert(&self, key: NameKey) -> CachedName {
        let mut names = self.names();
        if let Some(cached) = names.get(&key) {
            return cached.clone();
        }

        let (name, options) = key.clone();
        let cached = CachedName { name, options, entry: watch::Sender::new(Entry::new(Instant::now())) };
        if !options.is_on_demand || names.len() < MAX_ON_DEMAND_NAMES {
            names.insert(key, cached.clone());
        }
        cached
    }

    /// Starts a lookup if one is due. The lookup is a task of its own, so that it still completes if the connection that has
    /// started it gives up.
    fn refresh_if_due(&self, cached: &CachedName, now: Instant) {
        let is_due = cached.entry.send_if_modified(|entry| entry.start_lookup(now));
        if !is_due {
            return;
        }

        let load = || RetriedLoad::start(Operation::ReadDnsConfiguration, system_resolver);
        match self.resolver.get_or_init(load).get() {
            Ok(resolver) => {
                tokio::spawn(cached.clone().refresh(resolver));
            }
            Err(error) => cached.entry.send_modify(|entry| {
                entry.finish_lookup(Err(error), now);
            }),
        }
    }
}

/// Builds a resolver from the system's DNS configuration, and reports any error in reading that.
fn system_resolver() -> LoadAttempt<SharedResolver> {
    let settings = Settings::system();
    let value = Resolver::new(&settings.value).map(Arc::new);
    let error = settings.error.or_else(|| value.as_ref().err().map(ToString::to_string));
    LoadAttempt { value, error }
}

impl CachedName {
    /// A lease for a new connection to one of the name's addresses. It tells the connection when the name has lost that
    /// address, so that the connection is not reused.
    pub(super) fn lease(&self, address: SocketAddr) -> AddressLease {
        let mut lease = AddressLease::default();
        self.update(|entry| lease = entry.lease(address.ip(), Instant::now()));
        lease
    }

    /// Records whether an address could be reached. One that could not is tried last for a while.
    pub(crate) fn record(&self, address: SocketAddr, is_reachable: bool) {
        self.update(|entry| entry.record(address, is_reachable, Instant::now()));
    }

    /// Records that an address has replied to a UDP flow.
    pub(crate) fn record_reply(&self, address: SocketAddr) {
        let is_reachable = true;
        self.record(address, is_reachable);
        if !self.has_replied(address.port()) {
            self.update(|entry| entry.replying_ports.push(address.port()));
        }
    }

    /// Whether any address has replied to a UDP flow to this port.
    pub(crate) fn has_replied(&self, port: u16) -> bool {
        self.entry.borrow().replying_ports.contains(&port)
    }

    /// Changes the entry without waking the connections that wait for an answer.
    fn update(&self, change: impl FnOnce(&mut Entry)) {
        self.entry.send_if_modified(|entry| {
            change(entry);
            false
        });
    }

    /// Looks the name up and stores the result, which wakes the connections that wait for it.
    async fn refresh(self, resolver: Arc<Resolver>) {
        // `previous_name` is the full name, with its search domain, that was found last time. `on_partial` gets the
        // addresses of the IP family that answers first, so that a waiting connection can start with them.
        let previous_name = self.entry.borrow().absolute_name(Instant::now());
        let on_partial = |answer| self.entry.send_modify(|entry| entry.store_partial(answer, Instant::now()));
        let mut result = resolver.lookup(&self.name, previous_name.as_deref(), on_partial).await;
        if let Ok(answer) = &mut result {
            answer.valid_until = self.options.valid_until(answer.valid_until, Instant::now());
        }

        let error = result.as_ref().err().cloned();
        let mut became_stale = false;
        self.entry.send_modify(|entry| became_stale = entry.finish_lookup(result, Instant::now()));
        if became_stale && let Some(cause) = error {
            tracing::warn!(name = &*self.name, %cause, "DNS lookup failed, using the previous addresses");
        }
    }
}
