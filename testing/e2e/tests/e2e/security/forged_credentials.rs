//! Requests that try to get past each kind of protection without its credentials. Forged tokens, cookies and states are in
//! the tests of `jwt` and `oidc`.

use portcullis_e2e::{Case, Engine, Engines, echo, manifests};
use portcullis_testkit::jwt::{Algorithm, SigningKey, jwks};
use tempfile::TempDir;

/// The user `ann` with the password `secret`.
const HTPASSWD: &str = "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=";
/// `ann:secret`
const ANN: &str = "Basic YW5uOnNlY3JldA==";
/// `root:guess`
const ROOT: &str = "Basic cm9vdDpndWVzcw==";

const APP: &str = "backendRefs: [{name: app, port: 80}]";
const REDIRECT: &str =
    "filters: [{type: RequestRedirect, requestRedirect: {hostname: b.test, statusCode: 301}}]";
const CORS: &str = "filters: [{type: CORS, cors: {allowOrigins: ['*'], allowMethods: ['*']}}]";
const SECURITY: &str = "SecurityPolicy";
const EXTENSION: &str = "EnvoyExtensionPolicy";

/// A protection of the route `/name`.
struct Guard {
    name: &'static str,
    policy_kind: &'static str,
    settings: String,
    /// Its response to a POST without credentials.
    status: u16,
}

fn guards() -> Vec<Guard> {
    let keys = jwks(&[&SigningKey::generate(Algorithm::Es256, "a")]);
    let jwt = format!("jwt: {{providers: [{{name: p, localJWKS: {{type: Inline, inline: '{keys}'}}}}]}}");
    let oidc =
        "oidc: {clientID: c, clientSecret: {name: credentials}, provider: {issuer: 'https://127.0.0.1',
        authorizationEndpoint: 'https://127.0.0.1/login', tokenEndpoint: 'http://127.0.0.1/token',
        backendRefs: [{name: denier, port: 80}]}}";
    let api_key = "apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{headers: [x-key]}], forwardClientIDHeader: x-user}";
    let lua = r#"lua: [{type: Inline, inline: 'function envoy_on_request(h) h:respond({[":status"] = "403"}, "") end'}]"#;
    let rules =
        "authorization: {rules: [{action: Deny, principal: {headers: [{name: x-role, values: [guest]}]}},
        {action: Allow, principal: {headers: [{name: x-user, values: [ann]}]}},
        {action: Allow, principal: {clientCIDRs: [192.0.2.0/24]}}]}";
    let guards = [
        ("csrf", SECURITY, "csrf: {}", 403),
        ("key", SECURITY, api_key, 401),
        ("basic", SECURITY, "basicAuth: {users: {name: credentials}, forwardUsernameHeader: x-user}", 401),
        ("oidc", SECURITY, oidc, 302),
        ("jwt", SECURITY, &jwt, 401),
        ("ext-auth", SECURITY, "extAuth: {http: {backendRefs: [{name: denier, port: 80}]}}", 403),
        ("rules", SECURITY, rules, 403),
        ("lua", EXTENSION, lua, 403),
        // The service speaks no gRPC, so the filter fails closed.
        (
            "ext-proc",
            EXTENSION,
            "extProc: [{backendRefs: [{name: denier, port: 80}], processingMode: {request: {}}, messageTimeout: 20s}]",
            500,
        ),
    ];
    let guard = |(name, policy_kind, settings, status): (_, _, &str, _)| Guard {
        name,
        policy_kind,
        settings: settings.to_owned(),
        status,
    };
    guards.map(guard).into()
}

