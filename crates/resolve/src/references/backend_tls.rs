//! TLS to backends, as a BackendTLSPolicy or the `spec.tls` of a Backend or XBackend requires it.
//! [`policy_targets`](crate::references::policy_targets) decides which policy applies.
//!
//! A policy that cannot be enforced still applies: its backend then gets no traffic, and never plaintext.

mod effective;
mod inline;
mod policy;
mod xbackend;

pub(crate) use effective::BackendTls;
pub(crate) use inline::InlineTlsOf;
pub(crate) use policy::{PolicyTls, PolicyTlsOf};
pub(crate) use xbackend::XBackendTlsOf;
