//! The backends of an Ingress, and the annotations about how they are reached.
//!
//! A *cluster* is a set of endpoints with the settings for connecting to them, as in Envoy. The *plain* cluster of a
//! Service port is shared by all routes. An Ingress with TLS or traffic settings of its own needs a copy with those
//! settings, which is called a *variant*.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use portcullis_api::ingress::{Annotation, BackendPort, IngressBackend, path_field};
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{
    Cluster, ClusterKey, ConsistentHash, EndpointsKey, Failure, FailureReason, Hostname, LoadBalancer,
    Origin, Target, TrafficPolicy, Transport, UpstreamProtocol, UpstreamTls, WeightedBackend,
};

use super::affinity::consistent_hash;
use super::backend_tls::{self, HostBackendTls};
use super::hosts::Host;
use super::reader::{AnnotationReader, is_off};
use crate::base::causes::{UNSUPPORTED_BACKEND_KIND, UNSUPPORTED_BACKEND_TYPE};
use crate::base::engine::Source;
use crate::base::finding::Finding;
use crate::base::origin::origin;
use crate::base::view::View;
use crate::references::backends::{
    ClusterOf, Routing, UnresolvedBackend, external_name_endpoints, ingress_port,
};
use crate::references::endpoints::{EndpointsOf, with_routing};

/// Resolves the backends of one Ingress, and collects their cluster variants.
pub(super) struct BackendResolver<'a> {
    view: &'a View<'a>,
    ingress: &'a ObjectKey,
    protocol: UpstreamProtocol,
    tls: Option<Arc<UpstreamTls>>,
    /// The TLS settings to use instead of `tls` on the host that is being resolved, and the Ingress that they come from.
    /// Set by `enter_host`.
    host_tls: Option<(ObjectKey, Arc<UpstreamTls>)>,
    /// The Service of `default-backend`, which replaces a backend that is unresolved or has no endpoints.
    fallback: Option<EndpointsKey>,
    allows_external_names: bool,
    uses_cluster_ip: bool,
    traffic: TrafficPolicy,
    /// Each backend for which an Ingress of the same hosts and namespace sets `upstream-hash-by`, with that hash. The
    /// oldest Ingress comes first.
    shared_hashes: Vec<(IngressBackend, ConsistentHash)>,
    pub(super) variants: BTreeMap<ClusterKey, Arc<Cluster>>,
}

impl<'a> BackendResolver<'a> {
    /// Reads the annotations about backends. `snippet_name` is the `proxy_ssl_name` of a snippet.
    pub(super) fn read(
        reader: &mut AnnotationReader<'a>,
        snippet_name: Option<Hostname>,
    ) -> BackendResolver<'a> {
        let BackendProtocol { protocol, uses_tls } = backend_protocol(reader);
        if let Some(verify) = reader.get(Annotation::ProxySslVerify)
            && !uses_tls
            && !is_off(verify.text)
        {
            reader.invalid::<()>(&verify, "it needs backend-protocol HTTPS or GRPCS");
        }
        let tls =
            if uses_tls { Some(Arc::new(backend_tls::read(reader, protocol, snippet_name))) } else { None };

