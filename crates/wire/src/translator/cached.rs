//! A cached resource with its input, so that it is not encoded again.

use std::sync::Arc;

use portcullis_ads::Resource;

/// An encoded resource and what it was built from.
pub(super) struct CachedResource<S, B> {
    /// The part of the model. If the next one is the same allocation, nothing is recomputed.
    pub(super) source: Arc<S>,
    /// What was derived from `source` and encoded. If the next one is equal, `resource` is kept.
    pub(super) body: B,
    resource: Arc<Resource>,
}

impl<S, B: PartialEq> CachedResource<S, B> {
    /// Reuses `previous` if its body is unchanged, and otherwise encodes a new one.
    pub(super) fn update(
        previous: Option<CachedResource<S, B>>,
        source: &Arc<S>,
        body: impl FnOnce() -> B,
        encode: impl FnOnce(&B) -> Arc<Resource>,
    ) -> CachedResource<S, B> {
        let previous = match previous {
            Some(previous) if Arc::ptr_eq(&previous.source, source) => return previous,
            previous => previous,
        };
        let body = body();
        let same = previous.filter(|previous| previous.body == body);
        let resource = same.map_or_else(|| encode(&body), |previous| previous.resource);
        CachedResource { source: Arc::clone(source), body, resource }
    }

    pub(super) fn resource(&self) -> Arc<Resource> {
        Arc::clone(&self.resource)
    }

    /// The resource's name.
    pub(super) fn name(&self) -> &Arc<str> {
        &self.resource.name
    }
}
