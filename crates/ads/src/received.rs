//! Resources as a native proxy receives them, and how it rejects them.

use std::fmt;

use crate::resource::Resource;

/// A resource as it was received.
#[derive(Clone, PartialEq, Eq)]
pub struct ReceivedResource {
    /// The resource's name, unique within its type.
    pub name: String,
    /// The version that the controller gave the resource.
    pub version: String,
    /// The encoded content. A secret's content contains a private key.
    pub body: Vec<u8>,
}

impl From<&Resource> for ReceivedResource {
    /// The resource as a proxy would receive it.
    fn from(resource: &Resource) -> ReceivedResource {
        ReceivedResource {
            name: resource.name.to_string(),
            version: resource.version.to_string(),
            body: resource.body.value.clone(),
        }
    }
}

impl fmt::Debug for ReceivedResource {
    /// Omits the content, which may hold a key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{} ({} bytes)", self.name, self.version, self.body.len())
    }
}

/// A resource that the proxy rejects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RejectedResource {
    /// The resource's name.
    pub name: String,
    /// The reason, in one line without key material.
    pub why: String,
}

/// The prefix of a NACK message that rejects only some resources of a response. A `name: reason` line follows for each.
pub(crate) const PARTIAL_NACK_PREFIX: &str = "Error in resource(s) ";

/// The NACK message that rejects these resources. xDS can only reject a response as a whole, so the message lists the
/// names in a form that the server parses. The server counts the rest of the response as accepted.
#[must_use]
pub fn nack_message(rejected: &[RejectedResource]) -> String {
    let line = |rejected: &RejectedResource| {
        format!("{}: {}", rejected.name, rejected.why.replace(['\n', '\r'], " "))
    };
    format!("{PARTIAL_NACK_PREFIX}{}", rejected.iter().map(line).collect::<Vec<_>>().join("\n"))
}
