//! Fixtures for end-to-end tests: the `portcullis` process, manifests, an HTTP client and a telemetry collector.
//! [`Engines`] runs a table of [`Case`]s against the same manifests on both engines.
//!
//! All traffic stays on loopback and uses free ports. A process is killed when the value that started it is
//! dropped.
#![forbid(unsafe_code)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod browser;
mod case;
pub mod collector;
pub mod configured_gateway;
mod dashboard;
mod deprecated;
pub mod echo;
mod engines;
pub mod files;
pub mod http;
pub mod manifests;
pub mod namespaces;
pub mod program;
pub mod sites;
pub mod transcript;
pub mod translated;
pub mod verdict;

pub use browser::Browser;
pub use case::Case;
pub use collector::{CollectedRequest, Collector};
pub use dashboard::DashboardSession;
pub use deprecated::*;
pub use engines::{Engine, Engines};
pub use portcullis_testkit::{Backend, CertAndKey, TestCa, ports};
pub use program::Portcullis;
pub use verdict::Verdict;