        BackendResolver {
            view: reader.validator.view,
            ingress: reader.key,
            protocol,
            tls,
            host_tls: None,
            fallback: default_backend(reader),
            allows_external_names: reader.class.allows_external_names,
            uses_cluster_ip: reader.is_on(Annotation::ServiceUpstream, false),
            traffic: TrafficPolicy {
                connect_timeout: seconds(reader, Annotation::ProxyConnectTimeout),
                load_balancer: load_balancer(reader).unwrap_or_default(),
                ..TrafficPolicy::default()
            },
            shared_hashes: Vec::new(),
            variants: BTreeMap::new(),
        }
    }

    /// Adopts the `upstream-hash-by` that other Ingresses with the same `hosts` and namespace set for a backend, unless
    /// this Ingress sets its own.
    pub(super) fn share_hashes(&mut self, hosts: &[Host]) {
        if matches!(self.traffic.load_balancer, LoadBalancer::ConsistentHash(_)) {
            return;
        }
        let paths = hosts.iter().flat_map(|host| &host.shared.sticky_paths);
        self.shared_hashes = paths
            .filter(|path| path.is_in_namespace(&self.ingress.namespace))
            .filter_map(|path| Some((path.backend.clone(), path.hash.clone()?)))
            .collect();
    }

    /// Prepares to resolve the backends of one host. `shared` holds the `proxy-ssl-` settings that another Ingress has for
    /// that host. They apply if this Ingress's backends use TLS, and it has no `proxy-ssl-secret` of its own.
    ///
    /// On an error, the Ingress's paths on that host must respond with an error.
    pub(super) fn enter_host(
        &mut self,
        reader: &mut AnnotationReader<'_>,
        shared: Option<&HostBackendTls>,
    ) -> Result<(), Arc<str>> {
        self.host_tls = None;
        if let Some(own_tls) = &self.tls
            && let Some(shared) = shared
            && !reader.ingress.has(Annotation::ProxySslSecret)
        {
            let tls = shared.apply_to(reader, own_tls)?;
            self.host_tls = Some((shared.owner.clone(), Arc::new(tls)));
        }
        Ok(())
    }

    /// Resolves a backend of the Ingress, with the effect of its annotations.
    pub(super) fn resolve(&mut self, backend: &IngressBackend) -> WeightedBackend {
        if let Some(fallback) = self.replacement(backend) {
            let cluster = |key| ClusterKey::new(key, UpstreamProtocol::Http1);
            return weighted_backend(fallback.origin.clone(), Ok(fallback), cluster);
        }

        let mut traffic = self.traffic.clone();
        if let Some((_, hash)) =
            self.shared_hashes.iter().find(|(hashed_backend, _)| hashed_backend == backend)
        {
            traffic.load_balancer = LoadBalancer::ConsistentHash(hash.clone());
        }
        let (service, endpoints) =
            service_endpoints(self.view, self.ingress, backend, self.allows_external_names);
        weighted_backend(service, endpoints, |key| self.cluster(key, traffic))
    }

    /// The Service of `default-backend`, if it has to replace `backend` because that is unresolved or has no endpoints.
    pub(super) fn replacement(&self, backend: &IngressBackend) -> Option<EndpointsKey> {
        let fallback = self.fallback.as_ref()?;
        let (_, endpoints) = service_endpoints(self.view, self.ingress, backend, self.allows_external_names);
        let is_down = match endpoints {
            Ok(key) => self.view.get(&EndpointsOf { key }).endpoints.is_empty(),
            // `BackendGuarded` means that the backend has a protection that we cannot enforce. Its requests must fail,
            // so it is not replaced.
            Err(error) => error.reason != FailureReason::BackendGuarded,
        };
        is_down.then(|| fallback.clone())
    }

    /// Resolves a backend of `canary`, an Ingress that takes a share of this Ingress's requests. The backend gets this
    /// Ingress's settings. `None` if it cannot be used, or is known to have no endpoints.
    pub(super) fn resolve_canary(
        &mut self,
        canary: &ObjectKey,
        backend: &IngressBackend,
    ) -> Option<WeightedBackend> {
        let (service, endpoints) = service_endpoints(self.view, canary, backend, self.allows_external_names);
        let endpoints = endpoints.ok()?;
        if lacks_endpoints(self.view, &endpoints) {
            return None;
        }
        let traffic = self.traffic.clone();
        Some(weighted_backend(service, Ok(endpoints), |key| self.cluster(key, traffic)))
    }

    /// A backend of the Ingress, without the effect of its annotations.
    pub(super) fn resolve_plain(
        &self,
        backend: &IngressBackend,
        protocol: UpstreamProtocol,
    ) -> WeightedBackend {
        let allows_external_names = false;
        let (service, endpoints) = service_endpoints(self.view, self.ingress, backend, allows_external_names);
        weighted_backend(service, endpoints, |key| ClusterKey::new(key, protocol))
    }

    /// The key of the cluster for `endpoints`. If the Ingress has TLS or traffic settings, that is a variant of the plain
    /// cluster, which is added to `variants`.
    fn cluster(&mut self, endpoints: EndpointsKey, traffic: TrafficPolicy) -> ClusterKey {
        let endpoints = if self.uses_cluster_ip {
            with_routing(self.view, &endpoints, Routing::ClusterIp)
        } else {
            endpoints
        };
        let key = ClusterKey::new(endpoints, self.protocol);
        if self.tls.is_none() && traffic.is_default() {
            return key;
        }

        let plain = self.view.get(&ClusterOf { key: key.clone() });

        // The variant is named after the Ingresses whose settings it has, so that different settings get different keys.
        let (variant, tls) = match &self.host_tls {
            Some((owner, tls)) => (format!("{};{owner}", self.ingress), Some(Arc::clone(tls))),
            None => (self.ingress.to_string(), self.tls.clone()),
        };
        let key = ClusterKey { variant: Some(variant.into()), ..key };

        // TLS settings that the plain cluster has take precedence over the annotations.
        let tls = plain.tls.clone().or(tls);
        let policy = Arc::new(TrafficPolicy { retry_budget: plain.policy.retry_budget, ..traffic });
        let cluster = Cluster { key: key.clone(), tls, policy, ..Cluster::clone(&plain) };
        self.variants.insert(key.clone(), Arc::new(cluster));
        key
    }
}

