//! Policies leave alone what they are not about: ranges, HEAD, 304, upgrades, cookies, large bodies and claims.

use portcullis_e2e::http::Connection;
use portcullis_e2e::manifests::{http_gateway, policy, route, secret, secured_route, service};
use portcullis_e2e::{Case, Engine, Engines, echo, ports};
use portcullis_testkit::jwt::{Algorithm, SigningKey, jwks};
use serde_json::{Value, json};

const PAGE: &str = "A page that is long enough to be worth compressing, with any coding.";
const COOKIES: &str = r#"z="quoted value"; a=1; a=2; flag; json={"k":[1,2]}; empty="#;
const READS_BODIES: &str =
    "function envoy_on_request(h) h:body() end function envoy_on_response(h) h:body(true):length() end";

/// Serves `PAGE` at paths that end in `/page`, accepts upgrades, and echoes everything else.
fn backend() -> u16 {
    echo::spawn(|request| {
        let headers = "content-type: text/plain\r\netag: \"v1\"\r\nset-cookie: a=1\r\nset-cookie: b=2\r\n";
        if let Some(protocol) = request.header("upgrade") {
            format!("HTTP/1.1 101 X\r\nconnection: upgrade\r\nupgrade: {protocol}\r\n\r\n")
        } else if request.target.ends_with("/length") {
            echo::response(200, "", &request.body.len().to_string())
        } else if !request.target.ends_with("/page") {
            echo::response(200, "x-backend: app\r\n", &format!("{}\r\n\r\n", request.head))
        } else if request.header("range").is_some() {
            echo::response(206, &format!("{headers}content-range: bytes 0-49/68\r\n"), &PAGE[..50])
        } else if request.header("if-none-match").is_some() {
            format!("HTTP/1.1 304 X\r\n{headers}\r\n")
        } else {
            echo::response(200, headers, PAGE).replace(PAGE, if request.method == "HEAD" { "" } else { PAGE })
        }
    })
}

fn start(yaml: &str) -> Option<Engines> {
    let app = service("app", backend());
    Engines::start_each(&Engine::ALL, |_| Vec::new(), |_, port| http_gateway(port) + &app + yaml)
}

fn jwt(key: &SigningKey, claims: &[&str]) -> String {
    let copied: Vec<_> =
        claims.iter().map(|name| json!({"claim": name, "header": format!("x-{name}")})).collect();
    let keys = json!({"type": "Inline", "inline": jwks(&[key])});
    format!("jwt: {}", json!({"providers": [{"name": "p", "localJWKS": keys, "claimToHeaders": copied}]}))
}

/// The requests for one route, with what must reach the backend and the client.
fn cases(route: &str) -> Vec<Case> {
    let case = |name: &str, method, path: &str| {
        Case::new(&format!("{route}: {name}"), method, &format!("/{route}{path}"))
    };
    let page = |name, method| {
        case(name, method, "/page").response_header("etag", "\"v1\"").no_response_header("content-encoding")
    };
    let gzip = |name, method| page(name, method).header("accept-encoding", "gzip");
    // A script gets at most 1 MiB.
    let length = if route == "lua" { 1 << 19 } else { 3 << 20 };
    vec![
        page("a page", "GET").response_body(PAGE).response_header("set-cookie", "a=1,b=2"),
        gzip("HEAD", "HEAD").response_header("content-length", "68"),
        gzip("a range", "GET").header("range", "bytes=0-49").status(206).response_body(&PAGE[..50]),
        gzip("304", "GET").header("if-none-match", "\"v1\"").status(304),
        case("cookies", "GET", "/").header("cookie", COOKIES).backend_header("cookie", COOKIES),
        case("a large body", "POST", "/length").body(&"x".repeat(length)).response_body(&length.to_string()),
    ]
}

