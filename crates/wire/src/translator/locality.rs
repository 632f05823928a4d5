//! The resources that depend on a proxy's locality, for proxies that share all other resources.

use std::sync::Arc;

use portcullis_ads::Resource;
use portcullis_model::{Endpoint, EndpointState, Endpoints, Locality, Selection};

use super::{NativeTranslator, encode_endpoints};

impl NativeTranslator {
    /// The endpoints that the last update sent.
    pub fn endpoints(&self) -> impl Iterator<Item = &Arc<Endpoints>> {
        self.endpoints.values().map(|cached| &cached.source)
    }

    /// The resource for a proxy in this locality, without the ready endpoints that it would not select. The proxy
    /// then need not know its zone, so this works with proxies of every release.
    #[must_use]
    pub fn endpoints_in(all: &Endpoints, locality: &Locality) -> Arc<Resource> {
        let selection = Selection::of(all, locality);
        let is_kept = |endpoint: &&Endpoint| {
            endpoint.state != EndpointState::Ready || selection.includes(endpoint, locality)
        };
        let endpoints = all.endpoints.iter().filter(is_kept).cloned().collect();
        encode_endpoints(&Arc::new(Endpoints { key: all.key.clone(), endpoints }))
    }
}
