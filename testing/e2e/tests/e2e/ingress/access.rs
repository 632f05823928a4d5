//! Authentication, address lists and rate limits.

use portcullis_e2e::manifests::{config_map, ingress, policy, secret};
use portcullis_e2e::{Engine, echo};

use super::{ANN, BASIC_AUTH, PASSWORD_HASH, SNIPPETS, get, start};

#[test]
fn passwords_and_address_lists_guard_their_paths() {
    let locations = r"location ~* \.env$ { deny all; } location = /robots.txt { return 200 '100%'; }";
    let objects = [
        ingress("a", &[("server-snippet", locations)], &["Prefix a.test/ app"]),
        ingress(
            "b",
            &BASIC_AUTH,
            &["Prefix a.test/admin app", "Prefix a.test/.well-known/acme-challenge app"],
        ),
        ingress(
            "c",
            &[BASIC_AUTH[0], ("auth-secret", "map"), ("auth-secret-type", "auth-map")],
            &["Prefix a.test/map app"],
        ),
        secret("map", &[("ann", PASSWORD_HASH)]),
        ingress("d", &[("whitelist-source-range", "10.0.0.1, 10.1.0.0/16")], &["Prefix a.test/office app"]),
        ingress("e", &[("allowlist-source-range", "127.0.0.0/8")], &["Prefix a.test/local app"]),
        ingress(
            "f",
            &[("allowlist-source-range", "0.0.0.0/0"), ("denylist-source-range", "127.0.0.0/8")],
            &["Prefix a.test/denied app"],
        ),
        ingress(
            "g",
            &[("configuration-snippet", "allow 10.0.0.0/8; deny all;")],
            &["Prefix a.test/snippet app"],
        ),
    ];
    let Some(engines) = start(&[SNIPPETS], &objects) else { return };
    engines.check(&[
        get("no password", "a.test/admin").status(401),
        get("the backend does not get it", "a.test/admin")
            .header("authorization", ANN)
            .no_backend_header("authorization"),
        get("an ambiguous path", "a.test/admin;x").status(400),
        get("ACME is exempt", "a.test/.well-known/acme-challenge/x").backend("app"),
        get("a key for each user", "a.test/map").header("authorization", ANN).backend("app"),
        get("not listed", "a.test/office").header("x-forwarded-for", "10.0.0.1").status(403),
        get("listed", "a.test/local").backend("app"),
        get("the deny list comes first", "a.test/denied").status(403),
        get("a snippet", "a.test/snippet").status(403),
        get("a location covers other Ingresses", "a.test/local/x/.ENV").status(403),
        get("a location that responds", "a.test/robots.txt").response_body("100%"),
    ]);
}

