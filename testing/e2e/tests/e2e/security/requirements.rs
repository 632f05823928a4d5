//! The annotations `portcullis.dev/require` and `portcullis.dev/address-namespaces`, on both engines.

use portcullis_e2e::manifests::{ingress, ingress_class, policy, route, secret};
use portcullis_e2e::{Case, Engine, Engines, echo, manifests};

use super::basic_auth::{BASIC_AUTH, login, users};

#[test]
fn a_route_is_blocked_when_its_policy_loses_its_target() {
    let required = route("a", "")
        .replace("metadata: {", "metadata: {annotations: {portcullis.dev/require: authentication}, ");
    let open = route("open", "").replace("/open", "/");
    let Some(engines) = Engines::start(
        &[required, open, policy("SecurityPolicy", "HTTPRoute", "a", BASIC_AUTH), users()].concat(),
    ) else {
        return;
    };
    engines.check(&[Case::get("no password", "/a").status(401), login("a password", "/a", "ann:password")]);
    engines.replace_in_manifests("kind: HTTPRoute, name: a", "kind: HTTPRoute, name: renamed");
    engines.eventually(&Case::get("blocked", "/a").status(500));
    engines.check(&[Case::get("another spelling", "//a").status(400), Case::get("another route", "/b")]);
}

#[test]
fn a_gateways_restrictions_cover_ingresses() {
    let annotations = "annotations: {portcullis.dev/require: authentication, portcullis.dev/address-namespaces: '', \
                       portcullis.dev/require-except: 'Ingress/default/public, tenant.test'}";
    let snippet = [("server-snippet", "location /other { proxy_pass http://127.0.0.1:1; }")];
    let objects = [
        echo::service("app"),
        ingress_class(&[("allow-snippet-annotations", "true"), ("annotations-risk-level", "Critical")]),
        secret("users", &[("auth", "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=")]),
        ingress(
            "guarded",
            &[("auth-type", "basic"), ("auth-secret", "users")],
            &["Prefix a.test/guarded app"],
        ),
        ingress("forgotten", &[], &["Prefix a.test/forgotten app"]),
        ingress("public", &[], &["Prefix a.test/public app"]),
        ingress("solver", &[], &["ImplementationSpecific a.test/.well-known/acme-challenge/token app"]),
        ingress("tenant/snippet", &snippet, &["Prefix tenant.test/ app"]),
    ];
    let manifests = |_, port| {
        let listener = format!(
            "{{name: http, protocol: HTTP, port: {port}, allowedRoutes: {{namespaces: {{from: All}}}}}}"
        );
        manifests::gateway(&listener).replace("{name: web}", &format!("{{name: web, {annotations}}}"))
            + &objects.concat()
    };
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), manifests) else { return };
    for engine in Engine::ALL {
        let status =
            |host, path| portcullis_e2e::http::get(engines.address(engine), host, path).unwrap().status;
        let paths = ["/guarded", "/forgotten", "/public", "/.well-known/acme-challenge/token", "/other"];
        assert_eq!(paths.map(|path| status("a.test", path)), [401, 500, 200, 200, 404], "{engine:?}");
        assert_eq!(status("tenant.test", "/other"), 500, "{engine:?}");
        engines.wait_for_log(engine, "it names the address 127.0.0.1");
    }
}

#[test]
fn a_canary_gets_requests_only_from_an_ingress_that_requires_as_much() {
    let required = ("require", "authorization");
    let canary = [("canary", "true"), ("canary-weight", "100"), required];
    let objects = [
        echo::service("app"),
        manifests::service("next", echo::spawn(|_| echo::response(202, "", ""))),
        ingress_class(&[]),
        ingress("open", &[], &["Prefix a.test/open app"]),
        ingress(
            "guarded",
            &[("whitelist-source-range", "127.0.0.0/8"), required],
            &["Prefix a.test/guarded app"],
        ),
        ingress("canary", &canary, &["Prefix a.test/open next", "Prefix a.test/guarded next"]),
    ];
    let objects = objects.concat().replace("nginx.ingress.kubernetes.io/require", "portcullis.dev/require");
    let manifests =
        |_, port| manifests::gateway(&format!("{{name: http, protocol: HTTP, port: {port}}}")) + &objects;
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), manifests) else { return };
    for engine in Engine::ALL {
        let status =
            |path| portcullis_e2e::http::get(engines.address(engine), "a.test", path).unwrap().status;
        assert_eq!(["/open", "/guarded"].map(status), [200, 202], "{engine:?}");
        engines.wait_for_log(engine, "the main Ingress does not require authorization");
    }
}
