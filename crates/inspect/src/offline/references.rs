//! Improves the diagnostics about references to missing objects. If the target is in the files but was rejected, the
//! diagnostic says so. Otherwise it gets a hint with a similar name.
//!
//! The controller only reports that a target is missing. If it looked for similar names, it would have to recompute
//! that diagnostic whenever any object of the kind changes. So the hints are added here, when diagnostics are shown.

use std::collections::BTreeMap;

use portcullis_api::field_path::Step;
use portcullis_api::spelling::nearest;
use portcullis_api::{Diagnostic, FieldPath, Kind, Object, ObjectKey, Position};
use portcullis_store::Store;
use serde_json::Value;

/// The codes of the diagnostics about a reference, each with the kind that the reference has if it names none.
const REFERENCE_CODES: [(&str, Kind); 8] = [
    ("PC0303", Kind::GatewayClass),
    ("PC0315", Kind::Secret),
    ("PC0344", Kind::Gateway),
    ("PC0401", Kind::Gateway),
    ("PC0404", Kind::Gateway),
    ("PC0501", Kind::Service),
    ("PC0601", Kind::Secret),
    ("PC0608", Kind::Secret),
];

/// Adds hints to diagnostics on references, from the accepted and rejected objects.
pub(crate) struct References<'a> {
    store: &'a Store,
    /// The position of each rejected object's first error.
    rejected: BTreeMap<&'a ObjectKey, &'a Position>,
}

/// A reference as it is written, defaults included.
struct Reference {
    target: ObjectKey,
    section: Option<String>,
    port: Option<u64>,
}

impl<'a> References<'a> {
    /// `admission` has the diagnostics of loading and admission, which show which objects were rejected.
    pub(crate) fn new(store: &'a Store, admission: &'a [Diagnostic]) -> Self {
        let mut rejected = BTreeMap::new();
        for diagnostic in admission.iter().filter(|diagnostic| diagnostic.is_error()) {
            if let (Some(object), Some(position)) = (&diagnostic.object, &diagnostic.position)
                && store.get(object).is_none()
            {
                rejected.entry(object).or_insert(position);
            }
        }
        Self { store, rejected }
    }

    /// Improves the message or hint of a diagnostic on a reference.
    pub(crate) fn explain(&self, finding: Diagnostic) -> Diagnostic {
        let Some(reference) = reference(self.store, &finding) else { return finding };
        let Reference { target, section, port } = &reference;
        if let Some(position) = self.rejected.get(target) {
            let place = format!("{}:{}", position.file.display(), position.line);
            let message = format!("{target} was rejected, see {place}");
            return Diagnostic { message, ..finding }.with_hint("fix the error there");
        }

        let hint = match self.store.get(target) {
            None => self.suggest_similar(target),
            // PC0401 says that a `parentRef` selects no listener. The parent exists, so the `sectionName` may be wrong.
            Some(parent) if finding.rule.code == "PC0401" => section_hint(parent, section.as_deref()),
            // PC0501 says that a backend was not found. The Service exists, so the port may be wrong.
            Some(Object::Service(service)) if port.is_some() && finding.rule.code == "PC0501" => {
                ports_hint(service)
            }
            Some(_) => None,
        };
        match hint {
            Some(hint) => finding.with_hint(hint),
            None => finding,
        }
    }

    /// Suggests an object of the same kind with a similar name, preferably in the same namespace.
    fn suggest_similar(&self, missing: &ObjectKey) -> Option<String> {
        let keys: Vec<ObjectKey> = self.store.list(missing.kind).map(Object::key).collect();
        let (same_namespace, other_namespaces): (Vec<_>, Vec<_>) =
            keys.iter().partition(|key| key.namespace == missing.namespace);
        if let Some(name) = nearest(&missing.name, same_namespace.iter().map(|key| &*key.name)) {
            return Some(format!("did you mean {name}?"));
        }
        let name = nearest(&missing.name, other_namespaces.iter().map(|key| &*key.name))?;
        let key = other_namespaces.iter().find(|key| *key.name == *name)?;
        Some(format!("there is {name} in namespace {}", key.namespace))
    }
}

/// The reference at a diagnostic's field. `None` unless the diagnostic has one of `REFERENCE_CODES`.
fn reference(store: &Store, finding: &Diagnostic) -> Option<Reference> {
    let (_, default_kind) = REFERENCE_CODES.iter().find(|(code, _)| *code == finding.rule.code)?;
    let owner = finding.object.as_ref()?;
    let object = json(store.get(owner)?)?;
    parse_reference(value_at(&object, &finding.path)?, *default_kind, owner)
}

