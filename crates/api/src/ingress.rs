//! Ingress and IngressClass (`networking.k8s.io/v1`).

mod settings;
pub mod snippet;

use std::sync::Arc;

pub use k8s_openapi::api::networking::v1::IngressClass;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Serialize;

use crate::{Diagnostic, FieldPath, Kind, ObjectKey};
pub use settings::{Annotation, ConfigKey, Definition, Risk, Role, Scope, Support, ValueType};

/// The `controller` of our own IngressClasses.
pub const CONTROLLER: &str = "portcullis.dev/ingress-controller";
/// The `controller` of ingress-nginx's classes. That field is immutable, so a class that we take over from ingress-nginx
/// keeps this value.
pub const NGINX_CONTROLLER: &str = "k8s.io/ingress-nginx";
/// What the names of ingress-nginx's annotations start with.
pub const ANNOTATION_PREFIX: &str = "nginx.ingress.kubernetes.io/";
/// The annotation of an IngressClass that names ingress-nginx's ConfigMap, as `namespace/name`.
pub const CONFIG_MAP_ANNOTATION: &str = "portcullis.dev/config-map";
/// The annotation of an IngressClass that names the Service of `--default-backend-service`, as `namespace/name`.
pub const DEFAULT_BACKEND_ANNOTATION: &str = "portcullis.dev/default-backend";
#[doc(hidden)]
#[deprecated(note = "use `Definition::referent`")]
pub const REFERRING_KEYS: [&str; 2] = [ConfigKey::AddHeaders.name(), ConfigKey::ProxySetHeaders.name()];
/// The maximum number of names in the `server-alias` annotation.
pub const MAX_ALIASES: usize = 16;

/// An Ingress, as far as it can be read.
///
/// Admission never rejects an Ingress, and records its `problems` instead. The Ingress may belong to another controller.
/// And if it is ours, dropping it would let the requests for its paths fall through to another Ingress.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Ingress {
    /// Name, namespace, annotations and the like.
    pub metadata: ObjectMeta,
    /// `ingressClassName`, or else the annotation `kubernetes.io/ingress.class`. Empty without either.
    pub class: Arc<str>,
    /// The backend for requests that match no path.
    pub default_backend: Option<IngressBackend>,
    /// The entries of `spec.rules`.
    pub rules: Vec<IngressRule>,
    /// The entries of `spec.tls`.
    pub tls: Vec<IngressTls>,
    /// What `kubectl apply` would reject the Ingress for.
    pub problems: Vec<Diagnostic>,
}

/// The paths of one host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IngressRule {
    /// The host, in lower case. An empty host stands for all hosts that no other rule names.
    pub host: Arc<str>,
    /// The entries of `http.paths`.
    pub paths: Vec<IngressPath>,
}

/// A path and its backend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IngressPath {
    /// The path, which starts with a slash.
    pub path: Arc<str>,
    /// How the path is matched.
    pub path_type: PathType,
    /// Where the path's requests go.
    pub backend: IngressBackend,
}

/// How a path is matched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum PathType {
    /// The whole path.
    Exact,
    /// A prefix of whole segments.
    Prefix,
    /// Matched like `Prefix`, as in ingress-nginx.
    ImplementationSpecific,
}

/// Where requests go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IngressBackend {
    /// A Service of the same namespace, and its port.
    Service(Arc<str>, BackendPort),
    /// A `resource`, or nothing that can be read.
    Other,
}

/// A port of a Service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackendPort {
    /// By number.
    Number(u16),
    /// By name.
    Name(Arc<str>),
}

/// An entry of `spec.tls`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct IngressTls {
    /// The hosts, in lower case.
    pub hosts: Vec<Arc<str>>,
    /// The Secret with the certificate. Without one, the hosts get the default certificate.
    pub secret_name: Option<Arc<str>>,
}

/// The status of an Ingress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct IngressStatus {
    /// Where clients reach the Ingress.
    pub load_balancer: LoadBalancerStatus,
}

