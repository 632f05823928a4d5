//! The backends of an Ingress, and the annotations about how they are reached.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use portcullis_api::ingress::{Annotation, BackendPort, IngressBackend, path_field};
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{
    Cluster, ClusterKey, ConsistentHash, EndpointsKey, Failure, FailureReason, Filter, HashCookie, HashKey,
    HeaderName, Hostname, LoadBalancer, Mirror, MirrorShare, Origin, Retry, RetryOptions, SessionCarrier,
    SessionPersistence, Target, TrafficPolicy, Transport, UpstreamProtocol, UpstreamTls, WeightedBackend,
};

use super::backend_tls::{self, HostBackendTls};
use super::reader::{AnnotationReader, Setting, is_off};
use super::variables::is_name_character;
use crate::base::causes::{UNSUPPORTED_BACKEND_KIND, UNSUPPORTED_BACKEND_TYPE};
use crate::base::finding::Finding;
use crate::base::origin::origin;
use crate::base::view::View;
use crate::references::backends::{
    ClusterOf, EndpointsOf, Routing, ServiceCluster, UnresolvedBackend, external_name_endpoints,
    ingress_port, with_routing,
};

/// Resolves the backends of one Ingress, and collects their cluster variants.
pub(super) struct BackendResolver<'a> {
    view: &'a View<'a>,
    ingress: &'a ObjectKey,
    protocol: UpstreamProtocol,
    tls: Option<Arc<UpstreamTls>>,
    /// What replaces `tls` on the current host, and the Ingress that it comes from.
    host_tls: Option<(ObjectKey, Arc<UpstreamTls>)>,
    /// What replaces a backend without endpoints.
    fallback: Option<EndpointsKey>,
    allows_external_names: bool,
    uses_cluster_ip: bool,
    traffic: TrafficPolicy,
    pub(super) variants: BTreeMap<ClusterKey, Arc<Cluster>>,
}

impl<'a> BackendResolver<'a> {
    pub(super) fn read(
        reader: &mut AnnotationReader<'a>,
        snippet_name: Option<Hostname>,
    ) -> BackendResolver<'a> {
        let protocol = reader.get(Annotation::BackendProtocol).and_then(|value| {
            match value.text.to_ascii_uppercase().as_str() {
                "HTTP" => None,
                "HTTPS" => Some((UpstreamProtocol::Http1, true)),
                "GRPC" => Some((UpstreamProtocol::Http2, false)),
                "GRPCS" => Some((UpstreamProtocol::Http2, true)),
                _ => reader.invalid(&value, "it must be HTTP, HTTPS, GRPC or GRPCS"),
            }
        });
        let (protocol, uses_tls) = protocol.unwrap_or((UpstreamProtocol::Http1, false));
        if let Some(verify) =
            reader.get(Annotation::ProxySslVerify).filter(|value| !uses_tls && !is_off(value.text))
        {
            reader.invalid::<()>(&verify, "it needs backend-protocol HTTPS or GRPCS");
        }
        BackendResolver {
            view: reader.validator.view,
            ingress: reader.key,
            protocol,
            tls: uses_tls.then(|| Arc::new(backend_tls::read(reader, protocol, snippet_name))),
            host_tls: None,
            fallback: default_backend(reader),
            allows_external_names: reader.class.allows_external_names,
            uses_cluster_ip: reader.is_on(Annotation::ServiceUpstream, false),
            traffic: TrafficPolicy {
                connect_timeout: seconds(reader, Annotation::ProxyConnectTimeout),
                load_balancer: load_balancer(reader).unwrap_or_default(),
                ..TrafficPolicy::default()
            },
            variants: BTreeMap::new(),
        }
    }

    /// Applies a host's `proxy-ssl-` settings to the backends that follow. The error closes the Ingress's paths there.
    pub(super) fn enter_host(
        &mut self,
        reader: &mut AnnotationReader<'_>,
        shared: Option<&HostBackendTls>,
    ) -> Result<(), Arc<str>> {
        self.host_tls = None;
        if let Some((own, shared)) = self.tls.as_ref().zip(shared)
            && !reader.ingress.has(Annotation::ProxySslSecret)
        {
            self.host_tls = Some((shared.owner.clone(), Arc::new(shared.cover(reader, own)?)));
        }
        Ok(())
    }

    /// A backend of `owner`, which is the Ingress or its canary.
    pub(super) fn resolve(&mut self, owner: &ObjectKey, backend: &IngressBackend) -> WeightedBackend {
        let (service, endpoints) = service_endpoints(self.view, owner, backend, self.allows_external_names);
        let is_down = || match &endpoints {
            Ok(key) => self.view.get(&EndpointsOf { key: key.clone() }).endpoints.is_empty(),
            Err(error) => error.reason != FailureReason::BackendGuarded,
        };
        match self.fallback.clone().filter(|_| owner == self.ingress && is_down()) {
            Some(fallback) => weighted(fallback.origin.clone(), Ok(fallback), |key| {
                ClusterKey::new(key, UpstreamProtocol::Http1)
            }),
            None => weighted(service, endpoints, |key| self.cluster(key)),
        }
    }

    /// A backend of the Ingress, without the effect of its annotations.
    pub(super) fn resolve_plain(
        &self,
        backend: &IngressBackend,
        protocol: UpstreamProtocol,
    ) -> WeightedBackend {
        let (service, endpoints) = service_endpoints(self.view, self.ingress, backend, false);
        weighted(service, endpoints, |key| ClusterKey::new(key, protocol))
    }

    fn cluster(&mut self, endpoints: EndpointsKey) -> ClusterKey {
        let endpoints = if self.uses_cluster_ip {
            with_routing(self.view, &endpoints, Routing::ClusterIp)
        } else {
            endpoints
        };
        let key = ClusterKey::new(endpoints, self.protocol);
        if self.tls.is_none() && self.traffic.is_default() {
            return key;
        }
        let plain = self.view.get(&ClusterOf { key: key.clone() });
        let (variant, tls) = match &self.host_tls {
            Some((owner, tls)) => (format!("{};{owner}", self.ingress), Some(Arc::clone(tls))),
            None => (self.ingress.to_string(), self.tls.clone()),
        };
        let key = ClusterKey { variant: Some(variant.into()), ..key };
        let tls = plain.tls.clone().or(tls);
        let policy =
            Arc::new(TrafficPolicy { retry_budget: plain.policy.retry_budget, ..self.traffic.clone() });
        self.variants.insert(
            key.clone(),
            Arc::new(Cluster { key: key.clone(), tls, policy, ..Cluster::clone(&plain) }),
        );
        key
    }
}

