//! Reports changes to the few fields that affect requests, but are not in the *model*: the proxy configuration that is
//! generated from the manifests. `diff` compares the old and the new model, so it would miss these fields.

use std::collections::BTreeSet;

use portcullis_api::{Kind, Object, ObjectKey};
use serde_json::Value;

use super::{Edit, NotCompared, Reason};
use crate::diff::{Both, Configuration, Side};
use crate::offline::references::json;
use crate::origin::origin;

/// The fields of an EnvoyProxy that are not in the model. A custom bootstrap or extra arguments can add listeners to
/// Envoy. The Service in front of the Envoy pods decides who can connect, and which client address Envoy sees.
const ENVOY_PROXY_FIELDS: [&str; 3] =
    ["spec.bootstrap", "spec.extraArgs", "spec.provider.kubernetes.envoyService"];

/// The OIDC issuer of a SecurityPolicy. If the policy sets the OIDC endpoints explicitly, the issuer is not in the
/// model. It then only goes into the key for cookies, so changing it still has an effect: it ends all sessions.
const ISSUER: &str = "spec.oidc.provider.issuer";
/// If this field is set, the policy configures its OIDC endpoints explicitly.
const TOKEN_ENDPOINT: &str = "spec.oidc.provider.tokenEndpoint";

/// The EnvoyProxies and SecurityPolicies in which such a field differs.
pub(super) fn find(configurations: Both<&Configuration>) -> Vec<NotCompared> {
    let stores = [configurations.old, configurations.new].map(|configuration| &configuration.offline().store);
    let objects = stores
        .into_iter()
        .flat_map(|store| store.list(Kind::EnvoyProxy).chain(store.list(Kind::SecurityPolicy)));
    let keys: BTreeSet<ObjectKey> = objects.map(Object::key).collect();
    keys.iter().filter_map(|key| judge(key, configurations)).collect()
}

/// The item for one object. `None` if none of its unmodelled fields differs.
fn judge(key: &ObjectKey, configurations: Both<&Configuration>) -> Option<NotCompared> {
    let object_origin = origin(key);
    let objects = configurations.map(|configuration| configuration.defined(&object_origin));
    if objects.old == objects.new {
        return None;
    }

    let contents = objects.map(|object| object.and_then(json).unwrap_or_default());
    let values_of_field = |field: &str| contents.map(|content| value_at(content, field));
    let has_configured_endpoints = values_of_field(TOKEN_ENDPOINT).both().is_some();

    // Which fields are compared: `ISSUER` for a SecurityPolicy that configures its OIDC endpoints on both sides, and
    // `ENVOY_PROXY_FIELDS` for every other object. Any other SecurityPolicy lacks those fields on both sides, so nothing
    // is reported for it.
    let unmodelled = if has_configured_endpoints { &[ISSUER][..] } else { &ENVOY_PROXY_FIELDS };
    let changed = unmodelled.iter().filter(|field| values_of_field(field).old != values_of_field(field).new);
    let fields: Vec<String> = changed.map(ToString::to_string).collect();
    if fields.is_empty() {
        return None;
    }

    let side = if objects.new.is_some() { Side::New } else { Side::Old };
    Some(NotCompared {
        reason: Reason::NotModelled,
        position: configurations.get(side).source(side, &object_origin, None).position,
        object: Some(key.to_string()),
        change: Edit::between(&objects),
        fields,
        message: None,
    })
}

/// The value at a path of field names that are separated by dots.
fn value_at<'v>(object: &'v Value, path: &str) -> Option<&'v Value> {
    path.split('.').try_fold(object, Value::get)
}