/// The addresses of an Ingress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LoadBalancerStatus {
    /// One entry for each address.
    pub ingress: Vec<IngressAddress>,
}

/// An address of an Ingress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum IngressAddress {
    /// An IP address.
    Ip(Arc<str>),
    /// A DNS name.
    Hostname(Arc<str>),
}

impl Ingress {
    /// The annotations of ingress-nginx, without their prefix.
    pub fn nginx_annotations(&self) -> impl Iterator<Item = (&str, &str)> {
        let all = self.metadata.annotations.iter().flatten();
        all.filter_map(|(name, value)| Some((name.strip_prefix(ANNOTATION_PREFIX)?, value.trim())))
    }

    /// The value of an annotation of ingress-nginx, unless it is empty.
    pub fn value_of(&self, annotation: Annotation) -> Option<&str> {
        self.value_by_name(annotation.name())
    }

    /// Whether an annotation of ingress-nginx is set and not empty.
    pub fn has(&self, annotation: Annotation) -> bool {
        self.value_of(annotation).is_some()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `value_of`")]
    pub fn annotation(&self, name: &str) -> Option<&str> {
        self.value_by_name(name)
    }

    fn value_by_name(&self, name: &str) -> Option<&str> {
        let mut annotations = self.nginx_annotations();
        annotations.find(|(other, value)| *other == name && !value.is_empty()).map(|(_, value)| value)
    }

    /// The key of the IngressClass, under which the Ingress is indexed as a child. Without a class, the name is empty.
    pub fn class_key(&self) -> ObjectKey {
        ObjectKey::new(Kind::IngressClass, "", Arc::clone(&self.class))
    }

    /// The hosts of the rules, sorted and distinct. An Ingress with only a default backend has one host, the empty one.
    pub fn hosts(&self) -> Vec<Arc<str>> {
        let mut hosts: Vec<Arc<str>> = self.rules.iter().map(|rule| Arc::clone(&rule.host)).collect();
        if hosts.is_empty() && self.default_backend.is_some() {
            hosts.push(Arc::default());
        }
        hosts.sort();
        hosts.dedup();
        hosts
    }

    /// The names in `server-alias`, in lower case.
    pub fn aliases(&self) -> impl Iterator<Item = Arc<str>> {
        let list = self.value_of(Annotation::ServerAlias).unwrap_or_default();
        let names = list.split(',').flat_map(str::split_whitespace);
        names.map(|name| name.to_ascii_lowercase().into())
    }

    /// The paths of a host, each with the indexes that [`path_field`] takes.
    pub fn paths_of<'a>(&'a self, host: &'a str) -> impl Iterator<Item = ((usize, usize), &'a IngressPath)> {
        let rules = self.rules.iter().enumerate().filter(move |(_, rule)| *rule.host == *host);
        rules.flat_map(|(rule_index, rule)| {
            let paths = rule.paths.iter().enumerate();
            paths.map(move |(path_index, path)| ((rule_index, path_index), path))
        })
    }

    /// The Services and ports of all backends, possibly with duplicates.
    pub fn services(&self) -> impl Iterator<Item = (&Arc<str>, &BackendPort)> {
        let path_backends = self.rules.iter().flat_map(|rule| &rule.paths).map(|path| &path.backend);
        path_backends.chain(&self.default_backend).filter_map(|backend| match backend {
            IngressBackend::Service(name, port) => Some((name, port)),
            IngressBackend::Other => None,
        })
    }

    /// The object that an annotation names as `name` or `namespace/name`. `None` if it is in another namespace.
    pub fn local_object(&self, kind: Kind, reference: &str) -> Option<ObjectKey> {
        let ingress_namespace = self.metadata.namespace.as_deref().unwrap_or_default();
        let (namespace, name) = reference.split_once('/').unwrap_or((ingress_namespace, reference));
        if namespace != ingress_namespace {
            return None;
        }
        checked_object_key(kind, namespace, name)
    }

