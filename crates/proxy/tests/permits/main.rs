//! The memory that the proxy really allocates stays within the permits that it has granted.
//!
//! A [`case`] describes a state in which requests are held. [`protocols`] and [`filters`] list the cases, and
//! [`measurement`] checks one. The proxy of each case runs in a [`process`] of its own, so that the allocator counts
//! neither [`clients`] nor [`servers`].
//!
//! - `--nocapture` prints the bytes of each case, per request.
//! - `PORTCULLIS_TEST_CASES=Brotli` runs only the cases with that in their name.
//! - `PORTCULLIS_TEST_EXACT=1` makes no allowance for spare buffers. Use it after changing a cost.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod case;
mod clients;
mod filters;
mod measurement;
mod process;
mod protocols;
mod servers;
mod transfer;

#[path = "../proxy"]
mod proxy_tests {
    #[allow(dead_code, unused_imports, reason = "the test binary `proxy` uses the rest")]
    pub(crate) mod support;
}

use proxy_tests::support;

#[test]
fn real_bytes_stay_within_the_permits_for_every_protocol() {
    measurement::check_all(&protocols::cases());
}

#[test]
fn real_bytes_stay_within_the_permits_for_every_filter() {
    measurement::check_all(&filters::cases());
}
