//! Warns of policy settings with which one namespace can use up the memory or CPU of a shared Envoy.
//!
//! Compression, request buffering, Lua and Wasm are costly. The native proxy gives each namespace a budget for them,
//! but Envoy has no such budgets.

use portcullis_api::names::Namespace;
use portcullis_api::{Diagnostic, FieldPath, Kind, Object, ObjectKey};
use portcullis_resolve::{Resolved, Status};
use portcullis_store::Store;

use super::rules::UNLIMITED_ON_ENVOY;

/// A warning for each such setting of a policy that applies to a Gateway in another namespace, which is likely to be
/// shared.
pub(crate) fn unlimited_on_envoy(store: &Store, resolved: &Resolved) -> Vec<Diagnostic> {
    let mut warnings = Vec::new();
    for policy in store.list(Kind::BackendTrafficPolicy).chain(store.list(Kind::EnvoyExtensionPolicy)) {
        let key = policy.key();
        let Some(gateway) = foreign_gateway(store, resolved, &key) else { continue };
        for field in unlimited_fields(policy) {
            let message =
                format!("Envoy does not limit what {field} takes from other namespaces on {gateway}");
            warnings.push(
                Diagnostic::new(&UNLIMITED_ON_ENVOY, FieldPath::of("spec").field(field), message)
                    .about(key.clone()),
            );
        }
    }
    warnings
}

/// The fields that a policy sets, among those whose cost Envoy does not limit.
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
    fields.into_iter().filter(|(_, is_set)| *is_set).map(|(name, _)| name)
}

/// The first Gateway outside the policy's namespace on which the policy applies, directly or through a ListenerSet.
fn foreign_gateway(store: &Store, resolved: &Resolved, policy: &ObjectKey) -> Option<ObjectKey> {
    let Status::Policy(status) = &**resolved.statuses.get(policy)? else { return None };
    for entry in &status.ancestors {
        let ancestor = &entry.ancestor_ref;
        let namespace = ancestor.namespace.as_ref().map_or(&*policy.namespace, Namespace::as_str);
        let gateway = match store.get(&ObjectKey::new(Kind::ListenerSet, namespace, ancestor.name.as_str())) {
            Some(Object::ListenerSet(set)) if ancestor.kind.as_str() == Kind::ListenerSet.as_str() => {
                let parent = &set.spec.parent_ref;
                let parent_namespace = parent.namespace.as_ref().map_or(namespace, Namespace::as_str);
                ObjectKey::new(Kind::Gateway, parent_namespace, parent.name.as_str())
            }
            _ => ObjectKey::new(Kind::Gateway, namespace, ancestor.name.as_str()),
        };
        if gateway.namespace != policy.namespace {
            return Some(gateway);
        }
    }
    None
}
