//! [`Exposure`]: the traffic that an object admits, and the protections that the object itself has.
//!
//! While the watch of some kind of policy is failing, we may be missing a policy that protects a route. An edit that brings
//! new traffic to the route must then be held back, and an edit that adds a protection must not. Comparing the exposure of
//! two versions tells whether an edit *widens* the object (admits more traffic), *tightens* it (protects more), or both.
//!
//! The exact effect is only known once all objects are resolved together. This module just compares fields, and in doubt
//! says that an edit widens.

use portcullis_api::Kind;
use portcullis_api::gateway::{ADDRESS_NAMESPACES_ANNOTATION, REQUIRE_ANNOTATION, REQUIRE_EXCEPT_ANNOTATION};
use portcullis_api::ingress::{ANNOTATION_PREFIX, Annotation, Role};
use serde_json::{Map, Value};
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::LazyLock;

/// The filter types that decide on access.
const PROTECTING_FILTERS: [&str; 2] = ["ExternalAuth", "ExtensionRef"];
/// Stands for "everything" in the hash of a `Part`, for example for the hostname of a route that lists no hostnames.
const ANY: &Value = &Value::Null;

/// What a new version of an object does, compared with the version that is being served.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct EditEffect {
    /// The edit may bring traffic to a backend that did not get that traffic before. A policy that we have not seen may be
    /// meant to protect the new traffic.
    pub(super) widens: bool,
    /// The edit may add or change a protection of what is served.
    pub(super) tightens: bool,
}

/// An object's exposure, as hashes.
#[derive(Debug, Default)]
pub(super) struct Exposure {
    /// What the object admits: each host, parent, listener, match, and backend of a match. Sorted by ID.
    parts: Vec<Part>,
    protections: Vec<Protection>,
}

/// One thing that an object admits, such as a host.
#[derive(Clone, Copy, Debug)]
struct Part {
    /// A hash of what is admitted.
    id: u64,
    /// The ID of the wildcard that covers this part. For the host `a.example`, it is the ID of the part "any host". If the old
    /// version had the wildcard, this part admits nothing new. Equals `id` if no wildcard covers this part.
    wildcard_id: u64,
}

/// A setting that may restrict access, such as an authentication filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Protection {
    /// The ID of the listener that has the protection. `None` if it may affect all of the object's traffic.
    listener: Option<u64>,
    /// A hash of the protection's settings.
    settings: u64,
}

impl Exposure {
    /// Reads the exposure of an object as the API server stores it. It has no parts if the kind admits no traffic.
    pub(super) fn from_object(kind: Kind, object: &Value) -> Self {
        let mut exposure = Self::default();
        let spec = field(object, "spec");
        match kind {
            Kind::GatewayClass => exposure.add("controller", field(spec, "controllerName")),
            Kind::IngressClass => exposure.add("class", spec),
            Kind::Gateway | Kind::ListenerSet => exposure.add_listeners(spec),
            Kind::Ingress => exposure.add_ingress(object),
            kind if kind.is_route() => exposure.add_route(spec),
            _ => {}
        }
        exposure.add_restrictions(field(field(object, "metadata"), "annotations"));

        exposure.parts.sort_unstable_by_key(|part| part.id);
        exposure.parts.shrink_to_fit();
        exposure
    }

    /// The effect of replacing `old`, which is `None` if the object is new.
    pub(super) fn effect(&self, kind: Kind, old: Option<&Self>) -> EditEffect {
        // Some objects are themselves a protection, such as an authentication policy. Any edit of them may tighten.
        let is_protection = kind.can_protect() || kind == Kind::HttpRouteFilter;
        let Some(old) = old else {
            return EditEffect { widens: !self.parts.is_empty(), tightens: is_protection };
        };

        // The protection of a new listener tightens nothing, since that listener served no traffic before.
        let is_tighter = |protection: &Protection| {
            let is_new = !old.protections.contains(protection);
            is_new && protection.listener.is_none_or(|listener| old.has(listener))
        };
        let is_newly_admitted = |part: &Part| !old.has(part.id) && !old.has(part.wildcard_id);
        EditEffect {
            widens: self.parts.iter().any(is_newly_admitted),
            tightens: is_protection || self.protections.iter().any(is_tighter),
        }
    }

