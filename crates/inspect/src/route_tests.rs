//! `portcullis test`: requests and what is expected of them, checked against manifests with the tables of [`explain`](crate::explain).
//!
//! Read in this order: `file` (the format), `fields` (typed access to YAML), `reference` (names of objects), `expectation`
//! (what is compared, and how), `coverage` (rules that no case reaches), `report` (running the cases), `text` and `junit`.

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
