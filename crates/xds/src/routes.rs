//! Which requests go where: route tables.

mod announced;
mod expression;
mod hosts;
mod index;
mod known;
mod layout;
pub(crate) mod matching;
mod misdirected;
mod query;
mod retry;
mod rule;
pub(crate) mod shape;
mod source;
mod split;
mod table;
mod tree;
mod virtual_host;
mod widened;

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use portcullis_ads::Resource;
use portcullis_model::{
    BackendTlsDefaults, Certificate, ClientValidation, Cluster, ClusterKey, HostPattern, Listener, Locality,
    Origin, Rule, Statistics, WeightedBackend,
};

use crate::backends::Backends;
use crate::clusters::load_balancing::hashes_source_address;
use crate::{clusters, names};

pub(crate) use hosts::{Hostnames, domain, patterns};
#[cfg(test)]
pub(crate) use known::HOSTS;
pub(crate) use known::KnownHosts;
pub(crate) use matching::{is_call, pattern_expression as path_pattern};
pub(crate) use misdirected::LISTENER_HEADER;
pub(crate) use retry::usual as usual_retries;
pub(crate) use rule::formatted;
pub(crate) use source::{Instead, Source, WidenedRules};
pub(crate) use split::fraction;
pub(crate) use table::{Scheme, rules_over_limit};
pub(crate) use widened::{failing, widened};

/// A cluster as listeners of one Gateway speak to it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct UsedCluster {
    pub(crate) cluster: Arc<Cluster>,
    /// The certificate that is shown to it.
    pub(crate) client: Option<Arc<Certificate>>,
    /// The Gateway's defaults, if the cluster uses TLS.
    pub(crate) tls_defaults: Option<Arc<BackendTlsDefaults>>,
    /// What is counted of it.
    pub(crate) statistics: Statistics,
    pub(crate) variant: ClusterVariant,
}

/// What sets the clusters of one backend apart, where Envoy has no setting for each request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClusterVariant {
    Plain,
    /// It has the retry policy of rules that have none.
    Retries,
    /// Each connection carries one request.
    SingleUse,
}

/// The clusters that something leads to, with their names.
pub(crate) type UsedClusters = Vec<(Arc<str>, UsedCluster)>;

/// Makes them the clusters of a newer model; false if one of them would have another name there, which follows from the
/// certificate that is shown to it, or is gone.
pub(crate) fn renew(used: &mut UsedClusters, backends: &Backends<'_>) -> bool {
    used.iter_mut().all(|(_, used)| {
        let by_address = |cluster: &Cluster| hashes_source_address(&cluster.policy.load_balancer);
        let is_compatible = |now: &&Arc<Cluster>| {
            shows_the_same(&used.cluster, now) && by_address(&used.cluster) == by_address(now)
        };
        let now = backends.cluster(&used.cluster).filter(is_compatible).cloned();
        now.map(|now| used.cluster = now).is_some()
    })
}

/// Each of them once, in the order of their names.
pub(crate) fn distinct(mut used: UsedClusters) -> UsedClusters {
    used.sort_by(|(one, _), (other, _)| one.cmp(other));
    used.dedup_by(|(one, _), (other, _)| one == other);
    used
}

/// Whether a cluster is shown what it was: nothing without TLS, the backend's own certificate where there is one, and else
/// that of the listener, which is the same as before.
fn shows_the_same(before: &Cluster, now: &Cluster) -> bool {
    match (&before.tls, &now.tls) {
        (Some(before), Some(now)) => same(&before.identity, &now.identity),
        (before, now) => before.is_none() && now.is_none(),
    }
}

/// Whether two are the same allocation, or none.
pub(crate) fn same<T>(one: &Option<Arc<T>>, other: &Option<Arc<T>>) -> bool {
    match (one, other) {
        (Some(one), Some(other)) => Arc::ptr_eq(one, other),
        (one, other) => one.is_none() && other.is_none(),
    }
}

/// Notes which clusters are led to.
pub(crate) struct Upstreams<'m> {
    backends: &'m Backends<'m>,
    at: &'m Locality,
    statistics: Statistics,
    used: RefCell<UsedClusters>,
    shared: RefCell<Vec<Arc<Resource>>>,
    /// The Secrets by which clients are validated, each with what it was made from.
    validations: RefCell<Vec<(Arc<ClientValidation>, Arc<Resource>)>>,
    /// Whether a cluster was looked for that is not there.
    lacks: Cell<bool>,
}

impl<'m> Upstreams<'m> {
    /// Of a model, for proxies at this place, which count these.
    pub(crate) fn of(backends: &'m Backends<'m>, at: &'m Locality, statistics: Statistics) -> Upstreams<'m> {
        Upstreams {
            backends,
            at,
            statistics,
            used: RefCell::default(),
            shared: RefCell::default(),
            validations: RefCell::default(),
            lacks: Cell::default(),
        }
    }

    /// The same with nothing noted.
    fn anew(&self) -> Upstreams<'m> {
        Upstreams::of(self.backends, self.at, self.statistics)
    }

