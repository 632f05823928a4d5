//! The `portcullis test` command: unit tests for routing.
//!
//! A test file has *cases*, each with a request and what the user expects to happen to it. No traffic is sent. Each
//! request is traced through the manifests, as by [`explain`](crate::explain), and the result is compared with the
//! expectations.
//!
//! Read in this order: `file` (the format), `fields` (typed access to YAML), `reference` (names of objects),
//! `expectation` (what is compared, and how), `coverage` (rules that no case reaches), `report` (running the cases),
//! and `text` and `junit` (the output formats).

mod coverage;
mod expectation;
mod fields;
mod file;
mod junit;
mod reference;
mod report;
#[cfg(test)]
mod tests;
mod text;

pub use file::TestSuite;
pub use report::{Manifests, TestReport};
