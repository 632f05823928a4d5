//! No secret or token appears in a log, status, metric, admin route or command's output, on either engine.
//!
//! Every planted secret contains [`MARKER`]. Outputs are searched for it as text, in base64, in hexadecimal and as a list of
//! numbers.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use portcullis_e2e::program::output;
use portcullis_e2e::{Case, Engine, Engines, echo, files, http, manifests, ports};
use portcullis_testkit::file_server::FileServer;
use portcullis_testkit::jwt::{SigningKey, jwks, unix_time};
use portcullis_testkit::modules::WASM_FILTER;
use portcullis_testkit::wait_for;
use serde_json::json;

const MARKER: &str = "PLANTEDSECRET";
const PASSWORD: &str = "PLANTEDSECRET-password";
/// The SHA-1 of [`PASSWORD`] in base64. It is the one secret that cannot contain the marker.
const PASSWORD_HASH: &str = "8o+XbeGzp3b8yVr814H3xl0YNTQ=";
const API_KEY: &str = "PLANTEDSECRET-api-key";
const SIGNING_SECRET: &[u8] = b"PLANTEDSECRET-signing-secret-32b";

const CREDENTIAL_INJECTION: &str = "---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: HTTPRouteFilter
metadata: {name: injection}
spec: {credentialInjection: {credential: {valueRef: {name: injected}}}}
";

#[test]
fn no_output_has_a_planted_secret() {
    let (folder, key) = (tempfile::tempdir().unwrap(), SigningKey::from_secret(SIGNING_SECRET, "k"));
    let access_log = |engine: Engine| folder.path().join(format!("{engine:?}.json"));
    let builtin_log = folder.path().join("builtin.log");
    let builtin_option = format!("--access-log=text={}", builtin_log.display());
    let state_option = format!("--state-dir={}", folder.path().display());
    let options = |engine| match engine {
        Engine::Native => vec!["--log", "trace", &state_option, &builtin_option],
        Engine::Envoy => vec!["--log", "trace", &state_option],
    };
    let server = FileServer::start();
    let routes =
        [valid_policies(&key), remote_sources(&server, &key), invalid_policies(), echo::service("app")]
            .concat();
    let Some(engines) = Engines::start_each(&Engine::ALL, options, |engine, port| {
        let settings = logging_to(&access_log(engine));
        // Above `info`, Envoy's own log has all request headers.
        manifests::with_envoy_proxy(port, &format!("{settings}, logging: {{level: {{default: info}}}}"))
            + &routes
    }) else {
        return;
    };
    engines.eventually(&Case::get("Envoy has fetched the modules", "/injected"));
    engines.check(&requests(&key));
    for engine in Engine::ALL {
        let cookies = log_in(&engines, engine);
        let in_session = |target| Case::get(target, target).header("cookie", &cookies).only(engine);
        engines.check(&[in_session("/oidc"), in_session("/oidc/logout").status(302)]);
    }
    engines.check(&[Case::get("the last request", "/last").status(404)]);

    let mut outputs = vec![("the built-in access log".to_owned(), complete_log(&builtin_log))];
    for engine in Engine::ALL {
        let log = complete_log(&access_log(engine));
        for target in ["/jwt?a=1&access_token=", "/key?k%65y=", "/bad-key?"] {
            assert!(log.contains(&format!("{target:?}")), "{engine:?} logs {target}: {log}");
        }
        let own = [("access log".to_owned(), log), ("log".to_owned(), engines.log(engine))].into_iter();
        let all = own.chain(admin_routes(&engines, engine)).chain(commands(&engines, engine));
        let all = all.chain(dashboard_pages(&engines, engine));
        outputs.extend(all.map(|(name, text)| (format!("{engine:?}: {name}"), text)));
    }
    let leaks: Vec<String> =
        outputs.iter().filter_map(|(name, text)| Some(format!("{name}: {}", leak(text)?))).collect();
    assert!(leaks.is_empty(), "\n{}", leaks.join("\n"));
}

