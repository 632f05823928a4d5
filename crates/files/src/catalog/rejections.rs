//! Remembers which invalid objects have been reported to the store, so that each report is sent once, and retracted
//! when the object is fixed or removed. The store needs these reports to deny the traffic that an invalid object was
//! meant to cover.

use portcullis_api::ObjectKey;
use portcullis_store::{AdmissionError, Change, Report, ReportKey};
use std::collections::HashMap;
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct Rejections(HashMap<ObjectKey, Arc<AdmissionError>>);

impl Rejections {
    pub(super) fn get(&self, key: &ObjectKey) -> Option<&Arc<AdmissionError>> {
        self.0.get(key)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Sets or clears an object's admission error. Returns the change for the store, if any.
    pub(super) fn set(
        &mut self,
        key: &ObjectKey,
        admission_error: Option<Arc<AdmissionError>>,
    ) -> Option<Change> {
        let Some(admission_error) = admission_error else {
            return self.0.remove(key).map(|_| Change::Retract(ReportKey::Refused(key.clone())));
        };

        let old = self.0.insert(key.clone(), Arc::clone(&admission_error));
        if old.is_some_and(|old| old == admission_error) {
            return None;
        }
        Some(Change::Report(Report::Refused(key.clone(), admission_error)))
    }
}
