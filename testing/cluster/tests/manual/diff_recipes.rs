//! The manual's recipes for `diff --render`, with the real Kustomize and Helm. They need no cluster.

use std::{env, fs, os::unix::fs::symlink, path::Path, process::Command};

use portcullis_cluster_testing::controller;
use portcullis_workspace::releases;

use crate::{installation::provided, manual::DIFF};

const GATEWAY: &str = "apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: web}
spec: {gatewayClassName: portcullis, listeners: [{name: http, protocol: HTTP, port: 80}]}
";
const ROUTE: &str = "apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop}
spec: {parentRefs: [{name: web}], hostnames: ['shop.example.com'], rules: [{backendRefs: [{name: shop, port: 80}]}]}
";
const LOGIN: &str = "apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: login}
spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: shop}], basicAuth: {users: {name: users}}}
";
const DEPLOYMENT: &str = "apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec: {template: {spec: {containers: [{name: shop, image: 'shop:one'}]}}}
";

#[test]
fn the_recipes_for_kustomize_and_flux_find_a_dropped_login_and_pass_a_new_image() {
    let kustomization =
        "resources: [gateway.yaml, route.yaml, app.yaml, login.yaml]\nimages: [{name: shop, newTag: one}]";
    for (recipe, domain) in [("kustomize clusters/prod'", "example.com"), ("envsubst", "${DOMAIN}")] {
        let files = [
            ("clusters/prod/kustomization.yaml", kustomization),
            ("clusters/prod/gateway.yaml", GATEWAY),
            ("clusters/prod/route.yaml", &ROUTE.replace("example.com", domain)),
            ("clusters/prod/app.yaml", DEPLOYMENT),
            ("clusters/prod/login.yaml", LOGIN),
        ];
        check(&DIFF.block(recipe), &files, ", login.yaml");
    }
}

#[test]
fn the_recipe_for_helm_finds_a_dropped_login_and_passes_a_new_image() {
    let files = [
        ("prod.yaml", "{tag: one, login: true}"),
        ("gateway.yaml", GATEWAY),
        ("chart/Chart.yaml", "{apiVersion: v2, name: shop, version: 1.0.0}"),
        ("chart/templates/route.yaml", ROUTE),
        ("chart/templates/app.yaml", &DEPLOYMENT.replace("one", "{{ .Values.tag }}")),
        ("chart/templates/login.yaml", &["{{ if .Values.login }}\n", LOGIN, "{{ end }}"].concat()),
    ];
    check(&DIFF.block("helm template"), &files, ", login: true");
}

/// The first file has the image's tag `one`, and `login`, the text that turns the login on.
fn check(recipe: &str, files: &[(&str, &str)], login: &str) {
    let folder = tempfile::tempdir().unwrap();
    let bin = tempfile::tempdir().unwrap();
    symlink(provided(releases::HELM_VARIABLE), bin.path().join("helm")).unwrap();
    symlink(provided(releases::OLDEST_KUBERNETES_VARIABLE).join("kubectl"), bin.path().join("kubectl"))
        .unwrap();
    symlink(controller::program().unwrap(), bin.path().join("portcullis")).unwrap();
    let run = |script: &str| shell(script, folder.path(), bin.path());

    for (name, text) in files {
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let commit =
        "git init && git add . && git -c user.name=test -c user.email=test@example.com commit -m first";
    assert_eq!(run(&format!("{commit} && git update-ref refs/remotes/origin/main HEAD")).0, 0);

    let (name, text) = files[0];
    fs::write(folder.path().join(name), text.replace("one", "two")).unwrap();
    assert_eq!(run(recipe), (0, String::new()));

    fs::write(folder.path().join(name), text.replace(login, "")).unwrap();
    let (code, output) = run(recipe);
    assert_eq!((code, output.lines().next()), (3, Some("Protection lost: authentication")));
    assert!(output.contains("GET http://shop.example.com/"), "{output}");
}

/// The exit code, and all output.
fn shell(script: &str, folder: &Path, bin: &Path) -> (i32, String) {
    let path = format!("{}:{}", bin.display(), env::var("PATH").unwrap());
    let output =
        Command::new("sh").args(["-c", script]).env("PATH", path).current_dir(folder).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}
