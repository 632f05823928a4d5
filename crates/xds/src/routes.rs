//! Envoy route tables (RDS). VHDS is not used, so a table is always sent whole.
//!
//! The submodules build them. This file has what they share: [`RuleContext`], the input for translating a rule, and
//! [`UpstreamRecorder`], which records the clusters and Secrets that a resource refers to, so that those are
//! generated too.

mod cache;
mod cookie;
pub(crate) mod destination;
mod expression;
mod extras;
mod hosts;
mod index;
mod layout;
pub(crate) mod matching;
mod misdirected;
mod preflights;
pub(crate) mod proto;
mod query;
mod ranked;
mod retry;
mod rule;
mod source;
mod split;
mod table;
mod timeouts;
mod tracing;
mod tree;
mod tunnels;
mod versions;
mod virtual_host;
mod widened;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use envoy_types::pb::envoy::extensions::transport_sockets::tls::v3::SdsSecretConfig;
use portcullis_ads::{ModuleMap, Resource};
use portcullis_model::{
    BackendTlsDefaults, Certificate, ClientValidation, Cluster, ClusterKey, Credential, CredentialInjection,
    DnsOptions, HostPattern, Listener, LoadBalancer, Locality, ModuleCode, Origin, Rule, Statistics,
    UpstreamProtocol, UpstreamScope, WeightedBackend,
};

use self::extras::ExtrasCache;
use crate::backends::Backends;
use crate::clusters::extension::ClusterExtension;
use crate::clusters::load_balancing::hashes_source_address;
use crate::connection_options::Http1Format;
use crate::filters::endpoint_picker;
use crate::{clusters, names, secrets};

#[cfg(test)]
pub(crate) use cache::HOSTS_BUILT;
pub(crate) use cache::VirtualHostCache;
pub(crate) use hosts::{Hostnames, domain, routable_hostnames};
pub(crate) use matching::{is_grpc_call, path_regex_with_query};
pub(crate) use misdirected::LISTENER_HEADER;
pub(crate) use ranked::matches_all_paths;
pub(crate) use retry::{default_policy as default_retries, service_retries};
pub(crate) use rule::header_with_operators;
pub(crate) use source::{Replacements, TableSource, WidenedRules};
pub(crate) use split::fraction;
pub(crate) use table::{Scheme, rules_over_limit};
pub(crate) use versions::RuleVersions;
pub(crate) use widened::{as_failing_rule, widened};

/// One of a backend's Envoy clusters: the model's cluster, together with the settings of the listener and the rule that use
/// it. Each distinct combination becomes a separate Envoy cluster.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct UsedCluster {
    pub(crate) cluster: Arc<Cluster>,
    /// The client certificate that is presented to the backend. `None` without TLS.
    pub(crate) client_certificate: Option<Arc<Certificate>>,
    /// The Gateway's defaults, if the cluster uses TLS.
    pub(crate) tls_defaults: Option<Arc<BackendTlsDefaults>>,
    /// The optional statistics that the cluster tracks.
    pub(crate) statistics: Statistics,
    /// The listener's HTTP/1 settings, if the cluster is for HTTP.
    pub(crate) http1: Http1Format,
    pub(crate) variant: ClusterVariant,
    /// What a rule adds to the cluster: credentials, or fallback clusters.
    pub(crate) extension: Option<Arc<ClusterExtension>>,
}

/// Distinguishes the Envoy clusters of one backend, for settings that Envoy cannot vary per request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClusterVariant {
    /// The backend's cluster without any addition.
    Plain,
    /// The cluster has the default retry policy, for rules without their own.
    Retries,
    /// Each connection carries one request.
    SingleUse,
    /// For the checks of forward authentication, whose method and status an upstream filter changes.
    ForwardAuth,
    /// For the checks of forward authentication, with one request on each connection.
    SingleUseForwardAuth,
    /// For mirrored requests, from which an upstream filter removes what Envoy adds.
    Mirror,
    /// For an OIDC provider's token endpoint. It uses HTTP/2 only if the backend's settings ask for it.
    TokenRequests,
    /// For an endpoint picker that may fail open. Health checks find unreachable endpoints before a request needs them.
    Checked,
}

