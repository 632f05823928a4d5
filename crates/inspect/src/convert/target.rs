//! The configuration to which the output is applied: the input, with the Ingresses served by the Gateway of the routes.

use portcullis_api::admission::admit;
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_controller_core::FatalError;
use portcullis_resolve::{Engine, RateLimitService};
use portcullis_store::{Change, Store};
use serde_json::{Value, json};

use super::output::{Manifests, manifest};
use super::source::{Source, put};
use crate::Offline;
use crate::offline::placeholders_for_hosts;

pub(super) struct Target {
    /// With placeholders for what the input lacks.
    with_ingresses: Store,
    pub(super) without_ingresses: Store,
    /// The Services that are placeholders.
    assumed_services: Vec<ObjectKey>,
}

impl Target {
    /// `shared` has the objects that are written for the whole Gateway.
    pub(super) fn new(source: &Source<'_>, shared: &Manifests) -> Result<Target, FatalError> {
        let mut store = input_with_one_gateway(source);
        store.apply(shared.by_key.values().cloned().filter_map(put));
        store.apply(put(source.class_for(&source.gateway)));
        store.apply(source.analyzed_ingresses().cloned().map(Change::Put));
        let placeholders = placeholders_for_hosts(&store)?;
        let assumed_services =
            placeholders.iter().map(Object::key).filter(|key| key.kind == Kind::Service).collect();
        store.apply(placeholders.into_iter().map(Change::Put));

        let mut without_ingresses = store.clone();
        without_ingresses.apply(source.analyzed_ingresses().map(|ingress| Change::Remove(ingress.key())));
        let gateway = store.get(&source.gateway).and_then(accepting_ingresses);
        store.apply(gateway.map(Change::Put));
        Ok(Target { with_ingresses: store, without_ingresses, assumed_services })
    }

    /// The same if the Services that the input lacks do not exist. `None` if it lacks none, or all.
    pub(super) fn with_missing_services(&self) -> Option<Target> {
        let services = self.with_ingresses.list(Kind::Service).count();
        if self.assumed_services.is_empty() || self.assumed_services.len() == services {
            return None;
        }
        let without_them = |store: &Store| {
            let mut store = store.clone();
            store.apply(self.assumed_services.iter().cloned().map(Change::Remove));
            store
        };
        Some(Target {
            with_ingresses: without_them(&self.with_ingresses),
            without_ingresses: without_them(&self.without_ingresses),
            assumed_services: Vec::new(),
        })
    }

    /// What is served before the conversion.
    pub(super) fn before(&self) -> Offline {
        resolved(self.with_ingresses.clone())
    }

    /// What is served once these objects have replaced all Ingresses of the class.
    pub(super) fn after(&self, objects: impl IntoIterator<Item = Change>) -> Offline {
        let mut store = self.without_ingresses.clone();
        store.apply(objects);
        resolved(store)
    }
}

/// The other Gateways of a cluster have their own addresses, and here they would compete for its ports.
pub(super) fn input_with_one_gateway(source: &Source<'_>) -> Store {
    let others = source.input.store.list(Kind::Gateway).map(Object::key).filter(|key| *key != source.gateway);
    let mut store = source.input.store.clone();
    store.apply(others.map(Change::Remove));
    store
}

/// With a rate limit service, since the rules under a global limit would otherwise fail on both sides of a comparison.
pub(super) fn resolved(store: Store) -> Offline {
    let rate_limit_service = RateLimitService::at("ratelimit.invalid:8081");
    Offline::of_store(store, Engine { rate_limit_service, ..Engine::native_from_files() })
}

/// The Gateway, with Ingresses wherever it lists the kind HTTPRoute. Without them there would be nothing to compare with.
fn accepting_ingresses(object: &Object) -> Option<Object> {
    let Object::Gateway(gateway) = object else { return None };
    let mut spec = json!(gateway.spec);
    for listener in spec.get_mut("listeners")?.as_array_mut()? {
        let Some(Value::Array(kinds)) = listener.pointer_mut("/allowedRoutes/kinds") else { continue };
        if lists(kinds, Kind::HttpRoute) && !lists(kinds, Kind::Ingress) {
            kinds.push(json!({"group": Kind::Ingress.group(), "kind": Kind::Ingress.as_str()}));
        }
    }
    let mut changed = admit(manifest(&object.key(), spec)).object?;
    changed.metadata_mut().clone_from(object.metadata());
    Some(changed)
}

fn lists(kinds: &[Value], kind: Kind) -> bool {
    kinds.iter().any(|entry| entry.get("kind").and_then(Value::as_str) == Some(kind.as_str()))
}
