//! The warnings that an object newly acknowledges. No request changes by that, but `check --strict` no longer fails for them.

use portcullis_controller_core::acknowledgements::{Acknowledgement, written_on};
use serde::Serialize;

use super::{Both, Configuration, Side};
use crate::origin::origin;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct NewAcknowledgement {
    pub(super) object: String,
    /// `FILE:LINE:COLUMN`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) position: Option<String>,
    pub(super) code: String,
    pub(super) reason: String,
}

/// Sorted by object and code.
pub(super) fn find(configurations: Both<&Configuration>) -> Vec<NewAcknowledgement> {
    let has_reason = |line: &Acknowledgement<'_>| !line.reason.is_empty();

    let mut found = Vec::new();
    for object in configurations.new.offline().store.objects() {
        for line in written_on(object).filter(has_reason) {
            let key = object.key();
            let old_object = configurations.old.offline().store.get(&key);
            let mut old_lines = old_object.into_iter().flat_map(written_on).filter(has_reason);
            if old_lines.any(|old| old.code == line.code) {
                continue;
            }

            let source = configurations.new.source(Side::New, &origin(&key), None);
            found.push(NewAcknowledgement {
                object: source.object,
                position: source.position,
                code: line.code.to_owned(),
                reason: line.reason.to_owned(),
            });
        }
    }
    found.sort();
    found
}
