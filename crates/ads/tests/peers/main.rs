//! The server and peers that are no Envoy: over its real sockets, on their worst behaviour.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]

mod client;
mod filter_support;
mod manners;
mod mutual_tls;
