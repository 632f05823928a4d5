//! The HTTP/1 codec against RFC 9110 and RFC 9112: table tests by clause, and property tests.
#![forbid(unsafe_code)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod bodies;
mod connections;
mod multiplexed;
mod properties;
mod repairs;
mod requests;
mod responses;
mod tables;
mod writing;
