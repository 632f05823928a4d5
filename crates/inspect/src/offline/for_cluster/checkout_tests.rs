//! Tests of `check --for cluster` on repositories that have not been rendered.

use portcullis_api::Severity;

use crate::check::{CheckOptions, Report};
use crate::offline::{ManifestInput, ManifestTarget};
use crate::render::Paint;

/// Without and with `--strict`.
fn reports(files: &[(&str, &str)]) -> [Report; 2] {
    let root = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = root.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    let paths = [root.path().to_owned()];
    [ManifestTarget::Checkout, ManifestTarget::Cluster]
        .map(|target| Report::check(CheckOptions::new(ManifestInput::paths(&paths).target(target))).unwrap())
}

/// The code and the object of each error and warning.
fn check(files: &[(&str, &str)]) -> Vec<String> {
    let [report, _] = reports(files);
    let found = report.diagnostics.iter().filter(|found| found.severity() > Severity::Info);
    found.map(|found| format!("{} {}", found.rule.code, found.subject().unwrap_or_default())).collect()
}

fn object(kind: &str, name: &str, spec: &str) -> String {
    let version = match kind {
        "Kustomization" => "kustomize.toolkit.fluxcd.io/v1",
        "Gateway" | "GatewayClass" | "HTTPRoute" => "gateway.networking.k8s.io/v1",
        _ => "gateway.envoyproxy.io/v1alpha1",
    };
    format!("---\napiVersion: {version}\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {{{spec}}}\n")
}

fn gateway(listener: &str) -> String {
    object(
        "Gateway",
        "web",
        &format!("gatewayClassName: c, listeners: [{{protocol: HTTP, port: 80, {listener}}}]"),
    )
}

fn route(name: &str, section: &str, hostname: &str) -> String {
    let rules = "rules: [{backendRefs: [{name: app, port: '${PORT}'}]}]";
    object(
        "HTTPRoute",
        name,
        &format!("parentRefs: [{{name: web, sectionName: {section}}}], hostnames: ['{hostname}'], {rules}"),
    )
}

fn policy(kind: &str, settings: &str) -> String {
    object(
        kind,
        "p",
        &format!("targetRefs: [{{group: gateway.networking.k8s.io, kind: Gateway, name: web}}], {settings}"),
    )
}

#[test]
fn a_variable_hides_only_what_depends_on_it() {
    let yaml = [
        gateway("name: http, hostname: '*.${DOMAIN}'"),
        route("same", "http", "a.${DOMAIN}")
            + &route("literal", "http", "a.test")
            + &route("default", "http", "${HOST:-b.test}"),
        route("mistake", "htp", "b.${DOMAIN}"),
        policy(
            "SecurityPolicy",
            "authorization: {rules: [{action: Allow, principal: {clientCIDRs: ['${LAN}']}}]}",
        ),
    ];
    assert_eq!(
        check(&[("all.yaml", &yaml.concat())]),
        ["PC0401 HTTPRoute/default/mistake", "PC0126 SecurityPolicy/default/p"]
    );
}

#[test]
fn flux_and_kustomize_set_namespaces_and_variables_wherever_the_files_are() {
    let flux = object(
        "Kustomization",
        "app",
        "path: ./app, targetNamespace: shop, postBuild: {substitute: {APP: cart}}",
    );
    let found = check(&[
        ("clusters/flux.yaml", &flux),
        ("app/route.yaml", &route("'${APP}', namespace: replaced", "htp", "a.test")),
        ("overlay/kustomization.yaml", "{namespace: shop, resources: [../base]}"),
        ("base/kustomization.yaml", "{namespace: inner, resources: [web.yaml]}"),
        ("base/web.yaml", &gateway("name: http")),
        ("cycle/kustomization.yaml", "resources: [., ., ., kustomization.yaml]"),
    ]);
    assert_eq!(found, ["PC0401 HTTPRoute/shop/cart"]);
}

#[test]
fn a_patch_hides_only_what_depends_on_its_fields() {
    for (patch, expected) in [
        (gateway("name: added"), &[][..]),
        ("[{op: add, path: /spec/listeners/-, value: {}}]".to_owned(), &[]),
        (object("Gateway", "web", "addresses: []"), &["PC0401 HTTPRoute/default/r"]),
    ] {
        let found = check(&[
            ("base/kustomization.yaml", "resources: [all.yaml]"),
            ("base/all.yaml", &(gateway("name: http") + &route("r", "added", "a.test"))),
            (
                "prod/kustomization.yaml",
                "{resources: [../base], patches: [{path: patch.yaml, target: {kind: Gateway}}]}",
            ),
            ("prod/patch.yaml", &patch),
        ]);
        assert_eq!(found, expected, "{patch}");
    }
}

#[test]
fn an_object_may_be_in_several_overlays_but_not_twice_in_one() {
    let (dev, prod) = (gateway("name: dev"), gateway("name: prod") + &route("r", "prod", "a.test"));
    assert_eq!(check(&[("dev/a.yaml", &dev), ("prod/a.yaml", &prod)]), [""; 0]);
    let together =
        [("a/a.yaml", &*dev), ("b/a.yaml", &dev), ("kustomization.yaml", "resources: [a/a.yaml, b/a.yaml]")];
    assert_eq!(check(&together), ["PC0106 Gateway/default/web"]);
}

#[test]
fn other_tools_files_are_counted_and_fail_only_a_strict_check() {
    let template = |kind| format!("{{{{- if .Values.on }}}}\n{}{{{{- end }}}}\n", object(kind, "a", ""));
    for (name, text, expected) in [
        ("values.yaml", "kind: DaemonSet\n", "1 note (use --notes to show notes)"),
        ("fluent-bit.yaml", "a: 1\na: 2\n", "1 note (use --notes to show notes)"),
        ("templates/route.yaml", &template("HTTPRoute"), "1 note (use --notes to show notes)"),
        ("templates/login.yaml", &template("SecurityPolicy"), "1 warning"),
        ("secret.yaml", "\0GITCRYPT\0\u{1}", "1 note (use --notes to show notes)"),
        ("unknown.yaml", "\0GITCRYPT\0\u{1}", "1 warning"),
    ] {
        let [report, strict] = reports(&[(name, text)]);
        let summary = format!("0 objects: {expected}; 1 not checked without rendering");
        assert_eq!(report.text(false, Paint::PLAIN).lines().last(), Some(&*summary), "{name}");
        assert!(strict.diagnostics[0].is_error(), "{name}");
    }
    assert_eq!(check(&[("a.yaml", &(gateway("name: http") + "spec: {}\n"))]), ["PC0104 "]);
}

#[test]
fn a_missing_config_map_stands_in_for_a_script() {
    let lua = policy(
        "EnvoyExtensionPolicy",
        "lua: [{type: ValueRef, valueRef: {group: '', kind: ConfigMap, name: script}}]",
    );
    assert_eq!(check(&[("all.yaml", &(gateway("name: http") + &lua))]), [""; 0]);
}

#[test]
fn a_field_of_the_other_engine_is_an_error_as_in_a_cluster() {
    let parameters =
        "parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: p, namespace: default}";
    let class = object("GatewayClass", "c", &format!("controllerName: example.com/other, {parameters}"));
    assert_eq!(
        check(&[("all.yaml", &(class + &object("EnvoyProxy", "p", "extraArgs: [--cpuset-threads]")))]),
        ["PC0350 EnvoyProxy/default/p"]
    );
}
