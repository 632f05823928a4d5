//! `check` reports each loss of requests once, whether resolution or lint finds it.

use portcullis_api::Severity;

use super::lint;
use crate::offline::Offline;
use crate::offline::sample::{ingress, shop};

const PASSWORD: &str = "auth-type: basic, auth-secret: users";

fn route(name: &str, namespace: &str, path: &str) -> String {
    format!(
        "{{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {{name: {name}, namespace: {namespace}}}, \
         spec: {{parentRefs: [{{name: web, namespace: default}}], hostnames: [shop.test], rules: [{{matches: [{{path: \
         {{{path}}}}}], backendRefs: [{{name: app, port: 80}}]}}]}}}}\n---\n"
    )
}

fn warnings(objects: &[String]) -> Vec<String> {
    let shared = shop().replace("HTTP, port: 80", "HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}");
    let service = "{apiVersion: v1, kind: Service, metadata: {name: app, namespace: team}, spec: {ports: [{port: 80}]}}";
    let offline = Offline::read_text(&(shared + &objects.concat() + service));
    let mut found = offline.diagnostics();
    let linted = lint(&offline.store, offline.resolver.resolved(), 0, &mut found);
    let warnings = found.into_iter().chain(linted).filter(|found| found.severity() > Severity::Info);
    warnings.map(|found| format!("{} {} {}", found.rule.code, found.object.unwrap(), found.path)).collect()
}

#[test]
fn each_loss_has_one_warning() {
    let root = || route("shop", "default", "value: /");
    let team_ingress = |path| ingress("login, namespace: team", "", path);
    for (objects, expected) in [
        (
            [root(), route("login", "team", "value: /login")],
            "PC0430 HTTPRoute/default/shop spec.rules[0].matches[0]",
        ),
        ([root(), team_ingress("/login")], "PC0430 HTTPRoute/default/shop spec.rules[0].matches[0]"),
        (
            [root(), route("all", "team", "type: RegularExpression, value: /.*")],
            "PC0430 HTTPRoute/default/shop spec.rules[0].matches[0]",
        ),
        ([root(), route("twin", "team", "value: /")], "PC0701 HTTPRoute/team/twin spec.rules[0].matches[0]"),
        (
            [root(), route("twin", "default", "value: /")],
            "PC0701 HTTPRoute/default/twin spec.rules[0].matches[0]",
        ),
        (
            [ingress("shop", "", "/"), route("login", "team", "value: /login")],
            "PC0430 Ingress/default/shop spec.rules[0].http.paths[0]",
        ),
        (
            [ingress("shop", "", "/"), team_ingress("/login")],
            "PC0430 Ingress/default/shop spec.rules[0].http.paths[0]",
        ),
        (
            [ingress("a", "", "/x"), ingress("b", "", "/x")],
            "PC0701 Ingress/default/b spec.rules[0].http.paths[0]",
        ),
        ([ingress("a", "", "/x"), ingress("b", PASSWORD, "/x")], "PC0702 Ingress/default/b spec.rules"),
        (
            [
                ingress("shop", PASSWORD, "/x"),
                route("scripts", "team", r"type: RegularExpression, value: '/.*\.js'"),
            ],
            "PC0702 Ingress/default/shop spec.rules",
        ),
    ] {
        assert_eq!(warnings(&objects), [expected], "{}", objects.concat());
    }
}
