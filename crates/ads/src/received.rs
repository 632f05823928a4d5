//! Resources as a native proxy receives them, and how it rejects them.

use std::fmt;

use crate::resource::Resource;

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
