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
mod echo;
mod fixture;
mod models;
mod nacks;
mod resources;
mod serving;
mod slow_clients;
mod traffic_policy;
