//! The labels, annotations and owner references of the objects of a *fleet*: the proxy pods of one Gateway or GatewayClass, with their Deployment and Service.

use std::collections::BTreeMap;

use portcullis_api::{Kind, ObjectKey};
use serde_json::{Map, Value, json};

use super::{Fleet, names};

/// The label that marks an object as ours, and its value.
pub const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "portcullis");
/// The label that names the Gateway (GEP-1762).
pub const GATEWAY_NAME: &str = "gateway.networking.k8s.io/gateway-name";
/// The label that names the GatewayClass.
pub const CLASS_NAME: &str = "gateway.networking.k8s.io/gateway-class-name";
/// The label that selects a fleet's pods. Its value does not include the Gateway's class, because a Gateway can change its class, and a Deployment's selector
/// cannot be changed.
pub const FLEET: &str = "portcullis.dev/fleet";

/// The metadata of an object, with the user's labels and annotations. Our own labels cannot be overridden.
pub(super) fn metadata(
    fleet: &Fleet,
    name: &str,
    labels: Option<&Map<String, Value>>,
    annotations: Option<&Map<String, Value>>,
) -> Value {
    let owner = json!({
        "apiVersion": fleet.owner.kind.api_version(), "kind": fleet.owner.kind.as_str(),
        "name": &*fleet.owner.name, "uid": &*fleet.uid, "controller": true,
    });
    json!({
        "name": name, "namespace": &*fleet.namespace, "ownerReferences": [owner],
        "labels": self::labels(fleet, labels), "annotations": self::annotations(fleet, annotations),
    })
}

/// The labels of an object. From lowest to highest precedence: those of the Gateway's `spec.infrastructure`, `overrides`, and the labels that identify the
/// object as ours.
pub(super) fn labels(fleet: &Fleet, overrides: Option<&Map<String, Value>>) -> Map<String, Value> {
    let mut labels = merged(&fleet.labels, overrides);
    labels.extend(identifying_labels(fleet).into_iter().map(|(name, value)| (name.to_owned(), value.into())));
    labels
}

/// The annotations of an object: the fleet's, overridden by `overrides`.
pub(super) fn annotations(fleet: &Fleet, overrides: Option<&Map<String, Value>>) -> Map<String, Value> {
    merged(&fleet.annotations, overrides)
}

/// The fleet's immutable pod selector.
pub(super) fn selector(fleet: &Fleet) -> Value {
    json!({ FLEET: fleet_label(&fleet.owner) })
}

/// The labels that identify our objects.
pub(super) fn identifying_labels(fleet: &Fleet) -> Vec<(&'static str, String)> {
    let (manager_label, our_value) = MANAGED_BY;
    let mut labels = vec![
        (manager_label, our_value.to_owned()),
        (CLASS_NAME, names::label_value(&fleet.class)),
        (FLEET, fleet_label(&fleet.owner)),
    ];
    if fleet.owner.kind == Kind::Gateway {
        labels.push((GATEWAY_NAME, names::label_value(&fleet.owner.name)));
    }
    labels
}

/// The value of [`FLEET`] for the fleet of this Gateway or GatewayClass.
#[must_use]
pub fn fleet_label(owner: &ObjectKey) -> String {
    let kind = if owner.kind == Kind::GatewayClass { "class" } else { "gateway" };
    names::label_value(&format!("{kind}.{}", owner.name))
}

/// The entries of both maps. Where both have a name, the value in `overrides` wins.
fn merged(
    inherited: &BTreeMap<String, String>,
    overrides: Option<&Map<String, Value>>,
) -> Map<String, Value> {
    let inherited = inherited.iter().map(|(name, value)| (name.clone(), Value::from(value.as_str())));
    let overrides = overrides.into_iter().flatten().map(|(name, value)| (name.clone(), value.clone()));
    inherited.chain(overrides).collect()
}
