//! The order of nameservers, with DNS servers on loopback.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use portcullis_testkit::dns::{DnsServer, Fault, NOERROR, Query, Record, ScriptedServer};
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
