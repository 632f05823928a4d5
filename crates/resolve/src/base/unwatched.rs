//! Error messages for references into a namespace that the controller does not watch.
//!
//! The store has neither the objects nor the ReferenceGrants of such a namespace. So a reference into it fails, like any
//! reference to a missing object. But "does not exist" would mislead, and this module supplies the true reason.
//!
//! Call it only after a reference has failed. A reference that resolves then does not depend on the set of watched
//! namespaces, and is not resolved again when that set changes.

use std::fmt;

use portcullis_api::{FieldPath, ObjectKey};

use crate::base::causes::{Cause, NAMESPACE_NOT_WATCHED, PARENT_NOT_WATCHED};
use crate::base::finding::Finding;
use crate::base::view::View;

/// The rest of a sentence that begins with the name of an object.
pub(super) const NOT_WATCHED: &str = "is in a namespace that this controller does not watch";

/// The target of a reference as it is written. Its kind may be one that we do not know.
#[derive(Clone, Copy)]
pub(crate) struct Target<'a> {
    pub(crate) kind: &'a str,
    pub(crate) namespace: &'a str,
    pub(crate) name: &'a str,
}

impl<'a> Target<'a> {
    /// The object with this key.
    pub(crate) fn from_key(key: &'a ObjectKey) -> Target<'a> {
        Target { kind: key.kind.as_str(), namespace: &key.namespace, name: &key.name }
    }

    /// The message if the target's namespace is not watched. `None` if it is.
    fn unwatched_message(self, view: &View<'_>) -> Option<String> {
        if view.is_watched(self.namespace) { None } else { Some(format!("{self} {NOT_WATCHED}")) }
    }

    /// The cause and message for a reference to this target that no ReferenceGrant in the store permits. The cause is
    /// `not_permitted`, unless the target's namespace is not watched.
    pub(crate) fn denial(self, view: &View<'_>, not_permitted: &'static Cause) -> (&'static Cause, String) {
        match self.unwatched_message(view) {
            Some(message) => (&NAMESPACE_NOT_WATCHED, message),
            None => (not_permitted, format!("the reference to {self} is not permitted by a ReferenceGrant")),
        }
    }

    /// The finding for a parent that is not watched. `None` if it is.
    pub(crate) fn unwatched_parent(self, view: &View<'_>, path: &FieldPath) -> Option<Finding> {
        self.unwatched_message(view).map(|message| Finding::new(&PARENT_NOT_WATCHED, path.clone(), message))
    }
}

impl fmt::Display for Target<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", self.kind, self.namespace, self.name)
    }
}

/// Why the store lacks an object, as the rest of a sentence that begins with its name.
pub(crate) fn absence(view: &View<'_>, key: &ObjectKey) -> &'static str {
    if view.is_watched(&key.namespace) { "does not exist" } else { NOT_WATCHED }
}
