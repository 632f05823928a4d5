//! Separates acknowledged warnings from other diagnostics.
//!
//! A user who accepts a warning about an object can acknowledge the warning with an annotation on that object. The
//! annotation gives the user's reason. Commands list such warnings separately from the ones that still need attention.

use portcullis_api::Diagnostic;
use portcullis_controller_core::acknowledgements;
use portcullis_resolve::Resolved;
use portcullis_store::Store;

/// A warning that its object acknowledges.
#[derive(Clone, Debug)]
pub(crate) struct Acknowledged {
    pub(crate) warning: Diagnostic,
    pub(crate) reason: String,
}

/// Removes the acknowledged warnings from `diagnostics`, and returns them.
pub(crate) fn take(
    diagnostics: &mut Vec<Diagnostic>,
    store: &Store,
    resolved: &Resolved,
) -> Vec<Acknowledged> {
    let mut acknowledged = Vec::new();
    diagnostics.retain(|diagnostic| {
        let Some(reason) = acknowledgements::reason(diagnostic, store, resolved) else { return true };
        acknowledged.push(Acknowledged { warning: diagnostic.clone(), reason: reason.to_owned() });
        false
    });
    acknowledged
}
