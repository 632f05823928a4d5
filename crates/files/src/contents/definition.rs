//! [`Definition`]: one object in a file, which has either passed validation (*admitted*) or failed it (*rejected*).
//!
//! A rejected route or policy cannot simply be skipped: its traffic would fall through to another route, or be served
//! without the policy. So the store is told about it, and denies that traffic. The store needs a key for that. If the
//! document has no usable key, for example because its name is invalid, a *substitute* key is made up.

use crate::positions::Source;
use crate::yaml::Node;
use portcullis_api::admission::salvage::{is_salvaged, substitute_key};
use portcullis_api::{Diagnostic, Object, ObjectKey};
use portcullis_store::AdmissionError;
use std::sync::Arc;

/// The number of a rejected object's errors that its status and `explain` quote. The log and `check` show all.
const QUOTED_ERRORS: usize = 3;

/// One object in a file.
#[derive(Clone, Debug)]
pub(crate) struct Definition {
    pub(crate) key: ObjectKey,
    /// The object. `None` if admission rejected it.
    pub(crate) object: Option<Object>,
    /// Why the object was rejected, if the traffic that it covers must therefore be denied.
    pub(crate) admission_error: Option<Arc<AdmissionError>>,
    /// Whether this definition only stands in for a document that has no valid key or is in an unusable file. Such a
    /// substitute never becomes a last good version.
    pub(crate) is_substitute: bool,
    pub(crate) source: Source,
}

impl Definition {
    pub(super) fn admitted(key: ObjectKey, object: Object, source: Source) -> Self {
        Self { key, object: Some(object), admission_error: None, is_substitute: false, source }
    }

    /// The definitions for a rejected document. There are up to two: first one under its own `key`, if it has a key, and
    /// then one under a substitute key, if it needs that.
    pub(super) fn rejected(
        key: Option<ObjectKey>,
        diagnostics: &[Diagnostic],
        node: &Node,
        source: &Source,
    ) -> Vec<Self> {
        // A document without a key may be of any kind, so it is assumed to cover traffic.
        let covers_traffic = key.as_ref().is_none_or(|key| is_salvaged(key.kind));
        let fails_closed = covers_traffic && diagnostics.iter().any(Diagnostic::is_error);
        let admission_error = fails_closed.then(|| admission_error(diagnostics, node));
        let substitute =
            admission_error.as_ref().and_then(|admission_error| substitute_key(&admission_error.written));

        let rejected = |key| Self {
            key,
            object: None,
            admission_error: None,
            is_substitute: false,
            source: source.clone(),
        };
        // Only one definition carries the error: the substitute, if there is one.
        match (key, substitute) {
            (None, None) => Vec::new(),
            (Some(key), None) => vec![Self { admission_error, ..rejected(key) }],
            (key, Some(substitute)) => {
                let mut definitions = Vec::from_iter(key.map(rejected));
                definitions.push(Self { admission_error, is_substitute: true, ..rejected(substitute) });
                definitions
            }
        }
    }

    /// Turns a policy into a rejected substitute, because its file is unusable for the reasons in `diagnostics`. Its
    /// targets are then blocked until the file is fixed.
    pub(super) fn unusable(self, node: &Node, diagnostics: &[Diagnostic]) -> Self {
        Self {
            object: None,
            admission_error: Some(admission_error(diagnostics, node)),
            is_substitute: true,
            ..self
        }
    }
}

/// What the store is told about a rejected object: its first errors, and the object as it is written.
fn admission_error(diagnostics: &[Diagnostic], node: &Node) -> Arc<AdmissionError> {
    let errors = diagnostics.iter().filter(|diagnostic| diagnostic.is_error()).take(QUOTED_ERRORS);
    Arc::new(AdmissionError { diagnostics: errors.cloned().collect(), written: node.to_json() })
}
