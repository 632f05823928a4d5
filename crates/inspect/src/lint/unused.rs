//! Objects that have no effect.

use portcullis_api::listener::ListenerStatus;
use portcullis_api::secret::Secret;
use portcullis_api::status::{ConditionStatus, condition_status};
use portcullis_api::{Diagnostic, FieldPath, Kind, Object, ObjectKey};
use portcullis_controller_core::object_key;
use portcullis_resolve::{Resolved, Status};
use portcullis_store::{Bucket, Store};

use super::rules::{NO_ENDPOINTS, UNUSED_BACKEND, UNUSED_CERTIFICATE, UNUSED_LISTENER};

/// What to do about an InferencePool without endpoints.
pub(crate) const NO_MEMBERS_HINT: &str = "in a cluster, check that its selector matches pods that are ready; with files, add a Pod \
                                          with those labels and an IP address in status.podIP";

/// The kinds that refer to backends.
const ROUTES: [Kind; 6] =
    [Kind::Ingress, Kind::HttpRoute, Kind::GrpcRoute, Kind::TlsRoute, Kind::TcpRoute, Kind::UdpRoute];
/// The kinds that refer to certificates.
const TLS_USERS: [Kind; 7] = [
    Kind::Ingress,
    Kind::Gateway,
    Kind::ListenerSet,
    Kind::Backend,
    Kind::XBackend,
    Kind::ClientTrafficPolicy,
    Kind::EnvoyProxy,
];

pub(super) fn lint(store: &Store, resolved: &Resolved) -> Vec<Diagnostic> {
    let backends = [Kind::Service, Kind::Backend, Kind::XBackend, Kind::InferencePool]
        .into_iter()
        .flat_map(|kind| store.list(kind));
    let mut found: Vec<Diagnostic> =
        backends.filter_map(|object| unused_backend(store, &object.key())).collect();
    found.extend(store.list(Kind::Secret).filter_map(|object| unused_secret(store, object)));
    found.extend(unused_listeners(resolved));
    found.extend(missing_endpoints(store, resolved));
    found.extend(empty_pools(store, resolved));
    found
}

fn is_referred_to(store: &Store, key: &ObjectKey, by: &[Kind]) -> bool {
    by.iter().any(|kind| store.count(&Bucket::referring(*kind, key.clone())) > 0)
}

fn unused_backend(store: &Store, key: &ObjectKey) -> Option<Diagnostic> {
    let unused = !is_referred_to(store, key, &ROUTES)
        && !is_referred_to(
            store,
            key,
            &[Kind::Backend, Kind::EnvoyProxy, Kind::XTelemetryPolicy, Kind::InferencePool],
        )
        && !serves_xbackend(store, key);
    unused.then(|| {
        let message = format!("no route refers to {key}");
        Diagnostic::new(&UNUSED_BACKEND, FieldPath::ROOT, message).about(key.clone())
    })
}

/// Whether this is a Service whose selector is that of an XBackend, which takes its endpoints from it.
fn serves_xbackend(store: &Store, key: &ObjectKey) -> bool {
    let Some(Object::Service(service)) = store.get(key) else { return false };
    let labels = || service.spec.iter().flat_map(|spec| spec.selector.iter().flatten());
    store.bucket(&Bucket::in_namespace(Kind::XBackend, key.namespace.clone())).any(|object| {
        let Object::XBackend(backend) = object else { return false };
        backend.spec.endpoint_selector.as_ref().is_some_and(|selector| {
            let wanted = selector.match_labels.iter().map(|(name, value)| (&**name, value.as_str()));
            wanted.eq(labels().map(|(name, value)| (name.as_str(), value.as_str())))
        })
    })
}

fn unused_secret(store: &Store, object: &Object) -> Option<Diagnostic> {
    let Object::Secret(secret) = object else { return None };
    let key = object.key();
    let unused = is_certificate(secret) && !is_referred_to(store, &key, &TLS_USERS);
    unused.then(|| {
        let message = format!("no listener uses {key}");
        Diagnostic::new(&UNUSED_CERTIFICATE, FieldPath::ROOT, message).about(key.clone())
    })
}

fn is_certificate(secret: &Secret) -> bool {
    secret.data.contains_key("tls.crt")
}

fn unused_listeners(resolved: &Resolved) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    for (key, status) in &resolved.statuses {
        let listeners = match &**status {
            Status::Gateway(status) => &status.listeners,
            Status::ListenerSet(status) => &status.listeners,
            Status::GatewayClass(_)
            | Status::Route(_)
            | Status::Policy(_)
            | Status::EnvoyProxy(_)
            | Status::Backend(_)
            | Status::Ingress(_) => {
                continue;
            }
        };
        let idle = listeners.iter().enumerate().filter(|(_, listener)| is_idle(listener));
        found.extend(idle.map(|(index, listener)| {
            let path = FieldPath::of("spec").field("listeners").index(index);
            let message = format!("no route is attached to listener {}", listener.name);
            Diagnostic::new(&UNUSED_LISTENER, path, message).about(key.clone())
        }));
    }
    found
}

/// Accepted, and without a route.
fn is_idle(listener: &ListenerStatus) -> bool {
    listener.attached_routes == 0
        && condition_status(&listener.conditions, "Accepted") == Some(&ConditionStatus::True)
}

fn missing_endpoints(store: &Store, resolved: &Resolved) -> Vec<Diagnostic> {
    let empty = resolved.model.endpoints.values().filter(|endpoints| endpoints.endpoints.is_empty());
    let services = empty.filter(|endpoints| *endpoints.key.origin.kind == *Kind::Service.as_str());
    let findings = services.map(|endpoints| {
        let origin = &endpoints.key.origin;
        let key = ObjectKey::new(Kind::Service, origin.namespace.clone(), origin.name.clone());
        let message = format!("{} has no endpoints", endpoints.key);
        let found = Diagnostic::new(&NO_ENDPOINTS, FieldPath::ROOT, message).about(key.clone());
        match store.count(&Bucket::endpoints_of(key)) {
            0 => found,
            _ => found.with_hint("its EndpointSlice needs a ready address, and a port with the same name as the Service's port"),
        }
    });
    findings.collect()
}

fn empty_pools(store: &Store, resolved: &Resolved) -> Vec<Diagnostic> {
    let empty = resolved.model.endpoints.values().filter(|endpoints| endpoints.endpoints.is_empty());
    let findings = empty.filter_map(|endpoints| {
        let key = object_key(&endpoints.key.origin)?;
        let Object::InferencePool(pool) = store.get(&key)? else { return None };
        let labels: Vec<String> =
            pool.spec.selector.labels().map(|(name, value)| format!("{name}={value}")).collect();
        let message =
            format!("{key} has no members: no ready Pod with an address has the labels {}", labels.join(","));
        let path = FieldPath::of("spec").field("selector");
        Some(Diagnostic::new(&NO_ENDPOINTS, path, message).with_hint(NO_MEMBERS_HINT).about(key))
    });
    findings.collect()
}
