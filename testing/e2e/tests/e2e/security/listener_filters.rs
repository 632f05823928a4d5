//! Authentication behind a listener's ExternalAuth filter, which changes the rule that a request matches. On Envoy the filters of
//! all rules then run for every request.

use portcullis_e2e::manifests::{self, policy, route_with_rules, secret};
use portcullis_e2e::{Case, Engine, Engines, echo};

use super::basic_auth::{BASIC_AUTH, login, users};

/// A route for requests to which the listener's service has given this `x-tenant`.
fn tenant(name: &str, settings: &str) -> String {
    let matches = format!("matches: [{{headers: [{{name: x-tenant, value: {name}}}]}}]");
    route_with_rules(name, &format!("{{{matches}, backendRefs: [{{name: app, port: 80}}]}}"))
        + &policy("SecurityPolicy", "HTTPRoute", name, settings)
}

fn start() -> Option<Engines> {
    let service =
        echo::spawn(|check| echo::response(200, &format!("x-tenant: {}\r\n", &check.target[1..]), ""));
    let api_key = "apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{headers: [x-key]}, {params: [key]}], sanitize: true, \
                   forwardClientIDHeader: x-user}";
    let objects = [
        manifests::service("auth", service),
        echo::service("app"),
        route_with_rules("open", "{backendRefs: [{name: app, port: 80}]}"),
        tenant("basic", BASIC_AUTH),
        tenant("key", api_key),
        tenant("csrf", "csrf: {}"),
        users(),
        secret("keys", &[("ann", "ann-key")]),
    ];
    let filter = "{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: auth, port: 80}, \
                  http: {allowedResponseHeaders: [x-tenant]}}}";
    let listener =
        |port| format!("{{name: http, protocol: HTTP, port: {port}, filters: {{requests: [{filter}]}}}}");
    Engines::start_each(
        &Engine::ALL,
        |_| Vec::new(),
        |_, port| manifests::gateway(&listener(port)) + &objects.concat(),
    )
}

#[test]
fn the_rule_that_matches_after_the_listeners_filter_decides() {
    let Some(engines) = start() else { return };
    let unmarked = |case: Case| {
        case.no_backend_header("x-portcullis-credential").no_backend_header("x-portcullis-identity")
    };
    engines.check(&[
        unmarked(
            login("an open rule ignores credentials", "/open", "eve:x")
                .header("x-tenant", "basic")
                .header("x-key", "x"),
        )
        .backend_header("x-key", "x")
        .no_backend_header("x-user"),
        unmarked(login("a password", "/basic", "ann:password")).backend_header("x-user", "ann"),
        Case::get("no password", "/basic").status(401),
        login("the placeholder is no password", "/basic", "none:password").status(401),
        Case::get("nor is its header read", "/basic")
            .header("x-portcullis-credential", "Basic YW5uOnBhc3N3b3Jk")
            .status(401),
        unmarked(Case::get("a key", "/key").header("x-key", "ann-key"))
            .backend_header("x-user", "ann")
            .no_backend_header("x-key"),
        Case::get("no key", "/key").status(401),
        Case::get("the placeholder is no key", "/key").header("x-key", "none").status(401),
        Case::new("CSRF on its rule", "POST", "/csrf").body("x").status(403),
        Case::new("and on no other", "POST", "/open").body("x"),
    ]);
}