/// The protocol with which to connect to an Ingress's backends.
struct BackendProtocol {
    protocol: UpstreamProtocol,
    uses_tls: bool,
}

/// Reads `backend-protocol`. The default is HTTP/1.1 without TLS.
fn backend_protocol(reader: &mut AnnotationReader<'_>) -> BackendProtocol {
    let plaintext_http = BackendProtocol { protocol: UpstreamProtocol::Http1, uses_tls: false };
    let Some(value) = reader.get(Annotation::BackendProtocol) else { return plaintext_http };
    match value.text.to_ascii_uppercase().as_str() {
        "HTTP" => plaintext_http,
        "HTTPS" => BackendProtocol { protocol: UpstreamProtocol::Http1, uses_tls: true },
        "GRPC" => BackendProtocol { protocol: UpstreamProtocol::Http2, uses_tls: false },
        "GRPCS" => BackendProtocol { protocol: UpstreamProtocol::Http2, uses_tls: true },
        _ => {
            reader.invalid::<()>(&value, "it must be HTTP, HTTPS, GRPC or GRPCS");
            plaintext_http
        }
    }
}

/// Whether a Service is known to have no endpoints.
///
/// When objects are read from files, a Service usually comes without EndpointSlices. That says nothing about the
/// endpoints that it will have in a cluster, so such a Service does not count as having none.
fn lacks_endpoints(view: &View<'_>, key: &EndpointsKey) -> bool {
    let service = ObjectKey::new(Kind::Service, &key.origin.namespace, Arc::clone(&key.origin.name));
    let is_known =
        view.engine().source != Source::Files || !view.attached(Kind::EndpointSlice, &service).is_empty();
    is_known && view.get(&EndpointsOf { key: key.clone() }).endpoints.is_empty()
}

/// A backend of weight 1 that leads to the `cluster` of its endpoints, or fails its requests if they are unresolved.
fn weighted_backend(
    origin: Origin,
    endpoints: Result<EndpointsKey, UnresolvedBackend>,
    cluster: impl FnOnce(EndpointsKey) -> ClusterKey,
) -> WeightedBackend {
    let port = endpoints.as_ref().ok().map(|key| key.port);
    let target = match endpoints {
        Ok(key) => Target::Cluster(cluster(key)),
        Err(UnresolvedBackend { reason, message, .. }) => {
            // 503 is for a backend that is unavailable, and 500 for one with a protection that we cannot enforce.
            let status = if reason == FailureReason::BackendGuarded { 500 } else { 503 };
            Target::Fail(Failure { status, reason, message })
        }
    };
    WeightedBackend {
        origin,
        port,
        weight: 1,
        target,
        filters: Vec::new(),
        is_fallback: false,
        fallback_level: 0,
    }
}

/// The Service that a backend of the Ingress `owner` names, and its endpoints or why they cannot be used.
fn service_endpoints(
    view: &View<'_>,
    owner: &ObjectKey,
    backend: &IngressBackend,
    allows_external_names: bool,
) -> (Origin, Result<EndpointsKey, UnresolvedBackend>) {
    let IngressBackend::Service(name, port) = backend else {
        let message = "the backend is not a service with a name and a port".to_owned();
        return (origin(owner), Err(UnresolvedBackend::new(&UNSUPPORTED_BACKEND_KIND, message)));
    };

    let service = ObjectKey::new(Kind::Service, &owner.namespace, Arc::clone(name));
    let external = view.service(&service).and_then(|service| external_name_endpoints(&service, port));
    let endpoints = match external {
        Some(external) if allows_external_names => Ok(external),
        Some(_) => {
            let message = format!(
                "{service} is of type ExternalName, which needs portcullis.dev/external-names on the class"
            );
            Err(UnresolvedBackend::new(&UNSUPPORTED_BACKEND_TYPE, message))
        }
        None => ingress_port(view, &service, port).map(|port| EndpointsKey {
            origin: origin(&service),
            port,
            transport: Transport::Tcp,
        }),
    };
    (origin(&service), endpoints)
}