    /// Whether the exposure has the part with this ID.
    fn has(&self, id: u64) -> bool {
        self.parts.binary_search_by_key(&id, |part| part.id).is_ok()
    }

    /// Adds a part that no wildcard covers. `label` keeps equal values of different fields apart.
    fn add(&mut self, label: &str, value: impl Hash) {
        let id = hash((label, value));
        self.parts.push(Part { id, wildcard_id: id });
    }

    /// Adds a part that a wildcard covers. The wildcard is the part with the same `label` and the value [`ANY`].
    fn add_with_wildcard(&mut self, label: impl Hash, value: &Value) {
        self.parts.push(Part { id: hash((&label, value)), wildcard_id: hash((&label, ANY)) });
    }

    /// Adds a protection of the listener with this ID, or of the whole object if `listener` is `None`.
    fn protect(&mut self, listener: Option<u64>, settings: impl Hash) {
        self.protections.push(Protection { listener, settings: hash(settings) });
    }

    /// Adds the annotations that restrict what may use the object. Together they count as one protection, so any edit of their
    /// values counts as tightening.
    fn add_restrictions(&mut self, annotations: &Value) {
        let values = fields(
            annotations,
            [REQUIRE_ANNOTATION, REQUIRE_EXCEPT_ANNOTATION, ADDRESS_NAMESPACES_ANNOTATION],
        );
        if values.iter().any(|value| !value.is_null()) {
            self.protect(None, values);
        }
    }

    fn add_route(&mut self, spec: &Value) {
        for parent in items(spec, "parentRefs") {
            self.add("parent", parent);
        }
        if field(spec, "useDefaultGateways") == "All" {
            self.add("default Gateways", ());
        }
        for host in items_or_any(spec, "hostnames") {
            self.add_with_wildcard("host", host);
        }
        for rule in items(spec, "rules") {
            self.add_rule(rule);
        }
    }

    /// Adds each match of a route's rule, and for each match the rule's backends and protecting filters.
    fn add_rule(&mut self, rule: &Value) {
        let backends = items(rule, "backendRefs");
        let backend_filters = backends.iter().flat_map(|backend| items(backend, "filters"));
        let filters = items(rule, "filters").iter().chain(backend_filters);
        let protecting_filters: Vec<&Value> = filters.filter(|filter| is_protecting_filter(filter)).collect();

        for conditions in items_or_any(rule, "matches") {
            // The rule's name is part of the hash, because a policy may target a rule by its name. A renamed rule may need a
            // policy that we have not seen.
            let traffic = hash((field(rule, "name"), conditions));
            self.add("match", traffic);

            for backend in backends {
                let backend_identity = fields(backend, ["group", "kind", "namespace", "name", "port"]);
                self.add("backend", (traffic, backend_identity));
            }
            for filter in &protecting_filters {
                self.protect(None, (traffic, filter));
            }
        }
    }

    /// Adds what the spec of a Gateway or a ListenerSet admits and protects.
    fn add_listeners(&mut self, spec: &Value) {
        self.add("parent", fields(spec, ["gatewayClassName", "parentRef"]));
        if field(spec, "defaultScope") == "All" {
            self.add("default Gateway", ());
        }
        self.add_namespaces("ListenerSets", field(spec, "allowedListeners"));
        if let Some(tls) = spec.get("tls") {
            self.protect(None, tls);
        }

        for listener in items(spec, "listeners") {
            let id = hash(fields(listener, ["name", "port", "protocol", "hostname"]));
            self.parts.push(Part { id, wildcard_id: id });
            self.add_namespaces(id, field(listener, "allowedRoutes"));
            if let Some(filters) = listener.get("filters") {
                self.protect(Some(id), filters);
            }
            if let Some(tls_options) = listener.pointer("/tls/options") {
                self.protect(Some(id), tls_options);
            }
        }
    }

