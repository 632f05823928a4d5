//! Converts `sessionPersistence` from the form that it has in Gateway API v1.4, v1.5 and v1.6 into the form of v1.7.
//! Older manifests then keep working, and the rest of the code knows only one form.
//!
//! It runs after validation, so errors name the fields as they were written.

use serde_json::{Map, Value, json};

use super::{ValidationContext, rules::FIELD_REMOVED};
use crate::{diagnostic::Diagnostic, field_path::FieldPath, header::HeaderName, kind::Kind};

/// Converts a valid object in place, and warns about each field that is dropped.
pub(super) fn convert(kind: Kind, object: &mut Value, ctx: &mut ValidationContext) {
    let Some(spec) = object.get_mut("spec") else { return };
    match kind {
        Kind::HttpRoute | Kind::GrpcRoute => {
            let rules = spec.get_mut("rules").and_then(Value::as_array_mut);
            for (index, rule) in rules.into_iter().flatten().enumerate() {
                convert_within(rule, || FieldPath::of("spec").field("rules").index(index), ctx);
            }
        }
        Kind::XBackendTrafficPolicy => convert_within(spec, || FieldPath::of("spec"), ctx),
        _ => {}
    }
}

/// Converts the `sessionPersistence` of `parent`, if it has one.
fn convert_within(parent: &mut Value, path: impl Fn() -> FieldPath, ctx: &mut ValidationContext) {
    let Some(Value::Object(session)) = parent.get_mut("sessionPersistence") else { return };
    for (field, why) in convert_session(session) {
        let path = path().field("sessionPersistence").field(field);
        ctx.push(Diagnostic::new(&FIELD_REMOVED, path, format!("{field} has no effect: {why}")));
    }
}

