//! Changes of the annotations that require protections and restrict addresses.

use super::*;
use crate::render::Paint;

/// The heading of the first change, if an object's annotations go from `old` to `new`. Their names lack the prefix.
fn heading(annotated: &Value, others: &[Value], old: &Value, new: &Value) -> Option<String> {
    let with = |annotations: &Value| {
        let mut object = annotated.clone();
        for (name, value) in annotations.as_object().unwrap() {
            object["metadata"]["annotations"][format!("portcullis.dev/{name}")] = value.clone();
        }
        configuration(&[others, &[object]].concat())
    };
    let diff = Diff::between(&with(old), &with(new));
    (!diff.is_empty()).then(|| diff.text(Paint::PLAIN).lines().next().unwrap().to_owned())
}

#[test]
fn a_routes_requirement_is_lost_even_if_its_policy_stays() {
    let guarded = route("r", &[], &[(prefix("/"), "a")]);
    for (new, expected) in [
        (json!({}), Some("Protection lost: requirement")),
        (json!({"require": "authorization or authentication"}), Some("Protection lost: requirement")),
        (json!({"require": "authorization, denial-by-default"}), Some("Changed")),
        (json!({"require": "Authorization,"}), None),
    ] {
        let found = heading(&guarded, &[guard("p", "r")], &json!({"require": "authorization"}), &new);
        assert_eq!(found.as_deref(), expected, "{new}");
    }
}

#[test]
fn a_gateways_restrictions_are_compared_without_any_route() {
    let web = gateway("gw", &json!([{"name": "http", "port": 80, "protocol": "HTTP"}]));
    let except = |list: &str| json!({"require": "authentication", "require-except": list});
    let addresses = |list: &str| json!({"address-namespaces": list});
    for (old, new, expected) in [
        (except(""), json!({}), "Protection lost: requirement"),
        (except("a.test"), except("*.test"), "Protection lost: requirement (weakened)"),
        (except(""), except("Ingress/a/b"), "Protection lost: requirement (weakened)"),
        (except("*.test"), except("a.test"), "Changed"),
        (addresses(""), json!({}), "Protection lost: address namespaces"),
        (addresses(""), addresses("shop"), "Protection lost: address namespaces (weakened)"),
        (json!({}), addresses("shop"), "Changed"),
    ] {
        assert_eq!(heading(&web, &[], &old, &new).as_deref(), Some(expected), "{old} to {new}");
    }
}

#[test]
fn a_requirement_that_moves_to_the_gateway_is_lost_only_if_the_route_is_exempt() {
    let plain = route("r", &["a.test"], &[(prefix("/"), "a")]);
    let mut requiring = plain.clone();
    requiring["metadata"]["annotations"] = json!({"portcullis.dev/require": "authorization"});
    let mut web = gateway("gw", &json!([{"name": "http", "port": 80, "protocol": "HTTP"}]));
    let old = configuration(&[web.clone(), requiring, guard("p", "r")]);
    for (exempt, is_lost) in [("b.test", false), ("a.test", true), ("HTTPRoute/default/r", true)] {
        web["metadata"]["annotations"] =
            json!({"portcullis.dev/require": "authorization", "portcullis.dev/require-except": exempt});
        let new = configuration(&[web.clone(), plain.clone(), guard("p", "r")]);
        let text = Diff::between(&old, &new).text(Paint::PLAIN);
        assert_eq!(text.contains("Protection lost"), is_lost, "{exempt}: {text}");
    }
}