/// The target of the reference that a diagnostic is about.
pub(super) fn target(store: &Store, finding: &Diagnostic) -> Option<ObjectKey> {
    reference(store, finding).map(|reference| reference.target)
}

/// An object as JSON. `None` for the kinds not listed here, which include Kubernetes' own, such as Service and Ingress.
pub(crate) fn json(object: &Object) -> Option<Value> {
    match object {
        Object::Gateway(gateway) => serde_json::to_value(&**gateway).ok(),
        Object::ListenerSet(set) => serde_json::to_value(&**set).ok(),
        Object::HttpRoute(route) => serde_json::to_value(&**route).ok(),
        Object::GrpcRoute(route) => serde_json::to_value(&**route).ok(),
        Object::TlsRoute(route) => serde_json::to_value(&**route).ok(),
        Object::TcpRoute(route) => serde_json::to_value(&**route).ok(),
        Object::UdpRoute(route) => serde_json::to_value(&**route).ok(),
        Object::GatewayClass(class) => serde_json::to_value(&**class).ok(),
        Object::BackendTlsPolicy(policy) => serde_json::to_value(&**policy).ok(),
        Object::SecurityPolicy(policy) => serde_json::to_value(&**policy).ok(),
        Object::ClientTrafficPolicy(policy) => serde_json::to_value(&**policy).ok(),
        Object::BackendTrafficPolicy(policy) => serde_json::to_value(&**policy).ok(),
        Object::EnvoyExtensionPolicy(policy) => serde_json::to_value(&**policy).ok(),
        Object::EnvoyPatchPolicy(policy) => serde_json::to_value(&**policy).ok(),
        Object::Backend(backend) => serde_json::to_value(&**backend).ok(),
        Object::HttpRouteFilter(filter) => serde_json::to_value(&**filter).ok(),
        Object::XBackend(backend) => serde_json::to_value(&**backend).ok(),
        Object::InferencePool(pool) => serde_json::to_value(&**pool).ok(),
        Object::XBackendTrafficPolicy(policy) => serde_json::to_value(&**policy).ok(),
        Object::XTelemetryPolicy(policy) => serde_json::to_value(&**policy).ok(),
        Object::EnvoyProxy(proxy) => serde_json::to_value(&**proxy).ok(),
        _ => None,
    }
}

fn value_at<'a>(object: &'a Value, path: &FieldPath) -> Option<&'a Value> {
    path.steps().iter().try_fold(object, |value, step| match step {
        Step::Field(name) | Step::Key(name) => value.get(&**name),
        Step::Index(index) => value.get(index),
    })
}

/// Parses a reference. `kind` and the namespace of `owner` apply if the reference has none. A reference that is a bare
/// string, like `gatewayClassName`, names a cluster-scoped object.
fn parse_reference(reference_json: &Value, kind: Kind, owner: &ObjectKey) -> Option<Reference> {
    if let Some(name) = reference_json.as_str() {
        return Some(Reference { target: ObjectKey::new(kind, "", name), section: None, port: None });
    }

    let text = |field: &str| reference_json.get(field).and_then(Value::as_str);
    let kind = match text("kind") {
        None => kind,
        Some(name) => Kind::of(text("group").unwrap_or(kind.group()), name)?,
    };
    let namespace = text("namespace").unwrap_or(&owner.namespace);
    Some(Reference {
        target: ObjectKey::new(kind, namespace, text("name")?),
        section: text("sectionName").map(str::to_owned),
        port: reference_json.get("port").and_then(Value::as_u64),
    })
}

/// Suggests a listener name, if the parent has no listener named `section`.
fn section_hint(parent: &Object, section: Option<&str>) -> Option<String> {
    let listeners: Vec<&str> = match parent {
        Object::Gateway(gateway) => gateway.spec.listeners.iter().map(|entry| entry.name.as_str()).collect(),
        Object::ListenerSet(set) => set.spec.listeners.iter().map(|entry| entry.name.as_str()).collect(),
        _ => return None,
    };
    let section = section.filter(|section| !listeners.contains(section))?;
    match nearest(section, listeners.iter().copied()) {
        Some(name) => Some(format!("did you mean sectionName: {name}?")),
        None => Some(format!("its listeners are named {}", listeners.join(", "))),
    }
}

/// Lists the Service's ports.
fn ports_hint(service: &portcullis_api::k8s_openapi::api::core::v1::Service) -> Option<String> {
    let ports = service.spec.as_ref()?.ports.as_ref()?;
    let ports: Vec<String> = ports.iter().map(|port| port.port.to_string()).collect();
    match ports.len() {
        0 => None,
        1 => Some(format!("the Service has port {}", ports.concat())),
        _ => Some(format!("the Service has the ports {}", ports.join(", "))),
    }
}

#[cfg(test)]
mod tests;
