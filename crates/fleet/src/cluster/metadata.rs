//! The labels, annotations and owner references of a fleet's objects.

use std::collections::BTreeMap;

use portcullis_api::{Kind, ObjectKey};
use serde_json::{Map, Value, json};

use super::{Fleet, names};

/// The label that marks an object as ours.
pub const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "portcullis");
/// The label that names the Gateway (GEP-1762).
pub const GATEWAY_NAME: &str = "gateway.networking.k8s.io/gateway-name";
/// The label that names the GatewayClass.
pub const CLASS_NAME: &str = "gateway.networking.k8s.io/gateway-class-name";
/// The label that selects a fleet's pods. Its value does not include the Gateway's class, which can change, while
/// selectors are immutable.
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

/// The labels of an object: the fleet's, overridden by `overrides`, overridden by the labels that identify it as ours.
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
    let mut labels = vec![
        (MANAGED_BY.0, MANAGED_BY.1.to_owned()),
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
