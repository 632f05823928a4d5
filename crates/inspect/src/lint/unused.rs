//! Points out objects that have no effect: backends, certificates and listeners that nothing uses, and backends without
//! endpoints. These are only notes, since they may be intended.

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
/// The other kinds that can refer to a Service or Backend.
const OTHER_BACKEND_USERS: [Kind; 4] =
    [Kind::Backend, Kind::EnvoyProxy, Kind::XTelemetryPolicy, Kind::InferencePool];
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

/// Notes the backends, certificates and listeners that nothing uses, and the backends without endpoints.
pub(super) fn lint(store: &Store, resolved: &Resolved) -> Vec<Diagnostic> {
    let backends = [Kind::Service, Kind::Backend, Kind::XBackend, Kind::InferencePool]
        .into_iter()
        .flat_map(|kind| store.list(kind));
    let mut notes: Vec<Diagnostic> =
        backends.filter_map(|object| unused_backend(store, &object.key())).collect();
    notes.extend(store.list(Kind::Secret).filter_map(|object| unused_secret(store, object)));
    notes.extend(unused_listeners(resolved));
    notes.extend(missing_endpoints(store, resolved));
    notes.extend(empty_pools(store, resolved));
    notes
}

fn is_referred_to(store: &Store, key: &ObjectKey, referring_kinds: &[Kind]) -> bool {
    referring_kinds.iter().any(|kind| store.count(&Bucket::referring(*kind, key.clone())) > 0)
}

fn unused_backend(store: &Store, key: &ObjectKey) -> Option<Diagnostic> {
    let is_used = is_referred_to(store, key, &ROUTES)
        || is_referred_to(store, key, &OTHER_BACKEND_USERS)
        || serves_xbackend(store, key);
    if is_used {
        return None;
    }
    let message = format!("no route refers to {key}");
    Some(Diagnostic::new(&UNUSED_BACKEND, FieldPath::ROOT, message).about(key.clone()))
}

/// Whether this Service has the same selector as an XBackend in its namespace. The XBackend takes its endpoints from
/// such a Service, so the Service is in use although nothing refers to it by name.
fn serves_xbackend(store: &Store, key: &ObjectKey) -> bool {
    let Some(Object::Service(service)) = store.get(key) else { return false };
    let service_labels: Vec<(&str, &str)> =
        match service.spec.as_ref().and_then(|spec| spec.selector.as_ref()) {
            Some(selector) => selector.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect(),
            None => Vec::new(),
        };

    store.bucket(&Bucket::in_namespace(Kind::XBackend, key.namespace.clone())).any(|object| {
        let Object::XBackend(backend) = object else { return false };
        let Some(selector) = &backend.spec.endpoint_selector else { return false };
        let backend_labels = selector.match_labels.iter().map(|(name, value)| (&**name, value.as_str()));
        backend_labels.eq(service_labels.iter().copied())
    })
}

fn unused_secret(store: &Store, object: &Object) -> Option<Diagnostic> {
    let Object::Secret(secret) = object else { return None };
    let key = object.key();
    if !is_certificate(secret) || is_referred_to(store, &key, &TLS_USERS) {
        return None;
    }
    let message = format!("no listener uses {key}");
    Some(Diagnostic::new(&UNUSED_CERTIFICATE, FieldPath::ROOT, message).about(key))
}

fn is_certificate(secret: &Secret) -> bool {
    secret.data.contains_key("tls.crt")
}

fn unused_listeners(resolved: &Resolved) -> Vec<Diagnostic> {
    let mut notes = Vec::new();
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

        for (index, listener) in
            listeners.iter().enumerate().filter(|(_, listener)| is_accepted_without_routes(listener))
        {
            let path = FieldPath::of("spec").field("listeners").index(index);
            let message = format!("no route is attached to listener {}", listener.name);
            notes.push(Diagnostic::new(&UNUSED_LISTENER, path, message).about(key.clone()));
        }
    }
    notes
}

/// Whether a listener is accepted, but has no route.
fn is_accepted_without_routes(listener: &ListenerStatus) -> bool {
    listener.attached_routes == 0
        && condition_status(&listener.conditions, "Accepted") == Some(&ConditionStatus::True)
}

/// A note for each port of a Service that is used, but has no endpoints.
fn missing_endpoints(store: &Store, resolved: &Resolved) -> Vec<Diagnostic> {
    let empty = resolved.model.endpoints.values().filter(|endpoints| endpoints.endpoints.is_empty());

    let mut notes = Vec::new();
    for endpoints in empty.filter(|endpoints| *endpoints.key.origin.kind == *Kind::Service.as_str()) {
        let origin = &endpoints.key.origin;
        let key = ObjectKey::new(Kind::Service, origin.namespace.clone(), origin.name.clone());
        let message = format!("{} has no endpoints", endpoints.key);
        let mut note = Diagnostic::new(&NO_ENDPOINTS, FieldPath::ROOT, message).about(key.clone());

        let has_endpoint_slice = store.count(&Bucket::endpoints_of(key)) > 0;
        if has_endpoint_slice {
            note = note.with_hint("its EndpointSlice needs a ready address, and a port with the same name as the Service's port");
        }
        notes.push(note);
    }
    notes
}

/// A note for each InferencePool that is used, but selects no ready Pod.
fn empty_pools(store: &Store, resolved: &Resolved) -> Vec<Diagnostic> {
    let mut notes = Vec::new();
    for endpoints in resolved.model.endpoints.values().filter(|endpoints| endpoints.endpoints.is_empty()) {
        let Some(key) = object_key(&endpoints.key.origin) else { continue };
        let Some(Object::InferencePool(pool)) = store.get(&key) else { continue };

        let labels: Vec<String> =
            pool.spec.selector.labels().map(|(name, value)| format!("{name}={value}")).collect();
        let message =
            format!("{key} has no members: no ready Pod with an address has the labels {}", labels.join(","));
        let path = FieldPath::of("spec").field("selector");
        notes.push(Diagnostic::new(&NO_ENDPOINTS, path, message).with_hint(NO_MEMBERS_HINT).about(key));
    }
    notes
}
