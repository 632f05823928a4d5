//! Lookups against DNS servers on loopback.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use portcullis_testkit::dns::{
    A, AAAA, DnsServer, Fault, NOERROR, NXDOMAIN, Query, REFUSED, Record, ScriptedServer, Transport,
};
use portcullis_testkit::{Stopwatch, wait_for_async};

use super::*;

fn two_servers() -> ([DnsServer; 2], Settings) {
    let servers = [(); 2].map(|()| DnsServer::start((Ipv4Addr::LOCALHOST, 0).into(), 30));
    let nameservers = servers.iter().map(|server| server.address).collect();
    (servers, Settings { nameservers, ..Settings::default() })
}

fn scripted(script: impl Fn(&Query) -> Vec<Vec<u8>> + Send + Sync + 'static) -> (ScriptedServer, Settings) {
    let server = ScriptedServer::start((Ipv4Addr::LOCALHOST, 0).into(), script);
    let settings = Settings { nameservers: vec![server.address], ..Settings::default() };
    (server, settings)
}

/// The transports of the A queries, without retransmissions.
fn transports(server: &ScriptedServer) -> Vec<Transport> {
    let queries = server.take_queries().into_iter().filter(|query| query.kind == A);
    let mut transports: Vec<Transport> = queries.map(|query| query.transport).collect();
    transports.dedup();
    transports
}

fn many_records(count: u8) -> Vec<Record> {
    (1..=count).map(|host| Record::address("db.test", &format!("127.0.0.{host}"))).collect()
}

fn many_addresses(count: u8) -> String {
    format!("{:?}", (1..=count).map(|host| Ipv4Addr::new(127, 0, 0, host)).collect::<Vec<_>>())
}

async fn resolve(settings: &Settings, name: &str) -> String {
    match first_answer(settings, name).await {
        Ok(answer) => format!("{:?}", answer.addresses),
        Err(error) => error.to_string(),
    }
}

#[tokio::test]
async fn the_second_nameserver_is_not_queried_while_the_first_responds() {
    let ([private, public], settings) = two_servers();
    private.set("db.test", &["127.0.0.1"]);
    public.set("other.test", &["127.0.0.2"]);
    for _ in 0..10 {
        assert_eq!(resolve(&settings, "db.test").await, "[127.0.0.1]");
        assert_eq!(resolve(&settings, "other.test").await, "the name does not exist or has no address");
    }
    assert_eq!(public.queries(), [""; 0]);
}

#[tokio::test]
async fn the_second_nameserver_follows_a_timeout_or_a_server_failure() {
    for fault in [Fault::Silent, Fault::ServerFailure] {
        let ([first, second], settings) = two_servers();
        first.fail("", Some(fault));
        second.set("db.test", &["127.0.0.2"]);
        assert_eq!(resolve(&settings, "db.test").await, "[127.0.0.2]", "{fault:?}");
    }
}

#[tokio::test]
async fn without_a_nameserver_only_local_names_resolve() {
    let settings =
        Settings { hosts: "nonsense\r\n127.0.0.9 my_db # a comment\r\n".into(), ..Settings::default() };
    for (name, expected) in [
        ("my_db", "[127.0.0.9]"),
        ("localhost", "[127.0.0.1, ::1]"),
        ("shop.localhost", "[127.0.0.1, ::1]"),
        ("db.test", "no response from a DNS server: no nameserver is configured"),
    ] {
        assert_eq!(resolve(&settings, name).await, expected);
    }
}

#[tokio::test]
async fn a_first_lookup_waits_for_a_silent_nameserver_only_once_and_briefly() {
    let ([first, second], mut settings) = two_servers();
    settings.search = vec!["a.test".into(), "b.test".into(), "c.test".into()];
    first.fail("", Some(Fault::Silent));
    second.set("db.c.test", &["127.0.0.2"]);

    let stopwatch = Stopwatch::start();
    assert_eq!(resolve(&settings, "db").await, "[127.0.0.2]");
    stopwatch.assert_sooner_than(settings.timeout);
    let mut queries = first.queries();
    queries.dedup();
    assert_eq!(queries, ["db.a.test"]);
}

#[tokio::test]
async fn a_fallbacks_nxdomain_does_not_beat_a_slow_nameserver() {
    let ([private, public], settings) = two_servers();
    private.set("db.test", &["127.0.0.1"]);
    private.fail("", Some(Fault::Silent));
    let recover = async {
        wait_for_async("the fallback is queried", async || !public.queries().is_empty()).await;
        private.fail("", None);
    };
    let (addresses, ()) = tokio::join!(resolve(&settings, "db.test"), recover);
    assert_eq!(addresses, "[127.0.0.1]");
}

#[tokio::test]
async fn a_fallbacks_address_expires_within_a_second_if_a_nameserver_was_passed_over() {
    for (fault, expires) in [(Fault::Silent, true), (Fault::ServerFailure, false)] {
        let ([private, public], settings) = two_servers();
        private.fail("", Some(fault));
        public.set("db.test", &["127.0.0.2"]);
        let answer = Resolver::new(&settings).unwrap().lookup("db.test", None, |_| ()).await.unwrap();
        assert_eq!(answer.valid_until <= Instant::now() + Duration::from_secs(1), expires, "{fault:?}");
    }
}

