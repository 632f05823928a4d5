//! DNS resolution of endpoints, cached by TTL.

use std::cell::{Cell, OnceCell, RefCell};
use std::net::IpAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use hickory_resolver::{ResolverBuilder, TokioResolver};

type Map<K, V> = hashbrown::HashMap<K, V, foldhash::fast::RandomState>;

/// How long an expired answer is still used while resolution fails, so that a DNS outage does not take down a
/// backend that has not moved.
const MAX_STALE: Duration = Duration::from_secs(300);
/// The minimum time between two lookups of a name, whatever its TTL.
const MIN_TTL: Duration = Duration::from_secs(1);

/// A worker's DNS cache.
#[derive(Default)]
pub(crate) struct Dns {
    resolver: OnceCell<Option<TokioResolver>>,
    cache: RefCell<Map<String, Rc<CacheEntry>>>,
}

struct CacheEntry {
    addresses: Vec<IpAddr>,
    valid_until: Instant,
    /// Which address is tried next.
    next_index: Cell<usize>,
}

impl CacheEntry {
    /// The addresses, rotated by one on each call.
    fn rotated(&self) -> Vec<IpAddr> {
        let next_index = self.next_index.replace(self.next_index.get().wrapping_add(1));
        let mut addresses = self.addresses.clone();
        let first = next_index.checked_rem(addresses.len()).unwrap_or(0);
        addresses.rotate_left(first);
        addresses
    }
}

impl Dns {
    /// The addresses of a name, in the order to try them. Empty if it does not resolve.
    pub(crate) async fn resolve(&self, name: &str) -> Vec<IpAddr> {
        let known = self.cache.borrow().get(name).cloned();
        if let Some(entry) = known.as_ref().filter(|entry| Instant::now() < entry.valid_until) {
            return entry.rotated();
        }
        match self.lookup(name).await {
            Some(entry) => {
                let entry = Rc::new(entry);
                self.cache.borrow_mut().insert(name.to_owned(), Rc::clone(&entry));
                entry.rotated()
            }
            None => known
                .filter(|entry| Instant::now() < entry.valid_until + MAX_STALE)
                .map_or_else(Vec::new, |entry| entry.rotated()),
        }
    }

    /// Removes answers that are too old even for an outage.
    pub(crate) fn sweep(&self, now: Instant) {
        self.cache.borrow_mut().retain(|_, entry| now < entry.valid_until + MAX_STALE);
    }

    async fn lookup(&self, name: &str) -> Option<CacheEntry> {
        let resolver = self.resolver.get_or_init(|| {
            let built = TokioResolver::builder_tokio().and_then(ResolverBuilder::build);
            built.inspect_err(|error| tracing::error!(%error, "cannot create the DNS resolver")).ok()
        });
        let lookup = resolver.as_ref()?.lookup_ip(format!("{name}.")).await;
        let lookup = lookup.inspect_err(|error| tracing::debug!(name, %error, "DNS lookup failed")).ok()?;
        let addresses: Vec<IpAddr> = lookup.iter().collect();
        let valid_until = lookup.valid_until().max(Instant::now() + MIN_TTL);
        (!addresses.is_empty()).then_some(CacheEntry { addresses, valid_until, next_index: Cell::new(0) })
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, UdpSocket};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU8, Ordering};

    use hickory_resolver::config::{NameServerConfig, ResolverConfig};
    use hickory_resolver::net::runtime::TokioRuntimeProvider;

    use super::*;

    /// The NXDOMAIN response code (RFC 1035 §4.1.1).
    const NAME_ERROR: u8 = 3;

    /// A DNS server that answers its Nth query with 127.0.0.N and a given TTL, or with an error code once one is
    /// set.
    struct Server {
        resolver: TokioResolver,
        code: Arc<AtomicU8>,
    }

    impl Server {
        fn start(seconds: u8) -> Server {
            let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
            let mut server = NameServerConfig::udp(Ipv4Addr::LOCALHOST.into());
            server.connections[0].port = socket.local_addr().unwrap().port();
            let config = ResolverConfig::from_parts(None, Vec::new(), vec![server]);
            let resolver = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
            let code = Arc::new(AtomicU8::new(0));
            let shared_code = Arc::clone(&code);
            std::thread::spawn(move || {
                let (mut query, mut queries) = ([0; 512], 0);
                while let Ok((len, client)) = socket.recv_from(&mut query) {
                    let code = shared_code.load(Ordering::SeqCst);
                    let answer = answer(&query[..len], code, seconds, &mut queries);
                    socket.send_to(&answer, client).unwrap();
                }
            });
            Server { resolver: resolver.build().unwrap(), code }
        }
    }

    /// RFC 1035 §4.1: the query's header and question, and an A record if one was asked for.
    fn answer(query: &[u8], code: u8, seconds: u8, queries: &mut u8) -> Vec<u8> {
        let question_end = 12 + query[12..].iter().position(|byte| *byte == 0).unwrap() + 5;
        let address = code == 0 && query[question_end - 4..question_end] == [0, 1, 0, 1];
        let mut answer = query[..2].to_vec();
        answer.extend([0x81, 0x80 | code, 0, 1, 0, u8::from(address), 0, 0, 0, 0]);
        answer.extend(&query[12..question_end]);
        if address {
            *queries += 1;
            answer.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, seconds, 0, 4, 127, 0, 0, *queries]);
        }
        answer
    }

    fn dns(server: &Server) -> Dns {
        let dns = Dns::default();
        dns.resolver.set(Some(server.resolver.clone())).ok().unwrap();
        dns
    }

    fn ends_in(addresses: &[IpAddr]) -> Vec<u8> {
        let last = |ip: &IpAddr| match ip {
            IpAddr::V4(ip) => ip.octets()[3],
            IpAddr::V6(_) => 0,
        };
        addresses.iter().map(last).collect()
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_name_is_resolved_again_when_its_time_to_live_has_ended() {
        let dns = dns(&Server::start(1));
        let since = Instant::now();
        assert_eq!(ends_in(&dns.resolve("a.test").await), [1]);
        assert_eq!(ends_in(&dns.resolve("a.test").await), [1]);
        while ends_in(&dns.resolve("a.test").await) == [1] {
            assert!(since.elapsed() < Duration::from_secs(10), "the first answer is used for ever");
            tokio::time::sleep(Duration::from_millis(20)).await; // time is what is awaited
        }
        assert!(since.elapsed() >= Duration::from_secs(1));
        assert_eq!(ends_in(&dns.resolve("a.test").await), [2]);
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_ttl_of_zero_does_not_cause_a_lookup_per_connection() {
        let dns = dns(&Server::start(0));
        for _ in 0..50 {
            assert_eq!(ends_in(&dns.resolve("a.test").await), [1]);
        }
    }

    #[tokio::test(flavor = "current_thread")]
    async fn an_answer_outlives_an_outage_of_dns() {
        let server = Server::start(1);
        let dns = dns(&server);
        assert_eq!(ends_in(&dns.resolve("a.test").await), [1]);
        server.code.store(NAME_ERROR, Ordering::SeqCst);
        let valid_until = dns.cache.borrow()["a.test"].valid_until;
        tokio::time::sleep_until(valid_until.into()).await;
        dns.sweep(valid_until);
        assert_eq!(ends_in(&dns.resolve("a.test").await), [1]);
        assert!(dns.resolve("b.test").await.is_empty());
        dns.sweep(valid_until + MAX_STALE);
        assert!(dns.cache.borrow().is_empty(), "but not for ever");
    }
}
