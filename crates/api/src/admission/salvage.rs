//! Recovers which traffic a rejected object covers, as far as that is readable.
//!
//! Nothing is served from a rejected object. But the requests that it was written for must be denied, rather than
//! passed to a broader route or listener, or served without their policy. So its parents, hostnames, matches and
//! targets are parsed leniently, and everything that would serve traffic is dropped.

mod identity;
mod repair;
mod routes;

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use serde_json::{Map, Value, json};

use super::{defaults, prune};
use crate::{
    kind::Kind,
    label_selector::LabelSelector,
    listener::Listener,
    names::ObjectKey,
    object::Object,
    policy::TargetSelector,
    references::PolicyTargetRef,
    schema::{SchemaType, ServedVersion, served},
};
pub use identity::substitute_key;

/// Whether a rejected object of this kind must still deny the traffic that it covers. The object as it was written is
/// then worth keeping, for `salvage`.
pub const fn is_salvaged(kind: Kind) -> bool {
    kind.is_route() || kind.can_protect() || matches!(kind, Kind::ListenerSet | Kind::BackendTrafficPolicy)
}

/// The part of a rejected route, ListenerSet or Envoy Gateway policy that says which traffic it covers.
/// It has no backends, certificates or settings. Returns `None` for a kind that is none of these or that `is_salvaged`
/// excludes, or if not even that much is readable.
pub fn salvage(key: &ObjectKey, written: &Value) -> Option<Object> {
    if !is_salvaged(key.kind) {
        return None;
    }

    let served = schema_of(key.kind)?;
    let object = repaired(key.kind, served, written);
    let spec = object.get("spec")?;
    let spec = match key.kind {
        Kind::ListenerSet => listener_set_spec(spec),
        kind if kind.is_route() => routes::spec(kind, spec),
        kind if kind.is_envoy_gateway_policy() => policy_spec(kind, spec),
        _ => return None,
    };
    let mut salvaged = (served.read)(json!({"metadata": {}, "spec": spec})).ok()?;
    *salvaged.metadata_mut() = metadata(key, &object);
    Some(salvaged)
}

/// The targets that a rejected policy names, each with its section.
pub fn salvage_targets(key: &ObjectKey, written: &Value) -> Vec<(ObjectKey, Option<Arc<str>>)> {
    if !key.kind.is_policy() {
        return Vec::new();
    }

    let Some(served) = schema_of(key.kind) else { return Vec::new() };
    let object = repaired(key.kind, served, written);
    let references = object.get("spec").map_or_default(|spec| references(key.kind, spec));
    let target = |reference: PolicyTargetRef| {
        let kind = Kind::of(reference.group.as_str(), reference.kind.as_str())?;
        let section = reference.section_name.map(|section| section.shared());
        Some((ObjectKey::new(kind, &key.namespace, reference.name.shared()), section))
    };
    references.into_iter().filter_map(target).collect()
}

/// The host that a text was meant to name: in lower case, and without a scheme, port, path or final dot.
pub(crate) fn intended_host(written: &str) -> String {
    let written = written.trim();
    let authority = written.split_once("://").map_or(written, |(_, rest)| rest);
    let host = authority.split([':', '/']).next().unwrap_or_default().trim_end_matches('.');
    // An empty host would stand for all hosts, so the text is returned as it is in that case.
    if host.is_empty() { written.to_owned() } else { host.to_ascii_lowercase() }
}

fn schema_of(kind: Kind) -> Option<&'static ServedVersion> {
    served(kind, kind.versions().first()?)
}

/// A copy of a rejected object with its clear mistakes repaired, and with defaults.
fn repaired(kind: Kind, served: &ServedVersion, written: &Value) -> Value {
    let mut object = written.clone();
    repair::move_into_spec(kind, &mut object);
    repair::repair(&served.schema, &mut object);
    prune::prune_nulls(&served.schema, &mut object);
    defaults::set(&served.schema, &mut object);
    object
}

/// The metadata of a salvaged object: its key, plus the fields that precedence and selectors use.
fn metadata(key: &ObjectKey, object: &Value) -> ObjectMeta {
    let mut metadata = ObjectMeta {
        name: Some(key.name.to_string()),
        namespace: Some(key.namespace.to_string()),
        ..ObjectMeta::default()
    };
    let Some(written) = object.get("metadata") else { return metadata };
    metadata.creation_timestamp = field(written, "creationTimestamp").map(Time);
    metadata.generation = field(written, "generation");
    metadata.labels = written.get("labels").and_then(|labels| serde_json::from_value(labels.clone()).ok());
    metadata
}

/// A field, if it decodes.
fn field<T: SchemaType>(object: &Value, name: &str) -> Option<T> {
    T::read(object.get(name)?.clone()).ok()
}

fn items<'a>(object: &'a Value, name: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    object.get(name).and_then(Value::as_array).into_iter().flatten()
}

