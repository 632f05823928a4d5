//! The interface through which queries read the store, the engine and other queries. It records every read, so that a
//! query runs again when what it has read changes.
//!
//! Besides objects, the store holds *buckets*, which are the entries of its indexes, and *reports* from the controller and
//! the engines.
//!
//! *Admission* is the validation of an object when it enters the store. Of an object that it rejects, the store keeps a
//! *salvaged* part: just enough to tell which traffic the object covers, so that this traffic can be blocked.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use portcullis_api::backend::Backend;
use portcullis_api::backend_tls_policy::BackendTlsPolicy;
use portcullis_api::envoy_proxy::EnvoyProxy;
use portcullis_api::gateway::Gateway;
use portcullis_api::gateway_class::GatewayClass;
use portcullis_api::grpc_route::GrpcRoute;
use portcullis_api::http_route::HttpRoute;
use portcullis_api::http_route_filter::HttpRouteFilter;
use portcullis_api::inference_pool::{InferencePool, PoolSelector};
use portcullis_api::ingress::{Ingress, IngressClass};
use portcullis_api::k8s_openapi::api::certificates::v1::ClusterTrustBundle;
use portcullis_api::k8s_openapi::api::core::v1::{ConfigMap, Namespace, Service};
use portcullis_api::k8s_openapi::api::discovery::v1::EndpointSlice;
use portcullis_api::listener_set::ListenerSet;
use portcullis_api::pod::Pod;
use portcullis_api::policy::BackendTrafficPolicy;
use portcullis_api::reference_grant::ReferenceGrant;
use portcullis_api::secret::Secret;
use portcullis_api::xbackend::XBackend;
use portcullis_api::xbackend_traffic_policy::XBackendTrafficPolicy;
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_model::BindAddress;
use portcullis_store::{
    AcmeKey, AcmeState, AdmissionError, AncestorEntry, BindOutcome, BindPoint, Bucket, By, DownloadKey,
    DownloadOutcome, HttpChallenge, PublishedAddress, ReportKey, Store, Transport,
};

use crate::base::engine::Engine;
pub(crate) use crate::base::memo::View;
use crate::base::memo::{Input, Memo, Query};

/// For each `name: Kind;`, defines the method `name`, which returns the object with a key if it is of that kind.
macro_rules! readers {
    ($($name:ident: $kind:ident;)+) => {
        $(
            pub(crate) fn $name(&self, key: &ObjectKey) -> Option<Arc<$kind>> {
                match self.object(key) {
                    Some(Object::$kind(object)) => Some(Arc::clone(object)),
                    _ => None,
                }
            }
        )+
    };
}

impl<'a> View<'a> {
    pub(crate) fn new(store: &'a Store, engine: &'a Engine, memo: &'a Memo) -> View<'a> {
        View { store, engine, memo }
    }

    /// The engine. It never changes, so the read is not recorded.
    pub(crate) fn engine(&self) -> &'a Engine {
        self.engine
    }

    /// The result of another query.
    pub(crate) fn get<Q: Query>(&self, query: &Q) -> Arc<Q::Value> {
        self.memo.get(self, query)
    }

