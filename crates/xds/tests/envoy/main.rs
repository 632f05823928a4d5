//! The translation and the ADS server, tested with a real Envoy.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]

mod blocked_addresses;
mod bootstrap;
mod client_connections;
mod client_requests;
mod client_tls;
mod clients;
mod cluster_connections;
mod cluster_health;
mod compression;
mod credentials;
mod custom_responses;
mod echo;
mod fallback;
mod fixture;
mod gateway;
mod models;
mod nacks;
mod rate_limits;
mod request_filters;
mod resources;
mod rule_options;
mod serving;
mod sessions;
mod slow_clients;
mod traffic_policy;
mod wasm;
