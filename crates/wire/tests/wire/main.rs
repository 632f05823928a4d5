//! Round trips of models through the wire format: complete, partial, in any order, and between releases.
#![forbid(unsafe_code)]
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod faults;
mod golden;
mod models;
mod order;
mod round_trip;
