//! The model as resources of our own, and back: what a proxy of ours takes from a controller.
//!
//! A resource is small, so that a change is: one rule, one listener without its routes, one backend's endpoints. Children name
//! their parents and not the reverse, but for the listeners of a port, whose order counts: a rule added to a route, or a
//! route added to a listener with thousands, sends itself alone.
//!
//! Bodies are CBOR (RFC 8949) of what the model is written as, by field names, so that a controller and a proxy may differ
//! by a release: a field that is not known is left out of account, and a value of an enumeration that is not known makes that
//! resource refused, alone. Key material is in the bodies of `NativeSecret` resources and nowhere else.
//!
//! [`NativeTranslator`] writes, [`Assembly`] reads.
#![forbid(unsafe_code)]

mod assembly;
mod body;
mod cbor;
mod names;
#[cfg(test)]
mod tests;
mod translator;
mod unsupported;

pub use assembly::Assembly;
pub use translator::NativeTranslator;
