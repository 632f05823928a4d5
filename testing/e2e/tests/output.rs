//! What the program writes: logs that never block, text that stays text, statuses that fit; and, on both engines, backend
//! connections that belong to one client.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

#[path = "output/blocked.rs"]
mod blocked;
#[path = "output/connection_auth.rs"]
mod connection_auth;
#[path = "output/escapes.rs"]
mod escapes;
#[path = "output/failures.rs"]
mod failures;
#[path = "output/process.rs"]
mod process;
#[path = "output/statuses.rs"]
mod statuses;
