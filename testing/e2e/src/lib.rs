//! What tests with sockets share: the program under test, backends, certificates and clients.
//!
//! Everything talks over loopback, takes free ports, and ends with the value that started it.
#![forbid(unsafe_code)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

pub mod collector;
pub mod files;
pub mod governed;
pub mod http;
pub mod manifests;
pub mod program;
pub mod transcript;
pub mod translated;
pub mod verdict;

pub use collector::{Collector, Told};
pub use portcullis_testkit::{Backend, CertAndKey, TestCa, ports};
pub use program::Portcullis;
pub use verdict::Verdict;
