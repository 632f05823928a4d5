//! The subscriptions of a stream, by type.

use crate::resource::{Engine, ResourceType};
use crate::server::subscription::Subscription;

/// One subscription for each resource type of the proxy's engine. The engine is the kind of proxy: Envoy, or
/// Portcullis's native proxy.
pub(super) struct Subscriptions {
    engine: Engine,
    by_type: Vec<(ResourceType, Subscription)>,
    /// What `get_mut` returns for a type of the other engine, so that callers need not handle a missing subscription.
    placeholder: Subscription,
}

impl Subscriptions {
    pub(super) fn new(engine: Engine) -> Subscriptions {
        let kinds: &[ResourceType] = match engine {
            Engine::Envoy => &ResourceType::ENVOY,
            Engine::Native => &ResourceType::NATIVE,
        };
        let by_type = kinds.iter().map(|kind| (*kind, Subscription::default())).collect();
        Subscriptions { engine, by_type, placeholder: Subscription::default() }
    }

    pub(super) fn engine(&self) -> Engine {
        self.engine
    }

    /// The subscription to a type. For a type of the other engine, the placeholder, from which nothing is ever sent.
    pub(super) fn get_mut(&mut self, kind: ResourceType) -> &mut Subscription {
        match self.by_type.iter_mut().find(|(entry_kind, _)| *entry_kind == kind) {
            Some((_, subscription)) => subscription,
            None => &mut self.placeholder,
        }
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (ResourceType, &mut Subscription)> {
        self.by_type.iter_mut().map(|(kind, subscription)| (*kind, subscription))
    }

    /// The types that the proxy needs before it can serve traffic. Envoy subscribes to its other types only if a cluster
    /// or listener refers to them.
    pub(super) fn initial_types(&self) -> &'static [ResourceType] {
        match self.engine {
            Engine::Envoy => &[ResourceType::Cluster, ResourceType::Listener],
            Engine::Native => &ResourceType::NATIVE,
        }
    }

    /// Whether the proxy has subscribed to all of its [initial types](Self::initial_types).
    pub(super) fn has_initial_subscriptions(&mut self) -> bool {
        self.initial_types().iter().all(|kind| self.get_mut(*kind).started())
    }
}
