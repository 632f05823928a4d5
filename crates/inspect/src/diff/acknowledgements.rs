//! Finds the warnings that the new configuration acknowledges, and the old one did not.
//!
//! A user acknowledges a warning with an annotation on the object, and `check --strict` then no longer fails for that
//! warning. No request is affected, but `diff` reports it so that a reviewer notices the silenced warning.

use portcullis_api::Object;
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

/// The acknowledgements that an object has on the new side but not on the old one, sorted by object and code.
pub(super) fn find(configurations: Both<&Configuration>) -> Vec<NewAcknowledgement> {
    let mut acknowledgements = Vec::new();
    for object in configurations.new.offline().store.objects() {
        for acknowledgement in effective_acknowledgements(object) {
            let key = object.key();
            let old_object = configurations.old.offline().store.get(&key);
            let was_acknowledged = old_object.is_some_and(|old_object| {
                effective_acknowledgements(old_object).any(|old| old.code == acknowledgement.code)
            });
            if was_acknowledged {
                continue;
            }

            let source = configurations.new.source(Side::New, &origin(&key), None);
            acknowledgements.push(NewAcknowledgement {
                object: source.object,
                position: source.position,
                code: acknowledgement.code.to_owned(),
                reason: acknowledgement.reason.to_owned(),
            });
        }
    }
    acknowledgements.sort();
    acknowledgements
}

/// The acknowledgements on an object that give a reason. An acknowledgement without a reason has no effect.
fn effective_acknowledgements(object: &Object) -> impl Iterator<Item = Acknowledgement<'_>> {
    written_on(object).filter(|acknowledgement| !acknowledgement.reason.is_empty())
}