    /// An object. If a route or ListenerSet has no valid version, this is its [`View::salvaged`] part, which has no backends
    /// or routes. For a policy, the salvaged part is never returned here, since it has none of the policy's settings.
    pub(crate) fn object(&self, key: &ObjectKey) -> Option<&'a Object> {
        self.memo.record_input(Input::Object(key.clone()));
        if let Some(object) = self.store.get(key) {
            return Some(object);
        }
        if key.kind.is_policy() { None } else { self.store.salvaged(key) }
    }

    /// The part of a rejected object that says which traffic it covers.
    pub(crate) fn salvaged(&self, key: &ObjectKey) -> Option<&'a Object> {
        self.memo.record_input(Input::Object(key.clone()));
        self.store.salvaged(key)
    }

    readers! {
        gateway_class: GatewayClass;
        gateway: Gateway;
        listener_set: ListenerSet;
        grpc_route: GrpcRoute;
        http_route: HttpRoute;
        reference_grant: ReferenceGrant;
        backend_tls_policy: BackendTlsPolicy;
        backend_traffic_policy: BackendTrafficPolicy;
        backend: Backend;
        xbackend: XBackend;
        xbackend_traffic_policy: XBackendTrafficPolicy;
        http_route_filter: HttpRouteFilter;
        envoy_proxy: EnvoyProxy;
        inference_pool: InferencePool;
        pod: Pod;
        service: Service;
        endpoint_slice: EndpointSlice;
        secret: Secret;
        config_map: ConfigMap;
        cluster_trust_bundle: ClusterTrustBundle;
        namespace: Namespace;
        ingress: Ingress;
        ingress_class: IngressClass;
    }

    /// Why admission rejected the newest version of an object. The store may still hold an earlier, valid version.
    pub(crate) fn admission_error(&self, key: &ObjectKey) -> Option<&'a AdmissionError> {
        self.memo.record_input(Input::Object(key.clone()));
        self.store.admission_error(key)
    }

    /// Why admission rejected an object, but only if the store has no earlier valid version, so that [`View::object`] returns
    /// the salvaged part.
    pub(crate) fn rejection(&self, key: &ObjectKey) -> Option<&'a AdmissionError> {
        let is_only_salvaged = self.salvaged(key).is_some() && self.store.get(key).is_none();
        if is_only_salvaged { self.store.admission_error(key) } else { None }
    }

    /// The last valid EnvoyProxy of a GatewayClass.
    pub(crate) fn last_good_parameters(&self, class: &Arc<str>) -> Option<&'a Arc<EnvoyProxy>> {
        let class = ObjectKey::new(Kind::GatewayClass, "", Arc::clone(class));
        self.memo.record_input(Input::Report(ReportKey::LastGoodParameters(class.clone())));
        self.store.last_good_parameters(&class)
    }

    /// The keys of the objects in a bucket.
    fn bucket(&self, bucket: Bucket) -> Vec<ObjectKey> {
        let keys = self.store.keys(&bucket).cloned().collect();
        self.memo.record_input(Input::Bucket(bucket));
        keys
    }

    /// Every object of a kind.
    pub(crate) fn all(&self, kind: Kind) -> Vec<ObjectKey> {
        self.bucket(Bucket::all(kind))
    }

    /// Whether there is an object of a kind.
    pub(crate) fn has_any(&self, kind: Kind) -> bool {
        self.memo.record_input(Input::Bucket(Bucket::all(kind)));
        self.store.count(&Bucket::all(kind)) > 0
    }

    /// The policies of a kind that select objects of the kind `target` by label.
    pub(crate) fn selecting(&self, kind: Kind, target: Kind) -> Vec<ObjectKey> {
        self.bucket(Bucket::selecting(kind, target))
    }

    /// The objects of a kind that attach to an object.
    pub(crate) fn attached(&self, kind: Kind, parent: &ObjectKey) -> Vec<ObjectKey> {
        self.bucket(Bucket::attached(kind, parent.clone()))
    }

    /// Like `attached`, but for a query that updates incrementally: it will be told which objects were added or removed.
    pub(crate) fn children(&self, kinds: &[Kind], parent: &ObjectKey) -> Vec<&'a ObjectKey> {
        let mut children = Vec::new();
        for bucket in kinds.iter().map(|kind| Bucket::attached(*kind, parent.clone())) {
            children.extend(self.store.keys(&bucket));
            self.memo.record_input(Input::Children(bucket));
        }
        children
    }

    /// Whether an object is among the [`View::children`] of another. This read is not recorded: the query has read the
    /// children already.
    pub(crate) fn is_child(&self, child: &ObjectKey, parent: &ObjectKey) -> bool {
        self.store.contains(&Bucket::attached(child.kind, parent.clone()), child)
    }

    /// Removes `query` from the dependencies of the query that is being updated incrementally.
    pub(crate) fn forget<Q: Query>(&self, query: &Q) {
        self.memo.forget(query);
    }

    /// The objects of a kind that refer to an object other than by attaching to it.
    pub(crate) fn referring(&self, kind: Kind, target: &ObjectKey) -> Vec<ObjectKey> {
        self.bucket(Bucket::referring(kind, target.clone()))
    }

    /// The objects of a kind whose regular expressions may have counted repetitions.
    pub(crate) fn with_repetitions(&self, kind: Kind) -> Vec<ObjectKey> {
        self.bucket(Bucket { kind, by: By::Repetitions })
    }

    /// The Ingresses that have `name` in their `server-alias` annotation.
    pub(crate) fn ingresses_with_alias(&self, name: &Arc<str>) -> Vec<ObjectKey> {
        self.bucket(Bucket { kind: Kind::Ingress, by: By::Alias(Arc::clone(name)) })
    }

    /// The Ingresses that have a rule for exactly this `host`.
    pub(crate) fn ingresses_of(&self, host: &Arc<str>) -> Vec<ObjectKey> {
        self.bucket(Bucket { kind: Kind::Ingress, by: By::Host(Arc::clone(host)) })
    }

    /// The HTTPRoutes and GRPCRoutes that list exactly this hostname. The empty hostname gives the routes that list none.
    pub(crate) fn routes_of(&self, host: &Arc<str>) -> Vec<ObjectKey> {
        let routes_of_kind = |kind| self.bucket(Bucket { kind, by: By::Host(Arc::clone(host)) });
        [Kind::HttpRoute, Kind::GrpcRoute].map(routes_of_kind).concat()
    }

    /// The objects of a kind in a namespace.
    pub(crate) fn in_namespace(&self, kind: Kind, namespace: &Arc<str>) -> Vec<ObjectKey> {
        self.bucket(Bucket::in_namespace(kind, Arc::clone(namespace)))
    }

    /// The Pods of a namespace that a selector matches.
    pub(crate) fn selected_pods(&self, namespace: &str, selector: &PoolSelector) -> Vec<Arc<Pod>> {
        // A matching Pod has every label of the selector, so it is in the bucket of each label. Reading the smallest is enough.
        let buckets = selector.labels().map(|(name, value)| Bucket::pods_with_label(namespace, name, value));
        let Some(smallest) = buckets.min_by_key(|bucket| self.store.count(bucket)) else { return Vec::new() };
        let candidates = self.bucket(smallest).into_iter().filter_map(|key| self.pod(&key));
        candidates.filter(|pod| selector.labels().all(|(name, value)| pod.has_label(name, value))).collect()
    }

    /// The result of binding an address and port, in a fleet or on this machine. `None` while there is no report on it.
    pub(crate) fn bind_outcome(
        &self,
        fleet: Option<&ObjectKey>,
        address: BindAddress,
    ) -> Option<BindOutcome> {
        let transport = match address.transport {
            portcullis_model::Transport::Tcp => Transport::Tcp,
            portcullis_model::Transport::Udp => Transport::Udp,
        };
        let bind_point = BindPoint { transport, address: SocketAddr::new(address.ip, address.port) };
        let outcome = match fleet {
            None => {
                self.memo.record_input(Input::Report(ReportKey::Bind(bind_point)));
                self.store.bind(bind_point)
            }
            Some(fleet) => {
                self.memo.record_input(Input::Report(ReportKey::FleetBind(fleet.clone(), bind_point)));
                self.store.fleet_bind(fleet, bind_point)
            }
        };
        match outcome {
            None if self.engine.assume_bound => Some(BindOutcome::Bound),
            outcome => outcome.cloned(),
        }
    }

    /// Why a fleet (the proxy pods of a Gateway) is not running yet, if it is not.
    pub(crate) fn fleet_pending_reason(&self, fleet: &ObjectKey) -> Option<&'a Arc<str>> {
        self.memo.record_input(Input::Report(ReportKey::FleetAwaits(fleet.clone())));
        self.store.fleet_pending_reason(fleet)
    }

    /// The external addresses of a fleet. `None` while unknown.
    pub(crate) fn fleet_addresses(&self, fleet: &ObjectKey) -> Option<&'a [PublishedAddress]> {
        self.memo.record_input(Input::Report(ReportKey::FleetAddresses(fleet.clone())));
        self.store.fleet_addresses(fleet)
    }

    /// The wildcard address of each IP family that a fleet's Service has. `None` while it has no Service.
    pub(crate) fn fleet_wildcards(&self, fleet: &ObjectKey) -> Option<&'a [IpAddr]> {
        self.memo.record_input(Input::Report(ReportKey::FleetWildcards(fleet.clone())));
        self.store.fleet_wildcards(fleet)
    }

    /// Why a fleet's objects cannot be brought up to date, if so.
    pub(crate) fn fleet_update_error(&self, fleet: &ObjectKey) -> Option<&'a Arc<str>> {
        self.memo.record_input(Input::Report(ReportKey::FleetUpdateError(fleet.clone())));
        self.store.fleet_update_error(fleet)
    }

    /// Why the rollout of a fleet's pods has stalled, if it has.
    pub(crate) fn fleet_rollout_error(&self, fleet: &ObjectKey) -> Option<&'a Arc<str>> {
        // The store keeps this report like an update error, under a key that is derived from the fleet's.
        self.fleet_update_error(&portcullis_store::rollout_key(fleet))
    }

    /// The errors of a fleet's load balancer, if it reports any.
    pub(crate) fn load_balancer_error(&self, fleet: &ObjectKey) -> Option<&'a Arc<str>> {
        self.memo.record_input(Input::Report(ReportKey::LoadBalancerError(fleet.clone())));
        self.store.load_balancer_error(fleet)
    }

    /// The error messages with which engines rejected an object's configuration.
    pub(crate) fn engine_errors(&self, object: &ObjectKey) -> &'a [Arc<str>] {
        self.memo.record_input(Input::for_report(ReportKey::EngineRefused(object.clone())));
        self.store.engine_errors(object)
    }

    /// The message about a resource that an EnvoyPatchPolicy names and that does not exist.
    pub(crate) fn missing_patch_resource(&self, policy: &ObjectKey) -> Option<&'a Arc<str>> {
        self.memo.record_input(Input::Report(ReportKey::PatchResourceMissing(policy.clone())));
        self.store.missing_patch_resource(policy)
    }

    /// The addresses of a Gateway that requests none: those assigned to it, else the engine's defaults, else the
    /// wildcard addresses.
    pub(crate) fn default_addresses(&self, gateway: &ObjectKey) -> Vec<IpAddr> {
        self.memo.record_input(Input::Report(ReportKey::Allotted(gateway.clone())));
        self.memo.record_input(Input::Report(ReportKey::DefaultAddresses));
        match self.store.allocated_addresses(gateway).or_else(|| self.store.default_addresses()) {
            Some(addresses) => addresses.to_vec(),
            None => vec![IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::UNSPECIFIED)],
        }
    }

    /// The addresses that a Gateway requests but that were assigned to another Gateway.
    pub(crate) fn conflicting_addresses(&self, gateway: &ObjectKey) -> &'a [IpAddr] {
        self.memo.record_input(Input::Report(ReportKey::Taken(gateway.clone())));
        self.store.conflicting_addresses(gateway)
    }

    /// The cluster IPs of a Gateway's own Services. `None` while unknown.
    pub(crate) fn cluster_ips(&self, gateway: &ObjectKey) -> Option<&'a [IpAddr]> {
        self.memo.record_input(Input::Report(ReportKey::InCluster(gateway.clone())));
        self.store.cluster_ips(gateway)
    }

    /// The result of a download, or `None` while there is none. Reading it asks for the download.
    pub(crate) fn download(&self, key: &DownloadKey) -> Option<&'a DownloadOutcome> {
        self.memo.record_input(Input::Report(ReportKey::Download(Arc::clone(key))));
        self.store.download(key)
    }

    /// The state of an automatic certificate, or `None` while there is none. Reading it asks for the certificate.
    pub(crate) fn acme_state(&self, key: &AcmeKey) -> Option<&'a AcmeState> {
        self.memo.record_input(Input::Report(ReportKey::Acme(Arc::clone(key))));
        self.store.acme_state(key)
    }

    /// The pending HTTP-01 challenges.
    pub(crate) fn http_challenges(&self) -> &'a [HttpChallenge] {
        self.memo.record_input(Input::Report(ReportKey::HttpChallenges));
        self.store.http_challenges()
    }

    /// The key for OIDC cookies, or why there is none. `None` until it is reported.
    pub(crate) fn oidc_key(&self) -> Option<&'a Result<portcullis_store::OidcKey, Arc<str>>> {
        self.memo.record_input(Input::Report(ReportKey::OidcKey));
        self.store.oidc_key()
    }

    /// Whether the API server offers this kind of object. It may not if the CRD is not installed.
    pub(crate) fn is_served(&self, kind: Kind) -> bool {
        self.memo.record_input(Input::Report(ReportKey::Unserved));
        self.store.is_served(kind)
    }

    /// Whether the objects of a namespace are read.
    pub(crate) fn is_watched(&self, namespace: &str) -> bool {
        self.memo.record_input(Input::Report(ReportKey::WatchedNamespaces));
        self.store.is_watched(namespace)
    }

    /// Whether the objects of all namespaces are read.
    pub(crate) fn watches_all(&self) -> bool {
        self.memo.record_input(Input::Report(ReportKey::WatchedNamespaces));
        self.store.watched_namespaces().is_none()
    }

    /// The current entries of a policy's `status.ancestors`, including ours.
    pub(crate) fn ancestors(&self, policy: &ObjectKey) -> &'a [AncestorEntry] {
        self.memo.record_input(Input::Report(ReportKey::Ancestors(policy.clone())));
        self.store.ancestors(policy)
    }

    /// The Gateway API release of each installed CRD, from its `bundle-version` annotation. `None` if objects come from files.
    pub(crate) fn bundle_versions(&self) -> Option<&'a BTreeMap<Kind, Option<Arc<str>>>> {
        self.memo.record_input(Input::Report(ReportKey::BundleVersions));
        self.store.bundle_versions()
    }

    /// The addresses at which clients reach the Gateways that bind the default addresses, such as those of a load balancer.
    /// `None` if clients reach the bound addresses directly.
    pub(crate) fn published(&self) -> Option<&'a [PublishedAddress]> {
        self.memo.record_input(Input::Report(ReportKey::Published));
        self.store.published()
    }
}
