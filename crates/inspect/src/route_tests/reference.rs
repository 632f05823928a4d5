//! The names by which the cases of `portcullis test` refer to routes, backends, policies and Gateways.

use std::fmt;

use crate::trace::Object;

/// `NAME`, `NAMESPACE/NAME` or `KIND/NAMESPACE/NAME`, and for a backend an optional `:PORT`. A kind or port that is
/// left out matches any.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Reference {
    pub(super) kind: Option<String>,
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) port: Option<u16>,
}

impl Reference {
    /// Parses a reference. A bare name gets `namespace`. `None` if the text has none of the forms.
    pub(super) fn parse(text: &str, namespace: &str) -> Option<Reference> {
        let (object, port) = match text.split_once(':') {
            Some((object, port)) => (object, Some(port.parse().ok()?)),
            None => (text, None),
        };
        let parts: Vec<&str> = object.split('/').collect();
        let (kind, namespace, name) = match *parts.as_slice() {
            [name] => (None, namespace, name),
            [namespace, name] => (None, namespace, name),
            [kind, namespace, name] => (Some(kind.to_owned()), namespace, name),
            _ => return None,
        };

        let has_valid_parts = parts.iter().all(|part| !part.is_empty() && !part.contains([' ', ',']));
        // A namespace has no upper-case letters. The user has probably written `KIND/NAME` as for kubectl, which is not
        // one of our forms.
        if !has_valid_parts || namespace.contains(char::is_uppercase) {
            return None;
        }
        Some(Reference { kind, namespace: namespace.to_owned(), name: name.to_owned(), port })
    }

    pub(super) fn matches(&self, object: &Object, port: Option<u16>) -> bool {
        self.kind.as_ref().is_none_or(|kind| kind.eq_ignore_ascii_case(&object.kind))
            && self.namespace == object.namespace
            && self.name == object.name
            && (self.port.is_none() || self.port == port)
    }

    /// The reference that names an object in full.
    pub(super) fn to(object: &Object, port: Option<u16>) -> Reference {
        let Object { kind, namespace, name } = object.clone();
        Reference { kind: Some(kind), namespace, name, port }
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(kind) = &self.kind {
            write!(f, "{kind}/")?;
        }
        write!(f, "{}/{}", self.namespace, self.name)?;
        if let Some(port) = self.port {
            write!(f, ":{port}")?;
        }
        Ok(())
    }
}