#[test]
fn annotations_add_to_the_policies_of_the_gateway() {
    let security = "basicAuth: {users: {name: staff}}, \
        authorization: {defaultAction: Allow, rules: [{action: Deny, principal: {headers: [{name: x-bot, values: ['1']}]}}]}";
    let objects = [
        policy("SecurityPolicy", "Gateway", "web", security),
        policy("BackendTrafficPolicy", "Gateway", "web", "loadBalancer: {type: Random}"),
        secret("staff", &[(".htpasswd", &format!("ann:{PASSWORD_HASH}\nbob:{PASSWORD_HASH}"))]),
        ingress("a", &[("allowlist-source-range", "127.0.0.0/8")], &["ImplementationSpecific a.test/a app"]),
        ingress("b", &[("allowlist-source-range", "10.0.0.0/8")], &["Prefix a.test/a/office app"]),
        ingress("c", &BASIC_AUTH, &["Prefix a.test/ann app"]),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    let bob = |rule, url| get(rule, url).header("authorization", "Basic Ym9iOnBhc3N3b3Jk");
    engines.check(&[
        get("the Gateway's password", "a.test/a").status(401),
        bob("passes", "a.test/a").backend("app"),
        bob("the Gateway's rules", "a.test/a").header("x-bot", "1").status(403),
        bob("the Ingress's list", "a.test/a/office").status(403),
        bob("the Ingress's password", "a.test/ann").status(401),
        get("both passwords", "a.test/ann").header("authorization", ANN).backend("app"),
    ]);
}

/// Responds with the status in the cookie, and describes the check request in `x-seen`.
fn authorizer() -> String {
    let port = echo::spawn(|request| {
        let names = ["x-original-url", "x-original-method", "x-auth-request-redirect", "x-a", "x-b"];
        let seen = names.map(|name| request.header(name).unwrap_or_else(|| "-".to_owned())).join(" ");
        let headers = format!(
            "x-seen: {} {} {seen}\r\nset-cookie: s=1\r\nwww-authenticate: Bearer\r\n",
            request.method, request.target
        );
        echo::response(
            request.header("cookie").map_or(401, |status| status.parse().unwrap()),
            &headers,
            "private",
        )
    });
    format!("http://127.0.0.1:{port}/check?host=$host")
}

#[test]
fn forward_authentication_has_the_responses_of_nginx() {
    let url = authorizer();
    let (own, copied) = (("auth-url", &*url), ("auth-response-headers", "X-Seen, X-User"));
    let options = [
        own,
        copied,
        ("auth-method", "POST"),
        ("auth-request-redirect", "/back"),
        ("auth-proxy-set-headers", "extra"),
        ("auth-snippet", "proxy_set_header X-B $request_method;"),
        ("auth-signin", "https://login.test/?a=1"),
        ("auth-signin-redirect-param", "to"),
    ];
    let objects = [
        ingress("a", &[own, copied], &["Prefix a.test/a app"]),
        ingress("b", &options, &["Prefix a.test/b app"]) + &config_map("extra", &[("X-A", "fixed")]),
        ingress(
            "e",
            &[("auth-url", &format!("http://127.0.0.1:{}/", portcullis_e2e::ports::free()))],
            &["Prefix a.test/down app"],
        ),
        ingress("c", &[], &["Prefix a.test/global app"]),
        ingress("d", &[("enable-global-auth", "false")], &["Prefix a.test/open app"]),
    ];
    let Some(engines) = start(&[SNIPPETS, ("global-auth-url", &url)], &objects) else { return };
    let with = |status, rule, url| get(rule, url).header("cookie", status);
    engines.check(&[
        with("202", "any 2xx", "a.test:80/a?q=1")
            .header("x-original-url", "forged")
            .header("x-user", "root")
            .backend_header("x-seen", "GET /check?host=a.test http://a.test:80/a?q=1 GET /a?q=1 - -")
            .header("x_user", "root")
            .no_backend_header("x-user")
            .no_backend_header("x_user")
            .response_header("set-cookie", "s=1"),
        with("401", "a challenge", "a.test/a")
            .status(401)
            .response_header("www-authenticate", "Bearer")
            .response_body("Unauthorized"),
        with("403", "a denial", "a.test/b").status(403),
        with("302", "any other status", "a.test/a").status(500),
        with("200", "options", "a.test/b")
            .backend_header("x-seen", "POST /check?host=a.test http://a.test/b GET /back fixed GET"),
        with("401", "sign-in", "a.test/b?x=1&y")
            .status(302)
            .response_header("location", "https://login.test/?a=1&to=http://a.test%2Fb%3Fx%3D1%26y"),
        with("403", "the ConfigMap's", "a.test/global").status(403),
        get("an exemption from that", "a.test/open").backend("app"),
        get("no authorizer", "a.test/down").status(500),
        portcullis_e2e::Case::new("a body waits", "POST", "/a")
            .header("cookie", "200")
            .body("text")
            .backend_body("text"),
    ]);
}

#[test]
fn the_paths_of_an_ingress_share_a_rate_limit_with_a_burst() {
    let limit = [("limit-rpm", "1"), ("limit-burst-multiplier", "1")];
    let objects = [
        ingress("a", &limit, &["Prefix a.test/a app", "Prefix a.test/b app", "Prefix b.test/ app"]),
        ingress(
            "c",
            &[limit[0], limit[1], ("limit-rps", "100"), ("limit-allowlist", "10.0.0.0/8")],
            &["Prefix a.test/listed app"],
        ),
        ingress(
            "b",
            &[limit[0], limit[1], ("limit-allowlist", "127.0.0.0/8")],
            &["Prefix a.test/exempt app"],
        ),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    // Envoy counts each host apart.
    for (engine, of_other_host) in [(Engine::Native, 503), (Engine::Envoy, 200)] {
        let status = |url| engines.send(engine, &get("counted", url)).status;
        let expected = [200, 200, 503, of_other_host];
        assert_eq!(["a.test/a", "a.test/b", "a.test/a", "b.test/"].map(status), expected, "{engine:?}");
        assert_eq!(["a.test/exempt"; 3].map(status), [200; 3], "{engine:?}");
        assert_eq!(["a.test/listed"; 3].map(status), [200, 200, 503], "{engine:?}");
    }
}