/// The items of a list that decode.
fn readable_items<T: SchemaType>(object: &Value, name: &str) -> Vec<Value> {
    items(object, name).filter(|item| T::read((*item).clone()).is_ok()).cloned().collect()
}

/// An object with only these fields.
fn pick_fields(object: &Value, names: &[&str]) -> Value {
    let fields = names.iter().filter_map(|name| Some(((*name).to_owned(), object.get(name)?.clone())));
    Value::Object(fields.collect())
}

/// A ListenerSet spec that keeps only the port, protocol and hostname of each listener, and accepts no routes.
fn listener_set_spec(spec: &Value) -> Value {
    let mut listeners = Vec::new();
    for (index, written) in items(spec, "listeners").enumerate() {
        let name = format!("listener-{index}");
        listeners.extend(listener(&name, written));

        // An HTTP listener must not have `tls`, and we cannot tell which of the two fields is the mistake. So the port
        // and hostname are held for both HTTP and HTTPS, and a broader listener gets the traffic of neither.
        let is_http = written.get("protocol").is_some_and(|protocol| protocol == "HTTP");
        if is_http && written.get("tls").is_some() {
            let mut over_tls = pick_fields(written, &["hostname", "port"]);
            if let Some(fields) = over_tls.as_object_mut() {
                fields.insert("protocol".to_owned(), "HTTPS".into());
            }
            listeners.extend(listener(&format!("{name}-https"), &over_tls));
        }
    }
    json!({"parentRef": spec.get("parentRef"), "listeners": listeners})
}

/// A listener with only the port, protocol and hostname of a written one, which accepts no routes. `None` if that does
/// not decode.
fn listener(name: &str, written: &Value) -> Option<Value> {
    let mut listener = pick_fields(written, &["hostname", "port", "protocol"]);
    let fields = listener.as_object_mut()?;
    fields.insert("name".to_owned(), name.into());
    fields.insert("allowedRoutes".to_owned(), json!({"namespaces": {"from": "None"}}));
    Listener::read(listener.clone()).is_ok().then_some(listener)
}

/// A policy spec that keeps only the targets.
fn policy_spec(kind: Kind, spec: &Value) -> Value {
    let references: Vec<Value> = references(kind, spec).iter().filter_map(SchemaType::write).collect();
    let selectors: Vec<Value> =
        items(spec, "targetSelectors").flat_map(|selector| selectors(kind, selector)).collect();
    json!({"targetRefs": references, "targetSelectors": selectors})
}

/// The kinds that a target reference or selector may mean. Without a `kind`, all kinds that the policy can target.
fn intended_target_kinds(policy: Kind, target: &Value) -> Vec<Kind> {
    let text = |name| target.get(name).and_then(Value::as_str);
    match text("kind") {
        Some(kind) => policy.intended_target(text("group").unwrap_or_default(), kind).into_iter().collect(),
        None => policy.target_kinds().to_vec(),
    }
}

/// The targets in `targetRef` and `targetRefs`. An unreadable section name is dropped, so that the whole target is
/// covered.
fn references(policy: Kind, spec: &Value) -> Vec<PolicyTargetRef> {
    let in_target_ref = match spec.get("targetRef") {
        Some(Value::Array(items)) => items.as_slice(), // a stray dash
        Some(single) => std::slice::from_ref(single),
        None => &[],
    };

    let mut references = Vec::new();
    for written in in_target_ref.iter().chain(items(spec, "targetRefs")) {
        for kind in intended_target_kinds(policy, written) {
            let without_section =
                json!({"group": kind.group(), "kind": kind.as_str(), "name": written.get("name")});
            if let Ok(without_section) = PolicyTargetRef::read(without_section) {
                references
                    .push(PolicyTargetRef { section_name: field(written, "sectionName"), ..without_section });
            }
        }
    }
    references
}

/// One selector for each kind that a `targetSelectors` entry may mean. Unreadable requirements are dropped, so that
/// more is selected and never less.
fn selectors(policy: Kind, written: &Value) -> Vec<Value> {
    let mut requirements = Map::new();
    for name in ["matchLabels", "matchExpressions"] {
        if let Some(value) = written.get(name)
            && LabelSelector::read(pick_fields(written, &[name])).is_ok()
        {
            requirements.insert(name.to_owned(), value.clone());
        }
    }

    let selector = |kind: Kind| {
        let mut selector = requirements.clone();
        selector.insert("group".to_owned(), kind.group().into());
        selector.insert("kind".to_owned(), kind.as_str().into());
        let mut selector = TargetSelector::read(Value::Object(selector)).ok()?;
        selector.namespaces = field(written, "namespaces");
        selector.write()
    };
    intended_target_kinds(policy, written).into_iter().filter_map(selector).collect()
}

#[cfg(test)]
mod tests;