    /// Adds the other namespaces that `allowedRoutes` or `allowedListeners` admits. `owner` says whose setting it is: a
    /// listener's ID, or a label for the Gateway's `allowedListeners`.
    fn add_namespaces(&mut self, owner: impl Hash, allowed: &Value) {
        let namespaces = field(allowed, "namespaces");
        match field(namespaces, "from").as_str() {
            Some("All") => self.add_with_wildcard(owner, ANY),
            Some("Selector") => self.add_with_wildcard(owner, namespaces),
            // The other values, such as `Same`, admit no other namespace.
            _ => {}
        }
    }

    fn add_ingress(&mut self, object: &Value) {
        let spec = field(object, "spec");
        let annotations = field(field(object, "metadata"), "annotations");
        self.add(
            "class",
            (field(spec, "ingressClassName"), field(annotations, "kubernetes.io/ingress.class")),
        );

        if let Some(backend) = spec.get("defaultBackend") {
            self.add("default backend", backend);
        }
        for rule in items(spec, "rules") {
            for path in items(field(rule, "http"), "paths") {
                self.add("path", (field(rule, "host"), path));
            }
        }

        if let Some(annotations) = annotations.as_object() {
            self.add_ingress_annotations(annotations);
        }
    }

    /// Adds what an Ingress's annotations contribute. `server-alias` admits more hosts, so it becomes a part. Each other
    /// known annotation that may affect access becomes a protection.
    fn add_ingress_annotations(&mut self, annotations: &Map<String, Value>) {
        for (name, value) in annotations {
            let Some(annotation) = name.strip_prefix(ANNOTATION_PREFIX).and_then(Annotation::from_name)
            else {
                continue;
            };
            if annotation == Annotation::ServerAlias {
                self.add("aliases", value);
                continue;
            }
            match annotation.definition().role {
                Role::Protection | Role::Relevant => self.protect(None, (name, value)),
                Role::Neutral => {}
            }
        }
    }
}

fn is_protecting_filter(filter: &Value) -> bool {
    PROTECTING_FILTERS.iter().any(|name| field(filter, "type") == name)
}

fn field<'v>(object: &'v Value, name: &str) -> &'v Value {
    object.get(name).unwrap_or(&Value::Null)
}

fn fields<'v, const N: usize>(object: &'v Value, names: [&str; N]) -> [&'v Value; N] {
    names.map(|name| field(object, name))
}

fn items<'v>(object: &'v Value, name: &str) -> &'v [Value] {
    field(object, name).as_array().map_or(&[], Vec::as_slice)
}

/// The items of a list that admits everything if it is empty.
fn items_or_any<'v>(object: &'v Value, name: &str) -> &'v [Value] {
    match items(object, name) {
        [] => std::slice::from_ref(ANY),
        items => items,
    }
}

