//! Tests against a real Kubernetes control plane: the controller, the Helm chart, and the test cluster itself.
#![forbid(unsafe_code)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod chart;
mod controller;
mod image;
mod lifecycle;
mod node;
mod services;
mod shared;
