//! What a filter gets to know when it is compiled, besides its own configuration: which listener and rule it belongs to, and
//! where it registers the services that it calls.

use std::sync::Arc;

use portcullis_model::{ClusterKey, Listener, ListenerId, Origin, Retry, Rule, RuleExtras, RuleId};

use crate::background::BackgroundFetch;
use crate::host::ServiceId;
use crate::state::StateRegistry;

/// Where a chain is used.
#[derive(Clone, Copy)]
pub struct ChainScope<'c> {
    /// The proxy's long-lived state.
    pub registry: &'c StateRegistry,
    /// The listener whose requests pass the chain.
    pub listener: &'c Listener,
    /// The rule that the chain belongs to. `None` for the listener's own chain.
    pub rule: Option<&'c Arc<Rule>>,
}

/// Identifies a chain across configurations. A filter puts it into a [`StateKey`](crate::StateKey), to find its state again
/// after the configuration has changed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ChainKey {
    listener: ListenerId,
    rule: Option<(Origin, RuleKey)>,
}

/// Identifies a rule within its route: by its name if it has one, so that it keeps its state when other rules are
/// inserted before it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum RuleKey {
    Name(Arc<str>),
    Index(usize),
}

impl<'c> ChainScope<'c> {
    pub(crate) fn rule_id(&self) -> Option<&'c RuleId> {
        self.rule.map(|rule| &rule.id)
    }

    /// The namespace whose budgets the chain uses: the route's, or else the Gateway's.
    pub(crate) fn namespace(&self) -> Arc<str> {
        let owner = self.rule_id().map_or(&self.listener.id.gateway, |id| &id.route);
        Arc::clone(&owner.namespace)
    }

    /// The identity of the chain, which stays the same across configurations.
    pub(crate) fn key(&self) -> ChainKey {
        let rule_key = |id: &RuleId| id.name.clone().map_or(RuleKey::Index(id.index), RuleKey::Name);
        ChainKey {
            listener: self.listener.id.declared(),
            rule: self.rule_id().map(|id| (id.route.clone(), rule_key(id))),
        }
    }
}

/// The context of [`HttpFilter::compile`](crate::filter::HttpFilter::compile).
pub(crate) struct CompileContext<'c> {
    pub(crate) scope: ChainScope<'c>,
    /// The rule's less common settings, in parsed form. A listener's chain has the defaults.
    pub(crate) extras: &'c RuleExtras,
    pub(crate) services: Services,
}

/// The clusters that the filters of a chain send requests to.
#[derive(Debug, Default)]
pub(crate) struct Services {
    pub(crate) clusters: Vec<ClusterKey>,
    /// The retry policies of the few services that have one.
    pub(crate) retries: Vec<(ServiceId, Retry)>,
    /// The documents that the proxy fetches from some services ahead of requests.
    pub(crate) fetches: Vec<(ServiceId, Arc<dyn BackgroundFetch>)>,
}

impl Services {
    pub(crate) fn add(&mut self, cluster: &ClusterKey) -> ServiceId {
        self.clusters.push(cluster.clone());
        ServiceId(self.clusters.len() - 1)
    }

    /// Adds a service whose failed requests [`Host::send`](crate::Host::send) retries.
    pub(crate) fn add_with_retry(&mut self, cluster: &ClusterKey, retry: Option<&Retry>) -> ServiceId {
        let service = self.add(cluster);
        if let Some(retry) = retry {
            self.retries.push((service, retry.clone()));
        }
        service
    }
}
