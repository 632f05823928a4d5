//! Maps each served object to its definition.

use crate::positions::Source;
use portcullis_api::{Diagnostic, FieldPath, ObjectKey, Position};
use std::collections::HashMap;
use std::sync::{Arc, PoisonError, RwLock};

/// The positions of all objects that were read from files. Clones share their state and follow reloads.
#[derive(Clone, Debug, Default)]
pub struct SourceMap(Arc<RwLock<HashMap<ObjectKey, Source>>>);

impl SourceMap {
    /// The position of an object's field, or of its nearest ancestor if it is absent.
    pub fn locate(&self, object: &ObjectKey, path: &FieldPath) -> Option<Position> {
        let sources = self.0.read().unwrap_or_else(PoisonError::into_inner);
        sources.get(object).map(|source| source.locate(path))
    }

    /// Adds a position to a diagnostic that has none, if its object is known.
    #[must_use]
    pub fn with_position(&self, diagnostic: Diagnostic) -> Diagnostic {
        if diagnostic.position.is_some() {
            return diagnostic;
        }
        let Some(object) = &diagnostic.object else { return diagnostic };
        match self.locate(object, &diagnostic.path) {
            Some(position) => diagnostic.at(position),
            None => diagnostic,
        }
    }

    /// Records where an object is defined, or for `None` forgets that.
    pub(crate) fn set(&self, object: &ObjectKey, source: Option<Source>) {
        let mut sources = self.0.write().unwrap_or_else(PoisonError::into_inner);
        match source {
            Some(source) => sources.insert(object.clone(), source),
            None => sources.remove(object),
        };
    }
}
