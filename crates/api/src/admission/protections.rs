//! Decides which unknown fields could hide a protection: a security setting, such as an auth filter or client
//! certificate validation.
//!
//! An API server silently drops unknown fields, and we normally drop them with a warning. But if a misspelt protection
//! were dropped, traffic would be served unprotected. So an unknown field that could hide one is an error.

use std::sync::LazyLock;

use serde_json::{Map, Value};

use crate::{
    field_path::{FieldPath, Step},
    gateway::{ADDRESS_NAMESPACES_ANNOTATION, HOST_OWNERS_ANNOTATION, REQUIRE_ANNOTATION},
    kind::Kind,
    schema::{
        FieldRole::{RouteScope, SecurityBlock, SecurityFilter, SecuritySetting},
        field_names, spec_field_names,
    },
    spelling::nearest_within,
};

// The names of the fields that the schemas mark with these roles. Fields are recognized by name alone, because a
// misplaced field has no position in the schema.
static SECURITY_BLOCKS: LazyLock<Vec<&str>> = LazyLock::new(|| field_names(&[SecurityBlock]));
static SECURITY_FIELDS: LazyLock<Vec<&str>> =
    LazyLock::new(|| field_names(&[SecurityBlock, SecuritySetting, SecurityFilter]));
pub(super) static SECURITY_FILTERS: LazyLock<Vec<&str>> = LazyLock::new(|| field_names(&[SecurityFilter]));
static ROUTE_SCOPE_FIELDS: LazyLock<Vec<&str>> = LazyLock::new(|| field_names(&[RouteScope]));
const SECURITY_ANNOTATIONS: [&str; 3] =
    [REQUIRE_ANNOTATION, ADDRESS_NAMESPACES_ANNOTATION, HOST_OWNERS_ANNOTATION];

/// An object's role in protecting the traffic that it covers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Role {
    #[default]
    Other,
    /// A policy that protects its targets: every unknown field of its spec is an error.
    ProtectingPolicy,
    /// A route with a protecting filter, or an HTTPRouteFilter. If a typo changes what the route matches, the requests
    /// that it should protect go to a broader route instead, which may have no protection.
    ProtectedRoute,
}

impl Role {
    pub(super) fn for_object(kind: Kind, object: &Map<String, Value>) -> Self {
        // A ClientTrafficPolicy counts only if it restricts which clients may connect.
        if kind.can_protect() && (kind != Kind::ClientTrafficPolicy || restricts_tls_clients(object)) {
            return Self::ProtectingPolicy;
        }

        let has_security_filter =
            kind.is_route() && object.get("spec").is_some_and(|spec| contains_field(spec, &SECURITY_FILTERS));
        if kind == Kind::HttpRouteFilter || has_security_filter { Self::ProtectedRoute } else { Self::Other }
    }
}

/// Whether a ClientTrafficPolicy validates client certificates or raises the minimum TLS version.
fn restricts_tls_clients(object: &Map<String, Value>) -> bool {
    let tls = |name| object.get("spec")?.get("tls")?.get(name).filter(|value| !value.is_null());
    tls("clientValidation").is_some() || tls("minVersion").is_some_and(|version| version == "1.3")
}

/// An unknown field.
pub(super) struct UnknownField<'a> {
    /// The path of the object that has the field.
    pub(super) parent: &'a FieldPath,
    pub(super) name: &'a str,
    /// The closest known field of that object.
    pub(super) intended: Option<&'a str>,
    /// The field of `spec` that this one is meant to be, at the wrong indentation: see [`misplaced_spec_field`].
    pub(super) spec_field: Option<&'a str>,
    pub(super) value: &'a Value,
}

