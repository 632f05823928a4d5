//! Lint: configuration that is valid but probably a mistake.

mod certificates;
mod rules;
mod shadowed;
mod unused;

use portcullis_api::Diagnostic;
use portcullis_resolve::Resolved;
use portcullis_store::Store;

pub(crate) use rules::{EXTERNAL_OBJECT, NO_ENDPOINTS, OBJECT_PROBABLY_MISSING, RULES};

/// Lints a resolved configuration. `now` is in seconds since the Unix epoch.
pub(crate) fn lint(store: &Store, resolved: &Resolved, now: i64) -> Vec<Diagnostic> {
    let mut found = certificates::lint(&resolved.model, now);
    found.extend(shadowed::lint(&resolved.model));
    found.extend(unused::lint(store, resolved));
    found
}

#[cfg(test)]
mod tests;