/// The request passes the OIDC filter of one rule, and is then served by another, which has no such filter.
#[test]
fn a_recomputed_route_hides_the_credentials_of_both_rules() {
    let (folder, key) = (tempfile::tempdir().unwrap(), SigningKey::from_secret(SIGNING_SECRET, "k"));
    let routing = format!(
        "jwt: {{providers: [{{name: p, localJWKS: {{inline: '{}'}}, extractFrom: {{cookies: [id]}}, \
         recomputeRoute: true, claimToHeaders: [{{claim: aud, header: x-audience}}]}}]}}",
        jwks(&[&key])
    );
    let rule = "{matches: [{headers: [{name: x-audience, value: web}], path: {value: /oidc/moved}}], \
        backendRefs: [{name: app, port: 80}]}";
    let api_key = "apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{params: [key]}]}";
    let late_header =
        "headers: {lateResponseHeaders: {set: [{name: x-seen, value: '%REQ(authorization)%'}]}}";
    let routes = [
        oidc(&routing),
        manifests::route_with_rules("moved", rule),
        manifests::policy("SecurityPolicy", "HTTPRoute", "moved", api_key),
        manifests::secret("keys", &[("client", API_KEY)]),
        manifests::policy("ClientTrafficPolicy", "Gateway", "web", late_header),
        echo::service("app"),
    ];
    let access_log = |engine: Engine| folder.path().join(format!("{engine:?}.json"));
    let state_option = format!("--state-dir={}", folder.path().display());
    let Some(engines) = Engines::start_each(
        &Engine::ALL,
        |_| vec![state_option.as_str()],
        |engine, port| manifests::with_envoy_proxy(port, &logging_to(&access_log(engine))) + &routes.concat(),
    ) else {
        return;
    };
    for engine in Engine::ALL {
        let cookies = log_in(&engines, engine);
        let moved = Case::get("moved", &format!("/oidc/moved?key={API_KEY}")).header("cookie", &cookies);
        let forwarded = moved.backend_header("authorization", "Bearer PLANTEDSECRET-access");
        engines.check(&[forwarded.response_header("x-seen", "redacted").only(engine)]);
    }
    engines.check(&[Case::get("the last request", "/last").status(404)]);
    assert_eq!(Engine::ALL.map(|engine| leak(&complete_log(&access_log(engine)))), [None, None]);
}

