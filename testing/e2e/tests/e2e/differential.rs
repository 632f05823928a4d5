//! Differential test: the native proxy and Envoy handle the same resources and requests identically, and both pick
//! the rule that the routing oracle picks.
//!
//! Resources and requests are generated from a seed (`PORTCULLIS_SEED`, or a fixed one), so that rules overlap in
//! precedence, hostnames, paths, filters and [`policies`]. `PORTCULLIS_SECONDS` sets a minimum duration and
//! `PORTCULLIS_ROUNDS` a minimum number of rounds. A third of the requests use HTTP/2.
//!
//! The other tests compare fixed cases: [`versions`] (requests that change HTTP version), [`responses`] (what
//! backends send), [`whole_messages`] (what policies must leave alone) and [`malformed_requests`], among others.

mod ambiguous_paths;
mod auth_service;
mod client;
mod connections;
mod expected;
mod http2;
mod malformed_requests;
#[path = "../../../../crates/routing/tests/it/oracle.rs"]
mod oracle;
mod outcome;
mod policies;
mod protections;
mod raw_clients;
mod requests;
mod resources;
mod responses;
mod route_filters;
mod rules;
mod versions;
mod whole_messages;

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::{Duration, Instant};

use fastrand::Rng;
use portcullis_e2e::{Portcullis, files};
use portcullis_workspace::random;

use client::Client;
use expected::ResolvedRound;
use resources::Fixture;

/// Resource sets of a full run, and requests per set: about 30,000 cases, of which the oracle checks over 20,000.
const ROUNDS: u32 = 150;
const REQUESTS: usize = 200;

/// Each engine's address. The ports are equal, because redirects include them.
const NATIVE: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 1);
const ENVOY: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().map_or(default, |value| value.parse().expect("a number"))
}

/// Both engines, serving one directory. Each has one worker, so a change seen on one connection applies to all.
fn engines(directory: &Path, envoy: &Path, arguments: &[&str]) -> [Portcullis; 2] {
    [(NATIVE, &[][..]), (ENVOY, &["--envoy", envoy.to_str().unwrap()])].map(|(ip, engine_arguments)| {
        Portcullis::run_on(
            ip,
            directory,
            [&["--echo", "--workers", "1"], engine_arguments, arguments].concat(),
        )
    })
}

#[test]
fn both_engines_behave_identically() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let seed = random::seed().unwrap_or(7);
    let end = Instant::now() + Duration::from_secs(setting("PORTCULLIS_SECONDS", 0));
    let mut random = Rng::with_seed(seed);
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("all.yaml");
    let fixture = Fixture::new();
    fs::write(&file, fixture.generate(&mut random, 0).0).unwrap();
    let _engines = engines(directory.path(), &envoy, &["--log", "error"]);
    let (mut statuses, mut checked) = (BTreeMap::<u16, usize>::new(), 0);
    let rounds = usize::try_from(setting("PORTCULLIS_ROUNDS", random::cases(ROUNDS).into())).unwrap();
    for round in (1..).take_while(|round| *round <= rounds || Instant::now() < end) {
        let (resources, policies) = fixture.generate(&mut random, round);
        files::replace(&file, &resources);
        let mut clients = [NATIVE, ENVOY].map(|ip| Client::for_round(ip, &fixture, round, &policies));
        let resolved = ResolvedRound::of(&resources, policies);
        for _ in 0..REQUESTS {
            let request = requests::generate(&mut random);
            let [native, envoy] = clients.each_mut().map(|client| client.send(&request));
            let heads = clients.each_ref().map(|client| &client.last_head);
            assert_eq!(native, envoy, "seed {seed}, round {round}: {request:?}\n{heads:#?}\n{resources}");
            if let Some(expected) = resolved.expected(&request) {
                assert!(
                    native.is(&expected),
                    "seed {seed}, round {round}: {request:?} is {expected:?}, not {native:?}\n{resources}"
                );
                checked += 1;
            }
            *statuses.entry(native.status).or_default() += 1;
        }
    }
    let cases: usize = statuses.values().sum();
    println!("{cases} cases from seed {seed}, {checked} also checked by the oracle; by status: {statuses:?}");
}
