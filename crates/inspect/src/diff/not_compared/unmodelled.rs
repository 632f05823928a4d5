//! The fields that can matter to requests, but are not in the model.

use std::collections::BTreeSet;

use portcullis_api::{Kind, Object, ObjectKey};
use serde_json::Value;

use super::{Edit, NotCompared, Reason};
use crate::diff::{Both, Configuration, Side};
use crate::offline::references::json;
use crate::origin::origin;

/// A bootstrap and Envoy's arguments can add listeners. A fleet's Service decides who can connect, and from which address.
const OF_ENVOY_PROXY: [&str; 3] =
    ["spec.bootstrap", "spec.extraArgs", "spec.provider.kubernetes.envoyService"];

/// Beside configured endpoints it only goes into the key of cookies, so that a change ends all sessions.
const ISSUER: &str = "spec.oidc.provider.issuer";
const TOKEN_ENDPOINT: &str = "spec.oidc.provider.tokenEndpoint";

pub(super) fn find(configurations: Both<&Configuration>) -> Vec<NotCompared> {
    let stores = [configurations.old, configurations.new].map(|configuration| &configuration.offline().store);
    let objects = stores
        .into_iter()
        .flat_map(|store| store.list(Kind::EnvoyProxy).chain(store.list(Kind::SecurityPolicy)));
    let keys: BTreeSet<ObjectKey> = objects.map(Object::key).collect();
    keys.iter().filter_map(|key| judge(key, configurations)).collect()
}

fn judge(key: &ObjectKey, configurations: Both<&Configuration>) -> Option<NotCompared> {
    let name = origin(key);
    let objects = configurations.map(|configuration| configuration.defined(&name));
    if objects.old == objects.new {
        return None;
    }

    let contents = objects.map(|object| object.and_then(json).unwrap_or_default());
    let values = |field: &str| contents.map(|content| field.split('.').try_fold(content, Value::get));
    let unmodelled = if values(TOKEN_ENDPOINT).both().is_some() { &[ISSUER][..] } else { &OF_ENVOY_PROXY };
    let changed = unmodelled.iter().filter(|field| values(field).old != values(field).new);
    let fields: Vec<String> = changed.map(ToString::to_string).collect();

    let side = if objects.new.is_some() { Side::New } else { Side::Old };
    (!fields.is_empty()).then(|| NotCompared {
        reason: Reason::NotModelled,
        position: configurations.get(side).source(side, &name, None).position,
        object: Some(key.to_string()),
        change: Edit::of(&objects),
        fields,
        message: None,
    })
}
