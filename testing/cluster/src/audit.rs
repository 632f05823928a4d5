//! The controller's requests to the API server, read from the audit log.

use serde_json::Value;

/// The controller's user name.
const USER: &str = "system:serviceaccount:portcullis:portcullis";

/// A request by the controller.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AuditEvent {
    /// The verb, such as `watch`.
    pub verb: String,
    /// The API group; empty for the core group.
    pub group: String,
    /// The plural, with the subresource, if there is one.
    pub resource: String,
    /// The namespace; empty for a request in the whole cluster.
    pub namespace: String,
    /// The object's name; empty for a collection.
    pub name: String,
    /// The response status.
    pub code: u64,
}

impl AuditEvent {
    /// Parses a line of the log. `None` if it is about another user or is incomplete.
    #[must_use]
    pub fn read(line: &str) -> Option<Self> {
        Self::read_of(USER, line)
    }

    /// Like [`Self::read`], for a controller with another user name.
    #[must_use]
    pub fn read_of(user: &str, line: &str) -> Option<Self> {
        let event: Value = serde_json::from_str(line).ok()?;
        let text =
            |pointer: &str| event.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned();
        if text("/user/username") != user {
            return None;
        }
        let (resource, part) = (text("/objectRef/resource"), text("/objectRef/subresource"));
        Some(Self {
            verb: text("/verb"),
            group: text("/objectRef/apiGroup"),
            resource: if part.is_empty() { resource } else { format!("{resource}/{part}") },
            namespace: text("/objectRef/namespace"),
            name: text("/objectRef/name"),
            code: event.pointer("/responseStatus/code").and_then(Value::as_u64).unwrap_or_default(),
        })
    }
}
