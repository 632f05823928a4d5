//! Whether a change to an object may remove a protection.
//!
//! Only resolution knows which traffic a protection covers, so this errs on the side of "may".

use std::collections::BTreeMap;

use portcullis_api::ingress::{Annotation, Ingress, Role, class_config_map, snippet};
use portcullis_api::listener::Listener;
use portcullis_api::xbackend::XBackendTlsMode;
use portcullis_api::{Kind, Object};
use serde::Serialize;
use serde_json::{Value, json, to_value};

/// The fields of a policy's spec that protect nothing.
const NEUTRAL_POLICY_FIELDS: [&str; 5] = ["targetRef", "targetRefs", "targetSelectors", "mergeType", "cors"];

/// Whether an object may hold a protection.
pub(super) fn is_protection(object: &Object) -> bool {
    let listener_protects = |listener: &Listener| {
        listener.filters.is_some() || listener.tls.as_ref().is_some_and(|tls| !tls.options.is_empty())
    };
    match object {
        Object::HttpRoute(route) => route.spec.rules.iter().any(|rule| {
            let of_backends = rule.backend_refs.iter().flat_map(|backend| &backend.filters);
            let mut filters = rule.filters.iter().chain(of_backends);
            filters.any(|filter| filter.external_auth.is_some() || filter.extension_ref.is_some())
        }),
        Object::GrpcRoute(route) => route.spec.rules.iter().any(|rule| {
            let of_backends = rule.backend_refs.iter().flat_map(|backend| &backend.filters);
            rule.filters.iter().chain(of_backends).any(|filter| filter.extension_ref.is_some())
        }),
        Object::Gateway(gateway) => {
            gateway.spec.tls.is_some()
                || gateway.host_owners().is_some()
                || gateway.spec.listeners.iter().any(listener_protects)
        }
        Object::ListenerSet(set) => set.spec.listeners.iter().any(listener_protects),
        Object::EnvoyProxy(proxy) => proxy.spec.backend_tls.is_some(),
        Object::Backend(backend) => backend.spec.tls.is_some(),
        Object::XBackend(backend) => backend.spec.tls.mode != XBackendTlsMode::None,
        Object::ClientTrafficPolicy(policy) => policy.spec.tls.is_some(),
        Object::Ingress(ingress) => protecting_annotations(ingress).next().is_some(),
        Object::IngressClass(class) => class_config_map(class).is_some(),
        other => other.kind().can_protect(),
    }
}

/// Whether `new` lacks something of `old` that a protection may depend on. `None` is a removed object.
pub(super) fn loses_content(old: &Object, new: Option<&Object>) -> bool {
    let is_whole = is_protection(old);
    let Some(before) = relevant_content(old, is_whole) else { return false };
    let after = new.and_then(|new| relevant_content(new, is_whole));
    after.is_none_or(|after| !contains(&after, &before))
}

/// Whether `new` may serve requests that `old` does not. `None` is an absent object.
pub(super) fn adds_traffic(old: Option<&Object>, new: &Object) -> bool {
    !serves_nothing(new.kind())
        && old.is_none_or(|old| relevant_content(old, false) != relevant_content(new, false))
}

/// Whether a policy has only targets, as when it is truncated. It would override a broader policy with nothing.
pub(super) fn is_empty_policy(object: &Object) -> bool {
    let is_neutral = |name: &String| NEUTRAL_POLICY_FIELDS.contains(&name.as_str());
    object.kind().can_protect()
        && matches!(content(object), Some(Value::Object(spec)) if spec.keys().all(is_neutral))
}

/// An object's labels, which policies select by, and its content. Unless `is_whole`, a route's rules are reduced to
/// the traffic that they select.
fn relevant_content(object: &Object, is_whole: bool) -> Option<Value> {
    let mut content = content(object)?;
    if !is_whole && let Some(Value::Array(rules)) = content.get_mut("rules") {
        for rule in rules.iter_mut().filter_map(Value::as_object_mut) {
            rule.retain(|name, _| name == "name" || name == "matches");
        }
    }
    Some(json!({"labels": object.metadata().labels, "content": content}))
}

