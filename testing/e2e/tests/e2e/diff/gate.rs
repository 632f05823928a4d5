//! What passes the recipe for pull requests, and what a repository can accept.

use std::fs;
use std::path::Path;

use portcullis_e2e::manifests::{http_gateway, policy, route, secured_route};
use serde_json::Value;
use tempfile::TempDir;

use super::{git, portcullis, sides};

const RECIPE: &str = "diff --for cluster --fail-on changed-protection,outage,exposed-backend,not-compared";
const LIST: &str = ".portcullis-diff.yaml";
const PASSWORD: &str = "basicAuth: {users: {name: users}}";
const RELEASE: &str = "{apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease, metadata: {name: db}, \
                       spec: {interval: 1h, chart: {spec: {version: 1.0.0}}, values: {size: 1Gi, route: {enabled: false}}}}";

/// Names of files, each with its text.
type Files<'t> = &'t [(&'t str, &'t str)];

fn write(root: &Path, files: Files<'_>) {
    for (name, text) in files {
        let path = root.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
}

/// The directories `old` and `new`. Both have a Gateway, a route with a password and `common`; `new` then gets `edits`.
fn repositories(common: Files<'_>, edits: Files<'_>) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let base = http_gateway(80) + &secured_route("shop", PASSWORD);
    for side in ["old", "new"] {
        write(&folder.path().join(side), &[("base.yaml", &base)]);
        write(&folder.path().join(side), common);
    }
    write(&folder.path().join("new"), edits);
    folder
}

/// The exit code, then the reason of each item that is not compared, and the ground of each that is accepted.
fn verdict(folder: &Path, arguments: &str) -> String {
    let (code, output, errors) = portcullis(folder, &format!("{RECIPE} -o json {arguments}"));
    let diff: Value = serde_json::from_str(&output).expect(&errors);
    let mut words = vec![code.to_string()];
    for (list, key) in [("notCompared", "reason"), ("accepted", "acceptedBy"), ("existingErrors", "code")] {
        let items = diff[list].as_array().into_iter().flatten();
        words.extend(items.map(|item| item[key].as_str().unwrap().to_owned()));
    }
    words.join(" ")
}

fn edited(file: &str, text: &str, (from, to): (&str, &str), options: &str) -> String {
    assert!(text.contains(from), "{from}");
    let folder = repositories(&[(file, text)], &[(file, &text.replace(from, to))]);
    verdict(folder.path(), format!("old new {options}").trim())
}

