//! Fleets: the generated Kubernetes objects, and a real Envoy run as a local process.
#![forbid(unsafe_code)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod bootstraps;
mod host;
mod mtls;
mod objects;
mod tied;
