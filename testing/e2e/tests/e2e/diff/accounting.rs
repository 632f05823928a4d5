//! What differs is compared, cannot matter, or is listed as not compared.

use std::fs;
use std::path::Path;

use portcullis_e2e::manifests::{gateway, http_gateway, ingress, policy, route};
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
    let as_text = "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: a}, \
                   spec: {source: {helm: {values: '{image: {tag: v1.0}, login: sso}'}}}}";
    let cases: [(&str, &str, _, &[&str]); 25] = [
        ("kustomization.yaml", kustomization, ("base.yaml", ""), &["notRendered"]),
        ("kustomization.yaml", kustomization, ("v1.0", "v2.0"), &[]),
        ("a.yaml", RELEASE, ("inner", "outer"), &["otherKind"]),
        ("a.yaml", RELEASE, ("v1.0", "v2.0"), &[]),
        ("a.yaml", RELEASE, ("---", "# a comment"), &[]),
        ("a.yaml", deployment, ("2", "3"), &[]),
        ("a.yaml", parameters, ("v1.0", "v2.0"), &[]),
        ("a.yaml", parameters, ("sso", "none"), &["otherKind"]),
        ("a.yaml", as_text, ("v1.0", "v2.0"), &[]),
        ("a.yaml", as_text, ("sso", "none"), &["otherKind"]),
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

/// The exit code of the recipe, and what it prints.
fn recipe(folder: &Path, sides: &str) -> (i32, String) {
    let line = format!("diff --for cluster {sides} --fail-on exposed-backend,not-compared");
    let (code, output, _) = portcullis(folder, &line);
    (code, output)
}

fn write(folder: &Path, file: &str, text: &str) {
    let path = folder.join(file);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

#[test]
fn a_listener_without_routes_is_listed_when_it_is_added_or_removed() {
    let gateway = "{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: spare}, \
                   spec: {gatewayClassName: c, listeners: [{name: a, protocol: HTTP, port: 81}]}}\n";
    let text = gateway.to_owned() + &route("other", "").replace("name: web", "name: spare");
    let folder = sides("a.yaml", &text, ("port: 81}", "port: 81}, {name: b, protocol: TCP, port: 82}"));
    for order in ["old new", "new old"] {
        let (code, output) = recipe(folder.path(), order);
        assert_eq!((code, output.contains("the listener b has no route")), (4, true), "{output}");
    }
}

#[test]
fn without_a_gateway_what_differs_is_still_listed() {
    let folder = tempfile::tempdir().unwrap();
    for side in ["old", "new"] {
        let text = ingress("a", &[], &[&format!("Prefix a.test/{side} app")]);
        write(folder.path(), &format!("{side}/a.yaml"), &text);
    }
    let (code, output) = recipe(folder.path(), "old new");
    assert_eq!((code, output.contains("changed Ingress/default/a")), (2, true), "{output}");
}

/// Two applications that Flux deploys, of which `users` get a password from one Component.
fn write_applications(root: &Path, users: &[&str]) {
    write(root, "gateway.yaml", &http_gateway(80));
    write(
        root,
        "login/kustomization.yaml",
        "{apiVersion: kustomize.config.k8s.io/v1alpha1, kind: Component, resources: [policy.yaml]}",
    );
    write(root, "login/policy.yaml", &security_policy("APP", PASSWORD).replace("APP", "'${ROUTE:-${APP}}'"));
    for name in ["blog", "wiki"] {
        let components = if users.contains(&name) { "../../login" } else { "" };
        let flux = format!(
            "{{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {{name: {name}}}, \
              spec: {{path: ./apps/{name}, components: [{components}], postBuild: {{substitute: {{APP: {name}}}}}}}}}"
        );
        write(root, &format!("flux/{name}.yaml"), &flux);
        write(root, &format!("apps/{name}/route.yaml"), &route(name, ""));
    }
}

#[test]
fn a_shared_component_protects_each_of_its_users() {
    let both = &["blog", "wiki"][..];
    for (old, new, renamed, lost) in [
        (both, both, Some("wiki"), Some("/wiki")),
        (both, both, Some("blog"), Some("/blog")),
        (both, &["blog"], None, Some("/wiki")),
        (&["wiki"], both, None, None),
    ] {
        let folder = tempfile::tempdir().unwrap();
        write_applications(&folder.path().join("old"), old);
        write_applications(&folder.path().join("new"), new);
        if let Some(name) = renamed {
            let text = route(name, "").replacen(&format!("name: {name}"), "name: renamed", 1);
            write(folder.path(), &format!("new/apps/{name}/route.yaml"), &text);
        }
        let (_, output) = recipe(folder.path(), "old new -o json");
        let diff: Value = serde_json::from_str(&output).unwrap();
        let losses = diff["changes"].as_array().unwrap().iter().filter(|it| it["group"] == "lostProtection");
        let urls = losses.map(|loss| loss["requests"][0]["sample"]["url"].as_str().unwrap());
        let paths: Vec<&str> = urls.map(|url| &url[url.rfind('/').unwrap()..]).collect();
        assert_eq!(paths, Vec::from_iter(lost), "{output}");
    }
}

#[test]
fn only_the_root_of_a_git_repository_is_taken_for_this_one() {
    for (source, expected) in [("OCIRepository", 0), ("GitRepository", 4)] {
        let flux = format!(
            "{{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {{name: flux}}, \
              spec: {{path: ./, sourceRef: {{kind: {source}, name: flux}}}}}} # one"
        );
        let folder = sides("flux.yaml", &flux, ("one", "two"));
        fs::create_dir(folder.path().join(".git")).unwrap();
        let (code, output) = recipe(folder.path(), "old new");
        assert_eq!(code, expected, "{output}");
    }
}

#[test]
fn a_shared_folder_protects_its_users_in_each_namespace() {
    let folder = tempfile::tempdir().unwrap();
    let gateway = gateway("{name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}");
    for (side, wiki_route) in [("old", "app"), ("new", "renamed")] {
        let root = folder.path().join(side);
        write(&root, "gateway.yaml", &gateway);
        write(&root, "login/kustomization.yaml", "resources: [policy.yaml]");
        write(&root, "login/policy.yaml", &security_policy("app", PASSWORD));
        for (namespace, name) in [("blog", "app"), ("wiki", wiki_route)] {
            let kustomization = format!("{{namespace: {namespace}, resources: [../login, route.yaml]}}");
            write(&root, &format!("{namespace}/kustomization.yaml"), &kustomization);
            let text =
                route(namespace, "").replacen(&format!("name: {namespace}"), &format!("name: {name}"), 1);
            let text = text.replace("name: web", "name: web, namespace: default");
            write(&root, &format!("{namespace}/route.yaml"), &text);
        }
    }
    let (code, output) = recipe(folder.path(), "old new");
    assert_eq!((code, output.contains("/wiki"), output.contains("/blog")), (3, true, false), "{output}");
}
