//! DNS-01 against Pebble and Knot.

mod upgrade;

use std::collections::HashMap;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use portcullis_e2e::sites::Sites;
use portcullis_e2e::{Backend, Engine, ports};
use portcullis_testkit::dns::{NOERROR, Record, ScriptedServer};
use portcullis_testkit::{backend, wait_for, wait_within};

use super::{LONG_LIFETIME, Pebble, loopback};

const TSIG_SECRET: &str = "c2VjcmV0LXNlY3JldC1zZWNyZXQtc2VjcmV0LTAxMjM=";

/// How long Let's Encrypt caches a DNS response.
const CA_CACHE_TIME: Duration = Duration::from_secs(60);

const ZONE: &str = "$TTL 60
@ SOA ns admin 1 60 60 60 60
@ NS ns
ns A 127.0.0.1
* CNAME tunnel.invalid.
_acme-challenge.delegated CNAME shared.acme.example.test.
shared.acme TXT theirs
";

/// Sites, and the servers that give them certificates.
struct Fixture {
    knot: Child,
    port: u16,
    pebble: Pebble,
    app: Backend,
    sites: Sites,
}

impl Fixture {
    fn start(engine: Engine) -> Option<Fixture> {
        Fixture::with_ca_resolver(engine, |knot| knot)
    }

    /// `ca_resolver` gets Knot's address, and returns the one that the CA queries.
    fn with_ca_resolver(engine: Engine, ca_resolver: fn(SocketAddr) -> SocketAddr) -> Option<Fixture> {
        if !portcullis_workspace::skip::has_program("knotd") || !portcullis_golang::is_usable() {
            return None;
        }
        let sites = Sites::new(engine)?;
        let home = sites.path("").display().to_string();
        let port = ports::free();
        sites.write("example.test.zone", ZONE);
        sites.write(
            "knot.conf",
            &format!(
                "server:\n  listen: 127.0.0.1@{port}\n  rundir: {home}\ndatabase:\n  storage: {home}\n\
                 key:\n  - id: acme\n    algorithm: hmac-sha256\n    secret: {TSIG_SECRET}\n\
                 acl:\n  - id: acme\n    key: acme\n    action: update\n\
                 zone:\n  - domain: example.test\n    storage: {home}\n    acl: acme\n"
            ),
        );
        let pebble = Pebble::with_dns(&sites.path(""), LONG_LIFETIME, None, ca_resolver(loopback(port)));
        sites.write("cas.pem", &pebble.root_pem());
        let knot = Command::new("knotd").arg("-c").arg(sites.path("knot.conf")).spawn().unwrap();
        let fixture = Fixture { knot, port, pebble, app: Backend::named("hello"), sites };
        fixture.wait_for_records(&["theirs"]);
        Some(fixture)
    }

    /// The command that adds a site with this CA.
    fn add(&self, host: &str) -> String {
        let ca = format!("--acme-directory {} --acme-ca-bundle ca.pem", self.pebble.directory);
        format!("site add {host} --to {} {ca} --dns-resolvers 127.0.0.1:{}", self.app.address, self.port)
    }

    fn rfc2136(&self) -> String {
        format!("--acme-dns rfc2136 --dns-server 127.0.0.1:{} --dns-key acme", self.port)
    }

    fn wait_for_records(&self, expected: &[&str]) {
        wait_for("the zone's TXT records", || {
            let (_, zone) = self.sites.shell("knotc -c knot.conf zone-read example.test");
            let values: Vec<&str> = zone.lines().filter_map(|line| line.split('"').nth(1)).collect();
            if values == expected { Ok(()) } else { Err(zone) }
        });
    }

    fn wait_for_log(&self, text: &str) {
        wait_for(text, || {
            let log = self.sites.read("run.log");
            if log.contains(text) { Ok(()) } else { Err(log) }
        });
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        let _ = self.knot.kill();
        let _ = self.knot.wait();
    }
}

