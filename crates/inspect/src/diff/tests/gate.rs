//! The changes of a cluster's manifests that must not pass a gate, and similar ones that must.

use std::fs;

use portcullis_cluster::ConnectOptions;
use portcullis_files::Loader;

use super::*;
use crate::offline::ClusterSource;

/// Paths from the top of a repository, each with its text.
type Texts<'t> = &'t [(&'t str, &'t str)];

/// One side, in a repository of its own. Its objects and `files` below `k8s` are compared.
fn side(objects: &[Value], files: Texts<'_>, loader: &Loader) -> (tempfile::TempDir, Configuration) {
    let top = tempfile::tempdir().unwrap();
    let compared = top.path().join("k8s");
    fs::create_dir(top.path().join(".git")).unwrap();
    fs::create_dir(&compared).unwrap();
    fs::write(compared.join("all.yaml"), manifests(objects)).unwrap();
    for (name, text) in files {
        fs::write(top.path().join(name), text).unwrap();
    }

    let source = ClusterSource::new(&ConnectOptions::default(), &[]);
    let reading = ReadOptions { for_cluster: true, loader: loader.clone(), ..ReadOptions::new(&source) };
    let read = Configuration::load(&Input::Path(compared), &reading);
    (top, read.unwrap())
}

/// The serious groups, the reasons of what is not compared, and the codes of existing errors.
fn findings_with(objects: Both<&[Value]>, files: Both<Texts<'_>>, loader: &Loader) -> String {
    let (_old_top, old) = side(objects.old, files.old, loader);
    let (_new_top, new) = side(objects.new, files.new, loader);
    let diff = Diff::of_inputs(&old, &new).unwrap();
    let groups = diff.changes.iter().map(|change| change.group).filter(|group| group.is_serious());
    let mut words: Vec<String> = groups.map(|group| format!("{group:?}")).collect();
    words.extend(diff.not_compared.iter().map(|item| format!("{:?}", item.reason)));
    words.extend(diff.existing_errors.iter().map(|error| error.code.to_owned()));
    words.dedup();
    words.join(" ")
}

fn findings(old: &[Value], new: &[Value]) -> String {
    findings_with(Both { old, new }, Both { old: &[], new: &[] }, &Loader::default())
}

fn findings_in_files(old: Texts<'_>, new: Texts<'_>) -> String {
    let objects = [shop(), guard("p", "shop")];
    findings_with(Both { old: &objects, new: &objects }, Both { old, new }, &Loader::default())
}

fn shop() -> Value {
    route("shop", &["shop.test"], &[(prefix("/"), "a")])
}

fn with_metadata(mut object: Value, field: &str, value: Value) -> Value {
    object["metadata"][field] = value;
    object
}

#[test]
fn a_policy_that_a_tool_may_not_apply_is_not_compared() {
    for (field, name, value, expected) in [
        ("annotations", "config.kubernetes.io/local-config", "true", "NotApplied"),
        ("annotations", "argocd.argoproj.io/hook", "Skip", "NotApplied"),
        ("annotations", "helm.sh/hook", "pre-delete", "NotApplied"),
        ("annotations", "kustomize.toolkit.fluxcd.io/ssa", "Ignore", "NotApplied"),
        ("labels", "kustomize.toolkit.fluxcd.io/reconcile", "disabled", "NotApplied"),
        ("annotations", "config.kubernetes.io/local-config", "false", ""),
        ("annotations", "kustomize.toolkit.fluxcd.io/ssa", "Merge", ""),
        ("annotations", "kustomize.toolkit.fluxcd.io/prune", "disabled", ""),
        ("annotations", "argocd.argoproj.io/sync-wave", "2", ""),
    ] {
        let new = [shop(), with_metadata(guard("p", "shop"), field, json!({name: value}))];
        assert_eq!(findings(&[shop(), guard("p", "shop")], &new), expected, "edited: {name}");
        assert_eq!(findings(&[shop(), guard("q", "shop")], &new), expected, "replaced: {name}");
    }
}

#[test]
fn a_removed_route_that_a_tool_keeps_is_not_compared() {
    let other = route("other", &["other.test"], &[(prefix("/"), "b")]);
    let kept = with_metadata(shop(), "annotations", json!({"helm.sh/resource-policy": "keep"}));
    let rest = [other.clone()];
    assert_eq!(findings(&[other.clone(), kept, guard("p", "shop")], &rest), "NotApplied");
    assert_eq!(findings(&[other, shop(), guard("p", "shop")], &rest), "");
}

#[test]
fn other_patterns_in_a_sourceignore_above_are_not_compared() {
    let file = |text| [(".sourceignore", text)];
    assert_eq!(findings_in_files(&[], &file("all.yaml")), "NotApplied");
    assert_eq!(findings_in_files(&file("*.yaml\n!all.yaml"), &file("*.yaml")), "NotApplied");
    assert_eq!(findings_in_files(&file("docs\n"), &file("# Text\r\ndocs\r\n")), "");
}

