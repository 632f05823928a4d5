//! The annotation `portcullis.dev/skip-authentication`.

use portcullis_e2e::manifests::{self, policy, route, route_with_rules, secret};
use portcullis_e2e::{Case, Engine, Engines, echo, ports};
use portcullis_testkit::jwt::{Algorithm, SigningKey, jwks};
use tempfile::TempDir;

use super::basic_auth::{BASIC_AUTH, login, users};

const MERGE: &str = "mergeType: StrategicMerge";
/// The test's own address is among them, so that it shows if a proxy is taken for the client.
const NETWORKS: &str = "10.0.0.0/8, 2001:db8::1, 127.0.0.0/8";
const LISTED: &str = "10.1.2.3";
const UNLISTED: &str = "198.51.100.7";

/// A SecurityPolicy with the annotation.
fn skipping(target_kind: &str, target: &str, clients: &str, settings: &str) -> String {
    let annotations = format!("annotations: {{portcullis.dev/skip-authentication: '{clients}'}}");
    policy("SecurityPolicy", target_kind, target, settings)
        .replace("metadata: {", &format!("metadata: {{{annotations}, "))
}

fn skipping_route(name: &str, clients: &str, settings: &str) -> String {
    route(name, "") + &skipping("HTTPRoute", name, clients, settings)
}

fn trusting_loopback() -> String {
    let detection = "clientIPDetection: {xForwardedFor: {trustedCIDRs: [127.0.0.0/8]}}";
    policy("ClientTrafficPolicy", "Gateway", "web", detection)
}

fn start(yaml: &str) -> Option<(Engines, TempDir)> {
    let state = tempfile::tempdir().unwrap();
    let common = echo::service("app") + &users() + yaml;
    let options = |_| vec!["--state-dir", state.path().to_str().unwrap()];
    let engines =
        Engines::start_each(&Engine::ALL, options, |_, port| manifests::http_gateway(port) + &common)?;
    Some((engines, state))
}

/// A request that a trusted proxy forwards for this client, who claims to be `root`.
fn from(client: &str, path: &str) -> Case {
    let case = Case::get(&format!("{path} from {client}"), path).header("x-forwarded-for", client);
    case.header("x-user", "root").header("x_user", "root")
}

fn anonymous(case: Case) -> Case {
    case.backend("app").no_backend_header("x-user").no_backend_header("x_user")
}