impl UnknownField<'_> {
    /// Whether the field is inside a security setting, is a misspelt or misplaced one, contains one, or is a typo
    /// in the parents, hostnames or matches of a protected route.
    pub(super) fn could_hide_protection(&self, role: Role) -> bool {
        let steps = self.parent.steps();
        let is_in_spec = steps.first().is_some_and(|first| is_field(first, &["spec"]));
        if !is_in_spec && !is_beside_spec(self.parent) {
            return false;
        }

        let is_in_protecting_policy =
            role == Role::ProtectingPolicy && (is_in_spec || self.spec_field.is_some());
        let is_in_security_block = steps.iter().any(|step| is_field(step, &SECURITY_BLOCKS));
        let changes_scope = role == Role::ProtectedRoute && self.is_typo_in_route_scope();
        let contains_protection =
            contains_field(self.value, &SECURITY_FIELDS) || self.security_annotation().is_some();
        is_in_protecting_policy
            || is_in_security_block
            || self.is_misspelt_protection()
            || changes_scope
            || contains_protection
    }

    /// Whether the field is a misspelling of a security setting. If it resembles a known field of its own object, that
    /// field decides. Otherwise it may be misplaced too, so it counts if it is within one edit of any security setting.
    fn is_misspelt_protection(&self) -> bool {
        match self.intended {
            Some(intended) => SECURITY_FIELDS.contains(&intended),
            None => nearest_within(1, self.name, SECURITY_FIELDS.iter().copied()).is_some(),
        }
    }

    /// Whether the field is meant to be a route's parents, hostnames or matches, or a field inside them.
    fn is_typo_in_route_scope(&self) -> bool {
        let Some(intended) = self.spec_field.or(self.intended) else { return false };
        ROUTE_SCOPE_FIELDS.contains(&intended)
            || self.parent.steps().iter().any(|step| is_field(step, &ROUTE_SCOPE_FIELDS))
    }

    /// The first of `SECURITY_ANNOTATIONS`, which restrict what is served, that the field is or contains.
    fn security_annotation(&self) -> Option<&'static str> {
        SECURITY_ANNOTATIONS
            .into_iter()
            .find(|name| *name == self.name || contains_field(self.value, &[name]))
    }

    /// How to correct the field, if that is apparent. `kind` is the kind of the resource that has it.
    pub(super) fn hint(&self, kind: Option<Kind>) -> Option<String> {
        if let Some(name) = self.security_annotation() {
            return Some(format!("{name} belongs under metadata.annotations"));
        }
        if let Some(name) = self.spec_field {
            return Some(format!("{name} belongs under spec: move it there, indented"));
        }

        let belongs_in = |policy| {
            kind != Some(policy)
                && SECURITY_FIELDS.contains(&self.name)
                && spec_field_names(policy).any(|name| name == self.name)
        };
        if belongs_in(Kind::SecurityPolicy) {
            Some(format!("{} belongs in a SecurityPolicy", self.name))
        } else if belongs_in(Kind::EnvoyExtensionPolicy) {
            Some(format!("{} belongs in an EnvoyExtensionPolicy", self.name))
        } else {
            self.intended.map(|intended| format!("did you mean {intended}?"))
        }
    }
}

/// The field of `spec` that an unknown field of the object itself, or of its `metadata`, was meant to be.
pub(super) fn misplaced_spec_field(kind: Kind, parent: &FieldPath, name: &str) -> Option<&'static str> {
    if !is_beside_spec(parent) {
        return None;
    }
    nearest_within(1, name, spec_field_names(kind))
}

/// Whether `parent` is the object itself or its `metadata`. A field of `spec` ends up there if it is not indented, or
/// is appended to the wrong block.
fn is_beside_spec(parent: &FieldPath) -> bool {
    match parent.steps() {
        [] => true,
        [only] => is_field(only, &["metadata"]),
        _ => false,
    }
}

fn is_field(step: &Step, names: &[&str]) -> bool {
    matches!(step, Step::Field(name) if names.contains(&&**name))
}

