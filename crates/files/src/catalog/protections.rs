//! Decides whether a change to an object may remove a *protection*: authentication, an allow list, TLS verification, or
//! anything else that restricts traffic. Such a change is deferred, in case it comes from a half-written file.
//!
//! This looks at single objects, and cannot know which traffic a protection really covers. So when in doubt, it says
//! "may".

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
    match object {
        Object::HttpRoute(route) => route.spec.rules.iter().any(|rule| {
            let backend_filters = rule.backend_refs.iter().flat_map(|backend| &backend.filters);
            let mut filters = rule.filters.iter().chain(backend_filters);
            filters.any(|filter| filter.external_auth.is_some() || filter.extension_ref.is_some())
        }),
        Object::GrpcRoute(route) => route.spec.rules.iter().any(|rule| {
            let backend_filters = rule.backend_refs.iter().flat_map(|backend| &backend.filters);
            rule.filters.iter().chain(backend_filters).any(|filter| filter.extension_ref.is_some())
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

/// Whether a listener has filters or TLS options, either of which may be a protection.
fn listener_protects(listener: &Listener) -> bool {
    listener.filters.is_some() || listener.tls.as_ref().is_some_and(|tls| !tls.options.is_empty())
}

/// How much of a route's rules is compared.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RuleDetail {
    Everything,
    /// Only the names and matches, which select the traffic that a policy protects.
    Selection,
}

/// Whether `new` lacks something of `old` that a protection may depend on. `new` is `None` if the object is removed.
///
/// A half-written file has less than the whole, so additions do not count.
pub(super) fn loses_content(old: &Object, new: Option<&Object>) -> bool {
    // If the object has no protection of its own, only the parts of its rules by which a policy may cover them matter.
    let detail = if is_protection(old) { RuleDetail::Everything } else { RuleDetail::Selection };
    let Some(before) = relevant_content(old, detail) else { return false };
    let after = new.and_then(|new| relevant_content(new, detail));
    after.is_none_or(|after| !contains(&after, &before))
}

/// Whether `new` may serve requests that `old` does not. `old` is `None` if the object is new.
pub(super) fn adds_traffic(old: Option<&Object>, new: &Object) -> bool {
    if exposes_no_traffic(new.kind()) {
        return false;
    }
    let Some(old) = old else { return true };
    relevant_content(old, RuleDetail::Selection) != relevant_content(new, RuleDetail::Selection)
}

/// Whether a policy has targets but no protecting settings, as when its file is cut off. Such a policy would still
/// override a broader one, and leave its targets unprotected.
pub(super) fn is_empty_policy(object: &Object) -> bool {
    if !object.kind().can_protect() {
        return false;
    }
    let Some(Value::Object(spec)) = content(object) else { return false };
    spec.keys().all(|name| NEUTRAL_POLICY_FIELDS.contains(&name.as_str()))
}

/// An object's labels, which policies select by, and its content. `None` if no protection depends on the object.
fn relevant_content(object: &Object, detail: RuleDetail) -> Option<Value> {
    let mut content = content(object)?;
    if detail == RuleDetail::Selection
        && let Some(Value::Array(rules)) = content.get_mut("rules")
    {
        for rule in rules.iter_mut().filter_map(Value::as_object_mut) {
            rule.retain(|name, _| name == "name" || name == "matches");
        }
    }
    Some(json!({"labels": object.metadata().labels, "content": content}))
}

/// The part of an object that a protection may depend on.
///
/// `Some(Value::Null)` means that only the object's existence matters. `None` means that no protection can depend on
/// the object.
fn content(object: &Object) -> Option<Value> {
    fn as_json(content: &impl Serialize) -> Option<Value> {
        Some(to_value(content).unwrap_or_default())
    }
    match object {
        Object::GatewayClass(class) => as_json(&class.spec),
        Object::Gateway(gateway) => {
            let mut content = as_json(&gateway.spec)?;
            if let (Some(fields), Some(owners)) = (content.as_object_mut(), gateway.host_owners()) {
                fields.insert("hostOwners".to_owned(), owners.to_string().into());
            }
            Some(content)
        }
        Object::ListenerSet(set) => as_json(&set.spec),
        Object::HttpRoute(route) => as_json(&route.spec),
        Object::GrpcRoute(route) => as_json(&route.spec),
        Object::TlsRoute(route) => as_json(&route.spec),
        Object::TcpRoute(route) => as_json(&route.spec),
        Object::UdpRoute(route) => as_json(&route.spec),
        Object::ReferenceGrant(grant) => as_json(&grant.spec),
        Object::BackendTlsPolicy(policy) => as_json(&policy.spec),
        Object::SecurityPolicy(policy) => as_json(&policy.spec),
        Object::ClientTrafficPolicy(policy) => as_json(&policy.spec),
        Object::EnvoyExtensionPolicy(policy) => as_json(&policy.spec),
        Object::HttpRouteFilter(filter) => as_json(&filter.spec),
        Object::EnvoyProxy(proxy) => as_json(&proxy.spec.backend_tls),
        Object::Backend(backend) => as_json(&backend.spec.tls),
        Object::XBackend(backend) => as_json(&backend.spec.tls),
        Object::Ingress(ingress) => Some(ingress_content(ingress)),
        Object::IngressClass(class) => as_json(&(&class.spec, &class.metadata.annotations)),
        // It may hold a Lua script or a revocation list.
        Object::ConfigMap(map) => as_json(&map.data),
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

/// The nginx annotations of an Ingress that may protect, or select traffic. An unknown one may do either.
fn protecting_annotations(ingress: &Ingress) -> impl Iterator<Item = (&str, &str)> {
    ingress.nginx_annotations().filter(|(name, value)| match Annotation::from_name(name) {
        Some(Annotation::ConfigurationSnippet) => !only_adds_headers(value),
        Some(annotation) => annotation.definition().role != Role::Neutral,
        None => true,
    })
}

/// Whether a snippet only adds response headers. Like a route's header modifier, it then protects nothing.
fn only_adds_headers(text: &str) -> bool {
    let Ok(directives) = snippet::parse(text) else { return false };
    directives.iter().all(|directive| {
        directive.block.is_none()
            && directive.words.first().is_some_and(|name| name == "add_header" || name == "more_set_headers")
    })
}

/// All of an Ingress that a protection may depend on.
fn ingress_content(ingress: &Ingress) -> Value {
    let paths = ingress
        .rules
        .iter()
        .flat_map(|rule| rule.paths.iter().map(|path| (&rule.host, &path.path, path.path_type)));
    json!({
        "annotations": protecting_annotations(ingress).collect::<BTreeMap<_, _>>(),
        "class": ingress.class,
        "hosts": ingress.hosts(),
        "paths": paths.collect::<Vec<_>>(),
        "tls": ingress.tls,
    })
}

/// Whether a new object of this kind exposes no traffic by itself.
pub(super) const fn exposes_no_traffic(kind: Kind) -> bool {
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
            // All searches use the same iterator, so each item is looked for only after the previous match. That checks
            // the order.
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