    /// The objects that the Ingress refers to, possibly with duplicates.
    pub fn references(&self) -> impl Iterator<Item = ObjectKey> {
        let services = self.services().map(|(name, _)| (Kind::Service, &**name));
        let certificates =
            self.tls.iter().filter_map(|tls| Some((Kind::Secret, tls.secret_name.as_deref()?)));
        let annotated = self
            .nginx_annotations()
            .filter_map(|(name, value)| Some((Annotation::from_name(name)?.definition().referent()?, value)));
        services.chain(certificates).chain(annotated).filter_map(|(kind, name)| self.local_object(kind, name))
    }
}

/// The field of a path, given the index of its rule and its index within that rule.
pub fn path_field((rule, path): (usize, usize)) -> FieldPath {
    FieldPath::of("spec").field("rules").index(rule).fields("http.paths").index(path)
}

/// The Gateway that serves a class. `None` unless the class has a [built-in controller](is_built_in_controller).
pub fn class_gateway(class: &IngressClass) -> Option<ObjectKey> {
    if is_built_in_controller(class_controller(class)) { named_gateway(class) } else { None }
}

/// The Gateway in the parameters of a class, whatever its controller.
pub fn named_gateway(class: &IngressClass) -> Option<ObjectKey> {
    let parameters = class.spec.as_ref()?.parameters.as_ref()?;
    if Kind::of(parameters.api_group.as_deref()?, &parameters.kind) != Some(Kind::Gateway) {
        return None;
    }
    checked_object_key(Kind::Gateway, parameters.namespace.as_deref().unwrap_or("default"), &parameters.name)
}

/// The `controller` of a class. Empty if it has none.
pub fn class_controller(class: &IngressClass) -> &str {
    class.spec.as_ref().and_then(|spec| spec.controller.as_deref()).unwrap_or_default()
}

/// Whether the classes with this `controller` are served by an installation that has no custom controller name.
pub fn is_built_in_controller(controller: &str) -> bool {
    matches!(controller, CONTROLLER | NGINX_CONTROLLER)
}

/// Whether a class is meant for the Ingresses that name none.
pub fn is_default_class(class: &IngressClass) -> bool {
    let annotations = class.metadata.annotations.as_ref();
    annotations
        .and_then(|all| all.get("ingressclass.kubernetes.io/is-default-class"))
        .is_some_and(|value| value == "true")
}

/// The ConfigMap of a class, if it has a valid [`CONFIG_MAP_ANNOTATION`].
pub fn class_config_map(class: &IngressClass) -> Option<ObjectKey> {
    qualified_object(Kind::ConfigMap, class.metadata.annotations.as_ref()?.get(CONFIG_MAP_ANNOTATION)?)
}

/// The default backend of a class, if it has a valid [`DEFAULT_BACKEND_ANNOTATION`].
pub fn class_default_backend(class: &IngressClass) -> Option<ObjectKey> {
    qualified_object(Kind::Service, class.metadata.annotations.as_ref()?.get(DEFAULT_BACKEND_ANNOTATION)?)
}

/// The object that a text names as `namespace/name`.
pub fn qualified_object(kind: Kind, text: &str) -> Option<ObjectKey> {
    let (namespace, name) = text.trim().split_once('/')?;
    checked_object_key(kind, namespace, name)
}

/// The key of an object. `None` unless both parts are DNS names. We must check that, because no API server validates a
/// name in an annotation, and the name ends up in the URL with which we request the object from the API server.
fn checked_object_key(kind: Kind, namespace: &str, name: &str) -> Option<ObjectKey> {
    (is_dns_name(namespace) && is_dns_name(name)).then(|| ObjectKey::new(kind, namespace, name))
}

/// Whether this is a DNS name in lower case, which may start with `*.`.
pub fn is_host(text: &str) -> bool {
    is_dns_name(text.strip_prefix("*.").unwrap_or(text))
}

fn is_dns_name(text: &str) -> bool {
    crate::names::SectionName::new(text).is_ok()
}
