//! Writes the users' objects, and finds what else has changed them or the Gateways' Services.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use kube::{
    Api, Client,
    api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams},
    core::{ApiResource, GroupVersionKind},
};
use portcullis_api::Kind;
use portcullis_cluster_testing::load_balancer::UNDECODABLE_LABEL;
use portcullis_testkit::wait_for_async;
use serde_json::{Value, json};

use crate::controller::site::SITE;

/// An object of the site, by kind and name.
pub(super) type Key = (Kind, String);

/// The objects that the test has written.
#[derive(Clone, Default)]
pub(super) struct Written(BTreeMap<Key, Version>);

#[derive(Clone)]
struct Version {
    manifest: Value,
    /// The user's fields, as the API server returned them.
    stored: Value,
}

impl Written {
    /// Applies the manifests that are new or changed, and deletes the objects that are no longer among them.
    pub(super) async fn update(&mut self, client: &Client, manifests: Vec<Value>) {
        let keys: BTreeSet<Key> = manifests.iter().map(key).collect();
        for manifest in manifests {
            let key = key(&manifest);
            if self.0.get(&key).is_some_and(|written| written.manifest == manifest) {
                continue;
            }
            let objects = api(client, key.0);
            let params = PatchParams::apply("user").force();
            let apply = async || objects.patch(&key.1, &params, &Patch::Apply(&manifest)).await;
            let stored = users_fields(&json!(wait_for_async("an object is written", apply).await));
            self.0.insert(key, Version { manifest, stored });
        }
        for (kind, name) in self.0.keys().filter(|key| !keys.contains(key)) {
            let objects = api(client, *kind);
            let delete = async || match objects.delete(name, &DeleteParams::default()).await {
                // An earlier attempt has lost only its response.
                Err(kube::Error::Api(status)) if status.message.contains(name) && status.code == 404 => {
                    Ok(())
                }
                result => result.map(drop),
            };
            wait_for_async("an object is deleted", delete).await;
        }
        self.0.retain(|key, _| keys.contains(key));
    }

    /// Every object in the site of the kinds that were written.
    pub(super) async fn read_all(&self, client: &Client) -> BTreeMap<Key, Value> {
        let kinds: BTreeSet<Kind> = self.0.keys().map(|(kind, _)| *kind).collect();
        let lists = join_all(kinds.iter().map(|&kind| list(client, kind))).await;
        let mut live = BTreeMap::new();
        for (kind, objects) in kinds.into_iter().zip(lists) {
            for object in objects {
                live.insert((kind, object["metadata"]["name"].as_str().unwrap().to_owned()), object);
            }
        }
        live
    }

    /// The objects whose user's fields are no longer as written, each with the difference.
    pub(super) fn changes(&self, live: &BTreeMap<Key, Value>) -> Vec<(Key, String)> {
        let change = |(key, written): (&Key, &Version)| {
            let found = live.get(key).map_or_default(users_fields);
            (found != written.stored).then(|| (key.clone(), format!("{} has become {found}", written.stored)))
        };
        self.0.iter().filter_map(change).collect()
    }
}

/// The objects of a kind in the site, or in the cluster if it has no namespaces, except those that kube cannot decode.
pub(super) async fn list(client: &Client, kind: Kind) -> Vec<Value> {
    let objects = api(client, kind);
    let params = ListParams::default().labels(&format!("!{UNDECODABLE_LABEL}"));
    let list = wait_for_async("objects are listed", async || objects.list(&params).await).await;
    list.items.iter().map(|object| json!(object)).collect()
}

fn api(client: &Client, kind: Kind) -> Api<DynamicObject> {
    let names = GroupVersionKind::gvk(kind.group(), kind.versions()[0], kind.as_str());
    let resource = ApiResource::from_gvk_with_plural(&names, kind.plural());
    if kind.is_namespaced() {
        Api::namespaced_with(client.clone(), SITE, &resource)
    } else {
        Api::all_with(client.clone(), &resource)
    }
}

pub(super) fn key(object: &Value) -> Key {
    let kind = Kind::ALL.iter().find(|kind| object["kind"] == kind.as_str()).unwrap();
    (*kind, object["metadata"]["name"].as_str().unwrap().to_owned())
}

/// All but the status and what every write changes. The uid and the generation reveal a change that was undone.
fn users_fields(object: &Value) -> Value {
    let mut object = object.clone();
    // The items of some lists lack the first two.
    for field in ["apiVersion", "kind", "status"] {
        object.as_object_mut().unwrap().remove(field);
    }
    for field in ["resourceVersion", "managedFields"] {
        object["metadata"].as_object_mut().unwrap().remove(field);
    }
    object
}

/// What must not change while a Gateway lives.
pub(super) fn identity(live: &BTreeMap<Key, Value>, gateway: &str, class: &str) -> Value {
    let find = |kind, name: String| live.get(&(kind, name)).unwrap_or(&Value::Null);
    let service = find(Kind::Service, format!("{gateway}-{class}"));
    json!({
        "serviceUid": service["metadata"]["uid"],
        "serviceDeleted": service["metadata"]["deletionTimestamp"],
        "serviceAddress": service["status"]["loadBalancer"]["ingress"][0]["ip"],
        "gatewayAddress": find(Kind::Gateway, gateway.to_owned())["status"]["addresses"][0]["value"],
    })
}
