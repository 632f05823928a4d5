//! The translation and the ADS server, tested with a real Envoy.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]

mod bootstrap;
mod clients;
mod compression;
mod models;
mod refusals;
mod resources;
mod rig;
mod serving;
mod traffic_policy;