/// Each kind of authentication, with `X-User` as its identity header, and the status with which it challenges a client.
fn authentications() -> [(&'static str, String, u16); 5] {
    let keys = jwks(&[&SigningKey::generate(Algorithm::Es256, "key")]);
    let provider = format!(
        "{{issuer: 'https://login.test', authorizationEndpoint: 'https://login.test/a', tokenEndpoint: 'http://127.0.0.1:{}/'}}",
        ports::free()
    );
    let oidc = format!(
        "oidc: {{provider: {provider}, clientID: a, clientSecret: {{name: client}}, forwardIDToken: {{header: X-User}}, \
         forwardAccessToken: true, cookieNames: {{suffix: s}}, logoutPath: /PATH/out, redirectURL: 'https://a.test/PATH/back'}}"
    );
    let jwt = format!(
        "jwt: {{providers: [{{name: p, localJWKS: {{inline: '{keys}'}}, claimToHeaders: [{{claim: sub, header: X-User}}]}}]}}"
    );
    let api_key = "apiKeyAuth: {credentialRefs: [{name: client}], extractFrom: [{headers: [x-key]}], forwardClientIDHeader: X-User}";
    let external = "extAuth: {http: {backendRefs: [{name: auth, port: 80}], headersToBackend: [X-User]}}";
    [
        ("basic", BASIC_AUTH.to_owned(), 401),
        ("key", api_key.to_owned(), 401),
        ("external", external.to_owned(), 403),
        ("oidc", oidc, 302),
        ("jwt", jwt, 401),
    ]
}

/// The Service `auth`, which takes `ann`, and the Secret `client`.
fn auth_service_and_secret() -> String {
    let port = echo::spawn(|check| match check.header("authorization").as_deref() {
        Some("ann") => echo::response(200, "x-user: ann\r\n", ""),
        _ => echo::response(403, "", ""),
    });
    manifests::service("auth", port) + &secret("client", &[("client-secret", "secret")])
}

fn check_each_authentication(further_manifests: &str) -> Option<(Engines, TempDir)> {
    let mut yaml = trusting_loopback() + &auth_service_and_secret() + further_manifests;
    let mut cases = Vec::new();
    for (name, settings, challenge) in authentications() {
        for (suffix, clients) in [("list", NETWORKS), ("other", UNLISTED), ("all", "all")] {
            let path = format!("{name}-{suffix}");
            yaml += &skipping_route(&path, clients, &settings.replace("PATH", &path));
        }
        let [list, other, all] = ["list", "other", "all"].map(|suffix| format!("/{name}-{suffix}"));
        cases.extend([
            anonymous(from(LISTED, &list)),
            anonymous(from("2001:db8::1", &list)),
            anonymous(from("::ffff:10.1.2.3", &list)),
            from(UNLISTED, &list).status(challenge),
            from(&format!("{LISTED}, {UNLISTED}"), &list).status(challenge),
            from("unknown", &list).status(challenge),
            from(LISTED, &other).status(challenge),
            anonymous(from(UNLISTED, &other)),
            anonymous(from(UNLISTED, &all)),
            anonymous(from("unknown", &all)),
        ]);
    }
    for path in ["/oidc-list", "/oidc-all"] {
        let forged =
            from(LISTED, path).header("cookie", "IdToken-s=forged; theme=dark; AccessToken-s=forged");
        cases.extend([
            forged
                .header("authorization", "Bearer forged")
                .backend_header("cookie", "theme=dark")
                .no_backend_header("authorization"),
            from(LISTED, &format!("{path}/back?code=1&state=2")).status(401),
            from(LISTED, &format!("{path}/out")).status(302),
        ]);
    }
    let with_password =
        |client| login(client, "/basic-list", "ann:password").header("x-forwarded-for", client);
    cases.extend([
        with_password(UNLISTED).backend_header("x-user", "ann"),
        anonymous(with_password(LISTED)),
        from(UNLISTED, "/external-list").header("authorization", "ann").backend_header("x-user", "ann"),
    ]);

    let (engines, state) = start(&yaml)?;
    engines.check(&cases);
    Some((engines, state))
}

#[test]
fn listed_clients_skip_each_kind_of_authentication_and_lose_its_identity_headers() {
    check_each_authentication("");
}

#[test]
fn the_same_holds_beside_a_rule_that_recomputes_routes_and_so_keeps_its_login() {
    let external = "extAuth: {recomputeRoute: true, http: {backendRefs: [{name: auth, port: 80}]}}";
    let Some((engines, _state)) = check_each_authentication(&skipping_route("moving", "all", external))
    else {
        return;
    };
    engines.check(&[from(LISTED, "/moving").status(403)]);
}

/// Envoy gets a match tree for such a host, and a route for each backend of the split.
#[test]
fn the_same_holds_on_a_host_with_many_routes_and_for_a_weighted_split() {
    let backend = |prefix: &str| {
        let rewrite = format!("{{path: {{type: ReplaceFullPath, replaceFullPath: /{prefix}}}}}");
        format!("{{name: app, port: 80, filters: [{{type: URLRewrite, urlRewrite: {rewrite}}}]}}")
    };
    let split = format!(
        "{{matches: [{{path: {{value: /split}}}}], backendRefs: [{}, {}]}}",
        backend("a"),
        backend("b")
    );
    let mut yaml = route_with_rules("split", &split) + &skipping("HTTPRoute", "split", NETWORKS, BASIC_AUTH);
    yaml.extend((0..32).map(|index| route(&format!("open-{index}"), "")));

    let Some((engines, _state)) = check_each_authentication(&yaml) else { return };
    for _ in 0..8 {
        engines.check(&[anonymous(from(LISTED, "/split")), from(UNLISTED, "/split").status(401)]);
    }
}

#[test]
fn a_merging_policy_skips_only_authentication_and_keeps_its_own() {
    let deny = "authorization: {defaultAction: Allow, rules: [{action: Deny, principal: {clientCIDRs: [10.9.0.0/16]}}, \
                {action: Deny, principal: {headers: [{name: x-user, values: [root]}]}}]}";
    let own_filter = "filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: auth, port: 80}, http: {}}}]";
    let external = "extAuth: {http: {backendRefs: [{name: auth, port: 80}]}}";
    let yaml = [
        trusting_loopback() + &auth_service_and_secret(),
        skipping("Gateway", "web", NETWORKS, &format!("{BASIC_AUTH}, {deny}")),
        route_with_rules("site", "{backendRefs: [{name: app, port: 80}]}"),
        skipping_route("api", "all", MERGE),
        skipping_route("office", UNLISTED, MERGE),
        skipping_route("mistake", "everyone", MERGE),
        manifests::secured_route("admin", &format!("{MERGE}, {BASIC_AUTH}")),
        manifests::secured_route("forms", &format!("{MERGE}, csrf: {{}}")),
        route("filtered", own_filter) + &skipping("HTTPRoute", "filtered", "all", external),
    ];
    let Some((engines, _state)) = start(&yaml.concat()) else { return };
    engines.check(&[
        anonymous(from(LISTED, "/")),
        from(UNLISTED, "/").status(401),
        anonymous(from(UNLISTED, "/api")),
        from("10.9.0.1", "/api").status(403),
        anonymous(from(LISTED, "/forms")),
        from(LISTED, "/admin").status(401),
        from(LISTED, "/office").status(401),
        anonymous(from(UNLISTED, "/office")),
        from(LISTED, "/mistake").status(401),
        from(LISTED, "/filtered").status(403),
        // A backend may read each of these as the path of a rule whose password the client does not skip.
        from(UNLISTED, "/api/..%2Fadmin").status(400),
        from(UNLISTED, "/api/..%2F").status(400),
        from(LISTED, "/x/..%2Fadmin").status(400),
        from(LISTED, "/x/..%2Foffice").status(400),
        from(UNLISTED, "/api/..;/admin").only(Engine::Native).status(400),
        // Envoy normalizes this path to `/admin`.
        from(UNLISTED, "/api/..;/admin").only(Engine::Envoy).status(401),
        anonymous(from(LISTED, "/x/..%2Fy")),
        anonymous(from(LISTED, "/x/..%2Fapi")),
    ]);

    engines.replace_in_manifests(NETWORKS, "10.0.0.0/8");
    engines.replace_in_manifests(&trusting_loopback(), "");
    engines.eventually(&from(LISTED, "/").status(401));
}

#[test]
fn a_parents_list_does_not_skip_the_jwt_check_on_which_a_policys_own_login_relies() {
    let [.., (_, oidc, _), (_, jwt, _)] = authentications();
    let own_login = oidc.replace("forwardAccessToken: true", "passThroughAuthHeader: true");
    let yaml = [
        trusting_loopback() + &auth_service_and_secret(),
        skipping("Gateway", "web", NETWORKS, &jwt),
        route("site", ""),
        manifests::secured_route("admin", &format!("{MERGE}, {own_login}")),
    ];
    let Some((engines, _state)) = start(&yaml.concat()) else { return };
    engines.check(&[
        anonymous(from(LISTED, "/site")),
        from(LISTED, "/admin").status(302),
        from(LISTED, "/admin").header("authorization", "Bearer forged").status(401),
    ]);
}

/// On Envoy, no rule of this host needs its routes matched again.
#[test]
fn an_open_rule_loses_the_identity_headers_of_each_kind_of_authentication() {
    let mut yaml = auth_service_and_secret();
    let mut cases = Vec::new();
    for (name, settings, challenge) in authentications() {
        let open = format!("{name}-open");
        yaml += &skipping_route(&open, "all", &settings.replace("PATH", name));
        yaml += &manifests::secured_route(name, &settings.replace("PATH", name));
        cases.push(anonymous(from(UNLISTED, &format!("/{open}"))));
        cases.push(from(UNLISTED, &format!("/{name}")).status(challenge));
    }
    cases.push(from(UNLISTED, "/oidc-open").header("cookie", "IdToken-s=forged").no_backend_header("cookie"));

    let Some((engines, _state)) = start(&yaml) else { return };
    engines.check(&cases);
}

#[test]
fn the_option_for_trusted_proxies_warns_of_a_list_that_sees_the_proxy() {
    let yaml = echo::service("app") + &users() + &skipping_route("a", NETWORKS, BASIC_AUTH);
    let options = |_| vec!["--trusted-proxies", "127.0.0.1"];
    let engines =
        Engines::start_each(&[Engine::Native], options, |_, port| manifests::http_gateway(port) + &yaml)
            .unwrap();
    engines.wait_for_log(Engine::Native, "the allow lists of Gateway/default/web see the proxy's");
}
