//! Fixtures and checks for resolution, shared by the tests of `resolve`, its fuzz target and `tests/engines`.
//!
//! The tests that need `xds`, `ads`, `wire` or `fleet` are in `tests/engines`, so that those of `resolve` build without them.
//!
//! Read in this order: [`case`] (the YAML cases), [`given`] (their objects), [`expect`] and [`served`] (their expectations),
//! [`invariants`] (what every resolution satisfies), [`universe`] (random edits), [`agreement`] (an update equals a rebuild).
//! [`fields`] and [`field_samples`] are for the tests of every field, one of which is in `inspect`.
#![forbid(unsafe_code)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

pub mod agreement;
pub mod case;
pub mod expect;
pub mod field_samples;
pub mod fields;
pub mod given;
pub mod invariants;
pub mod policy_effects;
mod route_filter_effects;
pub mod served;
mod tuned;
pub mod universe;
