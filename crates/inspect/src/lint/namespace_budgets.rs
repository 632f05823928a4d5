//! Settings whose memory or time only the native proxy limits for each namespace.

use portcullis_api::names::Namespace;
use portcullis_api::{Diagnostic, FieldPath, Kind, Object, ObjectKey};
use portcullis_resolve::{Resolved, Status};
use portcullis_store::Store;

use super::rules::UNLIMITED_ON_ENVOY;

/// A warning for each such setting that applies on a Gateway of another namespace.
pub(crate) fn unlimited_on_envoy(store: &Store, resolved: &Resolved) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    for policy in store.list(Kind::BackendTrafficPolicy).chain(store.list(Kind::EnvoyExtensionPolicy)) {
        let key = policy.key();
        let Some(gateway) = foreign_gateway(store, resolved, &key) else { continue };
        found.extend(unlimited_fields(policy).map(|field| {
            let message =
                format!("Envoy does not limit what {field} takes from other namespaces on {gateway}");
            Diagnostic::new(&UNLIMITED_ON_ENVOY, FieldPath::of("spec").field(field), message)
                .about(key.clone())
        }));
    }
    found
}

fn unlimited_fields(policy: &Object) -> impl Iterator<Item = &'static str> {
    let fields = match policy {
        Object::BackendTrafficPolicy(policy) => vec![
            ("compression", !policy.spec.compression.is_empty()),
            ("compressor", !policy.spec.compressor.is_empty()),
            ("requestBuffer", policy.spec.request_buffer.is_some()),
        ],
        Object::EnvoyExtensionPolicy(policy) => {
            vec![("lua", !policy.spec.lua.is_empty()), ("wasm", !policy.spec.wasm.is_empty())]
        }
        _ => Vec::new(),
    };
    fields.into_iter().filter_map(|(name, is_set)| is_set.then_some(name))
}

/// A Gateway outside the policy's namespace on which it applies, directly or through a ListenerSet.
fn foreign_gateway(store: &Store, resolved: &Resolved, policy: &ObjectKey) -> Option<ObjectKey> {
    let Status::Policy(status) = &**resolved.statuses.get(policy)? else { return None };
    let mut gateways = status.ancestors.iter().map(|entry| {
        let ancestor = &entry.ancestor_ref;
        let namespace = ancestor.namespace.as_ref().map_or(&*policy.namespace, Namespace::as_str);
        match store.get(&ObjectKey::new(Kind::ListenerSet, namespace, ancestor.name.as_str())) {
            Some(Object::ListenerSet(set)) if ancestor.kind.as_str() == Kind::ListenerSet.as_str() => {
                let parent = &set.spec.parent_ref;
                let namespace = parent.namespace.as_ref().map_or(namespace, Namespace::as_str);
                ObjectKey::new(Kind::Gateway, namespace, parent.name.as_str())
            }
            _ => ObjectKey::new(Kind::Gateway, namespace, ancestor.name.as_str()),
        }
    });
    gateways.find(|gateway| gateway.namespace != policy.namespace)
}
