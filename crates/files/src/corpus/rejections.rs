//! The rejected objects that the store has been told of.

use portcullis_api::ObjectKey;
use portcullis_store::{Change, Refusal, Report, ReportKey};
use std::collections::HashMap;
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct Rejections(HashMap<ObjectKey, Arc<Refusal>>);

impl Rejections {
    /// Notes why an object is rejected now, or that it is not; gives what the store has to be told.
    pub(super) fn set(&mut self, key: &ObjectKey, refusal: Option<Arc<Refusal>>) -> Option<Change> {
        let Some(refusal) = refusal else {
            return self.0.remove(key).map(|_| Change::Retract(ReportKey::Refused(key.clone())));
        };
        let is_known = self.0.insert(key.clone(), Arc::clone(&refusal)).is_some_and(|old| old == refusal);
        (!is_known).then(|| Change::Report(Report::Refused(key.clone(), refusal)))
    }
}
