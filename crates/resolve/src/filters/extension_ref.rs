//! The ExtensionRef filter, on rules, backendRefs and listeners. No extension kind is supported, so it fails closed.

use portcullis_api::references::LocalObjectRef;

use super::{FilterDefinition, FilterError, Scope};

pub(super) const FILTER: FilterDefinition<LocalObjectRef> = FilterDefinition {
    field: "extensionRef",
    scopes: &[Scope::Rule, Scope::Backend],
    resolve: |_, reference| Err(unsupported(reference)),
};

pub(crate) fn unsupported(reference: &LocalObjectRef) -> FilterError {
    FilterError::Unresolved(format!(
        "ExtensionRef: {} {} has an unsupported kind",
        reference.kind, reference.name
    ))
}