#[test]
fn no_policy_alters_or_holds_up_what_it_is_not_about() {
    let key = SigningKey::generate(Algorithm::Es256, "key");
    let check = "http: {backendRefs: [{name: auth, port: 80}]}, bodyToExtAuth: {maxRequestBytes: 4000000}";
    let error_page = "{match: {statusCodes: [{type: Value, value: 404}]}, response: {statusCode: 410}}";
    let policies = [
        ("gzip", "BackendTrafficPolicy", "compressor: [{type: Gzip, gzip: {}}]".to_owned()),
        ("errors", "BackendTrafficPolicy", format!("responseOverride: [{error_page}]")),
        ("retry", "BackendTrafficPolicy", "retry: {numRetries: 2}".to_owned()),
        ("jwt", "SecurityPolicy", jwt(&key, &["sub"])),
        ("key", "SecurityPolicy", "apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{headers: [authorization]}, {cookies: [key]}], sanitize: true}".to_owned()),
        ("check", "SecurityPolicy", format!("extAuth: {{{check}}}")),
        ("lua", "EnvoyExtensionPolicy", format!("lua: [{{type: Inline, inline: '{READS_BODIES}'}}]")),
    ];
    let token = key.sign(&json!({"sub": "ada"}));
    let mut yaml =
        secret("keys", &[("ada", &token)]) + &service("auth", echo::spawn(|_| echo::response(200, "", "")));
    yaml.extend(
        policies
            .iter()
            .map(|(name, kind, settings)| route(name, "") + &policy(kind, "HTTPRoute", name, settings)),
    );
    let Some(engines) = start(&yaml) else { return };
    let authorization = format!("bEARER {token}");
    let all = policies.iter().flat_map(|(name, ..)| cases(name));
    engines.check(&all.map(|case| case.header("authorization", &authorization)).collect::<Vec<_>>());
    for ((name, ..), engine) in policies.iter().flat_map(|it| Engine::ALL.map(|engine| (it, engine))) {
        let mut connection = Connection::open(engines.address(engine)).unwrap();
        let headers = format!(
            "host: a.test\r\nauthorization: {authorization}\r\nconnection: upgrade\r\nupgrade: websocket"
        );
        connection.send(format!("GET /{name} HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes()).unwrap();
        assert_eq!(
            connection.receive("HEAD").ok().map(|response| response.status),
            Some(101),
            "{engine:?} {name}"
        );
        let echoed = connection.get("a.test", "/page").map(|response| response.text());
        assert_eq!(echoed.ok().as_deref(), Some(PAGE), "{engine:?} {name}: inside the tunnel");
    }
    engines.check(&[Case::get("compression weakens the ETag", "/gzip/page")
        .header("accept-encoding", "gzip")
        .response_header("content-encoding", "gzip")
        .response_header("etag", "W/\"v1\"")]);
}

#[test]
fn a_large_body_is_retried_after_a_refused_connection() {
    let endpoints =
        [ports::free(), backend()].map(|port| json!({"ip": {"address": "127.0.0.1", "port": port}}));
    let backend = json!({"apiVersion": "gateway.envoyproxy.io/v1alpha1", "kind": "Backend", "metadata": {"name": "app"}, "spec": {"endpoints": endpoints}});
    let yaml = route("a", "").replace("name: app", "group: gateway.envoyproxy.io, kind: Backend, name: app")
        + &policy(
            "BackendTrafficPolicy",
            "HTTPRoute",
            "a",
            "loadBalancer: {type: RoundRobin}, retry: {perRetry: {backOff: {baseInterval: 500ms}}}",
        );
    let Some(engines) = start(&format!("{yaml}---\n{backend}\n")) else { return };
    engines.check(&vec![
        Case::new("3 MiB", "POST", "/a/length")
            .body(&"x".repeat(3 << 20))
            .response_body("3145728");
        4
    ]);
}

#[test]
fn claims_of_every_type_become_headers() {
    // The name, the claim, its header, and Envoy's if that differs.
    let claims = [
        ("text", json!("Zoë \"Z\" 100%"), Some("Zoë \"Z\" 100%"), None),
        ("yes", json!(true), Some("true"), None),
        ("no", json!(false), Some("false"), None),
        ("zero", json!(0), Some("0"), None),
        ("negative", json!(-7), Some("-7"), Some("-7.000000")),
        ("time", json!(1_800_000_000_123_u64), Some("1800000000123"), None),
        ("large", json!(9_007_199_254_740_993_u64), Some("9007199254740993"), Some("9007199254740992")),
        ("fraction", json!(1.5), Some("1.500000"), None),
        ("null", Value::Null, None, None),
        ("empty", json!(""), None, None),
        ("list", json!(["a", 1, null]), Some("WyJhIiwxLG51bGxd"), None),
        ("none", json!([]), Some("W10="), None),
        ("object", json!({"a": {"b": true}}), Some("eyJhIjp7ImIiOnRydWV9fQ=="), None),
    ];
    let key = SigningKey::generate(Algorithm::Es256, "key");
    let Some(engines) = start(&secured_route("a", &jwt(&key, &claims.each_ref().map(|claim| claim.0))))
    else {
        return;
    };
    let token = key.sign(&claims.iter().map(|(name, value, ..)| (*name, value.clone())).collect());
    let case = |engine| {
        let request =
            Case::get("claims", "/a").only(engine).header("authorization", &format!("Bearer {token}"));
        claims.iter().fold(request, |case, (name, _, expected, on_envoy)| {
            match on_envoy.filter(|_| engine == Engine::Envoy).or(*expected) {
                Some(value) => case.backend_header(&format!("x-{name}"), value),
                None => case.no_backend_header(&format!("x-{name}")),
            }
        })
    };
    engines.check(&Engine::ALL.map(case));
}
