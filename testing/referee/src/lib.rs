//! Differential tests of admission. The referee is the API server's own validation code, run through the Go program
//! in `testing/admission`. This crate generates the objects that both it and portcullis-api validate.
//!
//! Read in this order: [`referee`] (runs the Go program), [`crd`] (lists the CRDs' constraints), the three sources
//! of objects, [`cases`] (hand-written tables), [`limits`] (generated from the schemas) and [`mutations`] (seeded),
//! and [`coverage`], which reports untested constraints. [`agreement`] compares the verdicts with portcullis-api's.
//! `tests/` runs them against the referee and against a real API server.
#![forbid(unsafe_code)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

pub mod agreement;
pub mod cases;
pub mod coverage;
pub mod crd;
pub mod go;
pub mod limits;
pub mod mutations;
pub mod path;
pub mod referee;

pub use referee::{Cause, Referee, Verdict};
