//! Tests of the protocol's rules, and property tests with random snapshots and clients.

mod native;
mod order;
mod protocol;
mod random;