fn weighted(
    origin: Origin,
    endpoints: Result<EndpointsKey, UnresolvedBackend>,
    cluster: impl FnOnce(EndpointsKey) -> ClusterKey,
) -> WeightedBackend {
    let port = endpoints.as_ref().ok().map(|key| key.port);
    let target = match endpoints {
        Ok(key) => Target::Cluster(cluster(key)),
        Err(UnresolvedBackend { reason, message, .. }) => {
            let status = if reason == FailureReason::BackendGuarded { 500 } else { 503 };
            Target::Fail(Failure { status, reason, message })
        }
    };
    WeightedBackend { origin, port, weight: 1, target, filters: Vec::new(), is_fallback: false }
}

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
    let endpoints = match view.service(&service).and_then(|service| external_name_endpoints(&service, port)) {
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

/// The endpoints of a Service's first port, which is what ingress-nginx takes of a default backend.
pub(super) fn first_port(view: &View<'_>, service: &ObjectKey) -> Option<EndpointsKey> {
    let port = view.service(service)?.spec.as_ref()?.ports.as_ref()?.first()?.port.try_into().ok()?;
    service_endpoints(
        view,
        service,
        &IngressBackend::Service(Arc::clone(&service.name), BackendPort::Number(port)),
        false,
    )
    .1
    .ok()
}

/// The default backend of the class, which the annotations of an Ingress do not reach.
pub(super) fn backend_of_class(reader: &AnnotationReader<'_>) -> Option<WeightedBackend> {
    let endpoints = first_port(reader.validator.view, reader.class.default_backend.as_ref()?)?;
    let service = endpoints.origin.clone();
    Some(weighted(service, Ok(endpoints), |key| ClusterKey::new(key, UpstreamProtocol::Http1)))
}

/// That of the annotation.
pub(super) fn default_backend(reader: &mut AnnotationReader<'_>) -> Option<EndpointsKey> {
    let value = reader.get(Annotation::DefaultBackend)?;
    let service = reader.ingress.local_object(Kind::Service, value.text);
    let endpoints = service.and_then(|service| first_port(reader.validator.view, &service));
    endpoints
        .or_else(|| reader.ignored(&value, "it must name a Service with a port, in the Ingress's namespace"))
}

/// Reports the backends that cannot be used. Only their own paths fail.
pub(super) fn report_unresolved(reader: &mut AnnotationReader<'_>) {
    let mut check = |backend, path: &dyn Fn() -> FieldPath| {
        if let (_, Err(error)) =
            service_endpoints(reader.validator.view, reader.key, backend, reader.class.allows_external_names)
        {
            reader.validator.add([Finding::new(error.cause, path(), error.message)]);
        }
    };
    for (rule, of_rule) in reader.ingress.rules.iter().enumerate() {
        for (index, path) in of_rule.paths.iter().enumerate() {
            check(&path.backend, &|| path_field((rule, index)).field("backend"));
        }
    }
    reader
        .ingress
        .default_backend
        .iter()
        .for_each(|backend| check(backend, &|| FieldPath::of("spec").field("defaultBackend")));
}

pub(super) fn seconds(reader: &mut AnnotationReader<'_>, name: Annotation) -> Option<Duration> {
    reader.number(name, 1..=u32::MAX).map(|seconds| Duration::from_secs(seconds.into()))
}

fn load_balancer(reader: &mut AnnotationReader<'_>) -> Option<LoadBalancer> {
    if let Some(value) = reader.get(Annotation::UpstreamHashBy) {
        let key = hash_key(value.text).or_else(|| {
            reader.ignored(&value, "its key must be $remote_addr, or one $http_, $cookie_ or $arg_ variable")
        });
        return key.map(|key| LoadBalancer::ConsistentHash(ConsistentHash::by(key)));
    }
    let value = reader.inherited(Annotation::LoadBalance)?;
    match value.text {
        "round_robin" => Some(LoadBalancer::RoundRobin),
        "ewma" => Some(LoadBalancer::LeastRequest),
        _ => reader.ignored(&value, "it is neither round_robin nor ewma"),
    }
}

fn hash_key(text: &str) -> Option<HashKey> {
    match text.strip_prefix('$').filter(|name| name.chars().all(is_name_character))?.split_once('_')? {
        ("remote", "addr") | ("binary", "remote_addr") => Some(HashKey::SourceAddress),
        (_, "") => None,
        ("http", name) => HeaderName::new(&name.replace('_', "-")).map(HashKey::Header),
        ("arg", name) => Some(HashKey::QueryParameter(name.into())),
        ("cookie", name) => {
            Some(HashKey::Cookie(HashCookie { name: name.into(), ttl: None, attributes: Default::default() }))
        }
        _ => None,
    }
}

pub(super) fn retry(reader: &mut AnnotationReader<'_>) -> Retry {
    // In nginx 0 tries every endpoint, whose number is not known here.
    let tries = reader.number(Annotation::ProxyNextUpstreamTries, 1..=Retry::MAX_ATTEMPTS).unwrap_or(3);
    let mut retry = Retry {
        codes: Vec::new(),
        attempts: tries - 1,
        backoff: Retry::DEFAULT_BACKOFF,
        options: RetryOptions::default(),
    };
    let Some(value) = reader.inherited(Annotation::ProxyNextUpstream) else { return retry };
    let has = |condition: &str| value.text.split_whitespace().any(|word| word == condition);
    retry.codes =
        [403, 404, 429, 500, 502, 503, 504].into_iter().filter(|code| has(&format!("http_{code}"))).collect();
    if has("off") {
        retry.attempts = 0;
    } else if !retry.codes.is_empty() && !has("non_idempotent") {
        reader.validator.partly_ignored(
            &value.path,
            "statuses are retried only with non_idempotent, and then for all methods",
        );
        retry.codes.clear();
    }
    retry
}

pub(super) fn mirror(reader: &mut AnnotationReader<'_>) -> Option<Filter> {
    let value = reader.get(Annotation::MirrorTarget)?;
    let url = value.text.strip_suffix("$request_uri").map(|url| url.trim_end_matches('/'));
    let url = url.filter(|url| url.matches('/').count() == 2 && !url.contains(['$', '?']));
    let url =
        url.or_else(|| reader.ignored(&value, "it must be a scheme and a host, followed by $request_uri"))?;
    let ServiceCluster { cluster, origin, port, .. } =
        ServiceCluster::of_url(&mut reader.validator, &value.path, url)?;
    Some(Filter::Mirror(Mirror { origin, port, cluster, share: MirrorShare::ALL }))
}

/// The cookie of sticky sessions.
pub(super) struct Affinity {
    pub(super) name: Arc<str>,
    path: Option<Arc<str>>,
    max_age: Option<Duration>,
}

impl Affinity {
    pub(super) fn read(reader: &mut AnnotationReader<'_>) -> Option<Affinity> {
        let kind = reader.get(Annotation::Affinity)?;
        if kind.text != "cookie" {
            return reader.ignored(&kind, "it must be cookie");
        }
        let name = reader.get(Annotation::SessionCookieName).and_then(|value| cookie_name(reader, &value));
        let path =
            reader.get(Annotation::SessionCookiePath).and_then(|value| match is_cookie_path(value.text) {
                true => Some(value.text.into()),
                false => reader.ignored(&value, "it is not a path"),
            });
        let max_age = seconds(reader, Annotation::SessionCookieMaxAge)
            .or(seconds(reader, Annotation::SessionCookieExpires));
        Some(Affinity { name: name.unwrap_or_else(|| "INGRESSCOOKIE".into()), path, max_age })
    }

    /// The filter for a rule with this path.
    pub(super) fn filter(&self, path: &str) -> Filter {
        let path = self.path.clone().unwrap_or_else(|| if is_cookie_path(path) { path } else { "/" }.into());
        let carrier =
            SessionCarrier::Cookie { name: Arc::clone(&self.name), path, permanent: self.max_age.is_some() };
        Filter::Session(SessionPersistence { carrier, absolute_timeout: self.max_age })
    }
}

/// A cookie's name is a token, like a header's, but keeps its case.
pub(super) fn cookie_name(reader: &mut AnnotationReader<'_>, value: &Setting<'_>) -> Option<Arc<str>> {
    HeaderName::new(value.text)
        .map(|_| value.text.into())
        .or_else(|| reader.ignored(value, "it is not the name of a cookie"))
}

fn is_cookie_path(text: &str) -> bool {
    text.starts_with('/') && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte))
}
