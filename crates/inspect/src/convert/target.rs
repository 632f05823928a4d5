//! The configuration that the output of a conversion will be applied to, called the *target*.
//!
//! To check the output, the conversion compares what the Gateway serves with the Ingresses to what it serves with the new
//! routes in their place. This module builds both sides. An object that the input refers to but lacks is replaced by a
//! made-up *placeholder*, so that the rules still resolve.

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

/// The objects of the input, once with and once without the Ingresses that the conversion replaces.
pub(super) struct Target {
    /// The objects before the conversion, with placeholders for what the input lacks.
    with_ingresses: Store,
    /// The objects to which the output is added: those of `with_ingresses` without the Ingresses of the class.
    pub(super) without_ingresses: Store,
    /// The Services that are placeholders.
    placeholder_services: Vec<ObjectKey>,
}

impl Target {
    /// Builds the target from the input and `gateway_objects`, the objects that are written for the whole Gateway.
    pub(super) fn new(source: &Source<'_>, gateway_objects: &Manifests) -> Result<Target, FatalError> {
        let mut store = input_with_one_gateway(source);
        store.apply(gateway_objects.by_key.values().cloned().filter_map(put));
        store.apply(put(source.class_for(&source.gateway)));
        store.apply(source.analyzed_ingresses().cloned().map(Change::Put));

        let placeholders = placeholders_for_hosts(&store)?;
        let placeholder_services =
            placeholders.iter().map(Object::key).filter(|key| key.kind == Kind::Service).collect();
        store.apply(placeholders.into_iter().map(Change::Put));

        let mut without_ingresses = store.clone();
        without_ingresses.apply(source.analyzed_ingresses().map(|ingress| Change::Remove(ingress.key())));

        // Only the side with the Ingresses gets a Gateway whose listeners are changed to admit Ingresses. The routes
        // must work with the Gateway as it is.
        let gateway = store.get(&source.gateway).and_then(accepting_ingresses);
        store.apply(gateway.map(Change::Put));
        Ok(Target { with_ingresses: store, without_ingresses, placeholder_services })
    }

    /// This target without the placeholders for Services, as if the Services that the input lacks did not exist.
    ///
    /// `None` if the input lacks no Service. Also `None` if the input has no Service at all, which suggests that the
    /// Services were just not supplied.
    pub(super) fn with_missing_services(&self) -> Option<Target> {
        let service_count = self.with_ingresses.list(Kind::Service).count();
        if self.placeholder_services.is_empty() || self.placeholder_services.len() == service_count {
            return None;
        }

        let without_placeholders = |store: &Store| {
            let mut store = store.clone();
            store.apply(self.placeholder_services.iter().cloned().map(Change::Remove));
            store
        };
        Some(Target {
            with_ingresses: without_placeholders(&self.with_ingresses),
            without_ingresses: without_placeholders(&self.without_ingresses),
            placeholder_services: Vec::new(),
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

/// The objects of the input, without any Gateway other than the one that the new routes attach to.
///
/// In a cluster, each Gateway has its own address. Here all would be resolved for one proxy, and their ports would
/// conflict.
pub(super) fn input_with_one_gateway(source: &Source<'_>) -> Store {
    let others = source.input.store.list(Kind::Gateway).map(Object::key).filter(|key| *key != source.gateway);
    let mut store = source.input.store.clone();
    store.apply(others.map(Change::Remove));
    store
}

/// Resolves the objects of `store` for a comparison.
///
/// A rate limit service is assumed to exist. Without one, a rule with a global rate limit would fail its requests both
/// before and after the conversion, and the comparison would show no change.
pub(super) fn resolved(store: Store) -> Offline {
    let rate_limit_service = RateLimitService::at("ratelimit.invalid:8081");
    Offline::from_store(store, Engine { rate_limit_service, ..Engine::native_from_files() })
}

/// A copy of a Gateway in which each listener that lists HTTPRoute in `allowedRoutes.kinds` lists Ingress too.
///
/// If the Gateway served no Ingress, there would be nothing to compare the routes with.
fn accepting_ingresses(object: &Object) -> Option<Object> {
    let Object::Gateway(gateway) = object else { return None };
    let mut spec = json!(gateway.spec);
    for listener in spec.get_mut("listeners")?.as_array_mut()? {
        let Some(Value::Array(kinds)) = listener.pointer_mut("/allowedRoutes/kinds") else { continue };
        if lists_kind(kinds, Kind::HttpRoute) && !lists_kind(kinds, Kind::Ingress) {
            kinds.push(json!({"group": Kind::Ingress.group(), "kind": Kind::Ingress.as_str()}));
        }
    }

    let mut changed = admit(manifest(&object.key(), spec)).object?;
    changed.metadata_mut().clone_from(object.metadata());
    Some(changed)
}

fn lists_kind(kinds: &[Value], kind: Kind) -> bool {
    kinds.iter().any(|entry| entry.get("kind").and_then(Value::as_str) == Some(kind.as_str()))
}
