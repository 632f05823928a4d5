//! TLS to backends: BackendTLSPolicies (which one governs a backend, what it demands, what is said about it), and what
//! Backends demand themselves.
//!
//! A policy that cannot be enforced still governs: its backend gets no traffic then, and never plain text.

mod ancestors;
mod meaning;
mod outcome;
mod own;
mod room;
mod targets;

pub(crate) use ancestors::reference as ancestor_reference;
pub(crate) use outcome::{outcome, refused_status};
pub(crate) use own::OwnTls;
pub(crate) use room::Unapplied;
pub(crate) use targets::BackendTls;