#[test]
fn a_line_passes_only_if_it_lists_a_new_file() {
    let blog = route("blog", "").replace("name: app", "name: blog");
    let login = policy("SecurityPolicy", "HTTPRoute", "blog", PASSWORD);
    let top = "kustomization.yaml";
    let common: Files<'_> = &[(top, "resources: [base.yaml]"), ("spare/route.yaml", &route("spare", ""))];
    let with_file = (top, "resources: [blog.yaml, ./base.yaml]");
    let with_directory = (top, "resources: [base.yaml, blog]");
    let cases: [(Files<'_>, &str); 10] = [
        (&[with_file, ("blog.yaml", &blog)], "0"),
        (&[with_directory, ("blog/kustomization.yaml", "resources: [a.yaml]"), ("blog/a.yaml", &blog)], "0"),
        (&[(top, "resources: []")], "4 notRendered"),
        (&[(top, "resources: [blog.yaml]"), ("blog.yaml", &blog)], "4 notRendered"),
        (&[(top, "resources: [base.yaml, spare/route.yaml]")], "4 notRendered"),
        (&[(top, "resources: [base.yaml, 'https://a.test/a.yaml']")], "4 notRendered"),
        (&[(top, "resources: [base.yaml, .blog.yaml]"), (".blog.yaml", &blog)], "4 notRendered"),
        (&[(top, "resources: [base.yaml, blog.md]"), ("blog.md", &blog)], "4 notRendered"),
        (&[with_file, ("blog.yaml", &blog), ("login.yaml", &login)], "4 notListed"),
        (
            &[
                with_directory,
                ("blog/kustomization.yaml", "{resources: [a.yaml], nameSuffix: x}"),
                ("blog/a.yaml", &blog),
            ],
            "4 notRendered",
        ),
    ];
    for (edits, expected) in cases {
        assert_eq!(verdict(repositories(common, edits).path(), "old new"), expected, "{edits:?}");
    }
}

#[test]
fn a_new_policy_of_another_overlay_does_not_make_up_for_an_edit() {
    let renamed =
        http_gateway(80) + &secured_route("shop", PASSWORD).replacen("name: shop", "name: store", 1);
    let login = policy("SecurityPolicy", "HTTPRoute", "store", PASSWORD);
    let folder = repositories(
        &[("staging/kustomization.yaml", "resources: []")],
        &[
            ("base.yaml", &renamed),
            ("staging/kustomization.yaml", "resources: [a.yaml]"),
            ("staging/a.yaml", &login),
        ],
    );
    assert_eq!(verdict(folder.path(), "old new"), "4 notRendered");
}

#[test]
fn an_entry_accepts_what_shows_no_sign_of_routing() {
    let size = ("1Gi", "2Gi");
    for (edit, options, expected) in [
        (size, "", "4 otherKind"),
        (size, "--accept-kind HelmRelease", "0 kind"),
        (size, "--accept-kind *.toolkit.fluxcd.io", "0 kind"),
        (size, "--accept-kind HelmRelease.other.test", "4 otherKind"),
        (size, "--accept-path ./apps/", "0 path"),
        (size, "--accept-path **/d*", "0 path"),
        (size, "--accept-path app", "4 otherKind"),
        (size, "--accept-path db", "4 otherKind"),
        (size, "--accept-chart-versions", "4 otherKind"),
        (("1h", "2h"), "", "0 schedule"),
        (("false", "true"), "--accept-path apps --accept-kind HelmRelease", "4 otherKind"),
        (("size", "fullnameOverride"), "--accept-path apps", "4 otherKind"),
    ] {
        assert_eq!(edited("apps/db/release.yaml", RELEASE, edit, options), expected, "{edit:?} {options}");
    }
}

#[test]
fn an_accepted_path_hides_no_change_to_a_policy() {
    let blog = secured_route("blog", PASSWORD);
    let list = "apps/kustomization.yaml";
    let common: Files<'_> = &[
        (list, "{resources: [blog.yaml, db.yaml], patches: [{path: patch.yaml}]}"),
        ("apps/blog.yaml", &blog),
        ("apps/db.yaml", "{apiVersion: a.test/v1, kind: Database, metadata: {name: a}}"),
        ("apps/patch.yaml", "[]"),
    ];
    for (edit, expected) in [
        ((list, "{resources: [blog.yaml], patches: [{path: patch.yaml}]}"), "0 path"),
        ((list, "{resources: [db.yaml], patches: [{path: patch.yaml}]}"), "4 notRendered"),
        ((list, "{resources: [blog.yaml, db.yaml]}"), "4 notRendered"),
        (("apps/patch.yaml", "[{op: remove, path: /spec/basicAuth}]"), "4 notRendered"),
        (("apps/blog.yaml", &route("blog", "")), "3"),
    ] {
        let folder = repositories(common, &[edit]);
        assert_eq!(verdict(folder.path(), "old new --accept-path apps"), expected, "{edit:?}");
    }
}

#[test]
fn an_accepted_path_hides_no_change_to_the_users_of_a_policy() {
    for (secret, expected) in [("users", "4 notRendered"), ("unused", "0 path")] {
        let generator = format!("secretGenerator: [{{name: {secret}, files: [.htpasswd=users.txt]}}]");
        let common: Files<'_> = &[("apps/kustomization.yaml", &generator), ("apps/users.txt", "ann")];
        let folder = repositories(common, &[("apps/users.txt", "bob")]);
        assert_eq!(verdict(folder.path(), "old new --accept-path apps"), expected);
    }
}