/// Writes the DNS provider `./hook`, which only records its calls.
pub(crate) fn write_recording_hook(sites: &Sites) {
    sites.ok(
        r#"printf '#!/bin/sh\necho "$* $ACME_DNS_ZONE $ACME_DNS_API_KEY" >> calls\n' > hook; chmod +x hook"#,
    );
}

/// Waits for a call of that provider, and returns its arguments, its zone and its key. The first call has the index 0.
pub(crate) fn hook_call(sites: &Sites, index: usize) -> String {
    wait_for("a call", || sites.read("calls").lines().nth(index).map(str::to_owned))
}

#[test]
fn sites_share_one_wildcard_by_rfc_2136_once_the_key_is_right() {
    for fixture in Engine::ALL.into_iter().filter_map(Fixture::start) {
        let Fixture { sites, pebble, app, .. } = &fixture;
        let provider = fixture.rfc2136();
        sites.ok(&format!("echo d3Jvbmc= | {} {provider} --wildcard", fixture.add("a.example.test")));
        sites.ok(&format!("site add b.example.test --to {}", app.address));
        let _gateway = sites.run("");
        fixture.wait_for_log("check the key's name, secret and algorithm");

        sites.ok(&format!("echo {TSIG_SECRET} | site set b.example.test {provider}"));
        sites.expect("https://a.example.test", 200, "hello");
        sites.ok(&format!("site remove a.example.test; site add c.example.test --to {}", app.address));
        sites.expect("https://b.example.test", 200, "hello");
        sites.expect("https://c.example.test", 200, "hello");
        assert_eq!(pebble.logged("Issued certificate serial"), 1);

        // The domain has the wildcard's record name. Pebble caches nothing, so its order need not wait for a minute.
        sites.ok(
            "echo 2020-01-01T00:00:00Z > state/acme/v1/_dns-validations/_acme-challenge.example.test/time",
        );
        sites.ok(&format!("site add example.test --to {}", app.address));
        sites.ok(&format!("echo {TSIG_SECRET} | {} {provider}", fixture.add("delegated.example.test")));
        sites.expect("https://example.test", 200, "hello");
        sites.expect("https://delegated.example.test", 200, "hello");
        fixture.wait_for_records(&["theirs"]);
        assert_eq!(pebble.logged("Issued certificate serial"), 3);
    }
}

/// The program only records its calls. The test changes the zone, as a slow provider would later.
#[test]
fn a_program_publishes_the_record_which_is_awaited_and_removed_after_a_crash_or_a_cancellation() {
    let Some(fixture) = Fixture::start(Engine::Native) else { return };
    let Fixture { sites, pebble, .. } = &fixture;
    write_recording_hook(sites);
    let add =
        format!("echo key | {} --acme-dns program --dns-key api-key", fixture.add("delegated.example.test"));
    let call = |index| hook_call(sites, index);
    let assert_removes_previous =
        |index| assert_eq!(call(index), call(index - 1).replace("present ", "cleanup "));
    sites.ok(&add);

    let crashing = sites.run("--acme-dns-program ./hook");
    call(0);
    drop(crashing);
    let _gateway = sites.run("--acme-dns-program ./hook");
    assert_removes_previous(1);

    call(2);
    sites.ok("site remove delegated.example.test");
    assert_removes_previous(3);

    sites.ok(&add);
    let value = call(4).split(' ').nth(2).unwrap().to_owned();
    assert_eq!(call(4), format!("present shared.acme.example.test. {value} example.test. key"));
    assert_eq!(pebble.logged("POST /chalZ/"), 0);
    for action in [
        "zone-begin example.test",
        &format!("zone-set example.test shared.acme 60 TXT '\"{value}\"'"),
        "zone-commit example.test",
    ] {
        sites.ok(&format!("knotc -c knot.conf {action}"));
    }
    sites.expect("https://delegated.example.test", 200, "hello");
    assert_removes_previous(5);
    assert_eq!(pebble.logged("POST /chalZ/"), 1);
}