/// Hashes a value with keys that are random for each process, so that nobody can craft a collision.
fn hash(value: impl Hash) -> u64 {
    static KEYS: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    KEYS.hash_one(value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const NEITHER: EditEffect = EditEffect { widens: false, tightens: false };
    const WIDENS: EditEffect = EditEffect { widens: true, tightens: false };
    const TIGHTENS: EditEffect = EditEffect { widens: false, tightens: true };
    const BOTH: EditEffect = EditEffect { widens: true, tightens: true };

    /// Asserts the effect of setting each pointer's value.
    fn assert_effects(kind: Kind, old: &Value, cases: &[(&str, Value, EditEffect)]) {
        assert_eq!(Exposure::from_object(kind, old).effect(kind, None), WIDENS, "a new {kind}");
        for (pointer, value, expected) in cases {
            let mut new = old.clone();
            *new.pointer_mut(pointer).expect("the field exists") = value.clone();
            let effect =
                Exposure::from_object(kind, &new).effect(kind, Some(&Exposure::from_object(kind, old)));
            assert_eq!(effect, *expected, "{pointer}: {value}");
        }
    }

    #[test]
    fn a_route_widens_by_a_parent_host_match_or_backend() {
        let path = |value: &str| json!({"path": {"value": value}});
        let route = json!({"spec": {"parentRefs": [{"name": "web"}], "hostnames": ["a.test", "b.test"], "rules": [
            {"name": "one", "matches": [path("/a"), path("/b")], "filters": [], "backendRefs": [{"name": "a", "weight": 1}]},
        ]}});
        let auth = json!([{"type": "ExternalAuth"}]);
        let cases = [
            ("/spec/parentRefs/0/name", json!("other"), WIDENS),
            ("/spec/hostnames", json!(["b.test"]), NEITHER),
            ("/spec/hostnames", json!(["c.test"]), WIDENS),
            ("/spec/hostnames", json!([]), WIDENS),
            ("/spec/rules/0/name", json!("two"), WIDENS),
            ("/spec/rules/0/matches", json!([path("/b")]), NEITHER),
            ("/spec/rules/0/matches/1", path("/"), WIDENS),
            ("/spec/rules/0/backendRefs/0/weight", json!(2), NEITHER),
            ("/spec/rules/0/backendRefs/0/name", json!("b"), WIDENS),
            ("/spec/rules/0/filters", json!([{"type": "URLRewrite"}]), NEITHER),
            ("/spec/rules/0/filters", auth.clone(), TIGHTENS),
            ("/spec/rules/0", json!({"matches": [path("/c")], "filters": auth}), BOTH),
        ];
        assert_effects(Kind::HttpRoute, &route, &cases);
        let for_any_host = json!({"spec": {"hostnames": []}});
        assert_effects(Kind::TlsRoute, &for_any_host, &[("/spec/hostnames", json!(["a.test"]), NEITHER)]);
    }

    #[test]
    fn a_gateway_widens_by_a_listener_or_more_namespaces() {
        let listener = |port: u16, from: &str| json!({"port": port, "allowedRoutes": {"namespaces": {"from": from}}, "tls": {"options": {"a": "1"}}});
        let gateway = json!({"spec": {"tls": {}, "listeners": [listener(80, "Same"), listener(81, "All")]}});
        let cases = [
            ("/spec/listeners/0", listener(80, "Selector"), WIDENS),
            ("/spec/listeners/0", listener(82, "Same"), WIDENS),
            ("/spec/listeners/1", listener(81, "Selector"), NEITHER),
            ("/spec/listeners", json!([listener(81, "Same")]), NEITHER),
            ("/spec/listeners/0/tls/options/a", json!("2"), TIGHTENS),
            ("/spec/tls", json!({"frontend": {}}), TIGHTENS),
        ];
        assert_effects(Kind::Gateway, &gateway, &cases);
    }

    #[test]
    fn an_ingress_widens_by_a_path_or_alias_and_tightens_by_an_annotation() {
        let annotated = |name: &str| json!({format!("{ANNOTATION_PREFIX}{name}"): "x"});
        let ingress = json!({"metadata": {"annotations": {}},
            "spec": {"rules": [{"host": "a.test", "http": {"paths": [{"path": "/a"}]}}]}});
        let cases = [
            ("/spec/rules/0/host", json!("b.test"), WIDENS),
            ("/spec/rules/0/http/paths/0/path", json!("/"), WIDENS),
            ("/metadata/annotations", annotated("server-alias"), WIDENS),
            ("/metadata/annotations", annotated("auth-url"), TIGHTENS),
            ("/metadata/annotations", json!({REQUIRE_ANNOTATION: "authentication"}), TIGHTENS),
            ("/metadata/annotations", annotated("proxy-body-size"), NEITHER),
        ];
        assert_effects(Kind::Ingress, &ingress, &cases);
    }
}
