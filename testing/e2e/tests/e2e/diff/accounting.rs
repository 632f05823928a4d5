//! What differs is compared, cannot matter, or is listed as not compared.

use std::fs;

use portcullis_e2e::manifests::{ingress, policy, route};
use serde_json::{Value, json};

use super::{portcullis, sides};

const DIFF: &str = "diff --for cluster old new --fail-on not-compared";
const ALLOW_LIST: &str = "authorization: {rules: [{action: Allow, principal: {clientCIDRs: [10.0.0.0/8]}}]}";
const PASSWORD: &str = "basicAuth: {users: {name: users}}";
const RELEASE: &str = "---
{apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease, metadata: {name: wiki},
 spec: {valuesFrom: [{kind: Secret, name: values}], values: {image: {tag: v1.0}, route: {image: {parent: inner}}}}}
";

fn encrypted(name: &str) -> String {
    format!(
        "---\n{{apiVersion: v1, kind: Secret, metadata: {{name: {name}}}, sops: {{}}, stringData: {{a: 'ENC[AES256_GCM,one]'}}}}\n"
    )
}

fn security_policy(route: &str, settings: &str) -> String {
    policy("SecurityPolicy", "HTTPRoute", route, settings)
}

#[test]
fn a_change_is_listed_unless_it_is_compared_or_cannot_matter() {
    let kustomization = "{resources: [base.yaml], images: [{name: a, newTag: v1.0}]}";
    let deployment = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {replicas: 2}}";
    let without_grant = "extAuth: {http: {backendRefs: [{name: gate, namespace: login, port: 80}]}}";
    let blocked = security_policy("other", without_grant) + &route("other", "timeouts: {request: 1s}");
    let annotated = blocked.replace("metadata: {", "metadata: {annotations: {a.test/note: one}, ");
    let limited = annotated.replace("a.test/note: one", "portcullis.dev/max-body-size: 1Mi");
    let beside_chart = policy("SecurityPolicy", "Gateway", "web", ALLOW_LIST) + RELEASE;
    let variable = security_policy("shop", &ALLOW_LIST.replace("10.0.0.0/8", "'${LAN}'"));
    let with_password = security_policy("shop", PASSWORD) + &encrypted("users");
    let parameters = "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: a}, \
                      spec: {source: {helm: {parameters: [{name: image.tag, value: v1.0}, {name: login, value: sso}]}}}}";
    let envoy = "{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: EnvoyProxy, metadata: {name: a}, spec: {extraArgs: [--one]}}";
    let endpoints = "authorizationEndpoint: 'https://id.test/a', tokenEndpoint: 'https://id.test/t'";
    let oidc = format!(
        "oidc: {{provider: {{issuer: 'https://one.test', {endpoints}}}, clientID: a, clientSecret: {{name: a}}}}"
    );
    let cases: [(&str, &str, _, &[&str]); 23] = [
        ("kustomization.yaml", kustomization, ("base.yaml", ""), &["notRendered"]),
        ("kustomization.yaml", kustomization, ("v1.0", "v2.0"), &[]),
        ("a.yaml", RELEASE, ("inner", "outer"), &["otherKind"]),
        ("a.yaml", RELEASE, ("v1.0", "v2.0"), &[]),
        ("a.yaml", RELEASE, ("---", "# a comment"), &[]),
        ("a.yaml", deployment, ("2", "3"), &[]),
        ("a.yaml", parameters, ("v1.0", "v2.0"), &[]),
        ("a.yaml", parameters, ("sso", "none"), &["otherKind"]),
        ("a.yaml", envoy, ("--one", "--two"), &["notServed", "notModelled"]),
        ("a.yaml", &security_policy("shop", &oidc), ("one.test", "two.test"), &["notModelled"]),
        ("README.md", "one", ("one", "two"), &[]),
        ("routes.jsonnet", "one", ("one", "two"), &["notRendered"]),
        ("a.yaml", &blocked, ("name: gate,", "name: door,"), &["notServed"]),
        ("a.yaml", &blocked, ("1s", "2s"), &["notServed"]),
        ("a.yaml", &annotated, ("one", "two"), &[]),
        ("a.yaml", &limited, ("1Mi", "2Mi"), &["notServed", "notServed"]),
        ("kustomization.yaml", "resources: [../base] # one", ("one", "two"), &["notRead"]),
        ("a.yaml", &ingress("a", &[], &["Prefix a.test/one app"]), ("one", "two"), &["notServed"]),
        ("a.yaml", &beside_chart, ("/8", "/9"), &["otherRoutes"]),
        ("a.yaml", &variable, ("LAN", "lan"), &["notRendered"]),
        ("a.yaml", &with_password, ("one]", "two]"), &["unknownContent"]),
        ("a.yaml", &(encrypted("values") + RELEASE), ("one]", "two]"), &["unknownContent"]),
        ("a.yaml", &(encrypted("unused") + RELEASE), ("one]", "two]"), &[]),
    ];
    for (file, text, edit, expected) in cases {
        let folder = sides(file, text, edit);
        let (code, output, errors) = portcullis(folder.path(), &format!("{DIFF} -o json"));
        let diff: Value = serde_json::from_str(&output).unwrap();
        let listed = diff["notCompared"].as_array().into_iter().flatten();
        let reasons: Vec<&str> = listed.map(|item| item["reason"].as_str().unwrap()).collect();
        assert_eq!(reasons, expected, "{text} {edit:?}: {output}{errors}");
        if diff["changes"] == json!([]) {
            assert_eq!(code, if expected.is_empty() { 0 } else { 4 }, "{text} {edit:?}: {errors}");
        }
        let (_, comment, _) = portcullis(folder.path(), &format!("{DIFF} -o markdown"));
        assert_eq!(comment == "**No request changes.**\n", expected.is_empty(), "{comment}");
    }
}