#[test]
fn a_removed_tls_policy_is_listed_if_a_chart_may_route_to_its_service() {
    let tls = "{apiVersion: gateway.networking.k8s.io/v1, kind: BackendTLSPolicy, metadata: {name: db}, \
               spec: {targetRefs: [{group: '', kind: Service, name: db}], \
               validation: {wellKnownCACertificates: System, hostname: db.test}}}";
    let folder = repositories(&[("release.yaml", RELEASE), ("tls.yaml", tls)], &[("tls.yaml", "")]);
    assert_eq!(verdict(folder.path(), "old new --accept-path **"), "4 otherRoutes");
}

#[test]
fn known_kinds_and_files_without_a_reference_need_no_entry() {
    let grafana = "{apiVersion: grafana.integreatly.org/v1beta1, kind: Grafana, metadata: {name: a}, \
                   spec: {version: one, httpRoute: {name: old}}}";
    assert_eq!(edited("a.yaml", grafana, ("one", "two"), ""), "0 knownKind");
    assert_eq!(edited("a.yaml", grafana, ("old", "new"), ""), "4 otherKind");

    let generator = ("kustomization.yaml", "configMapGenerator: [{name: a, files: [mail/a.toml]}]");
    let application_set = "{apiVersion: argoproj.io/v1alpha1, kind: ApplicationSet, metadata: {name: a}, \
                           spec: {generators: [{git: {files: [{path: 'sites/*.json'}]}}]}}";
    for (other, (file, text), expected) in [
        (generator, ("tools.toml", "a = 1"), "0 unreferenced"),
        (generator, ("ci.yaml", "a: 1"), "0 unreferenced"),
        (generator, ("mail/a.toml", "a = 1"), "4 notRendered"),
        (generator, ("values.yaml", "a: 1"), "4 notRendered"),
        (generator, ("main.tf", "kind = \"HTTPRoute\""), "4 notRendered"),
        (("chart/Chart.yaml", "{apiVersion: v2, name: a}"), ("chart/files/a.toml", "a = 1"), "4 notRendered"),
        (("set.yaml", application_set), ("sites/a.json", "{\"a\": 1}"), "4 notRendered"),
    ] {
        assert_eq!(verdict(repositories(&[other], &[(file, text)]).path(), "old new"), expected, "{file}");
    }
}

#[test]
fn a_charts_version_is_listed_unless_it_is_accepted() {
    let source = "{apiVersion: source.toolkit.fluxcd.io/v1, kind: OCIRepository, metadata: {name: a}, \
                  spec: {ref: {tag: 1.0.0}}}\n---\n";
    let of_release = source.to_owned()
        + "{apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease, metadata: {name: a}, spec: {chartRef: {name: a}}}";
    let application = "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: a}, \
                       spec: {source: {chart: a, targetRevision: 1.0.0}}}";
    for (file, text, is_chart) in [
        ("a.yaml", RELEASE, true),
        ("a.yaml", &of_release, true),
        ("a.yaml", application, true),
        ("kustomization.yaml", "helmCharts: [{name: a, version: 1.0.0}]", true),
        ("a.yaml", source, false),
        ("a.yaml", &application.replace("chart: a", "path: a"), false),
    ] {
        let verdicts =
            ["", "--accept-chart-versions"].map(|options| edited(file, text, ("1.0.0", "2.0.0"), options));
        let expected = if is_chart { ["4 chartVersion", "0 chartVersions"] } else { ["4 otherKind"; 2] };
        assert_eq!(verdicts, expected, "{text}");
    }
}

