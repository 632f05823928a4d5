//! What a GitOps repository holds besides plain manifests: other tools' YAML, and files that must first be built,
//! rendered, substituted or decrypted.

use crate::folder::{Folder, WatchedFolder, config_map_yaml, diagnostics_of};
use portcullis_files::{load, read};
use std::path::Path;

const ROUTE: &str = "apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {name: r}\n";

/// `file severity code: hint` of each diagnostic; the folder is `repo`.
fn hints(files: &[(&str, &str)]) -> Vec<String> {
    let folder = Folder::with(files);
    let root = folder.0.path().display().to_string();
    let hints = load(&[folder.0.path().to_owned()]).diagnostics.into_iter().map(|found| {
        let file = found.position.as_ref().expect("it has a position").file.display();
        format!("{file} {} {}: {}", found.severity(), found.rule.code, found.hint()).replace(&root, "repo")
    });
    hints.collect()
}

fn codes(name: &str, text: &str) -> Vec<&'static str> {
    read(Path::new(name), text.as_bytes()).diagnostics.iter().map(|found| found.rule.code).collect()
}

#[test]
fn other_yaml_is_a_note_and_a_damaged_object_an_error() {
    let after_object = |text: &str| format!("{}---\n{text}", config_map_yaml("a", "1"));
    let cases = [
        ("replicas: 2\nimage: {tag: x}\n".to_owned(), "PC0112"),
        ("- hosts: all\n  tasks: []\n".to_owned(), "PC0112"),
        ("just text\n".to_owned(), "PC0112"),
        (after_object("replicas: 2\n"), "PC0112"),
        (after_object("- a\n- b\n"), "PC0112"),
        ("metadata: {name: r}\nspec: {}\n".to_owned(), "PC0200"),
        ("apiversion: v1\nKind: Service\n".to_owned(), "PC0200"),
        ("apiVersion: v1\n".to_owned(), "PC0200"),
        ("kind: Service\n".to_owned(), "PC0200"),
        (after_object("spec: {}\n"), "PC0200"),
        (after_object("    filters: []\n"), "PC0200"),
        (after_object("apiVers"), "PC0105"),
        ("[{apiVersion: v1, kind: Service}]".to_owned(), "PC0105"),
        ("{apiVersion: v1, kind: List, items: [{a: b}]}".to_owned(), "PC0200"),
    ];
    for (text, code) in cases {
        assert_eq!(codes("a.yaml", &text), [code], "{text}");
    }
}

#[test]
fn a_file_that_is_truncated_or_overwritten_keeps_its_objects_with_a_notice() {
    let whole = format!("{}---\n{}", config_map_yaml("a", "1"), config_map_yaml("b", "1"));
    let mut watched = WatchedFolder::new(Folder::with(&[("a.yaml", &whole)]));
    let cut = |end: &str| whole[..whole.rfind(end).expect("it is there")].to_owned();
    let lost = "PC0113 this is not a Kubernetes object, and the file has lost ConfigMap/default/";
    let cases = [
        (cut("rsion"), "a.yaml:6:1 PC0105 a document that is not a mapping".to_owned()),
        (cut("kind"), "a.yaml:6:1 PC0200 kind is missing".to_owned()),
        (cut("nfigMap"), format!("a.yaml:6:1 {lost}b: still served")),
        ("404: Not Found".to_owned(), format!("a.yaml:1:1 {lost}a and 1 more: still served")),
    ];
    for (text, expected) in cases {
        watched.folder.replace("a.yaml", &text);
        watched.update();
        assert_eq!(watched.maps(), ["a=1", "b=1"]);
        assert!(watched.diagnostic_lines().contains(&expected), "{:?}", watched.diagnostic_lines());
    }
    watched.folder.replace("a.yaml", &config_map_yaml("a", "2"));
    watched.until(&["a=2"]);
    assert_eq!(watched.diagnostic_lines(), [""; 0]);
}

