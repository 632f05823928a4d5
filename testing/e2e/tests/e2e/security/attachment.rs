//! Attachment and merging of SecurityPolicies.

use portcullis_e2e::{Case, Engines, manifests};

/// `user` with the password `password`.
const USERS: &str = "user:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=";
const LOGIN: &str = "Basic dXNlcjpwYXNzd29yZA==";
const CORS: &str = "cors: {allowOrigins: ['https://b.test']}";

#[test]
fn a_routes_policy_replaces_the_gateways_or_merges_into_it() {
    let yaml = [
        manifests::secret("users", &[(".htpasswd", USERS)]),
        manifests::policy("SecurityPolicy", "Gateway", "web", "basicAuth: {users: {name: users}}"),
        manifests::route("inherits", ""),
        manifests::route_with_rules(
            "redirects",
            "{matches: [{path: {value: /redirects}}], filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}",
        ),
        manifests::secured_route("replaces", CORS),
        manifests::secured_route("merges", &format!("mergeType: StrategicMerge, {CORS}")),
        manifests::secured_route("invalid", "basicAuth: {users: {name: absent}}"),
        manifests::secured_route(
            "fails-open",
            "mergeType: JSONMerge, extAuth: {failOpen: true, http: {backendRefs: [{name: absent, port: 80}]}}",
        ),
    ];
    let Some(engines) = Engines::start(&yaml.concat()) else { return };
    let with_login = |name, path| Case::get(name, path).header("authorization", LOGIN);
    engines.check(&[
        Case::get("a route inherits the Gateway's policy", "/inherits").status(401),
        with_login("the inherited policy lets a user pass", "/inherits"),
        Case::get("a redirect is protected too", "/redirects").status(401),
        Case::get("a route's policy applies whole", "/replaces"),
        Case::get("a merged policy keeps the authentication", "/merges").status(401),
        with_login("a merged policy adds its own settings", "/merges")
            .header("origin", "https://b.test")
            .response_header("access-control-allow-origin", "https://b.test"),
        with_login("an invalid policy does not fall back to the Gateway's", "/invalid").status(500),
        Case::get("a broken part that fails open leaves the others enforced", "/fails-open").status(401),
        with_login("a broken part that fails open is left out", "/fails-open"),
    ]);
}