/// Each guard covers `/name`, `/name-cors` with a CORS filter, and the redirect `/name-moved`. All other paths are open,
/// with a CORS filter.
fn start(guards: &[Guard], more: &str, state: &TempDir) -> Option<Engines> {
    let guarded = guards.iter().map(|Guard { name, policy_kind, settings, .. }| {
        let rule =
            |suffix, fields: &str| format!("{{matches: [{{path: {{value: /{name}{suffix}}}}}], {fields}}}");
        let rules = [rule("", APP), rule("-cors", &format!("{APP}, {CORS}")), rule("-moved", REDIRECT)];
        manifests::route_with_rules(name, &rules.join(", "))
            + &manifests::policy(policy_kind, "HTTPRoute", name, settings)
    });
    let shared = [
        manifests::route_with_rules("open", &format!("{{{APP}, {CORS}}}")),
        manifests::service("denier", echo::spawn(|_| echo::response(403, "", ""))),
        manifests::secret("credentials", &[(".htpasswd", HTPASSWD), ("client-secret", "secret")]),
        manifests::secret("keys", &[("ann", "valid")]),
        echo::service("app"),
        more.to_owned(),
    ];
    let yaml: String = guarded.chain(shared).collect();
    let options = |_| vec!["--state-dir", state.path().to_str().unwrap()];
    Engines::start_each(&Engine::ALL, options, |_, port| manifests::http_gateway(port) + &yaml)
}

fn other_spellings(guard: &Guard) -> Vec<Case> {
    let (name, (first, rest)) = (guard.name, guard.name.split_at(1));
    let normalized =
        [format!("/{name}"), format!("/x/%2e%2e/{name}"), format!("/%{:x}{rest}", first.as_bytes()[0])];
    let ambiguous = [
        format!("//{name}"),
        format!("/{name};x"),
        format!("/{name}%2fx"),
        format!("/x/..%3B/{name}"),
        format!("/x%2F..%2F{name}"),
        format!("/%5C{name}"),
    ];
    let targets = normalized
        .map(|target| (target, guard.status))
        .into_iter()
        .chain(ambiguous.map(|target| (target, 400)));
    targets.map(|(target, status)| Case::new(&target, "POST", &target).status(status)).collect()
}

/// A preflight is either answered by a CORS filter or passes the protections of the rule that forwards it.
fn preflights(guard: &Guard) -> Vec<Case> {
    let (plain, with_cors) = (format!("/{}", guard.name), format!("/{}-cors", guard.name));
    let announcing = |rule: &str, method, target: &str| {
        Case::new(&format!("{rule}: {target}"), method, target).header("access-control-request-method", "GET")
    };
    let preflight =
        |rule, method, target: &str| announcing(rule, method, target).header("origin", "http://b.test");
    let mut cases = vec![
        preflight("the proxy answers", "OPTIONS", &with_cors).no_response_header(echo::BACKEND_HEADER),
        preflight("the open rule's CORS answers", "OPTIONS", &format!("/{plain}"))
            .no_response_header(echo::BACKEND_HEADER),
        preflight("only OPTIONS is a preflight", "POST", &with_cors).status(guard.status),
        announcing("no preflight without Origin", "OPTIONS", &format!("/{plain}")).status(400),
    ];
    // OPTIONS is a safe method, which CSRF protection lets pass.
    if guard.name != "csrf" {
        cases.push(preflight("a rule without CORS guards it", "OPTIONS", &plain).status(guard.status));
        cases.push(announcing("no preflight without Origin", "OPTIONS", &with_cors).status(guard.status));
    }
    cases
}

/// Requests that the proxy does not simply forward.
fn redirects_and_upgrades(guard: &Guard) -> Vec<Case> {
    let (name, status) = (guard.name, guard.status);
    let redirect = Case::new(&format!("a redirect: {name}"), "POST", &format!("/{name}-moved"));
    let upgrade = Case::new(&format!("an upgrade: {name}"), "POST", &format!("/{name}"));
    vec![
        redirect.status(status),
        upgrade.header("connection", "upgrade").header("upgrade", "websocket").status(status),
    ]
}

