//! [`Definition`]: one object in a file, admitted or rejected.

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
    /// `None` if admission rejected it.
    pub(crate) object: Option<Object>,
    /// Why it was rejected, if the traffic that it covers must therefore be denied.
    pub(crate) admission_error: Option<Arc<AdmissionError>>,
    /// Whether it only stands in for a document that has no valid key or is in an unusable file. A substitute never
    /// becomes a last good version.
    pub(crate) is_substitute: bool,
    pub(crate) source: Source,
}

impl Definition {
    pub(super) fn admitted(key: ObjectKey, object: Object, source: Source) -> Self {
        Self { key, object: Some(object), admission_error: None, is_substitute: false, source }
    }

    /// A rejected document under its own key, if it has one, and under a substitute key if its own is unusable.
    pub(super) fn rejected(
        key: Option<ObjectKey>,
        diagnostics: &[Diagnostic],
        node: &Node,
        source: &Source,
    ) -> Vec<Self> {
        let fails_closed = key.as_ref().is_none_or(|key| is_salvaged(key.kind))
            && diagnostics.iter().any(Diagnostic::is_error);
        let admission_error = fails_closed.then(|| admission_error(diagnostics, node));
        let substitute =
            admission_error.as_ref().and_then(|admission_error| substitute_key(&admission_error.written));
        let definition = |key, admission_error, is_substitute| Self {
            key,
            object: None,
            admission_error,
            is_substitute,
            source: source.clone(),
        };
        // Only one of the two definitions carries the error: the substitute, if there is one.
        let under_own_key =
            key.map(|key| definition(key, admission_error.clone().filter(|_| substitute.is_none()), false));
        under_own_key
            .into_iter()
            .chain(substitute.map(|key| definition(key, admission_error, true)))
            .collect()
    }

    /// Marks a policy as coming from a file that is unusable for these reasons.
    pub(super) fn unusable(self, node: &Node, diagnostics: &[Diagnostic]) -> Self {
        Self {
            object: None,
            admission_error: Some(admission_error(diagnostics, node)),
            is_substitute: true,
            ..self
        }
    }
}

fn admission_error(diagnostics: &[Diagnostic], node: &Node) -> Arc<AdmissionError> {
    let errors = diagnostics.iter().filter(|diagnostic| diagnostic.is_error()).take(QUOTED_ERRORS);
    Arc::new(AdmissionError { diagnostics: errors.cloned().collect(), written: node.to_json() })
}