#[test]
fn a_kustomization_is_an_error_where_it_patches_gateway_api_objects() {
    let cases = [
        ("resources: [a.yaml]", "PC0115"),
        ("kind: Kustomization", "PC0115"),
        ("{apiVersion: kustomize.config.k8s.io/v1alpha1, kind: Component}", "PC0115"),
        ("patches: [{path: p.yaml, target: {kind: Deployment}}]", "PC0115"),
        ("patches: [{path: p.yaml, target: {kind: (Deployment|Job)}}]", "PC0115"),
        ("patches: [{path: p.yaml, target: {group: apps}}]", "PC0115"),
        ("patches: [{path: p.yaml, target: {kind: HTTPRoute}}]", "PC0116"),
        ("patches: [{path: p.yaml, target: {kind: .*Route}}]", "PC0116"),
        ("patches: [{path: p.yaml, target: {labelSelector: a=b}}]", "PC0116"),
        ("patches: [{patch: 'apiVersion: gateway.networking.k8s.io/v1'}]", "PC0116"),
        ("replacements: [{targets: [{select: {kind: Gateway}}]}]", "PC0116"),
        ("{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {name: a}}", "PC0201"),
    ];
    for (text, code) in cases {
        assert_eq!(codes("kustomization.yaml", text), [code], "{text}");
    }
}

#[test]
fn a_patch_file_has_one_diagnostic_in_place_of_those_of_a_fragment() {
    let patches = "resources: [../base]\npatchesStrategicMerge: [route.yaml]\n\
                   patches: [{path: ./app.yaml, target: {kind: Deployment}}, {path: ../a/ops.yaml, target: {kind: Job}}]";
    let diagnostic_lines = hints(&[
        ("a/kustomization.yaml", patches),
        ("a/route.yaml", &format!("{ROUTE}spec: {{rules: [{{$patch: replace, filters: [{{}}]}}]}}")),
        ("a/app.yaml", "metadata: {name: app}\nspec: {replicas: 2}"),
        ("a/ops.yaml", "- {op: remove, path: /spec/x}"),
        ("base/route.yaml", &format!("{ROUTE}spec: {{}}")),
    ]);
    let hint = "build it first: kubectl kustomize repo/a | portcullis check -";
    let expected = [
        format!("repo/a/kustomization.yaml warning PC0115: {hint}"),
        format!("repo/a/route.yaml error PC0116: {hint}"),
    ];
    assert_eq!(diagnostic_lines, expected);
}

#[test]
fn many_kustomizations_are_counted() {
    let names: Vec<String> = (10..50).map(|app| format!("{app}/kustomization.yaml")).collect();
    let folder = Folder::with(&names.iter().map(|name| (&**name, "resources: []")).collect::<Vec<_>>());
    let diagnostics = load(&[folder.0.path().to_owned()]).diagnostics;
    let rest: Vec<_> = diagnostics[3..].iter().map(ToString::to_string).collect();
    assert_eq!(rest, ["warning[PC0115]: and 37 more: a kustomization that has not been built"]);
}

#[test]
fn a_template_is_an_error_where_it_may_render_what_is_served() {
    let of_kind = |kind: &str| {
        format!(
            "{{{{- if .Values.on }}}}\n{kind}metadata:\n  name: {{{{ .Release.Name }}}}\n{{{{- end }}}}\n"
        )
    };
    let diagnostic_lines = hints(&[
        ("app/Chart.yaml", "apiVersion: v2\nname: app\nversion: 1.0.0\n"),
        ("app/templates/all.yaml", "{{ include \"common.all\" . }}\n"),
        ("app/templates/deployment.yaml", &of_kind("apiVersion: apps/v1\nkind: Deployment\n")),
        (
            "app/templates/quoted.yaml",
            &format!("{ROUTE}spec: {{hostnames: ['{{{{ .Values.a }}}}', '{{{{ .Values.b }}}}']}}"),
        ),
        ("app/templates/route.yaml", &of_kind("apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\n")),
    ]);
    let expected = [
        "Chart.yaml warning PC0117",
        "templates/all.yaml error PC0118",
        "templates/deployment.yaml warning PC0117",
        "templates/quoted.yaml error PC0118",
        "templates/route.yaml error PC0118",
    ];
    let hint = "render it first: helm template repo/app | portcullis check -";
    assert_eq!(diagnostic_lines, expected.map(|start| format!("repo/app/{start}: {hint}")));
}