/// Replaces `sessionName` and `cookieConfig` with `cookie` or `header`. Returns the dropped fields, each with the
/// reason.
fn convert_session(session: &mut Map<String, Value>) -> Vec<(&'static str, &'static str)> {
    let mut dropped = Vec::new();
    if session.remove("idleTimeout").is_some() {
        dropped.push(("idleTimeout", "it was removed in Gateway API v1.6"));
    }

    let session_name = session.remove("sessionName");
    let cookie_config = session.remove("cookieConfig");

    // If the new fields are present too, they win over the old ones.
    if session.contains_key("cookie") || session.contains_key("header") {
        let why = "cookie and header replace it since Gateway API v1.7";
        if session_name.is_some() {
            dropped.push(("sessionName", why));
        }
        if cookie_config.is_some() {
            dropped.push(("cookieConfig", why));
        }
        return dropped;
    }

    let valid_name = session_name.as_ref().and_then(|name| HeaderName::new(name.as_str()?).ok());
    if session_name.is_some() && valid_name.is_none() {
        dropped.push(("sessionName", "it is not a valid name for a cookie or header"));
    }
    let name = valid_name.as_ref().map(HeaderName::as_str);

    if session.get("type").is_some_and(|session_type| session_type == "Header") {
        if cookie_config.is_some() {
            dropped.push(("cookieConfig", "the type is Header"));
        }
        if let Some(name) = name {
            session.insert("header".to_owned(), json!({"name": name}));
        }
    } else {
        let lifetime =
            cookie_config.as_ref().and_then(|cookie_config| cookie_config.get("lifetimeType")?.as_str());
        let cookie = json!({"name": name, "path": "/", "lifetimeType": lifetime.unwrap_or("Session")});
        session.insert("cookie".to_owned(), cookie);
    }
    dropped
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Object, admit, admit_stored};

    fn object(kind: &str, spec: &Value) -> Value {
        json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": kind, "metadata": {"name": "a"}, "spec": spec})
    }

    /// Admits a route with this `sessionPersistence`. Returns the converted value, and each diagnostic as `<code>
    /// <field name>`.
    fn read_session(kind: &str, session: &Value) -> (Option<Value>, Vec<String>) {
        let admitted = admit(object(kind, &json!({"rules": [{"sessionPersistence": session}]})));
        let session = admitted.object.map(|object| match object {
            Object::HttpRoute(route) => json!(route.spec.rules[0].session_persistence),
            Object::GrpcRoute(route) => json!(route.spec.rules[0].session_persistence),
            other => panic!("{other:?}"),
        });
        let found = admitted.diagnostics.iter().map(|found| {
            format!("{} {}", found.rule.code, found.path.to_string().rsplit('.').next().unwrap())
        });
        (session, found.collect())
    }

    #[test]
    fn every_shape_of_session_persistence_is_read() {
        let unnamed = json!({"type": "Cookie", "cookie": {"path": "/", "lifetimeType": "Session"}});
        let named =
            json!({"type": "Cookie", "cookie": {"name": "cart", "path": "/", "lifetimeType": "Session"}});
        let permanent = json!({"type": "Cookie", "absoluteTimeout": "1h", "cookie": {"path": "/", "lifetimeType": "Permanent"}});
        let header = json!({"type": "Header", "header": {"name": "x-cart"}});
        let unnamed_header = json!({"type": "Header"});
        let cases: [(Value, &Value, &[&str]); 12] = [
            (json!({}), &unnamed, &[]),
            (json!({"type": "Cookie", "sessionName": "cart"}), &named, &[]),
            (json!({"sessionName": "cart", "cookieConfig": {}}), &named, &[]),
            (
                json!({"absoluteTimeout": "1h", "cookieConfig": {"lifetimeType": "Permanent"}}),
                &permanent,
                &[],
            ),
            (json!({"type": "Header", "sessionName": "x-cart"}), &header, &[]),
            (json!({"type": "Header"}), &unnamed_header, &[]),
            (json!({"cookie": {"name": "cart"}}), &named, &[]),
            (header.clone(), &header, &[]),
            (json!({"sessionName": "cart", "idleTimeout": "5m"}), &named, &["PC0260 idleTimeout"]),
            (json!({"sessionName": "my cart"}), &unnamed, &["PC0260 sessionName"]),
            (json!({"sessionName": "old", "cookie": {"name": "cart"}}), &named, &["PC0260 sessionName"]),
            (json!({"type": "Header", "cookieConfig": {}}), &unnamed_header, &["PC0260 cookieConfig"]),
        ];
        for kind in ["HTTPRoute", "GRPCRoute"] {
            for (written, expected, diagnostics) in &cases {
                let (session, found) = read_session(kind, written);
                assert_eq!(session.as_ref(), Some(*expected), "{kind} {written}");
                assert_eq!(found, *diagnostics, "{kind} {written}");
            }
        }
    }

    #[test]
    fn a_session_that_no_release_admits_is_rejected_where_it_is_written() {
        for (written, place) in [
            (json!({"cookieConfig": {"lifetimeType": "Permanent"}}), "sessionPersistence"),
            (json!({"cookieConfig": {"lifetimeType": "Forever"}}), "lifetimeType"),
            (json!({"sessionName": "a".repeat(129)}), "sessionName"),
            (json!({"idleTimeout": "soon"}), "idleTimeout"),
            (json!({"type": "Header", "cookie": {}}), "sessionPersistence"),
        ] {
            let (session, found) = read_session("HTTPRoute", &written);
            assert_eq!((session, found.len()), (None, 1), "{written}: {found:?}");
            assert!(found[0].ends_with(place), "{written}: {found:?}");
        }
    }

    fn set_header(value: &str) -> Value {
        let modifier = json!({"set": [{"name": "a", "value": value}]});
        let filter = json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": modifier});
        json!({"rules": [{"filters": [filter]}]})
    }

    fn policy(mut validation: Value) -> Value {
        validation["hostname"] = json!("a.test");
        let targets = json!([{"group": "", "kind": "Service", "name": "a"}]);
        object("BackendTLSPolicy", &json!({"targetRefs": targets, "validation": validation}))
    }

    #[test]
    fn values_that_only_earlier_crds_admit_are_read() {
        let cors = json!([{"type": "CORS", "cors": {"allowHeaders": ["*", "authorization"]}}]);
        let backend = json!({"name": "a", "port": 80, "filters": cors});
        for written in [
            object("HTTPRoute", &json!({"rules": []})),
            object("HTTPRoute", &json!({"rules": [{"retry": {"codes": [503, 503]}}]})),
            object("HTTPRoute", &json!({"rules": [{"filters": cors, "backendRefs": [backend]}]})),
            object(
                "HTTPRoute",
                &json!({"rules": [{"matches": [{"headers": [{"name": "a", "value": "b  c"}]}]}]}),
            ),
            object("HTTPRoute", &set_header("default-src 'self';  img-src *")),
            object("GRPCRoute", &set_header("caf\u{e9}")),
            policy(json!({"caCertificateRefs": [], "wellKnownCACertificates": "System"})),
        ] {
            let admitted = admit(written.clone());
            assert!(admitted.object.is_some() && admitted.diagnostics.is_empty(), "{written}: {admitted:?}");
            assert_eq!(admit_stored(written.clone()).object, None, "v1.7 rejects {written}");
        }
    }

    #[test]
    fn an_xlistenerset_is_a_listener_set() {
        let spec = json!({"parentRef": {"name": "web"}, "listeners": [{"name": "a", "port": 80, "protocol": "HTTP"}]});
        let mut written = object("XListenerSet", &spec);
        written["apiVersion"] = "gateway.networking.x-k8s.io/v1alpha1".into();
        assert_eq!(admit(written).object, Some(admit(object("ListenerSet", &spec)).object.unwrap()));
    }

    #[test]
    fn an_oidc_issuer_may_be_http() {
        let is_admitted = |issuer| {
            let target = json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "web"});
            let oidc =
                json!({"provider": {"issuer": issuer}, "clientID": "a", "clientSecret": {"name": "a"}});
            let mut written = object("SecurityPolicy", &json!({"targetRefs": [target], "oidc": oidc}));
            written["apiVersion"] = "gateway.envoyproxy.io/v1alpha1".into();
            admit(written).object.is_some()
        };
        assert_eq!(
            ["http://a.test/realm", "ftp://a.test", "http://user@a.test"].map(is_admitted),
            [true, false, false]
        );
    }

    #[test]
    fn values_that_cannot_be_served_stay_rejected() {
        let routes = ["a\r\nb: c", "a\n", " a", "a\0"].map(|value| object("HTTPRoute", &set_header(value)));
        for written in routes.into_iter().chain([policy(json!({"caCertificateRefs": []}))]) {
            assert_eq!(admit(written.clone()).object, None, "{written}");
        }
    }
}
