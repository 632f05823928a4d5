//! The bodies of the fuzz targets. Each panics when an invariant is violated.
//!
//! `fuzz/` has a binary for each of [`TARGETS`], which `cargo xtask fuzz` builds with coverage instrumentation. An
//! ordinary test in this crate replays the corpora in `fuzz/corpora` as regression tests.
#![forbid(unsafe_code)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a target fails by panicking"
)]

mod api_responses;
mod assembly;
mod challenges;
mod chunks;
mod client_hello;
mod credentials;
mod dashboard;
mod dns;
mod edits;
mod envoy_statistics;
mod flows;
mod heads;
#[path = "../shared/http2/differential.rs"]
mod http2;
mod http3;
mod ingress;
mod jwt;
mod load_reports;
mod lua_patterns;
mod multiplexed;
mod processor_messages;
mod requirements;
mod resolve;
mod route_tests;
mod routing;
mod site_edits;
mod tap_filters;
mod x509_v1;
mod yaml;

/// The configuration that `dashboard` shows and `route_tests` tests.
const MANIFESTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/manifests.yaml");

/// A fuzz target.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The name of its binary in `fuzz/fuzz_targets` and of its directory in `fuzz/corpora`.
    pub name: &'static str,
    /// Runs it on one input.
    pub body: fn(&[u8]),
}

/// Every fuzz target.
pub const TARGETS: [Target; 28] = [
    Target { name: "api_responses", body: api_responses::run },
    Target { name: "assembly", body: assembly::run },
    Target { name: "challenges", body: challenges::run },
    Target { name: "chunks", body: chunks::run },
    Target { name: "client_hello", body: client_hello::run },
    Target { name: "credentials", body: credentials::run },
    Target { name: "dashboard", body: dashboard::run },
    Target { name: "dns", body: dns::run },
    Target { name: "edits", body: edits::run },
    Target { name: "envoy_statistics", body: envoy_statistics::run },
    Target { name: "flows", body: flows::run },
    Target { name: "heads", body: heads::run },
    Target { name: "http2", body: http2::check },
    Target { name: "http3", body: http3::run },
    Target { name: "ingress", body: ingress::run },
    Target { name: "jwt", body: jwt::run },
    Target { name: "load_reports", body: load_reports::run },
    Target { name: "lua_patterns", body: lua_patterns::run },
    Target { name: "multiplexed", body: multiplexed::run },
    Target { name: "processor_messages", body: processor_messages::run },
    Target { name: "requirements", body: requirements::run },
    Target { name: "resolve", body: resolve::run },
    Target { name: "route_tests", body: route_tests::run },
    Target { name: "routing", body: routing::run },
    Target { name: "site_edits", body: site_edits::run },
    Target { name: "tap_filters", body: tap_filters::run },
    Target { name: "x509_v1", body: x509_v1::run },
    Target { name: "yaml", body: yaml::run },
];

/// Runs the named target on one input.
///
/// # Panics
/// If an invariant is violated, or there is no such target.
pub fn run(name: &str, input: &[u8]) {
    let target = TARGETS.iter().find(|target| target.name == name).expect("a target of that name");
    (target.body)(input);
}