#[test]
fn braces_and_variables_that_are_text_stay_text() {
    let script = config_map_yaml("a", "echo ${HOME} {{ .Labels.job }}");
    assert_eq!(codes("a.yaml", &script), [""; 0]);
    assert_eq!(codes("a.yaml", &format!("{script}immutable: [\n")), ["PC0104"]);
}

#[test]
fn a_placeholder_replaces_the_errors_that_it_causes_and_no_others() {
    let policy = "apiVersion: gateway.networking.k8s.io/v1\nkind: BackendTLSPolicy\nmetadata: {name: p}\nspec:\n  \
                  targetRefs: [{group: '', kind: Service, name: '${APP}'}]\n  \
                  validation: {hostname: a.test, wellKnownCACertificates: System}";
    let cases = [
        (format!("{ROUTE}spec:\n  hostnames: ['a.${{DOMAIN}}', 'b.${{DOMAIN}}']"), "5:15 PC0119 ${DOMAIN}"),
        (
            format!("{ROUTE}spec:\n  rules: [{{matches: [{{path: {{value: '/${{P:=secret}}'}}}}]}}]"),
            "5:37 PC0119 ${P}",
        ),
        (format!("{ROUTE}spec:\n  hostnames: [${{HOST}}]"), "5:16 PC0119 ${HOST}"),
        (policy.to_owned(), "5:49 PC0119 ${APP}"),
    ];
    for (text, expected) in cases {
        assert_eq!(
            diagnostics_of("a.yaml", text.as_bytes()),
            [format!("{expected} has not been substituted")]
        );
        assert_eq!(read(Path::new("a.yaml"), text.as_bytes()).objects, []);
    }
    let diagnostic_lines = hints(&[("a.yaml", &format!("{ROUTE}spec:\n  hostnames: ['${{A}}', '']"))]);
    assert_eq!(
        diagnostic_lines[0],
        "repo/a.yaml error PC0119: substitute variables first: envsubst < repo/a.yaml | portcullis check -"
    );
    assert!(
        diagnostic_lines[1..].iter().all(|other| other.contains(" error PC02")) && diagnostic_lines.len() > 1,
        "{diagnostic_lines:?}"
    );
}

#[test]
fn objects_encrypted_with_sops_are_never_used() {
    let value = "'ENC[AES256_GCM,data:AA==,iv:AA==,tag:AA==,type:str]'";
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\n";
    let cases = [
        (format!("{secret}data: {{a: {value}, b: {value}}}"), "warning PC0120"),
        (format!("{secret}stringData: {{a: {value}}}"), "warning PC0120"),
        (format!("{ROUTE}spec: {{hostnames: [{value}]}}"), "error PC0121"),
        (format!("apiVersion: {value}\nkind: {value}"), "error PC0121"),
    ];
    for (text, expected) in cases {
        let text = format!("{text}\nsops: {{version: 3.9.0}}\n");
        let hint = "decrypt it first: sops --decrypt repo/a.yaml | portcullis check -";
        assert_eq!(hints(&[("a.yaml", &text)]), [format!("repo/a.yaml {expected}: {hint}")]);
        assert_eq!(read(Path::new("a.yaml"), text.as_bytes()).objects, []);
    }
}

#[test]
fn an_object_that_comes_back_encrypted_keeps_its_last_good_version() {
    let mut watched = WatchedFolder::new(Folder::with(&[("a.yaml", &config_map_yaml("a", "1"))]));
    watched.folder.replace("a.yaml", &(config_map_yaml("a", "ENC[AES256_GCM,data:AA==]") + "sops: {}\n"));
    watched.update();
    assert_eq!(watched.diagnostic_lines(), ["a.yaml:1:1 PC0120 encrypted with SOPS, and not used"]);
    assert_eq!(watched.maps(), ["a=1"]);
}