#[test]
fn a_route_on_the_host_of_a_charts_route_is_not_compared() {
    let admin = route("admin", &["wiki.test"], &[(prefix("/admin"), "b")]);
    for (values, expected) in [
        (json!({"route": {"hostnames": ["wiki.test"]}}), "ChartRoute"),
        (json!({"route": {"app": {"hostnames": ["{{ .Release.Name }}.test"]}}}), "ChartRoute"),
        (json!({"ingress": {"hosts": [{"host": "wiki.${DOMAIN}"}]}}), "ChartRoute"),
        (json!("httpRoute: {hostnames: [wiki.test]}"), "ChartRoute"),
        (json!({"route": {"hostnames": ["blog.test", "*.test"]}}), ""),
        (json!({"route": {"enabled": false, "hostnames": ["wiki.test"]}}), ""),
        (json!({"env": {"HOST": "wiki.test"}}), ""),
    ] {
        let release = object("helm.toolkit.fluxcd.io/v2", "HelmRelease", "wiki", json!({"values": values}));
        let without = [shop(), release.clone()];
        let with = [shop(), release, admin.clone()];
        assert_eq!(findings(&without, &with), expected, "added: {values}");
        assert_eq!(findings(&with, &without), expected, "removed: {values}");
    }
}

#[test]
fn a_route_to_the_service_of_a_charts_protected_route_is_not_compared() {
    let release = object("helm.toolkit.fluxcd.io/v2", "HelmRelease", "wiki", json!({}));
    let old = [shop(), release, guard("p", "wiki")];
    for (service, expected) in [("wiki", "ChartRoute"), ("blog", "")] {
        let new = [&old[..], &[route("open", &["open.test"], &[(prefix("/"), service)])]].concat();
        assert_eq!(findings(&old, &new), expected, "{service}");
    }
}

#[test]
fn a_backend_with_the_dns_name_of_a_service_is_that_service() {
    for (hostname, port, expected) in [
        ("a.default.svc.cluster.local", 80, "ExposedBackend"),
        ("a.default.svc", 80, "ExposedBackend"),
        ("a.default", 80, "ExposedBackend"),
        ("a-0.a.default.svc.corp.test", 80, "ExposedBackend"),
        ("a.default.svc", 81, ""),
        ("a.other.svc", 80, ""),
        ("a.default.test", 80, ""),
    ] {
        let endpoints = json!({"endpoints": [{"fqdn": {"hostname": hostname, "port": port}}]});
        let backend = object("gateway.envoyproxy.io/v1alpha1", "Backend", "alias", endpoints);
        let mut by_name = route("alias", &["alias.test"], &[(prefix("/"), "alias")]);
        by_name["spec"]["rules"][0]["backendRefs"][0] =
            json!({"group": "gateway.envoyproxy.io", "kind": "Backend", "name": "alias", "port": 80});

        let both = |protected: &str| [shop(), by_name.clone(), backend.clone(), guard("p", protected)];
        assert_eq!(findings(&[shop(), guard("p", "shop")], &both("shop")), expected, "{hostname}");
        let old = [by_name.clone(), backend.clone(), guard("p", "alias")];
        assert_eq!(findings(&old, &both("alias")), expected, "reversed: {hostname}");
    }
}

#[test]
fn a_namespace_that_separates_a_route_from_its_policy_is_reported() {
    let in_namespace = |object, namespace: &str| with_metadata(object, "namespace", json!(namespace));
    let policy = in_namespace(guard("p", "shop"), "shop");
    for (objects, supplied, expected) in [
        ([shop(), policy.clone()], "prod", "NoNamespace"),
        ([in_namespace(shop(), "shop"), guard("p", "shop")], "prod", "NoNamespace"),
        ([shop(), policy.clone()], "shop", ""),
        ([in_namespace(shop(), "prod"), policy], "prod", ""),
    ] {
        let sides = Both { old: &objects[..], new: &objects[..] };
        let found = findings_with(sides, Both { old: &[], new: &[] }, &Loader::in_namespace(supplied));
        assert_eq!(found, expected, "{objects:?}");
    }
}

#[test]
fn a_duplicate_key_in_an_unchanged_deployment_is_listed() {
    let start = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: a}\nspec:\n  replicas: 1\n";
    let code = portcullis_files::rules::NOT_YAML.code;
    for (end, expected) in
        [("  replicas: 2\n", code), ("{{- if .Values.a }}\n  paused: true\n{{- end }}\n", "")]
    {
        let text = format!("{start}{end}");
        let files = [("k8s/deployment.yaml", text.as_str())];
        assert_eq!(findings_in_files(&files, &files), expected, "{end}");
    }
}
