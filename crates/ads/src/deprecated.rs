//! Earlier names of public items.

use std::sync::Arc;

use portcullis_model::FilterKinds;

use crate::{Audience, Generation, ProxySupport, Resource, Server, Snapshot, SnapshotUpdate, Variants};

#[doc(hidden)]
#[deprecated(note = "use `Resource::downgraded_by`")]
pub type Downgrade = Arc<dyn Fn(FilterKinds) -> Option<Arc<Resource>> + Send + Sync>;

impl Resource {
    #[doc(hidden)]
    #[deprecated(note = "use `downgraded_by`")]
    #[allow(deprecated, reason = "its parameter's type is deprecated with it")]
    pub fn with_downgrade(self, downgrade: Downgrade) -> Resource {
        self.downgraded_by(move |proxy| downgrade(proxy.filters))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `sent_only_if`")]
    pub fn only_for(self, is_decodable_by: fn(FilterKinds) -> bool) -> Resource {
        self.sent_only_if(move |proxy| is_decodable_by(proxy.filters))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `is_sent_to`")]
    pub fn is_for_proxy(&self, supported: FilterKinds) -> bool {
        self.is_sent_to(ProxySupport::with_filters(supported))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `adapted_to`")]
    pub fn for_proxy(self: Arc<Resource>, supported: FilterKinds) -> Arc<Resource> {
        self.adapted_to(ProxySupport::with_filters(supported))
    }
}

impl Server {
    #[doc(hidden)]
    #[deprecated(note = "use `update`")]
    pub fn publish(&self, audience: Audience, snapshot: Arc<Snapshot>) -> Generation {
        self.update(SnapshotUpdate::new(audience, snapshot))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `update`")]
    pub fn publish_with_variants(
        &self,
        audience: Audience,
        snapshot: Arc<Snapshot>,
        variants: Variants,
    ) -> Generation {
        self.update(SnapshotUpdate::new(audience, snapshot).variants(variants))
    }
}