#[tokio::test]
async fn only_the_addresses_of_the_cname_chain_are_used() {
    let own = Record::address("db.test", "127.0.0.1");
    let other = Record::address("other.test", "127.0.0.66");
    let alias = Record::cname("db.test", "a.test");
    let target = Record::address("B.Test", "127.0.0.2");
    let not_found = "the name does not exist or has no address";
    for (answers, expected) in [
        (vec![other.clone(), own.clone()], "[127.0.0.1]"),
        (vec![own, Record::cname("unrelated.test", "other.test"), other.clone()], "[127.0.0.1]"),
        (vec![alias.clone(), other.clone(), Record::cname("a.test", "b.test"), target], "[127.0.0.2]"),
        (vec![alias, Record::cname("a.test", "db.test"), other.clone()], not_found),
        (vec![other], not_found),
    ] {
        let (_server, settings) = scripted(move |query| vec![query.response(NOERROR, &answers)]);
        assert_eq!(resolve(&settings, "db.test").await, expected);
    }
}

#[tokio::test]
async fn a_datagram_over_512_bytes_is_used_without_edns_or_the_tc_bit() {
    for count in [25, 250] {
        let (server, settings) = scripted(move |query| vec![query.response(NOERROR, &many_records(count))]);
        assert_eq!(resolve(&settings, "db.test").await, many_addresses(count));
        assert_eq!(transports(&server), [Transport::Udp]);
    }
}

#[tokio::test]
async fn a_truncated_datagram_is_followed_by_tcp_with_or_without_the_tc_bit() {
    let cut_short = |query: &Query| query.response(NOERROR, &many_records(40))[..512].to_vec();
    for datagram in [Query::truncated_response, cut_short] {
        let (server, settings) = scripted(move |query| match query.transport {
            Transport::Udp => vec![datagram(query)],
            Transport::Tcp => vec![query.response(NOERROR, &many_records(40))],
        });
        assert_eq!(resolve(&settings, "db.test").await, many_addresses(40));
        assert_eq!(transports(&server), [Transport::Udp, Transport::Tcp]);
    }
}

#[tokio::test]
async fn a_datagram_with_another_id_or_question_is_ignored() {
    // The offsets of the ID, of the QR bit, and of the question's first letter.
    for (offset, bits) in [(0, 0x01), (2, 0x80), (13, 0x01)] {
        let (_server, settings) = scripted(move |query| {
            let mut forged = query.response(NOERROR, &[Record::address("db.test", "127.0.0.66")]);
            forged[offset] ^= bits;
            vec![Vec::new(), forged, query.response(NOERROR, &many_records(1))]
        });
        assert_eq!(resolve(&settings, "db.test").await, "[127.0.0.1]", "{offset}");
    }
}

#[tokio::test]
async fn a_lost_datagram_is_sent_again_within_the_same_attempt() {
    let has_lost_one = AtomicBool::new(false);
    let (_server, mut settings) = scripted(move |query| {
        if query.kind == A && !has_lost_one.swap(true, Ordering::Relaxed) {
            return Vec::new();
        }
        vec![query.response(NOERROR, &many_records(1))]
    });
    settings.attempts = 1;
    assert_eq!(resolve(&settings, "db.test").await, "[127.0.0.1]");
}

#[tokio::test]
async fn a_cname_without_its_target_is_followed_and_its_ttl_counts() {
    let (_server, settings) = scripted(|query| {
        let record = match query.name.as_str() {
            "db.test" => {
                let mut alias = Record::cname("db.test", "a.test");
                alias.ttl = 7;
                alias
            }
            _ => Record::address("a.test", "127.0.0.2"),
        };
        vec![query.response(NOERROR, &[record])]
    });

    let ttl = Duration::from_secs(7);
    let start = Instant::now();
    let answer = first_answer(&settings, "db.test").await.unwrap();
    assert_eq!(answer.name, "db.test.");
    assert_eq!(answer.addresses, [Ipv4Addr::new(127, 0, 0, 2)]);
    assert!((start + ttl..=Instant::now() + ttl).contains(&answer.valid_until));
}

#[tokio::test]
async fn an_error_names_the_nameserver_that_refuses_or_does_not_recurse() {
    let without_question = |query: &Query| [&query.response(REFUSED, &[])[..4], &[0; 8]].concat();
    let lame: fn(&Query) -> Vec<u8> = Query::lame_response;
    let cases = [(lame, " does not offer recursion"), (without_question, ": Query Refused")];
    for (response, cause) in cases {
        let (server, settings) = scripted(move |query| vec![response(query)]);
        let expected = format!("the DNS server responded with an error: {}{cause}", server.address);
        assert_eq!(resolve(&settings, "db.test").await, expected);
    }
}