fn duplicated_headers() -> Vec<Case> {
    let twice = |rule: &str, target, name: &str, values: [&str; 2]| {
        Case::new(rule, "POST", target).header(name, values[0]).header(name, values[1])
    };
    let as_root =
        |rule, target| twice(rule, target, "x-user", ["root", "root"]).backend_header("x-user", "ann");
    vec![
        twice("a second user follows a valid one", "/basic", "authorization", [ANN, ROOT]).status(401),
        twice("a valid user follows another", "/basic", "authorization", [ROOT, ANN]).status(401),
        as_root("only the proxy names the user", "/basic").header("authorization", ANN),
        twice("a valid key follows a guess", "/key", "x-key", ["guess", "valid"]).status(401),
        as_root("only the proxy names the client", "/key").header("x-key", "valid"),
        twice("a foreign origin follows the own", "/csrf", "origin", ["http://a.test", "http://b.test"])
            .status(403),
        twice("the own origin follows a foreign one", "/csrf", "origin", ["http://b.test", "http://a.test"])
            .status(403),
        Case::get("one allowed value", "/rules").header("x-user", "ann"),
        twice("another value follows an allowed one", "/rules", "x-user", ["ann", "root"]).status(403),
        twice("an allowed value follows another", "/rules", "x-user", ["root", "ann"]).status(403),
        twice("a denied value is repeated", "/rules", "x-role", ["guest", "guest"])
            .header("x-user", "ann")
            .status(403),
    ]
}

#[test]
fn no_protection_is_bypassed_by_paths_preflights_or_duplicated_headers() {
    let (guards, state) = (guards(), tempfile::tempdir().unwrap());
    let Some(engines) = start(&guards, "", &state) else { return };
    let each_guard = guards
        .iter()
        .flat_map(|guard| [other_spellings(guard), preflights(guard), redirects_and_upgrades(guard)])
        .flatten();
    let open = Case::get("an ambiguous path that nothing guards", "//open/a%2Fb").backend("app");
    engines.check(&each_guard.chain(duplicated_headers()).chain([open]).collect::<Vec<_>>());
}

/// The route `/rules` allows 192.0.2.0/24. Each step changes the listener's client IP detection.
#[test]
fn a_client_cannot_choose_its_address() {
    let guards: Vec<Guard> = guards().into_iter().filter(|guard| guard.name == "rules").collect();
    let [peer, one_hop, other_proxies] = [
        "directSourceIP: {}",
        "xForwardedFor: {numTrustedHops: 1}",
        "xForwardedFor: {trustedCIDRs: [10.0.0.0/8]}",
    ];
    let policy =
        manifests::policy("ClientTrafficPolicy", "Gateway", "web", &format!("clientIPDetection: {{{peer}}}"));
    let state = tempfile::tempdir().unwrap();
    let Some(engines) = start(&guards, &policy, &state) else { return };
    let claiming = |rule, header, value| Case::get(rule, "/rules").header(header, value).status(403);
    let forwarded_for = |rule, value| claiming(rule, "x-forwarded-for", value);
    let other_headers = [
        claiming("Forwarded", "forwarded", "for=192.0.2.1"),
        claiming("X-Real-IP", "x-real-ip", "192.0.2.1"),
        claiming("Envoy's own header", "x-envoy-external-address", "192.0.2.1"),
    ];
    engines.check(&[forwarded_for("no proxy is trusted", "192.0.2.1")]);
    engines.check(&other_headers);

    engines.replace_in_manifests(peer, one_hop);
    engines.eventually(&forwarded_for("the trusted proxy's entry", "198.51.100.1, 192.0.2.1").status(200));
    engines.check(&[
        forwarded_for("an entry before the trusted proxy's", "192.0.2.1, 198.51.100.1"),
        forwarded_for("a header before the trusted proxy's", "192.0.2.1")
            .header("x-forwarded-for", "198.51.100.1"),
        forwarded_for("an entry before a malformed one", "192.0.2.1, unknown"),
    ]);
    engines.check(&other_headers);

    engines.replace_in_manifests(one_hop, other_proxies);
    engines.eventually(&forwarded_for("the peer is not a trusted proxy", "192.0.2.1"));
    engines.check(&[forwarded_for("a trusted proxy is only claimed", "192.0.2.1, 10.0.0.1")]);
}
