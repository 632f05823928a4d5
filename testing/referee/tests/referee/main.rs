//! Our types and admission rules, compared with the CRDs and the API server's own validation.
#![forbid(unsafe_code)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod admission;
mod api_server;
mod examples;
mod schemas;