/// The router responds for all of `example.test` itself, and so hides that zone's NS records.
#[test]
fn behind_a_home_router_the_error_names_the_wrong_zone_whose_record_is_forgotten() {
    let Some(fixture) = Fixture::start(Engine::Native) else { return };
    let sites = &fixture.sites;
    let router = ScriptedServer::start(loopback(0), |query| {
        let answers = [Record::ns("test", "ns.test"), Record::address(&query.name, "127.0.0.1")];
        vec![query.response(NOERROR, &answers)]
    });
    let knot = loopback(fixture.port).to_string();
    let add = fixture.add("a.example.test").replace(&knot, &router.address.to_string());
    sites.ok(&format!("echo {TSIG_SECRET} | {add} {}", fixture.rfc2136()));

    let _gateway = sites.run("");
    fixture.wait_for_log(&format!(
        "127.0.0.1 does not have the zone. The resolvers ({}) put the record in the zone test. If the CA sees another \
         zone or other nameservers, set public resolvers with `site set HOST --acme --dns-resolvers` or acmeDNSResolvers",
        router.address
    ));
    wait_for("the record is forgotten", || {
        sites.read("state/acme/v1/_dns/a.example.test/records.json") == "[]"
    });

    sites.ok(&format!("site set a.example.test --acme --dns-resolvers {knot}"));
    sites.expect("https://a.example.test", 200, "hello");
    assert!(!sites.read("run.log").contains("cannot remove"));
}

/// A resolver over TCP that repeats each response of `server` for [`CA_CACHE_TIME`].
fn caching_resolver(server: SocketAddr) -> SocketAddr {
    // A message starts with its length and its ID, which have two bytes each.
    let read_message = |stream: &mut TcpStream| {
        let mut length = [0; 2];
        stream.read_exact(&mut length).unwrap();
        let mut message = vec![0; u16::from_be_bytes(length).into()];
        stream.read_exact(&mut message).unwrap();
        [length.as_slice(), &message].concat()
    };
    let cache = Arc::new(Mutex::new(HashMap::<Vec<u8>, (Instant, Vec<u8>)>::new()));
    backend::spawn(move |mut client| {
        let query = read_message(&mut client);
        let mut cache = cache.lock().unwrap();
        cache.retain(|_, (received, _)| received.elapsed() < CA_CACHE_TIME);
        let (_, response) = cache.entry(query[4..].to_vec()).or_insert_with(|| {
            let mut upstream = TcpStream::connect(server).unwrap();
            upstream.write_all(&query).unwrap();
            (Instant::now(), read_message(&mut upstream))
        });
        response[2..4].copy_from_slice(&query[2..4]);
        client.write_all(response).unwrap();
    })
}

#[test]
fn a_domain_and_its_wildcard_fail_no_validation_at_a_ca_that_caches_for_a_minute() {
    let Some(fixture) = Fixture::with_ca_resolver(Engine::Native, caching_resolver) else { return };
    let Fixture { sites, pebble, .. } = &fixture;
    let provider = fixture.rfc2136();
    sites.ok(&format!("echo {TSIG_SECRET} | {} {provider} --wildcard", fixture.add("a.example.test")));
    sites.ok(&format!("echo {TSIG_SECRET} | {} {provider}", fixture.add("example.test")));

    let _gateway = sites.run("");
    wait_within(3 * CA_CACHE_TIME, "both certificates", || {
        let log = sites.read("run.log");
        assert!(!log.contains("the certificate order failed"), "{log}");
        pebble.logged("Issued certificate serial") == 2
    });
    sites.expect("https://a.example.test", 200, "hello");
    sites.expect("https://example.test", 200, "hello");
    assert_eq!(pebble.logged("POST /chalZ/"), 2);
}
