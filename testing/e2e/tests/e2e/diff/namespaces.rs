//! `--namespace`, for charts that leave the namespace off some objects.

use std::fs;

use portcullis_e2e::manifests::{gateway, policy, route};
use tempfile::TempDir;

use super::{portcullis, run};

/// The output of a chart in `old` and `new`. Its route has no namespace, and in `new` its policy no longer finds the route.
fn charts() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let in_shop = |text: String, name: &str| {
        text.replace(
            &format!("metadata: {{name: {name}}}"),
            &format!("metadata: {{name: {name}, namespace: shop}}"),
        )
    };
    let gateway = gateway("{name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}");
    let gateway = in_shop(gateway, "web");
    let policy =
        in_shop(policy("SecurityPolicy", "HTTPRoute", "app", "basicAuth: {users: {name: users}}"), "app");
    for (side, name) in [("old", "app"), ("new", "renamed")] {
        let route = route("app", "").replacen("name: app", &format!("name: {name}"), 1);
        let route = route.replace("name: web", "name: web, namespace: shop");
        fs::create_dir(folder.path().join(side)).unwrap();
        let text = format!("# Source: shop/templates/all.yaml\n{gateway}{route}{policy}");
        fs::write(folder.path().join(side).join("all.yaml"), text).unwrap();
    }
    folder
}

#[test]
fn a_lost_password_needs_the_namespace_and_never_passes() {
    let folder = charts();
    for sides in [&["old/all.yaml", "new/all.yaml"][..], &["old", "new", "--render", "sed 1d all.yaml"]] {
        let line = [&["diff", "--for", "cluster"], sides].concat();
        let (code, output, errors) = run(folder.path(), &line);
        assert_eq!((code, errors.contains("hint: pass --namespace")), (2, true), "{errors}");
        assert!(output.contains("Not compared: its namespace is not known"), "{output}");

        let (code, output, _) = run(folder.path(), &[&line[..], &["-n", "shop"]].concat());
        assert_eq!((code, output.lines().next()), (3, Some("Protection lost: authentication")));
    }
}

#[test]
fn each_command_reads_objects_into_the_namespace() {
    let folder = charts();
    let cases = "portcullisTest: v1\ncases: [{request: 'http://a.test/app', expect: {route: renamed}}]";
    fs::write(folder.path().join("a.test.yaml"), cases).unwrap();
    for (line, expected) in [
        ("check new", "HTTPRoute/shop/renamed"),
        ("status new", "shop/renamed"),
        ("explain http://a.test/app new", "shop/renamed"),
        ("translate --to model new", "shop/renamed"),
        ("translate --to xds new", "shop/renamed"),
        ("test a.test.yaml --for cluster --from new", "1 passed"),
    ] {
        let (_, output, errors) = portcullis(folder.path(), &format!("{line} --namespace shop"));
        assert_eq!(
            (output.contains(expected), errors.contains("PC0131")),
            (true, false),
            "{line}: {output}{errors}"
        );
    }

    let (code, output, _) = portcullis(folder.path(), "check --for cluster --strict old");
    assert_eq!((code, output.contains("PC0131")), (1, true), "{output}");
    let (code, _, errors) = portcullis(folder.path(), "status --context none --namespace shop");
    assert_eq!((code, errors.lines().next()), (2, Some("error: --namespace needs files")));
}
