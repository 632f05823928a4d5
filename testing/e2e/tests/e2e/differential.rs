//! One meaning: what the native data plane and Envoy make of the same resources and requests is the same, and the rule
//! that takes a request is the one that the oracle of routing names.
//!
//! Resources and requests are drawn from a seed (`PORTCULLIS_SEED`, else a fixed one), so that rules collide in every way
//! that precedence, hostnames, paths and filters know. `PORTCULLIS_SECONDS` goes on for as long;
//! `PORTCULLIS_ROUNDS` sets the least number of rounds.

mod ambiguous_paths;
mod client;
mod connections;
mod expected;
mod gate;
mod guards;
mod hygiene;
#[path = "../../../../crates/routing/tests/it/oracle.rs"]
mod oracle;
mod outcome;
mod requests;
mod resources;
mod rules;

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::{Duration, Instant};

use fastrand::Rng;
use portcullis_e2e::{Portcullis, files};

use client::Client;
use expected::Meaning;
use resources::Site;

/// Sets of resources, and requests of each: 30,000 cases, of which the oracle judges above 20,000.
const ROUNDS: u64 = 150;
const REQUESTS: usize = 200;

/// Where each engine serves. Ports are the same, since redirects name them.
const NATIVE: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 1);
const ENVOY: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().map_or(default, |value| value.parse().expect("a number"))
}

/// Both engines, serving a folder. One worker each: what one connection has seen to be served, all are.
fn engines(folder: &Path, envoy: &Path, more: &[&str]) -> [Portcullis; 2] {
    [(NATIVE, &[][..]), (ENVOY, &["--envoy", envoy.to_str().unwrap()])]
        .map(|(ip, own)| Portcullis::run_on(ip, folder, [&["--echo", "--workers", "1"], own, more].concat()))
}

#[test]
fn both_engines_mean_the_same() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let seed = setting("PORTCULLIS_SEED", 7);
    let end = Instant::now() + Duration::from_secs(setting("PORTCULLIS_SECONDS", 0));
    let mut random = Rng::with_seed(seed);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("all.yaml");
    let site = Site::new();
    fs::write(&file, site.draw(&mut random, 0)).unwrap();
    let _engines = engines(folder.path(), &envoy, &["--log", "error"]);
    let (mut statuses, mut judged) = (BTreeMap::<u16, usize>::new(), 0);
    let rounds = usize::try_from(setting("PORTCULLIS_ROUNDS", ROUNDS)).unwrap();
    for round in (1..).take_while(|round| *round <= rounds || Instant::now() < end) {
        let resources = site.draw(&mut random, round);
        files::replace(&file, &resources);
        let meaning = Meaning::of(&resources);
        let mut clients = [NATIVE, ENVOY].map(|ip| Client::of_round(ip, &site, round));
        for _ in 0..REQUESTS {
            let request = requests::draw(&mut random);
            let [native, envoy] = clients.each_mut().map(|client| client.ask(&request));
            assert_eq!(native, envoy, "seed {seed}, round {round}: {request:?}\n{resources}");
            if let Some(expected) = meaning.expected(&request) {
                assert!(
                    native.is(&expected),
                    "seed {seed}, round {round}: {request:?} is {expected:?}, not {native:?}\n{resources}"
                );
                judged += 1;
            }
            *statuses.entry(native.status).or_default() += 1;
        }
    }
    let cases: usize = statuses.values().sum();
    println!("{cases} cases from seed {seed}, {judged} judged by the oracle too; by status: {statuses:?}");
}
