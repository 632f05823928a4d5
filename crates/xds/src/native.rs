//! The model as resources of our own, and back: what a proxy of ours takes from a controller.
//!
//! A resource is small, so that a change is: one rule, one listener without its routes, one backend's endpoints. Children name
//! their parents and not the reverse, but for the listeners of a port, whose order counts: a rule added to a route, or a
//! route added to a listener with thousands, sends itself alone.
//!
//! Bodies are CBOR (RFC 8949) of what the model is written as, by field names, so that a controller and a proxy may differ
//! by a release: a field that is not known is left out of account, and a value of an enumeration that is not known makes that
//! resource refused, alone. Key material is in the bodies of [`ResourceType::NativeSecret`] and nowhere else.
//!
//! [`NativeTranslator`] writes, [`Assembly`] reads.

mod assembly;
mod body;
mod cbor;
#[cfg(test)]
mod tests;
mod translator;

use std::fmt;

pub use assembly::Assembly;
pub use translator::NativeTranslator;

use crate::Resource;
#[cfg(doc)]
use crate::ResourceType;

/// A resource as it came.
#[derive(Clone, PartialEq, Eq)]
pub struct Received {
    /// Its name.
    pub name: String,
    /// Its version.
    pub version: String,
    /// Its content. That of a secret holds a key.
    pub body: Vec<u8>,
}

impl From<&Resource> for Received {
    /// A resource as it would come.
    fn from(resource: &Resource) -> Received {
        let (name, version) = (resource.name.to_string(), resource.version.to_string());
        Received { name, version, body: resource.body.value.clone() }
    }
}

impl fmt::Debug for Received {
    /// Without the content, which may hold a key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{} ({} bytes)", self.name, self.version, self.body.len())
    }
}

/// A resource that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// Its name.
    pub name: String,
    /// Why, in one line without key material.
    pub why: String,
}

/// What begins the words that refuse a part of a response.
pub(crate) const REFUSED: &str = "Error in resource(s) ";

/// The words that refuse these resources of a response, in a form that the server finds their names in. The rest of the
/// response counts as accepted.
#[must_use]
pub fn refusal(refused: &[Refused]) -> String {
    let line = |refused: &Refused| format!("{}: {}", refused.name, refused.why.replace(['\n', '\r'], " "));
    format!("{REFUSED}{}", refused.iter().map(line).collect::<Vec<_>>().join("\n"))
}