/// The clusters that a resource uses, with their names.
pub(crate) type UsedClusters = Vec<(Arc<str>, UsedCluster)>;

/// The Secrets of the credentials that a resource's filters use, by name.
pub(crate) type UsedCredentials = BTreeMap<Arc<str>, Arc<Resource>>;

/// Updates the clusters to those of a newer model. Returns `false` if the resource that uses them must be rebuilt,
/// because a cluster was removed, or changed in a way that the resource depends on.
pub(crate) fn refresh_clusters(used: &mut UsedClusters, backends: &Backends<'_>) -> bool {
    for (_, used) in used {
        let Some(current) = backends.cluster(&used.cluster) else { return false };
        if !is_interchangeable(&used.cluster, current) {
            return false;
        }
        used.cluster = Arc::clone(current);
    }
    true
}

/// Whether a listener or route table that was built with one version of a cluster is still right for the other version.
///
/// Those resources depend on four things in a cluster: its client certificate, which is part of the cluster's name; whether
/// it hashes the client's address; whether its load reports are hidden; and its DNS options as a dynamic resolver.
fn is_interchangeable(previous: &Cluster, current: &Cluster) -> bool {
    has_same_client_certificate(previous, current)
        && hashes_source_address(&previous.policy.load_balancer)
            == hashes_source_address(&current.policy.load_balancer)
        && hides_load_reports(previous) == hides_load_reports(current)
        && dynamic_resolution(previous) == dynamic_resolution(current)
}

/// The DNS options of a *dynamic resolver*: a cluster that connects to the host that each client names. A filter that
/// shares the cluster's DNS cache must repeat these options. `None` for other clusters.
fn dynamic_resolution(cluster: &Cluster) -> Option<DnsOptions> {
    cluster.is_dynamic_resolver.then_some(cluster.policy.dns)
}

/// Whether the headers in which a cluster's endpoints report their load (ORCA) are removed from responses.
fn hides_load_reports(cluster: &Cluster) -> bool {
    match &cluster.policy.load_balancer {
        LoadBalancer::BackendUtilization(options) => !options.keep_response_headers,
        _ => false,
    }
}

/// Sorts by name and removes duplicates.
pub(crate) fn sort_and_dedup(mut used: UsedClusters) -> UsedClusters {
    used.sort_by(|(first, _), (second, _)| first.cmp(second));
    used.dedup_by(|(first, _), (second, _)| first == second);
    used
}

/// Whether two versions of a cluster present the same client certificate. Only the backend's own certificate (`identity`)
/// is compared. Without one, a TLS cluster presents the listener's, and the caller knows that the listener is unchanged.
fn has_same_client_certificate(previous: &Cluster, current: &Cluster) -> bool {
    match (&previous.tls, &current.tls) {
        (Some(previous), Some(current)) => is_same_arc(&previous.identity, &current.identity),
        (previous, current) => previous.is_none() && current.is_none(),
    }
}

/// Whether both are the same allocation, or both `None`.
pub(crate) fn is_same_arc<T>(first: &Option<Arc<T>>, second: &Option<Arc<T>>) -> bool {
    match (first, second) {
        (Some(first), Some(second)) => Arc::ptr_eq(first, second),
        (first, second) => first.is_none() && second.is_none(),
    }
}

/// Records what a resource refers to while it is built: clusters, Secrets and modules. Envoy needs those too, so the
/// translator afterwards generates a resource for each.
pub(crate) struct UpstreamRecorder<'m> {
    backends: &'m Backends<'m>,
    locality: &'m Locality,
    statistics: Statistics,
    used: RefCell<UsedClusters>,
    /// The weighted clusters that were generated for UDPRoutes.
    udp_clusters: RefCell<Vec<Arc<Resource>>>,
    credentials: RefCell<UsedCredentials>,
    modules: RefCell<ModuleMap>,
    /// The client validation Secrets, each with its input.
    validations: RefCell<Vec<(Arc<ClientValidation>, Arc<Resource>)>>,
    /// Whether a cluster was looked up that does not exist.
    has_missing_cluster: Cell<bool>,
}

