//! Finds an object's parents, references and regular expressions, so that the store can index them.
//!
//! A *parent* is an object that this one attaches to, such as a route's Gateway or a policy's target. A *reference* is
//! any other object that it names, such as a backend or a Secret.
//!
//! Most are found generically: the types of `portcullis-api` declare which fields hold them, and `visit_indexed` yields
//! each as an `IndexedValue`. The rest are found by the functions whose names end in `_by_kind`.
//!
//! References to unknown kinds are skipped, since the store cannot hold their targets.

use portcullis_api::indexed::IndexedValue;
use portcullis_api::ingress::{
    ConfigKey, class_config_map, class_default_backend, named_gateway, qualified_object,
};
use portcullis_api::references::PolicyTargetRef;
use portcullis_api::{Kind, Object, ObjectKey};

/// The annotation on a generated object that holds the `controllerName` of the controller that maintains it.
pub const CONTROLLER_ANNOTATION: &str = "portcullis.dev/controller";

/// The label by which an EndpointSlice names its Service.
pub const SERVICE_NAME: &str = "kubernetes.io/service-name";

/// The namespace of a GatewayClass's parameters when the reference names none.
pub const PARAMETERS_NAMESPACE: &str = "default";

/// The parent under which routes with `useDefaultGateways` are indexed. No object can have this name.
#[must_use]
pub fn any_default_gateway() -> ObjectKey {
    ObjectKey::new(Kind::Gateway, "", "*")
}

/// Calls `visit` with every object that this one attaches or refers to, possibly more than once.
pub fn each_target(object: &Object, visit: &mut dyn FnMut(ObjectKey)) {
    let key = object.key();
    visit_parents_by_kind(object, &key.namespace, &mut |parent| {
        // An Ingress without a class has a parent key with an empty name, which is not the key of any object.
        if !parent.name.is_empty() {
            visit(parent);
        }
    });
    visit_references_by_kind(object, visit);
    object.visit_indexed(&mut |value| {
        if let IndexedValue::Parent(reference) | IndexedValue::Reference(reference) = value
            && let Some(target) = reference.target(default_namespace(&key))
        {
            visit(target);
        }
    });
}

/// Calls `visit` with every object that this one refers to without attaching to it, possibly more than once.
pub fn each_reference(object: &Object, visit: &mut dyn FnMut(ObjectKey)) {
    let key = object.key();
    visit_references_by_kind(object, visit);
    object.visit_indexed(&mut |value| {
        if let IndexedValue::Reference(reference) = value
            && let Some(target) = reference.target(default_namespace(&key))
        {
            visit(target);
        }
    });
}

/// Calls `visit` with each of an object's regular expressions that the control plane compiles.
pub fn each_regular_expression<'a>(object: &'a Object, visit: &mut impl FnMut(&'a str)) {
    object.visit_indexed(&mut |value| {
        if let IndexedValue::Pattern(text) = value {
            visit(text);
        }
    });
}

/// The namespace that an object's references are in if they do not name a namespace.
pub(crate) fn default_namespace(referrer: &ObjectKey) -> &str {
    if referrer.kind == Kind::GatewayClass { PARAMETERS_NAMESPACE } else { &referrer.namespace }
}

/// Calls `visit` with the references that are not an [`IndexedValue`]. That is so for references in annotations, for
/// references in Kubernetes' own kinds (whose schemas we do not declare), and for references that name no kind.
pub(crate) fn visit_references_by_kind(object: &Object, visit: &mut dyn FnMut(ObjectKey)) {
    match object {
        Object::Gateway(gateway) => {
            if let Some(config_map) = gateway.host_owners() {
                visit(config_map);
            }
        }
        Object::Backend(backend) => {
            if let Some(service) = &backend.spec.kubernetes_service {
                visit(ObjectKey::new(Kind::Service, &object.key().namespace, service.name.shared()));
            }
        }
        Object::Ingress(ingress) => ingress.references().for_each(visit),
        Object::IngressClass(class) => {
            for target in [class_config_map(class), class_default_backend(class)].into_iter().flatten() {
                visit(target);
            }
        }
        // The ConfigMap with ingress-nginx's global settings may name other ConfigMaps.
        Object::ConfigMap(map) => {
            let Some(data) = &map.data else { return };
            for key in ConfigKey::ALL.iter().filter(|key| key.definition().referent().is_some()) {
                if let Some(target) =
                    data.get(key.name()).and_then(|name| qualified_object(Kind::ConfigMap, name))
                {
                    visit(target);
                }
            }
        }
        _ => {}
    }
}

/// Calls `visit` with the parents that are not an [`IndexedValue`]: a policy's targets, and the parents of Kubernetes'
/// own kinds.
pub(crate) fn visit_parents_by_kind(object: &Object, namespace: &str, visit: &mut dyn FnMut(ObjectKey)) {
    // A policy is indexed under its intended target, even if the target's kind or group is misspelt.
    let intended_target_key = |target: &PolicyTargetRef| {
        let kind = object.kind().intended_target(target.group.as_str(), target.kind.as_str())?;
        Some(ObjectKey::new(kind, namespace, target.name.as_str()))
    };
    match object {
        Object::BackendTlsPolicy(policy) => {
            policy.spec.target_refs.iter().filter_map(intended_target_key).for_each(visit);
        }
        Object::EndpointSlice(slice) => {
            let labels = slice.metadata.labels.as_ref();
            if let Some(service) = labels.and_then(|labels| labels.get(SERVICE_NAME)) {
                visit(ObjectKey::new(Kind::Service, namespace, service.as_str()));
            }
        }
        Object::Ingress(ingress) => visit(ingress.class_key()),
        Object::IngressClass(class) => {
            if let Some(gateway) = named_gateway(class) {
                visit(gateway);
            }
        }
        other => {
            if let Some(policy) = other.policy() {
                policy.references().filter_map(intended_target_key).for_each(visit);
            }
        }
    }
}
