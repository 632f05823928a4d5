//! End-to-end tests that are long, depend on timing, or need further programs (Go clients, Python, Chromium).
//!
//! `cargo xtask test --all` runs them.
#![forbid(unsafe_code)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod attacks;
mod chromium;
mod dashboard;
mod dns;
mod envoy_gateway;
mod envoy_overload;
mod global_rate_limits;
mod grpc_go;
mod h2spec;
mod http3;
mod keycloak;
mod memory;
mod monitoring;
mod one_bad_object;
mod python;
mod real_programs;
mod release_archive;
mod reload;