impl<'m> UpstreamRecorder<'m> {
    /// A recorder for a model's backends, and for proxies in this locality that track these statistics.
    pub(crate) fn new(
        backends: &'m Backends<'m>,
        locality: &'m Locality,
        statistics: Statistics,
    ) -> UpstreamRecorder<'m> {
        UpstreamRecorder {
            backends,
            locality,
            statistics,
            used: RefCell::default(),
            udp_clusters: RefCell::default(),
            credentials: RefCell::default(),
            modules: RefCell::default(),
            validations: RefCell::default(),
            has_missing_cluster: Cell::default(),
        }
    }

    /// A copy with nothing recorded.
    fn empty_copy(&self) -> UpstreamRecorder<'m> {
        UpstreamRecorder::new(self.backends, self.locality, self.statistics)
    }

    /// Records the used and generated clusters and the credentials of a part that was built separately.
    fn record(&self, used: &UsedClusters, udp_clusters: Vec<Arc<Resource>>, credentials: &UsedCredentials) {
        self.credentials.borrow_mut().extend(credentials.clone());
        self.used.borrow_mut().extend_from_slice(used);
        self.udp_clusters.borrow_mut().extend(udp_clusters);
    }

    /// Whether a cluster was looked up that does not exist.
    fn has_missing_cluster(&self) -> bool {
        self.has_missing_cluster.get()
    }

    /// Generates one weighted cluster for all backends of a UDP route, and returns its name.
    pub(crate) fn weighted_udp_cluster(&self, route: &Origin, backends: &[&WeightedBackend]) -> String {
        let name = names::weighted_udp_cluster(route);
        let cluster = clusters::shared::resource(
            Arc::clone(&name),
            route,
            backends,
            self.backends.model,
            self.locality,
        );
        self.udp_clusters.borrow_mut().push(cluster);
        name.to_string()
    }

    /// Records a cluster as used, and returns its name with the client certificate and TLS defaults of a listener.
    pub(crate) fn use_cluster(&self, key: &ClusterKey, listener: &Listener) -> String {
        self.use_cluster_variant(key, listener, ClusterVariant::Plain)
    }

    /// Records a credential as used.
    pub(crate) fn use_credential(&self, injection: &CredentialInjection) {
        self.use_secret(names::credential(&injection.secret), &injection.credential, &injection.secret);
    }

    /// Records a secret value from `origin` as used, and returns the reference to it.
    pub(crate) fn use_secret(&self, name: Arc<str>, value: &Credential, origin: &Origin) -> SdsSecretConfig {
        let reference = secrets::reference_by_name(&name);
        let mut credentials = self.credentials.borrow_mut();
        credentials.entry(name).or_insert_with_key(|name| secrets::generic(Arc::clone(name), value, origin));
        reference
    }

    /// The credentials used so far.
    pub(crate) fn credentials(&self) -> UsedCredentials {
        self.credentials.borrow().clone()
    }

    /// Records a module as used.
    pub(crate) fn use_module(&self, code: &ModuleCode) {
        self.modules.borrow_mut().insert(Arc::clone(code.sha256()), code.clone());
    }

    /// The modules used so far.
    pub(crate) fn modules(&self) -> ModuleMap {
        self.modules.borrow().clone()
    }

    /// The clusters of the backends that get traffic: those that are valid and have a weight.
    fn active_clusters<'b>(&'b self, backends: &'b [WeightedBackend]) -> impl Iterator<Item = &'b Cluster> {
        let keys = backends.iter().filter(|backend| backend.weight > 0).filter_map(WeightedBackend::cluster);
        keys.filter_map(|key| self.backends.model.clusters.get(key)).map(Arc::as_ref)
    }

    /// Whether any of these backends is balanced by a hash of the client's address.
    pub(crate) fn any_hashes_source_address(&self, backends: &[WeightedBackend]) -> bool {
        self.active_clusters(backends).any(|cluster| hashes_source_address(&cluster.policy.load_balancer))
    }

    /// The DNS options of the first of these backends that is a dynamic resolver, which connects to the host or server
    /// name that each client names. `None` if there is no such backend.
    pub(crate) fn dynamic_resolution(&self, backends: &[WeightedBackend]) -> Option<DnsOptions> {
        self.active_clusters(backends).find_map(dynamic_resolution)
    }

    /// Records a variant of a cluster as used, and returns its name.
    fn use_cluster_variant(&self, key: &ClusterKey, listener: &Listener, variant: ClusterVariant) -> String {
        self.use_extended_cluster(key, listener, variant, ClusterExtension::default())
    }

    /// Records a variant of a cluster with a rule's additions as used, and returns its name. If the cluster is not in the
    /// model, returns `MISSING_CLUSTER`: a name that Envoy does not know, so that requests to it get 500.
    fn use_extended_cluster(
        &self,
        key: &ClusterKey,
        listener: &Listener,
        variant: ClusterVariant,
        extension: ClusterExtension,
    ) -> String {
        let Some((mut name, mut used)) = self.cluster_for(key, listener, variant) else {
            self.has_missing_cluster.set(true);
            return names::MISSING_CLUSTER.to_owned();
        };

        if extension != ClusterExtension::default() {
            for injection in &extension.credentials {
                self.use_credential(injection);
            }
            name = format!("{name}?with={}", names::digest(&extension)).into();
            used.extension = Some(Arc::new(extension));
        }

        self.used.borrow_mut().push((Arc::clone(&name), used));
        name.to_string()
    }

    /// A cluster variant with a listener's settings, and its name. `None` if the cluster does not exist.
    fn cluster_for(
        &self,
        key: &ClusterKey,
        listener: &Listener,
        variant: ClusterVariant,
    ) -> Option<(Arc<str>, UsedCluster)> {
        let cluster = self.backends.model.clusters.get(key)?;

        // TLS settings matter only to a cluster that uses TLS. Its own client certificate takes precedence over the
        // listener's.
        let mut client_certificate = None;
        let mut tls_defaults = None;
        if let Some(tls) = &cluster.tls {
            client_certificate = tls.identity.as_ref().or(listener.client_certificate.as_ref()).cloned();
            tls_defaults.clone_from(&listener.backend_tls);
        }
        let is_http = matches!(key.protocol, UpstreamProtocol::Http1 | UpstreamProtocol::Http2);
        let http1 =
            if is_http { Http1Format::from_options(&listener.client.http1) } else { Http1Format::default() };

        let name =
            names::cluster(cluster, client_certificate.as_deref(), tls_defaults.as_deref(), http1, variant);
        let used = UsedCluster {
            cluster: Arc::clone(cluster),
            client_certificate,
            tls_defaults,
            statistics: self.statistics,
            http1,
            variant,
            extension: None,
        };
        Some((name, used))
    }

    /// Records the Secret for a client validation as used, and returns its name. `build_secret` is called only once for
    /// equal validations.
    pub(crate) fn validation_secret(
        &self,
        clients: &Arc<ClientValidation>,
        build_secret: impl FnOnce() -> Arc<Resource>,
    ) -> String {
        let mut cached = self.validations.borrow_mut();
        if let Some((_, secret)) =
            cached.iter().rfind(|(known, _)| Arc::ptr_eq(known, clients) || known == clients)
        {
            return secret.name.to_string();
        }

        let secret = build_secret();
        cached.push((Arc::clone(clients), Arc::clone(&secret)));
        secret.name.to_string()
    }

    /// The Secrets recorded by [`UpstreamRecorder::validation_secret`].
    pub(crate) fn validations(&self) -> Vec<Arc<Resource>> {
        self.validations.borrow().iter().map(|(_, secret)| Arc::clone(secret)).collect()
    }

    /// The clusters used so far.
    pub(crate) fn clusters(&self) -> Vec<Arc<Cluster>> {
        self.used.borrow().iter().map(|(_, used)| Arc::clone(&used.cluster)).collect()
    }

    /// The used clusters, and the weighted UDP clusters that were generated.
    pub(crate) fn into_used(self) -> (UsedClusters, Vec<Arc<Resource>>) {
        (sort_and_dedup(self.used.into_inner()), self.udp_clusters.into_inner())
    }
}