#[test]
fn only_the_old_sides_list_counts() {
    let list = "\u{feff}portcullisDiff: v1\r\nacceptPaths: [new/db]\r\n";
    let folder = repositories(&[("db/a.yaml", RELEASE)], &[]);
    let root = folder.path();
    for line in ["init", "add .", "commit --message first"] {
        git(root, line);
    }
    write(root, &[(LIST, list), ("new/db/a.yaml", &RELEASE.replace("1Gi", "2Gi"))]);
    assert_eq!(verdict(root, "git:HEAD new"), "4 acceptedList otherKind");
    assert_eq!(verdict(root, "old new"), "4 otherKind");

    git(root, &format!("add {LIST}"));
    git(root, "commit --message second");
    assert_eq!(verdict(&root.join("new"), "git:HEAD ."), "0 path");
    let comment = "\
**No request changes in what is compared. Accepted: 1 of the files and objects that differ.**

#### Accepted without a comparison: the repository accepts its path

```diff
  changed HelmRelease/db, new/db/a.yaml:1:1
    in spec.values.size
    by the entry new/db
```
";
    assert_eq!(
        portcullis(root, &format!("{RECIPE} git:HEAD new -o markdown")),
        (0, comment.to_owned(), String::new())
    );

    write(root, &[(LIST, "{portcullisDiff: v1, acceptPaths: ['**']}")]);
    assert_eq!(verdict(root, "git:HEAD new"), "4 acceptedList path");
}

#[test]
fn an_invalid_list_accepts_nothing() {
    for list in [
        "acceptPaths: [db]",
        "{portcullisDiff: v2, acceptPaths: [db]}",
        "{portcullisDiff: v1, acceptPaths: [db], acceptKind: [A]}",
        "{portcullisDiff: v1, acceptPaths: [db, ../a]}",
        "{portcullisDiff: v1, acceptPaths: [db], acceptKinds: [HTTPRoute]}",
    ] {
        let folder = repositories(
            &[(LIST, list), ("db/a.yaml", RELEASE)],
            &[("db/a.yaml", &RELEASE.replace("1Gi", "2Gi"))],
        );
        assert_eq!(verdict(folder.path(), "old new"), "4 otherKind PC0132", "{list}");
    }
}

#[test]
fn an_error_that_both_sides_have_is_listed_and_fails_nothing() {
    let twice = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: a, name: a}\n---\napiVersion: v1\nkind: Service\nmetadata: {name: a}\nspec: {ports: [{port: 80}]}\n";
    let open = http_gateway(80) + &route("shop", "");
    let edited_error = twice.replace("name: a", "name: b");
    let cases: [(Files<'_>, &str); 4] = [
        (&[], "0 PC0104"),
        (&[("base.yaml", &open)], "3 PC0104"),
        (&[("a.yaml", &edited_error)], "1 notLoaded"),
        (&[("b.yaml", twice)], "1 notLoaded PC0104"),
    ];
    for (edits, expected) in cases {
        assert_eq!(
            verdict(repositories(&[("a.yaml", twice)], edits).path(), "old new"),
            expected,
            "{edits:?}"
        );
    }
}

#[test]
fn a_change_to_the_target_of_a_broken_policy_is_listed() {
    let broken = policy("SecurityPolicy", "HTTPRoute", "blog", &format!("{PASSWORD}, {PASSWORD}"));
    let renamed = route("blog", "").replacen("name: blog", "name: renamed", 1);
    let folder =
        repositories(&[("a.yaml", &route("blog", "")), ("b.yaml", &broken)], &[("a.yaml", &renamed)]);
    assert_eq!(verdict(folder.path(), "old new"), "4 notLoaded PC0104");
}

#[test]
fn an_unchanged_invalid_object_of_rendered_output_fails_nothing() {
    let text = route("broken", "timeouts: {request: soon}") + &route("other", "timeouts: {request: 1s}");
    for (edit, expected) in [(("1s", "2s"), 0), (("soon", "late"), 1)] {
        let folder = sides("a.yaml", &text, edit);
        let (code, output, _) =
            super::run(folder.path(), &["diff", "old", "new", "--render", "cat base.yaml a.yaml"]);
        assert_eq!(code, expected, "{output}");
    }
}
