//! The cache and the resolver against a DNS server on loopback.

use std::net::{IpAddr, Ipv4Addr};

use portcullis_testkit::dns::{DnsServer, Fault};
use portcullis_testkit::{Stopwatch, wait_for_async};
use tokio::time::sleep;

use super::*;

/// The resolver's default.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

fn start(ttl: u32, ndots: usize) -> (DnsServer, Dns) {
    let server = DnsServer::start((Ipv4Addr::LOCALHOST, 0).into(), ttl);
    let mut settings = Settings::default();
    settings.nameservers = vec![server.address];
    settings.search = vec!["shop.svc.test".into(), "svc.test".into()];
    settings.ndots = ndots;
    settings.hosts = "127.0.0.9 db\n".into();
    let resolver = Arc::new(Resolver::new(&settings).unwrap());
    let load = move || LoadAttempt { value: Ok(Arc::clone(&resolver)), error: None };
    let resolver = RetriedLoad::start(Operation::ReadDnsConfiguration, load);
    (server, Dns { resolver: OnceLock::from(resolver), ..Dns::default() })
}

/// The addresses of a name, or the error.
async fn resolve(dns: &Dns, name: &str) -> String {
    let stopwatch = Stopwatch::start();
    let result = dns.resolve(name, 80, LookupOptions::default()).await;
    stopwatch.assert_sooner_than(QUERY_TIMEOUT);
    match result {
        Ok((addresses, _)) => {
            let addresses: Vec<String> =
                addresses.iter().map(SocketAddr::ip).map(|ip: IpAddr| ip.to_string()).collect();
            addresses.join(" ")
        }
        Err(error) => error.to_string(),
    }
}

/// Sweeps until the server has received this many A queries.
async fn sweep_until_queries(dns: &Dns, server: &DnsServer, count: usize) {
    wait_for_async("a refresh", async || {
        dns.sweep(Instant::now());
        server.queries().len() >= count
    })
    .await;
}

#[tokio::test]
async fn a_name_is_refreshed_in_the_background_when_its_ttl_expires() {
    let (server, dns) = start(1, 1);
    server.set("a.test", &["127.0.0.1"]);
    let since = Instant::now();
    assert_eq!(resolve(&dns, "a.test").await, "127.0.0.1");
    server.set("a.test", &["127.0.0.2"]);
    sweep_until_queries(&dns, &server, 2).await;
    assert!(since.elapsed() >= Duration::from_secs(1));
    wait_for_async("the new address", async || resolve(&dns, "a.test").await == "127.0.0.2").await;
}

#[tokio::test]
async fn a_ttl_of_zero_does_not_cause_a_lookup_per_connection() {
    let (server, dns) = start(0, 1);
    server.set("a.test", &["127.0.0.1"]);
    let since = Instant::now();
    for result in futures::future::join_all((0..50).map(|_| resolve(&dns, "a.test"))).await {
        assert_eq!([result, resolve(&dns, "a.test").await], ["127.0.0.1"; 2]);
    }
    assert!(server.queries().len() as u128 <= 1 + since.elapsed().as_millis() / 300, "only retransmissions");
}

#[tokio::test]
async fn a_stale_answer_is_served_at_once_during_an_outage() {
    for fault in [Fault::Silent, Fault::ServerFailure, Fault::NameError] {
        let (server, dns) = start(1, 1);
        server.set("a.test", &["127.0.0.1"]);
        assert_eq!(resolve(&dns, "a.test.").await, "127.0.0.1");
        server.fail("", Some(fault));
        sweep_until_queries(&dns, &server, 3).await;
        assert_eq!(resolve(&dns, "a.test.").await, "127.0.0.1", "{fault:?}");
        server.set("a.test", &["127.0.0.2"]);
        server.fail("", None);
        wait_for_async("the new address", async || resolve(&dns, "a.test.").await == "127.0.0.2").await;
    }
}

