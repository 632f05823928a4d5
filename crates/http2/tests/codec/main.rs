//! Tests of the codec without sockets. h2spec and real clients test it in the proxy.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod client;
mod compression;
mod differential;
mod flow_control;
mod interop;
mod limits;
mod peer;
mod priorities;
mod server;