/// The endpoints of a Service's first port. A default backend is named without a port, and ingress-nginx uses the first.
pub(super) fn first_port(view: &View<'_>, service: &ObjectKey) -> Option<EndpointsKey> {
    let object = view.service(service)?;
    let ports = object.spec.as_ref()?.ports.as_ref()?;
    let port = ports.first()?.port.try_into().ok()?;
    let backend = IngressBackend::Service(Arc::clone(&service.name), BackendPort::Number(port));
    let allows_external_names = false;
    let (_, endpoints) = service_endpoints(view, service, &backend, allows_external_names);
    endpoints.ok()
}

/// The default backend of the IngressClass. The annotations of the Ingress do not apply to it.
pub(super) fn backend_of_class(reader: &AnnotationReader<'_>) -> Option<WeightedBackend> {
    let endpoints = first_port(reader.validator.view, reader.class.default_backend.as_ref()?)?;
    let service = endpoints.origin.clone();
    Some(weighted_backend(service, Ok(endpoints), |key| ClusterKey::new(key, UpstreamProtocol::Http1)))
}

/// The endpoints of the Service that the `default-backend` annotation names. `None` if it is absent or unusable.
pub(super) fn default_backend(reader: &mut AnnotationReader<'_>) -> Option<EndpointsKey> {
    let value = reader.get(Annotation::DefaultBackend)?;
    let service = reader.ingress.local_object(Kind::Service, value.text);
    let endpoints = service.and_then(|service| first_port(reader.validator.view, &service));
    endpoints
        .or_else(|| reader.ignored(&value, "it must name a Service with a port, in the Ingress's namespace"))
}

/// Reports the backends that cannot be used. Only their own paths fail.
pub(super) fn report_unresolved(reader: &mut AnnotationReader<'_>) {
    let ingress = reader.ingress;
    for (rule_index, rule) in ingress.rules.iter().enumerate() {
        for (path_index, path) in rule.paths.iter().enumerate() {
            report_if_unresolved(reader, &path.backend, || {
                path_field((rule_index, path_index)).field("backend")
            });
        }
    }
    if let Some(backend) = &ingress.default_backend {
        report_if_unresolved(reader, backend, || FieldPath::of("spec").field("defaultBackend"));
    }
}

fn report_if_unresolved(
    reader: &mut AnnotationReader<'_>,
    backend: &IngressBackend,
    field: impl FnOnce() -> FieldPath,
) {
    let (_, endpoints) =
        service_endpoints(reader.validator.view, reader.key, backend, reader.class.allows_external_names);
    if let Err(error) = endpoints {
        reader.validator.add([Finding::new(error.cause, field(), error.message)]);
    }
}

/// An annotation, or its default in the ConfigMap, that is a positive number of seconds.
pub(super) fn seconds(reader: &mut AnnotationReader<'_>, name: Annotation) -> Option<Duration> {
    reader.number(name, 1..=u32::MAX).map(|seconds| Duration::from_secs(seconds.into()))
}

/// The load balancer that `upstream-hash-by` asks for, or else `load-balance`.
fn load_balancer(reader: &mut AnnotationReader<'_>) -> Option<LoadBalancer> {
    if reader.get(Annotation::UpstreamHashBy).is_some() {
        return consistent_hash(reader).map(LoadBalancer::ConsistentHash);
    }
    let value = reader.inherited(Annotation::LoadBalance)?;
    match value.text {
        "round_robin" => Some(LoadBalancer::RoundRobin),
        // We have no EWMA (moving average of latency). Least request stands in for it.
        "ewma" => Some(LoadBalancer::LeastRequest),
        _ => reader.ignored(&value, "it is neither round_robin nor ewma"),
    }
}
