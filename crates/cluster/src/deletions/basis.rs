//! [`Basis`]: the cached settings from which we computed the objects that a Gateway or another *owner* should have.
//!
//! If an object is no longer among them, we want to delete it. But the cache may be outdated. So before the deletion, the basis
//! is compared with the API server, and any difference stops the deletion.

use std::collections::BTreeMap;

use kube::Client;
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_store::{Store, each_reference};
use serde_json::Value;

use crate::requests::{self, ApiError};

/// The revisions of an owner, its GatewayClass and their EnvoyProxies, as our cache (the store) has them. An object that
/// the store lacks has the revision `None`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Basis(BTreeMap<ObjectKey, Option<Revision>>);

/// Identifies one version of an object's spec. Unlike the resource version, it does not change when the status is written.
#[derive(Clone, Debug, PartialEq)]
struct Revision {
    uid: Option<String>,
    generation: Option<i64>,
}

impl Basis {
    /// Collects the revisions, following an owner's references to its class and to EnvoyProxies.
    pub(crate) fn for_owner(store: &Store, owner: &ObjectKey) -> Basis {
        let mut revisions = BTreeMap::new();
        let mut pending = vec![owner.clone()];
        while let Some(key) = pending.pop() {
            let object = store.get(&key);
            if let Some(Object::Gateway(gateway)) = object {
                let class_name = gateway.spec.gateway_class_name.as_str();
                pending.push(ObjectKey::new(Kind::GatewayClass, "", class_name));
            }
            if let Some(object @ (Object::Gateway(_) | Object::GatewayClass(_))) = object {
                each_reference(object, &mut |target| {
                    if target.kind == Kind::EnvoyProxy {
                        pending.push(target);
                    }
                });
            }
            revisions.insert(key, object.map(Revision::from_store));
        }
        Basis(revisions)
    }

    /// Succeeds if the API server has the same revision of each object, and also lacks each object that the store lacks.
    pub(super) async fn confirm(&self, client: &Client) -> Result<(), ApiError> {
        for (key, cached) in &self.0 {
            let live = requests::find(client, key).await?;
            if live.as_ref().map(Revision::from_live_json) != *cached {
                return Err(ApiError::Unconfirmed(format!("{key} is not as it was last seen")));
            }
        }
        Ok(())
    }
}

impl Revision {
    fn from_store(object: &Object) -> Revision {
        let metadata = object.metadata();
        Revision { uid: metadata.uid.clone(), generation: metadata.generation }
    }

    fn from_live_json(object: &Value) -> Revision {
        Revision {
            uid: object.pointer("/metadata/uid").and_then(Value::as_str).map(str::to_owned),
            generation: object.pointer("/metadata/generation").and_then(Value::as_i64),
        }
    }
}
