//! The format in which a controller sends the model to remote native proxies.
//!
//! The model is the whole configuration that a proxy serves. It is sent as many xDS resources, which are small so that
//! updates are small too: one rule, one listener without its routes, one backend's endpoints.
//!
//! A child names its parents, and a parent does not list its children. So adding a route to a listener with thousands
//! of routes sends only that route. The exception is a port, which lists its listeners because their order matters.
//!
//! Bodies are CBOR (RFC 8949) with field names, so that a controller and a proxy may be one release apart. A proxy
//! ignores fields that it does not know. An unknown enum value makes it reject only the resource with that value.
//! Unknown filters are the exception: the proxy accepts the rule or listener, and responds 500 to its requests.
//!
//! Only `NativeSecret` resources contain key material, and only rules contain the credentials that a proxy injects
//! into requests.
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