#[test]
fn a_listener_that_fails_closed_logs_no_query() {
    let folder = tempfile::tempdir().unwrap();
    let access_log = |engine: Engine| folder.path().join(format!("{engine:?}.json"));
    let invalid = "clientIPDetection: {xForwardedFor: {trustedCIDRs: [300.0.0.0/8]}}";
    let routes =
        manifests::route("key", "") + &manifests::policy("ClientTrafficPolicy", "Gateway", "web", invalid);
    let Some(engines) = Engines::start_each(
        &Engine::ALL,
        |_| Vec::new(),
        |engine, port| manifests::with_envoy_proxy(port, &logging_to(&access_log(engine))) + &routes,
    ) else {
        return;
    };
    engines.check(&[Case::get("any path", &format!("/last?key={API_KEY}")).status(500)]);
    for log in Engine::ALL.map(|engine| complete_log(&access_log(engine))) {
        assert!(log.contains(r#""/last?""#), "{log}");
    }
}

/// The rules that read the parameter are on another port, as after a redirect from HTTP to HTTPS.
#[test]
fn unmatched_and_redirected_requests_hide_a_parameter_while_any_rule_reads_it() {
    let folder = tempfile::tempdir().unwrap();
    let (access_log, builtin_log) = (folder.path().join("access.json"), folder.path().join("builtin.json"));
    let builtin_option = format!("--access-log=json={}", builtin_log.display());
    let other_port = ports::free();
    let other_gateway = format!(
        "---\n{{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {{name: other}}, \
         spec: {{gatewayClassName: portcullis, listeners: [{{name: http, protocol: HTTP, port: {other_port}}}]}}}}\n"
    );
    let api_key = "apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{params: [key]}]}";
    let secured = |name| manifests::secured_route(name, api_key).replace("name: web", "name: other");
    let moved = "{matches: [{path: {value: /moved}}], \
        filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}";
    let rest = [
        manifests::route_with_rules("moved", moved),
        manifests::route("plain", ""),
        manifests::secret("keys", &[("client", API_KEY)]),
        invalid_policies(),
        echo::service("app"),
        other_gateway,
        secured("one"),
        secured("two"),
    ];
    let engines = Engines::start_each(
        &[Engine::Native],
        |_| vec![builtin_option.as_str()],
        |_, port| manifests::with_envoy_proxy(port, &logging_to(&access_log)) + &rest.concat(),
    )
    .unwrap();
    for (step, (removed, rest)) in
        [(None, ""), (Some("one"), ""), (Some("two"), "k&b=2")].into_iter().enumerate()
    {
        if let Some(name) = removed {
            engines.replace_in_manifests(&secured(name), "");
            let address = (Engine::Native.ip(), other_port).into();
            wait_for("the reload", || {
                http::get(address, "a.test", &format!("/{name}")).is_ok_and(|response| response.status == 404)
            });
        }
        for (path, status, rest) in [("/none", 404, rest), ("/moved", 302, rest), ("/plain", 200, "k&b=2")] {
            engines.check(&[Case::get(path, &format!("{path}?step={step}&key=k&b=2")).status(status)]);
            for log in [&access_log, &builtin_log] {
                files::wait_for_line(log, &[&format!(r#""{path}?step={step}&key={rest}""#)]);
            }
        }
    }
}

#[test]
fn the_search_finds_the_marker_in_any_encoding() {
    for secret in ["", "a", "ab"].map(|start| format!("{start}{MARKER}z")) {
        let (numbers, hex) = (format!("{:?}", secret.as_bytes()), hex(&secret));
        for text in [STANDARD.encode(&secret), numbers, hex, secret] {
            assert!(leak(&text).is_some(), "{text}");
        }
    }
}

/// The EnvoyProxy's settings for an access log in the default format.
fn logging_to(path: &Path) -> String {
    let sink = format!("{{type: File, file: {{path: {}}}}}", path.display());
    format!("telemetry: {{accessLog: {{settings: [{{sinks: [{sink}]}}]}}}}")
}

/// The text around the first secret in an output.
fn leak(text: &str) -> Option<String> {
    // In base64, the characters at both ends also depend on what surrounds the marker.
    let in_base64 = (0..3).map(|offset| {
        let encoded = STANDARD_NO_PAD.encode(" ".repeat(offset) + MARKER);
        encoded[4..encoded.len() - 1].to_owned()
    });
    let numbers = format!("{:?}", MARKER.as_bytes()).trim_matches(['[', ']']).to_owned();
    let mut spellings = in_base64.chain([MARKER.to_owned(), PASSWORD_HASH.to_owned(), hex(MARKER), numbers]);
    let at = spellings.find_map(|spelling| text.find(&spelling))?;
    Some(
        String::from_utf8_lossy(&text.as_bytes()[at.saturating_sub(200)..text.len().min(at + 60)])
            .into_owned(),
    )
}

fn hex(text: &str) -> String {
    text.bytes().map(|byte| format!("{byte:02x}")).collect()
}

/// A route for each kind of secret.
fn valid_policies(key: &SigningKey) -> String {
    let sources = "extractFrom: [{headers: [x-key]}, {params: [key]}, {cookies: [key]}]";
    let context = "{name: c, type: ValueRef, valueRef: {group: '', kind: Secret, name: context, key: value}}";
    let from_config_map = "{type: ValueRef, valueRef: {group: '', kind: ConfigMap, name: keys}}";
    let injection = "{type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: injection}}";
    [
        manifests::secured_route("basic", "basicAuth: {users: {name: users}}"),
        manifests::secret("users", &[(".htpasswd", &format!("ann:{{SHA}}{PASSWORD_HASH}"))]),
        manifests::secured_route("key", &format!("apiKeyAuth: {{credentialRefs: [{{name: keys}}], {sources}}}")),
        manifests::secret("keys", &[("client", API_KEY)]),
        manifests::secured_route("jwt", &jwt(&format!("{{inline: '{}'}}", jwks(&[key])))),
        manifests::secured_route("jwt-map", &jwt(from_config_map)),
        manifests::config_map("keys", &[("jwks", &jwks(&[key]))]),
        manifests::secured_route(
            "auth",
            &format!("extAuth: {{grpc: {{backendRefs: [{{name: app, port: 80}}]}}, contextExtensions: [{context}]}}"),
        ),
        manifests::secret("context", &[("value", &STANDARD.encode("PLANTEDSECRET-context"))]),
        manifests::route("injected", &format!("filters: [{injection}]")) + CREDENTIAL_INJECTION,
        manifests::secret("injected", &[("credential", "Bearer PLANTEDSECRET-injected")]),
        oidc(""),
    ]
    .concat()
}

/// Routes that download something with a token in the URL or with a pull secret, and a module that is configured with a secret.
fn remote_sources(server: &FileServer, key: &SigningKey) -> String {
    let (module, query) = (wat::parse_str(WASM_FILTER).unwrap(), format!("?token={MARKER}"));
    let url = server.file("/filter.wasm", &module) + &query;
    let keys = server.file("/keys", jwks(&[key]).as_bytes()) + &query;
    let with_password = keys.replace("://", &format!("://ann:{PASSWORD}@"));
    server.image("filter", "v1", "application/wasm", &module);
    server.require("/v2/", &format!("Basic {}", STANDARD.encode(format!("ann:{PASSWORD}"))), "Basic");
    let logins = json!({"auths": {server.address.to_string(): {"username": "ann", "password": PASSWORD}}});

    let remote_jwt = |uri: &str| format!("jwt: {{providers: [{{name: p, remoteJWKS: {{uri: '{uri}'}}}}]}}");
    let wasm = |name: &str, code: &str| {
        let settings = format!("wasm: [{{code: {code}, config: {{key: {API_KEY}}}}}]");
        manifests::route(name, "") + &manifests::policy("EnvoyExtensionPolicy", "HTTPRoute", name, &settings)
    };
    let at = |url: &str| format!("{{type: HTTP, http: {{url: '{url}'}}}}");
    let image = |name: &str| {
        format!(
            "{{type: Image, image: {{url: '{}/{name}:v1', pullSecretRef: {{name: pull}}}}}}",
            server.address
        )
    };
    [
        manifests::secured_route("remote-jwt", &remote_jwt(&keys)),
        manifests::secured_route("absent-keys", &remote_jwt(&server.url(&format!("/absent{query}")))),
        manifests::secured_route("user-info", &remote_jwt(&with_password)),
        wasm("wasm", &at(&url)),
        wasm("absent-wasm", &at(&server.url(&format!("/absent.wasm{query}")))),
        wasm("image", &image("filter")),
        wasm("absent-image", &image("absent")),
        manifests::secret("pull", &[(".dockerconfigjson", &logins.to_string())]),
    ]
    .concat()
}

fn jwt(local_jwks: &str) -> String {
    format!("jwt: {{providers: [{{name: p, localJWKS: {local_jwks}}}]}}")
}

/// A route with OIDC, and a token endpoint that accepts any code. The code ends with the login's nonce.
fn oidc(other_settings: &str) -> String {
    let port = echo::spawn(|request| {
        let code = request.body.split('&').find_map(|pair| pair.strip_prefix("code=PLANTEDSECRET-")).unwrap();
        let claims = json!({"iss": "https://idp.test", "aud": "web", "sub": MARKER, "nonce": code, "exp": unix_time() + 600});
        let tokens = json!({
            "access_token": "PLANTEDSECRET-access",
            "refresh_token": "PLANTEDSECRET-refresh",
            "id_token": SigningKey::from_secret(SIGNING_SECRET, "k").sign(&claims),
            "token_type": "Bearer",
            "expires_in": 600,
        });
        echo::response(200, "content-type: application/json\r\n", &tokens.to_string())
    });
    let settings = format!(
        "oidc: {{clientID: web, clientSecret: {{name: client}}, redirectURL: 'http://a.test/oidc/callback', \
         logoutPath: /oidc/logout, forwardAccessToken: true, provider: {{issuer: 'https://idp.test', \
         authorizationEndpoint: 'https://idp.test/login', tokenEndpoint: 'http://127.0.0.1:{port}/token'}}, \
         cookieNames: {{idToken: id}}}}, {other_settings}"
    );
    manifests::secured_route("oidc", &settings)
        + &manifests::secret("client", &[("client-secret", "PLANTEDSECRET-client")])
}

/// Policies whose secrets are malformed, since error messages tend to quote their input.
fn invalid_policies() -> String {
    let keys = "apiKeyAuth: {credentialRefs: [{name: repeated}], extractFrom: [{headers: [x-key]}]}";
    [
        manifests::secured_route("bad-basic", "basicAuth: {users: {name: plaintext}}"),
        manifests::secret("plaintext", &[(".htpasswd", "ann:PLANTEDSECRET\nPLANTEDSECRET")]),
        manifests::secured_route("bad-key", keys),
        manifests::secret("repeated", &[("one", API_KEY), ("other", API_KEY)]),
        manifests::secured_route("bad-jwt", &jwt("{inline: PLANTEDSECRET}")),
    ]
    .concat()
}

/// Valid and invalid credentials of each kind.
fn requests(key: &SigningKey) -> Vec<Case> {
    let basic = |name: &str, password: &str| {
        Case::get(name, "/basic")
            .header("authorization", &format!("Basic {}", STANDARD.encode(format!("ann:{password}"))))
    };
    let (token, expired) = (key.sign(&json!({"sub": MARKER})), key.sign(&json!({"sub": MARKER, "exp": 1})));
    vec![
        basic("a password", PASSWORD),
        basic("a wrong password", MARKER).status(401),
        Case::get("an API key", "/key").header("x-key", API_KEY),
        Case::get("in a cookie", "/key").header("cookie", &format!("key={API_KEY}")),
        Case::get("in the query", &format!("/key?key={API_KEY}")),
        Case::get("a wrong API key", &format!("/key?key={MARKER}")).status(401),
        Case::get("an API key with an escaped name", &format!("/key?k%65y={API_KEY}")),
        Case::get("a token with an escaped name", &format!("/jwt?access%5Ftoken={token}")),
        Case::get("a token", "/jwt-map").header("authorization", &format!("Bearer {token}")),
        Case::get("in the query", &format!("/jwt?a=1&access_token={token}")),
        Case::get("an expired token", &format!("/jwt?access_token={expired}")).status(401),
        Case::get("a malformed token", "/jwt")
            .header("authorization", &format!("Bearer {MARKER}"))
            .status(401),
        Case::get("a failed check", "/auth").header("authorization", MARKER).status(403),
        Case::get("an injected credential", "/injected"),
        Case::get("a forged callback", &format!("/oidc/callback?code={MARKER}&state=x")).status(401),
        Case::get("a malformed htpasswd file", "/bad-basic").status(500),
        Case::get("a repeated API key", &format!("/bad-key?key={API_KEY}")).status(500),
        Case::get("a malformed key set", &format!("/bad-jwt?access_token={token}")).status(500),
        Case::get("a password in a JWKS URL", "/user-info").status(500),
        Case::get("a module from a URL with a token", "/wasm").only(Engine::Envoy),
        Case::get("a module from a private registry", "/image").only(Engine::Envoy),
    ]
}

/// Logs in with OIDC. Returns the session's `Cookie` header.
fn log_in(engines: &Engines, engine: Engine) -> String {
    let mut cookies = Vec::new();
    let mut get = |target: &str, status: u16| {
        let response = engines.send(engine, &Case::get(target, target).header("cookie", &cookies.join("; ")));
        assert_eq!(response.status, status, "{engine:?}: {target}");
        let set = response.head.lines().filter_map(|line| line.strip_prefix("set-cookie: "));
        cookies.extend(set.map(|cookie| cookie.split(';').next().unwrap().to_owned()));
        response.header("location").unwrap_or_default().to_owned()
    };
    let location = get("/oidc", 302);
    let parameter =
        |name: &str| location.split(['?', '&']).find_map(|pair| pair.strip_prefix(name)).unwrap_or_default();
    get(&format!("/oidc/callback?state={}&code={MARKER}-{}", parameter("state="), parameter("nonce=")), 302);
    cookies.join("; ")
}

/// An access log, once it has the last request.
fn complete_log(path: &Path) -> String {
    wait_for("the last line of an access log", || {
        fs::read_to_string(path).ok().filter(|log| log.contains("/last"))
    })
}

/// The name and body of each admin route.
fn admin_routes(engines: &Engines, engine: Engine) -> [(String, String); 4] {
    ["/metrics", "/endpoints", "/readyz", "/livez"]
        .map(|path| (path.to_owned(), engines.process(engine).admin_get(path).unwrap().text()))
}

/// The routes whose policies are shown in detail.
const INSPECTED_ROUTES: [&str; 9] =
    ["basic", "key", "jwt", "auth", "injected", "oidc", "bad-jwt", "remote-jwt", "wasm"];

/// The target and body of the dashboard's pages.
fn dashboard_pages(engines: &Engines, engine: Engine) -> Vec<(String, String)> {
    let lists =
        ["", "map", "problems", "routes", "backends", "certificates", "gateway?id=Gateway/default/web"];
    let of_route = |route| {
        [
            format!("route?id=HTTPRoute/default/{route}"),
            format!("explain?url=http://a.test:{}/{route}", engines.port),
        ]
    };
    let get = |page: String| {
        let target = format!("/ui/{page}");
        let response = http::get(engines.process(engine).admin, "localhost", &target).unwrap();
        assert_eq!(response.status, 200, "{target}");
        (target, response.text())
    };
    lists
        .map(str::to_owned)
        .into_iter()
        .chain(INSPECTED_ROUTES.into_iter().flat_map(of_route))
        .map(get)
        .collect()
}

/// Each command that reads the manifests, and what it prints.
fn commands(engines: &Engines, engine: Engine) -> Vec<(String, String)> {
    let (option, form) = if engine == Engine::Envoy { ("--envoy", "xds") } else { ("", "model") };
    let mut lines = vec![format!("translate --to {form}"), format!("check {option}")];
    for format in ["text", "json"] {
        lines.push(format!("status {option} -o {format}"));
        let explain =
            |route| format!("explain {option} -o {format} http://a.test:{}/{route} --from", engines.port);
        lines.extend(INSPECTED_ROUTES.map(explain));
    }
    let file = engines.file(engine);
    let run = |line: String| {
        let output = output(line.split_whitespace().chain(file.to_str()));
        assert!(!output.stdout.is_empty(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        (line, String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    };
    lines.into_iter().map(run).collect()
}
