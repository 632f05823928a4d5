//! TLS to backends, as a BackendTLSPolicy or a Backend's `spec.tls` requires it. [`policies`](crate::policies) decides
//! which policy applies.
//!
//! A policy that cannot be enforced still applies: its backend then gets no traffic, and never plaintext.

mod effective;
mod inline;
mod policy;
mod status;

pub(crate) use effective::BackendTls;
pub(crate) use inline::InlineTlsOf;
pub(crate) use status::outcome;