/// What a protection may depend on in an object: null if only on its existence, `None` if on nothing.
fn content(object: &Object) -> Option<Value> {
    fn of(content: &impl Serialize) -> Option<Value> {
        Some(to_value(content).unwrap_or_default())
    }
    match object {
        Object::GatewayClass(class) => of(&class.spec),
        Object::Gateway(gateway) => {
            let mut content = of(&gateway.spec)?;
            if let (Some(fields), Some(owners)) = (content.as_object_mut(), gateway.host_owners()) {
                fields.insert("hostOwners".to_owned(), owners.to_string().into());
            }
            Some(content)
        }
        Object::ListenerSet(set) => of(&set.spec),
        Object::HttpRoute(route) => of(&route.spec),
        Object::GrpcRoute(route) => of(&route.spec),
        Object::TlsRoute(route) => of(&route.spec),
        Object::TcpRoute(route) => of(&route.spec),
        Object::UdpRoute(route) => of(&route.spec),
        Object::ReferenceGrant(grant) => of(&grant.spec),
        Object::BackendTlsPolicy(policy) => of(&policy.spec),
        Object::SecurityPolicy(policy) => of(&policy.spec),
        Object::ClientTrafficPolicy(policy) => of(&policy.spec),
        Object::EnvoyExtensionPolicy(policy) => of(&policy.spec),
        Object::HttpRouteFilter(filter) => of(&filter.spec),
        Object::EnvoyProxy(proxy) => of(&proxy.spec.backend_tls),
        Object::Backend(backend) => of(&backend.spec.tls),
        Object::XBackend(backend) => of(&backend.spec.tls),
        Object::Ingress(ingress) => Some(ingress_content(ingress)),
        Object::IngressClass(class) => of(&(&class.spec, &class.metadata.annotations)),
        // It may hold a Lua script or a revocation list.
        Object::ConfigMap(map) => of(&map.data),
        Object::Secret(_) | Object::Namespace(_) | Object::ClusterTrustBundle(_) => Some(Value::Null),
        Object::BackendTrafficPolicy(_)
        | Object::EnvoyPatchPolicy(_)
        | Object::XBackendTrafficPolicy(_)
        | Object::XTelemetryPolicy(_)
        | Object::InferencePool(_)
        | Object::Pod(_)
        | Object::Service(_)
        | Object::EndpointSlice(_) => None,
    }
}

/// The annotations that may protect, or select traffic. Like a route's header modifier, a snippet that only adds response
/// headers does neither.
fn protecting_annotations(ingress: &Ingress) -> impl Iterator<Item = (&str, &str)> {
    let adds_header = |directive: &snippet::Directive| {
        directive.block.is_none()
            && directive.words.first().is_some_and(|name| name == "add_header" || name == "more_set_headers")
    };
    ingress.nginx_annotations().filter(move |(name, value)| match Annotation::from_name(name) {
        Some(Annotation::ConfigurationSnippet) => {
            !snippet::parse(value).is_ok_and(|all| all.iter().all(adds_header))
        }
        Some(annotation) => annotation.definition().role != Role::Neutral,
        None => true,
    })
}

/// All of an Ingress that a protection may depend on.
fn ingress_content(ingress: &Ingress) -> Value {
    let paths = ingress
        .rules
        .iter()
        .flat_map(|rule| rule.paths.iter().map(|one| (&rule.host, &one.path, one.path_type)));
    json!({
        "annotations": protecting_annotations(ingress).collect::<BTreeMap<_, _>>(),
        "class": ingress.class,
        "hosts": ingress.hosts(),
        "paths": paths.collect::<Vec<_>>(),
        "tls": ingress.tls,
    })
}

/// Whether a new object of this kind exposes no traffic by itself.
pub(super) const fn serves_nothing(kind: Kind) -> bool {
    !kind.has_rules()
        && !matches!(kind, Kind::IngressClass | Kind::GatewayClass | Kind::Gateway | Kind::ListenerSet)
}

/// Whether `whole` has every field and, in order, every list item of `part`.
fn contains(whole: &Value, part: &Value) -> bool {
    match (whole, part) {
        (_, Value::Null) => true,
        (Value::Object(whole), Value::Object(part)) => {
            part.iter().all(|(name, part)| whole.get(name).is_some_and(|whole| contains(whole, part)))
        }
        (Value::Array(whole), Value::Array(part)) => {
            let mut whole = whole.iter();
            part.iter().all(|part| whole.any(|whole| contains(whole, part)))
        }
        _ => whole == part,
    }
}

#[cfg(test)]
mod tests {
    use portcullis_api::admit;
    use portcullis_api::ingress::ANNOTATION_PREFIX;

    use super::*;

    fn ingress(name: &str, value: &str) -> Object {
        let metadata = json!({"name": "a", "annotations": {format!("{ANNOTATION_PREFIX}{name}"): value}});
        let spec = json!({"defaultBackend": {"service": {"name": "app", "port": {"number": 80}}}});
        let manifest = json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": spec});
        admit(manifest).object.unwrap()
    }

    #[test]
    fn only_an_edit_of_an_annotation_that_may_protect_has_to_wait() {
        for (name, old, new, waits) in [
            ("canary-weight", "10", "20", false),
            ("proxy-body-size", "1m", "8m", false),
            ("configuration-snippet", "add_header a 1;", "add_header a 2;", false),
            ("configuration-snippet", "add_header a 1;", "add_header a 1; deny all;", false),
            ("configuration-snippet", "add_header a 1; deny all;", "add_header a 1;", true),
            ("configuration-snippet", "add_header a 1; deny", "add_header a 1;", true),
            ("whitelist-source-range", "10.0.0.0/24", "10.0.0.0/2", true),
            ("proxy-ssl-verify", "on", "o", true),
            ("unknown", "1", "2", true),
        ] {
            assert_eq!(loses_content(&ingress(name, old), Some(&ingress(name, new))), waits, "{name}: {old}");
        }
    }
}