/// The context in which a rule is translated.
pub(crate) struct RuleContext<'m> {
    /// The hostname of the virtual host.
    pub(crate) hostname: &'m HostPattern,
    /// What is added to a listener's port to get the port that Envoy binds.
    pub(crate) port_offset: u16,
    /// Whether requests arrive over TLS.
    pub(crate) tls: bool,
    pub(crate) listener: &'m Listener,
    /// Whether Envoy may match routes again in the virtual host, because a rule asks for that or lets some clients skip
    /// authentication.
    pub(crate) recomputes_routes: bool,
    /// Whether the listener responds to a load balancer's probes.
    pub(crate) responds_to_probes: bool,
    pub(crate) upstreams: &'m UpstreamRecorder<'m>,
    /// The addresses that backends may have.
    pub(crate) upstream_scope: &'m UpstreamScope,
    /// The rules' *extras*: further options that are stored in serialized form, and parsed on first use.
    pub(crate) extras: &'m ExtrasCache,
}

impl RuleContext<'_> {
    /// Records a backend's plain cluster as used, and returns its name.
    pub(crate) fn cluster(&self, key: &ClusterKey) -> String {
        self.upstreams.use_cluster(key, self.listener)
    }

    /// The name of a variant of the cluster.
    pub(crate) fn cluster_variant(&self, key: &ClusterKey, variant: ClusterVariant) -> String {
        self.upstreams.use_cluster_variant(key, self.listener, variant)
    }

    /// The name of the cluster variant for OIDC token requests.
    pub(crate) fn token_cluster(&self, key: &ClusterKey) -> String {
        self.upstreams.use_cluster_variant(key, self.listener, ClusterVariant::TokenRequests)
    }

    /// The name of the cluster variant for an endpoint picker that may fail open.
    pub(crate) fn checked_cluster(&self, key: &ClusterKey) -> String {
        self.upstreams.use_cluster_variant(key, self.listener, ClusterVariant::Checked)
    }

    /// The name of the cluster variant for mirrored requests.
    pub(crate) fn mirror_cluster(&self, key: &ClusterKey) -> String {
        self.upstreams.use_cluster_variant(key, self.listener, ClusterVariant::Mirror)
    }

    /// Whether a cluster is reached over TLS.
    fn uses_tls(&self, key: &ClusterKey) -> bool {
        self.upstreams.backends.model.clusters.get(key).is_some_and(|cluster| cluster.tls.is_some())
    }

    /// Whether the load reports of any of a rule's backends are removed from responses.
    fn hides_load_reports(&self, rule: &Rule) -> bool {
        self.has_backend(rule, hides_load_reports)
    }

    /// Whether any backend that gets a rule's requests meets a condition.
    fn has_backend(&self, rule: &Rule, condition: fn(&Cluster) -> bool) -> bool {
        self.upstreams.active_clusters(rule.backends()).any(condition)
    }

    /// The name of the cluster variant for a rule's requests.
    fn backend_cluster(&self, key: &ClusterKey, rule: &Rule, extension: ClusterExtension) -> String {
        let variant = if retry::is_default(rule) { ClusterVariant::Retries } else { ClusterVariant::Plain };
        let extension =
            ClusterExtension { is_exclusive: endpoint_picker::is_exclusive(rule, key), ..extension };
        self.upstreams.use_extended_cluster(key, self.listener, variant, extension)
    }
}
