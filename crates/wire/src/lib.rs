//! The format in which a controller sends the model to remote native proxies.
//!
//! Resources are small, so that updates are: one rule, one listener without its routes, one backend's endpoints.
//! Children name their parents, except that a port lists its listeners, whose order matters. So adding a route to a
//! listener with thousands of routes sends only that route.
//!
//! Bodies are CBOR (RFC 8949) with field names, so that a controller and a proxy may be one release apart. Unknown
//! fields are ignored. An unknown enum value rejects only its resource, except that a rule or listener with an
//! unknown filter responds 500. Only `NativeSecret` resources contain key material, and only rules contain
//! injected credentials.
//!
//! [`NativeTranslator`] encodes a model, and [`ModelAssembler`] decodes it. Both work on the difference to the last
//! model.
#![forbid(unsafe_code)]

mod assembly;
mod body;
mod cbor;
mod names;
mod older_proxies;
mod pods;
mod references;
#[cfg(test)]
mod tests;
mod translator;
mod unsupported;
mod use_counts;

pub use assembly::ModelAssembler;
pub use pods::EnrolledPod;
pub use translator::NativeTranslator;