#[tokio::test]
async fn an_unused_name_is_forgotten() {
    let (server, dns) = start(3600, 1);
    server.set("a.test", &["127.0.0.1"]);
    assert_eq!(resolve(&dns, "a.test").await, "127.0.0.1");
    let later = Instant::now() + FORGET_AFTER;
    dns.mark_used("a.test", LookupOptions::default(), later);
    dns.sweep(later);
    assert_eq!(dns.names().len(), 1);
    dns.sweep(later + FORGET_AFTER);
    assert_eq!(dns.names().len(), 0);
}

#[tokio::test]
async fn ndots_decides_whether_search_domains_come_first() {
    for (ndots, name, expected) in [
        (2, "a.b", vec!["a.b.shop.svc.test", "a.b.svc.test", "a.b"]),
        (1, "a.b", vec!["a.b", "a.b.shop.svc.test", "a.b.svc.test"]),
        (5, "a.b.", vec!["a.b"]),
    ] {
        let (server, dns) = start(30, ndots);
        assert_eq!(resolve(&dns, name).await, "the name does not exist or has no address");
        let mut queries = server.queries();
        queries.dedup();
        assert_eq!(queries, expected);
    }
}

#[tokio::test]
async fn the_hosts_file_and_localhost_need_no_dns() {
    let (server, dns) = start(30, 5);
    server.fail("", Some(Fault::Silent));
    assert_eq!(resolve(&dns, "db").await, "127.0.0.9");
    assert_eq!(resolve(&dns, "localhost").await, "127.0.0.1 ::1");
    assert_eq!(server.queries(), [""; 0]);
}

#[tokio::test]
async fn a_failing_search_domain_is_skipped_unless_it_had_the_answer() {
    let (server, dns) = start(1, 5);
    server.fail("shop.svc.test", Some(Fault::ServerFailure));
    server.set("cart.svc.test", &["127.0.0.1"]);
    server.set("cart", &["127.0.0.2"]);
    assert_eq!(resolve(&dns, "cart").await, "127.0.0.1");
    server.fail("svc.test", Some(Fault::ServerFailure));
    for _ in 0..25 {
        sleep(Duration::from_millis(100)).await; // spans two refreshes
        assert_eq!(resolve(&dns, "cart").await, "127.0.0.1");
    }
}

#[tokio::test]
async fn unanswered_aaaa_queries_do_not_delay_ipv4() {
    let (server, dns) = start(30, 1);
    server.set("a.test", &["127.0.0.1", "::1"]);
    server.fail("", Some(Fault::SilentForIpv6));
    assert_eq!(resolve(&dns, "a.test").await, "127.0.0.1");
}

#[test]
fn the_refresh_rate_replaces_a_ttl_that_is_longer_or_zero_or_ignored() {
    let now = Instant::now();
    for (rate, ignore_ttl, ttl, expected) in [
        (Some(7), false, 5, 5),
        (Some(7), false, 0, 7),
        (Some(7), true, 5, 7),
        (Some(7), false, 600, 7),
        (None, false, 600, 30),
        (None, true, 5, 30),
        (None, false, 0, 0),
    ] {
        let options =
            LookupOptions { refresh_rate: rate.map(Duration::from_secs), ignore_ttl, is_on_demand: false };
        let valid_until = options.valid_until(now + Duration::from_secs(ttl), now);
        assert_eq!(valid_until - now, Duration::from_secs(expected), "{options:?}, TTL {ttl}");
    }
}

#[test]
fn names_that_clients_choose_cannot_fill_the_cache() {
    let (dns, on_demand) = (Dns::default(), LookupOptions { is_on_demand: true, ..LookupOptions::default() });
    (0..5000).for_each(|number| drop(dns.get_or_insert((format!("{number}.test").into(), on_demand))));
    dns.get_or_insert(("configured.test".into(), LookupOptions::default()));
    assert_eq!(dns.names().len(), MAX_ON_DEMAND_NAMES + 1);
}
