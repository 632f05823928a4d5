//! TLS to backends, as a BackendTLSPolicy or the `spec.tls` of a Backend or XBackend requires it.
//! [`policy_targets`](crate::references::policy_targets) decides which policy applies.
//!
//! A policy that cannot be enforced is not ignored. Its backend gets no traffic at all, so that nothing is sent in plaintext.

mod effective;
mod inline;
mod policy;
mod xbackend;

pub(crate) use effective::BackendTls;
pub(crate) use inline::InlineTlsOf;
pub(crate) use policy::{PolicyTls, PolicyTlsOf};
pub(crate) use xbackend::XBackendTlsOf;