#[tokio::test]
async fn reserved_names_are_not_queried() {
    let (server, settings) = scripted(|query| vec![query.response(NOERROR, &[])]);
    for name in ["db.invalid", "db.Onion."] {
        assert_eq!(resolve(&settings, name).await, "the name does not exist or has no address");
    }
    assert_eq!(transports(&server), []);
}

#[tokio::test]
async fn the_hosts_file_joins_the_lines_of_a_name_whatever_its_case() {
    let hosts = "\u{feff}::9 db\n127.0.0.9\tother DB. #x\n# 127.0.0.66 db\n".into();
    assert_eq!(resolve(&Settings { hosts, ..Settings::default() }, "Db").await, "[127.0.0.9, ::9]");
}

#[tokio::test]
async fn rotate_starts_each_lookup_at_the_next_nameserver() {
    let ([first, second], mut settings) = two_servers();
    resolv_conf::apply_options(&mut settings, "rotate");
    first.set("db.test", &["127.0.0.1"]);
    second.set("db.test", &["127.0.0.2"]);

    let resolver = Resolver::new(&settings).unwrap();
    let mut addresses = Vec::new();
    for _ in 0..4 {
        addresses.extend(resolver.lookup("db.test", Some("db.test."), |_| ()).await.unwrap().addresses);
    }
    assert_ne!(addresses[0], addresses[1]);
    assert_eq!(addresses[..2], addresses[2..]);
}

#[tokio::test]
async fn options_select_the_transport_the_record_types_and_edns() {
    use Transport::{Tcp, Udp};
    for (options, expected) in [
        ("", &[(A, Udp, false), (AAAA, Udp, false)][..]),
        ("use-vc", &[(A, Tcp, false), (AAAA, Tcp, false)]),
        ("edns0 no-aaaa", &[(A, Udp, true)]),
    ] {
        let (server, mut settings) = scripted(|query| vec![query.response(NXDOMAIN, &[])]);
        resolv_conf::apply_options(&mut settings, options);
        assert_eq!(resolve(&settings, "db.test").await, "the name does not exist or has no address");

        let queries = server.take_queries();
        let mut seen: Vec<_> =
            queries.iter().map(|query| (query.kind, query.transport, query.has_edns)).collect();
        seen.sort_unstable();
        seen.dedup();
        assert_eq!(seen, expected, "{options}");
    }
}

#[tokio::test]
async fn single_request_sends_aaaa_only_after_the_response_for_a() {
    for option in ["single-request", "single-request-reopen"] {
        let has_lost_one = AtomicBool::new(false);
        let (server, mut settings) = scripted(move |query| {
            if has_lost_one.swap(true, Ordering::Relaxed) {
                vec![query.response(NXDOMAIN, &[])]
            } else {
                Vec::new()
            }
        });
        resolv_conf::apply_options(&mut settings, option);
        assert_eq!(resolve(&settings, "db.test").await, "the name does not exist or has no address");

        let mut kinds: Vec<u16> = server.take_queries().iter().map(|query| query.kind).collect();
        kinds.dedup();
        assert_eq!(kinds, [A, AAAA], "{option}");
    }
}

/// A resolver whose nameserver has every name outside `a.test`, but drops the queries for which `is_dropped` holds.
fn dropping(is_dropped: fn(&Query) -> bool) -> Resolver {
    let (_server, mut settings) = scripted(move |query| {
        if is_dropped(query) {
            Vec::new()
        } else if query.name.ends_with(".a.test") {
            vec![query.response(NXDOMAIN, &[])]
        } else {
            vec![query.response(NOERROR, &[Record::address(&query.name, "127.0.0.1")])]
        }
    });
    resolv_conf::apply_file(&mut settings, "search a.test b.test\noptions timeout:1 attempts:2");
    Resolver::new(&settings).unwrap()
}

async fn absolute_name(resolver: &Resolver, name: &str, previous: Option<&str>) -> Option<String> {
    resolver.lookup(name, previous, |_| ()).await.ok().map(|answer| answer.name)
}

#[tokio::test]
async fn the_search_domains_follow_a_timeout_for_the_name_itself_unless_it_had_the_answer() {
    let resolver = dropping(|query| query.name == "db.x");
    assert_eq!(absolute_name(&resolver, "db.x", None).await.as_deref(), Some("db.x.b.test."));
    assert_eq!(absolute_name(&resolver, "db.x", Some("db.x.")).await, None);
}

#[tokio::test]
async fn the_name_itself_follows_a_timeout_for_a_search_domain_unless_a_later_one_had_the_answer() {
    let resolver = dropping(|query| query.name == "db.a.test");
    assert_eq!(absolute_name(&resolver, "db", None).await.as_deref(), Some("db."));
    assert_eq!(absolute_name(&resolver, "db", Some("db.b.test.")).await, None);
}

#[tokio::test]
async fn dropped_aaaa_queries_do_not_end_the_search() {
    let resolver = dropping(|query| query.kind == AAAA);
    assert_eq!(absolute_name(&resolver, "db", None).await.as_deref(), Some("db.b.test."));
}