#[test]
fn the_list_names_fields_without_their_values_and_fails_only_on_request() {
    let folder = sides("wiki.yaml", RELEASE, ("inner", "outer"));
    let expected = "Not compared: another controller may make routes or policies from it
    changed HelmRelease/wiki, new/wiki.yaml:2:1
      in spec.values.route.image.parent

Not compared: 1 of the files and objects that differ.
";
    assert_eq!(
        portcullis(folder.path(), "diff --for cluster old new"),
        (0, expected.to_owned(), String::new())
    );
    // `run` reads no HelmRelease.
    assert_eq!(
        portcullis(folder.path(), "diff old new --fail-on not-compared"),
        (0, String::new(), String::new())
    );
}

#[test]
fn an_object_that_cannot_be_loaded_is_in_the_comment() {
    let folder = sides("a.yaml", &route("other", "timeouts: {request: soon}"), ("soon", "late"));
    let (code, comment, _) = portcullis(folder.path(), "diff old new -o markdown");
    assert_eq!(code, 1);
    assert!(comment.contains("it cannot be loaded\n\n```diff\n  changed HTTPRoute/other, "), "{comment}");
}

#[test]
fn a_policy_loses_protections_even_if_its_target_is_elsewhere() {
    let on_route = security_policy("wiki", PASSWORD);
    let selecting = on_route
        .replace("targetRefs", "targetSelectors")
        .replace("Route, name: wiki", "Route, matchLabels: {a: b}");
    let by_expression =
        selecting.replace("matchLabels: {a: b}", "matchExpressions: [{key: a, operator: Exists}]");
    let on_gateway = policy("SecurityPolicy", "Gateway", "shared", ALLOW_LIST);
    for (text, edit, lost) in [
        (&on_route, (on_route.as_str(), ""), Some("authentication")),
        (&on_route, ("Route, name: wiki", "Route, name: wiki, sectionName: admin"), Some("authentication")),
        (&on_route, ("metadata: {name: ", "metadata: {name: renamed-"), None),
        (&selecting, (selecting.as_str(), ""), Some("authentication")),
        (&by_expression, (by_expression.as_str(), ""), Some("authentication")),
        (&on_gateway, ("/8", "/7"), Some("authorization (weakened)")),
        (&on_gateway, ("/8", "/9"), None),
    ] {
        let (code, output, _) = portcullis(sides("a.yaml", text, edit).path(), "diff --for cluster old new");
        let found = output.lines().find_map(|line| line.strip_prefix("Protection lost: "));
        assert_eq!((code, found), (if lost.is_some() { 3 } else { 0 }, lost), "{edit:?}: {output}");
    }
}

#[test]
fn a_policy_that_leaves_its_file_is_listed_although_another_has_it() {
    let text = security_policy("shop", PASSWORD);
    let renamed = text.replace("metadata: {name: ", "metadata: {name: renamed-");
    for (other_overlays, other_text, reason) in [
        (&["new/staging"][..], &text, "moved"),
        (&["new/staging"], &renamed, "moved"),
        (&["old/staging", "new/staging"], &text, "notRendered"),
    ] {
        let folder = sides("a.yaml", &text, (&text, ""));
        for directory in other_overlays.iter().map(|name| folder.path().join(name)) {
            fs::create_dir(&directory).unwrap();
            fs::write(directory.join("a.yaml"), other_text).unwrap();
        }
        let (code, output, _) = portcullis(folder.path(), &format!("{DIFF} -o json"));
        let diff: Value = serde_json::from_str(&output).unwrap();
        assert_eq!((code, &diff["notCompared"][0]["reason"]), (4, &json!(reason)), "{output}");
    }
}
