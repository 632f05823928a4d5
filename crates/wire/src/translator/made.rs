//! A cached resource with its input, so that it is not encoded again.

use std::sync::Arc;

use portcullis_ads::Resource;

/// An encoded resource and what it was built from.
pub(super) struct Made<S, B> {
    pub(super) source: Arc<S>,
    body: B,
    resource: Arc<Resource>,
}

impl<S, B: PartialEq> Made<S, B> {
    /// Reuses `known` if its body is unchanged, and otherwise encodes a new one.
    pub(super) fn anew(
        known: Option<Made<S, B>>,
        source: &Arc<S>,
        body: impl FnOnce() -> B,
        encode: impl FnOnce(&B) -> Arc<Resource>,
    ) -> Made<S, B> {
        let known = match known {
            Some(known) if Arc::ptr_eq(&known.source, source) => return known,
            known => known,
        };
        let body = body();
        let same = known.filter(|known| known.body == body);
        let resource = same.map_or_else(|| encode(&body), |known| known.resource);
        Made { source: Arc::clone(source), body, resource }
    }

    pub(super) fn resource(&self) -> Arc<Resource> {
        Arc::clone(&self.resource)
    }

    /// The resource's name.
    pub(super) fn name(&self) -> &Arc<str> {
        &self.resource.name
    }
}
