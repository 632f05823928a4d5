//! Tests of the watcher against an in-memory API server with fault injection.
#![forbid(unsafe_code)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod absence;
mod consistency;
mod conversion;
mod credentials;
mod fake;
mod faults;
mod freshness;
mod guard;
mod kinds;
mod load;
mod namespaces;
mod objects;
mod pools;
mod restores;
mod secrets;
mod undecodable;
mod waiting;
mod watcher;