    /// Notes clusters that something else has led to, and those that were made for it.
    fn note(&self, used: &UsedClusters, shared: Vec<Arc<Resource>>) {
        self.used.borrow_mut().extend_from_slice(used);
        self.shared.borrow_mut().extend(shared);
    }

    /// Whether a cluster was looked for that is not there.
    fn lacks(&self) -> bool {
        self.lacks.get()
    }

    /// The name of one cluster for all backends of a route.
    pub(crate) fn shared(&self, route: &Origin, backends: &[&WeightedBackend]) -> String {
        let name = names::shared(route);
        let cluster =
            clusters::shared::resource(Arc::clone(&name), route, backends, self.backends.model, self.at);
        self.shared.borrow_mut().push(cluster);
        name.to_string()
    }

    /// The name of a cluster with the client certificate and TLS defaults of a listener.
    pub(crate) fn cluster(&self, key: &ClusterKey, listener: &Listener) -> String {
        self.variant(key, listener, ClusterVariant::Plain)
    }

    /// Whether any of these backends is balanced by a hash of the client's address.
    pub(crate) fn hash_source_address(&self, backends: &[WeightedBackend]) -> bool {
        let keys = backends.iter().filter(|backend| backend.weight > 0).filter_map(WeightedBackend::cluster);
        let mut clusters = keys.filter_map(|key| self.backends.model.clusters.get(key));
        clusters.any(|cluster| hashes_source_address(&cluster.policy.load_balancer))
    }

    fn variant(&self, key: &ClusterKey, listener: &Listener, variant: ClusterVariant) -> String {
        let Some(cluster) = self.backends.model.clusters.get(key) else {
            self.lacks.set(true);
            return names::ABSENT.to_owned();
        };
        let own = cluster.tls.as_ref().and_then(|tls| tls.identity.as_ref());
        let client = own.or(listener.client_certificate.as_ref());
        let tls_defaults = listener.backend_tls.clone().filter(|_| cluster.tls.is_some());
        let name = names::cluster(cluster, client.map(|client| &**client), tls_defaults.as_deref(), variant);
        let shown = client.filter(|_| cluster.tls.is_some()).cloned();
        let statistics = self.statistics;
        let used =
            UsedCluster { cluster: Arc::clone(cluster), client: shown, tls_defaults, statistics, variant };
        self.used.borrow_mut().push((Arc::clone(&name), used));
        name.to_string()
    }

    /// The name of the Secret by which clients are validated so. `make` is called once for all listeners.
    pub(crate) fn validation(
        &self,
        clients: &Arc<ClientValidation>,
        make: impl FnOnce() -> Arc<Resource>,
    ) -> String {
        let mut known = self.validations.borrow_mut();
        if let Some((_, secret)) =
            known.iter().rfind(|(other, _)| Arc::ptr_eq(other, clients) || other == clients)
        {
            return secret.name.to_string();
        }
        let secret = make();
        known.push((Arc::clone(clients), Arc::clone(&secret)));
        secret.name.to_string()
    }

    /// The Secrets that were asked for by [`Upstreams::validation`].
    pub(crate) fn validations(&self) -> Vec<Arc<Resource>> {
        self.validations.borrow().iter().map(|(_, secret)| Arc::clone(secret)).collect()
    }

    /// The clusters that were led to so far.
    pub(crate) fn clusters(&self) -> Vec<Arc<Cluster>> {
        self.used.borrow().iter().map(|(_, used)| Arc::clone(&used.cluster)).collect()
    }

    /// The clusters that were led to, and those that were made for it.
    pub(crate) fn used(self) -> (UsedClusters, Vec<Arc<Resource>>) {
        (distinct(self.used.into_inner()), self.shared.into_inner())
    }
}

/// Where a rule is served.
pub(crate) struct Site<'m> {
    /// The hostname of the virtual host.
    pub(crate) pattern: &'m HostPattern,
    pub(crate) port_offset: u16,
    /// Whether requests come over TLS.
    pub(crate) tls: bool,
    pub(crate) listener: &'m Listener,
    pub(crate) upstreams: &'m Upstreams<'m>,
}

impl Site<'_> {
    pub(crate) fn cluster(&self, key: &ClusterKey) -> String {
        self.upstreams.cluster(key, self.listener)
    }

    /// The same for requests whose connection must not be reused.
    pub(crate) fn single_use_cluster(&self, key: &ClusterKey) -> String {
        self.upstreams.variant(key, self.listener, ClusterVariant::SingleUse)
    }

    /// The same for the requests of a rule.
    fn backend(&self, key: &ClusterKey, rule: &Rule) -> String {
        let variant = if retry::is_usual(rule) { ClusterVariant::Retries } else { ClusterVariant::Plain };
        self.upstreams.variant(key, self.listener, variant)
    }
}