/// Whether a value has a field with one of these names, at any depth.
fn contains_field(value: &Value, names: &[&str]) -> bool {
    match value {
        Value::Object(fields) => {
            fields.iter().any(|(name, value)| names.contains(&name.as_str()) || contains_field(value, names))
        }
        Value::Array(items) => items.iter().any(|item| contains_field(item, names)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::{admit, kind::Kind};

    /// Each diagnostic as `<code> <field path>`. For an unknown field, PC0254 is the error and PC0204 the warning.
    fn diagnostics(kind: Kind, spec: &Value) -> Vec<String> {
        let object = json!({"apiVersion": kind.api_version(), "kind": kind.as_str(), "metadata": {"name": "x"}, "spec": spec});
        admit(object).diagnostics.iter().map(|found| format!("{} {}", found.rule.code, found.path)).collect()
    }

    #[test]
    fn an_unknown_field_is_an_error_only_where_it_could_hide_a_protection() {
        let rule = |rule: Value| (Kind::HttpRoute, json!({"rules": [rule]}));
        let listener = |field: &str, value: Value| {
            let listener = json!({"name": "a", "port": 80, "protocol": "HTTP", field: value});
            (Kind::Gateway, json!({"gatewayClassName": "c", "listeners": [listener]}))
        };
        let cors = json!({"type": "CORS", "cors": {}, "note": 1});
        let auth = json!([{"type": "ExtensionRef", "extensionRef": {"group": "a.test", "kind": "Auth", "name": "a"}}]);
        let protected = |field: &str, value: Value| {
            (Kind::HttpRoute, json!({field: value, "rules": [{"filters": auth}]}))
        };
        for ((kind, spec), expected) in [
            (protected("parentRef", json!([])), "PC0254 spec.parentRef"),
            (protected("hostname", json!("a.test")), "PC0254 spec.hostname"),
            (protected("colour", json!("red")), "PC0204 spec.colour"),
            (
                rule(json!({"filters": auth, "matches": [{"path": {"typ": "Exact"}}]})),
                "PC0254 spec.rules[0].matches[0].path.typ",
            ),
            (rule(json!({"filters": auth, "timeout": {}})), "PC0204 spec.rules[0].timeout"),
            (rule(json!({"filter": []})), "PC0254 spec.rules[0].filter"),
            (rule(json!({"filters": [cors]})), "PC0254 spec.rules[0].filters[0].note"),
            (rule(json!({"externalAuth": {}})), "PC0254 spec.rules[0].externalAuth"),
            (rule(json!({"matches": [{"filters": []}]})), "PC0254 spec.rules[0].matches[0].filters"),
            (rule(json!({"timeout": {}})), "PC0204 spec.rules[0].timeout"),
            ((Kind::HttpRoute, json!({"rule": [{"filters": []}]})), "PC0254 spec.rule"),
            ((Kind::HttpRoute, json!({"hostname": "a.test"})), "PC0204 spec.hostname"),
            (listener("TLS", json!({})), "PC0254 spec.listeners[0].TLS"),
            ((Kind::EnvoyProxy, json!({"backendTLS": {}, "ciphers": []})), "PC0254 spec.ciphers"),
            ((Kind::EnvoyProxy, json!({"ciphers": []})), "PC0204 spec.ciphers"),
            (listener("colour", json!("red")), "PC0204 spec.listeners[0].colour"),
            ((Kind::EnvoyProxy, json!({"backendTls": {}})), "PC0254 spec.backendTls"),
            ((Kind::EnvoyProxy, json!({"backendTLS": {"min": "1.3"}})), "PC0254 spec.backendTLS.min"),
            ((Kind::EnvoyProxy, json!({"filterOrdr": []})), "PC0204 spec.filterOrdr"),
        ] {
            assert_eq!(diagnostics(kind, &spec), [expected], "{kind} {spec}");
        }
    }

    #[test]
    fn a_protection_outside_its_spec_is_an_error_that_says_where_it_belongs() {
        use Kind::{BackendTrafficPolicy, EnvoyExtensionPolicy, HttpRoute, SecurityPolicy};
        let under_spec = |name| format!("{name} belongs under spec: move it there, indented");
        for (kind, parent, name, code, hint) in [
            (SecurityPolicy, "", "basicAuth", "PC0254", under_spec("basicAuth")),
            (SecurityPolicy, "", "basicauth", "PC0254", under_spec("basicAuth")),
            (SecurityPolicy, "", "mergeType", "PC0254", under_spec("mergeType")),
            (SecurityPolicy, "/metadata", "jwt", "PC0254", under_spec("jwt")),
            (EnvoyExtensionPolicy, "", "lua", "PC0254", under_spec("lua")),
            (BackendTrafficPolicy, "", "retry", "PC0204", under_spec("retry")),
            (BackendTrafficPolicy, "/spec", "oidc", "PC0254", "oidc belongs in a SecurityPolicy".into()),
            (HttpRoute, "/spec", "basicAuth", "PC0254", "basicAuth belongs in a SecurityPolicy".into()),
            (HttpRoute, "/spec", "lua", "PC0254", "lua belongs in an EnvoyExtensionPolicy".into()),
            (HttpRoute, "", "hostnames", "PC0204", under_spec("hostnames")),
            (SecurityPolicy, "/metadata", "label", "PC0204", "did you mean labels?".into()),
        ] {
            let target = json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "g"});
            let spec = if kind.is_route() { json!({}) } else { json!({"targetRefs": [target]}) };
            let mut object = json!({"apiVersion": kind.api_version(), "kind": kind.as_str(), "metadata": {"name": "x"}, "spec": spec});
            object.pointer_mut(parent).unwrap()[name] = json!({});
            let found = admit(object).diagnostics;
            let found: Vec<_> = found.iter().map(|found| (found.rule.code, found.hint())).collect();
            assert_eq!(found, [(code, hint.as_str())], "{kind} {parent}/{name}");
        }
    }

    #[test]
    fn an_unknown_field_of_a_policy_is_an_error_only_where_it_could_hide_a_protection() {
        let policy = |kind, field: &str, value: Value| {
            let target = json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "g"});
            (kind, json!({"targetRefs": [target], field: value}))
        };
        let wasm = json!({"type": "Image", "image": {"url": "a.test/filter"}});
        for ((kind, spec), expected) in [
            (policy(Kind::ClientTrafficPolicy, "minVersion", json!("1.3")), "PC0254 spec.minVersion"),
            (policy(Kind::SecurityPolicy, "colour", json!(1)), "PC0254 spec.colour"),
            (
                policy(Kind::SecurityPolicy, "cors", json!({"originPatterns": []})),
                "PC0254 spec.cors.originPatterns",
            ),
            (
                policy(Kind::EnvoyExtensionPolicy, "wasm", json!([{"code": wasm, "runtime": "v8"}])),
                "PC0254 spec.wasm[0].runtime",
            ),
            (policy(Kind::BackendTrafficPolicy, "colour", json!(1)), "PC0204 spec.colour"),
            (policy(Kind::ClientTrafficPolicy, "colour", json!(1)), "PC0204 spec.colour"),
            (policy(Kind::ClientTrafficPolicy, "tsl", json!({})), "PC0254 spec.tsl"),
            (policy(Kind::ClientTrafficPolicy, "tls", json!({"client": {}})), "PC0254 spec.tls.client"),
            (
                policy(Kind::ClientTrafficPolicy, "tls", json!({"minVersion": 1.3})),
                "PC0206 spec.tls.minVersion",
            ),
            ((Kind::SecurityPolicy, json!({"cors": {}})), "PC0251 spec"),
            ((Kind::BackendTrafficPolicy, json!({"retry": {}})), "PC0251 spec"),
            ((Kind::EnvoyPatchPolicy, json!({"type": "JSONPatch"})), "PC0205 spec.targetRef"),
            ((Kind::HttpRouteFilter, json!({"match": []})), "PC0254 spec.match"),
        ] {
            assert_eq!(diagnostics(kind, &spec), [expected], "{kind} {spec}");
        }
    }

    #[test]
    fn a_requirement_outside_the_annotations_is_an_error() {
        let name = "portcullis.dev/require";
        for metadata in [json!({"name": "x", name: "a"}), json!({"name": "x", "annotation": {name: "a"}})] {
            let route = json!({"apiVersion": Kind::HttpRoute.api_version(), "kind": "HTTPRoute", "metadata": metadata, "spec": {}});
            let codes: Vec<_> = admit(route).diagnostics.iter().map(|found| found.rule.code).collect();
            assert_eq!(codes, ["PC0254"], "{metadata}");
        }
    }
}
