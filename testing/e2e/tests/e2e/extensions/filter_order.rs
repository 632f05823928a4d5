//! `EnvoyProxy.spec.filterOrder`. The tests reverse the default order, and so move every filter past every other.

use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;

use portcullis_e2e::http::Connection;
use portcullis_e2e::manifests::{self, policy, route, with_envoy_proxy};
use portcullis_e2e::program::output;
use portcullis_e2e::{Case, Engine, Engines, echo, ports};
use portcullis_fleet::host::Paths;
use portcullis_testkit::file_server::FileServer;
use portcullis_testkit::jwt::{Algorithm, SigningKey, jwks};
use portcullis_testkit::modules::{WASM_FILTER, build_dynamic_module};
use portcullis_testkit::{geo_ip, wait_for};
use serde_json::{Value, json};

/// The default order, without the prefix `envoy.filters.http.`.
const DEFAULT_ORDER: &str = "custom_response health_check fault cors csrf header_mutation ext_authz api_key_auth \
    basic_auth oauth2 jwt_authn stateful_session buffer lua ext_proc wasm dynamic_modules geoip rbac local_ratelimit \
    ratelimit bandwidth_limit grpc_web grpc_stats credential_injector compressor dynamic_forward_proxy";

const CLIENT_SETTINGS: &str = "healthCheck: {path: /health}, grpc: {enableWeb: true}, \
    headers: {lateResponseHeaders: {add: [{name: x-late, value: 'yes'}]}}, \
    clientIPDetection: {xForwardedFor: {numTrustedHops: 1}}";

/// Settings of a SecurityPolicy, each of which refuses a request without credentials.
const CORS: &str = "cors: {allowOrigins: ['http://b.test'], allowMethods: [PUT]}";
const CSRF: &str = "csrf: {}";
const EXT_AUTH: &str = "extAuth: {http: {backendRefs: [{name: denying, port: 80}]}}";
const API_KEY: &str = "apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{headers: [x-key]}]}";
const PASSWORD: &str = "basicAuth: {users: {name: users}}";
const OIDC: &str = "oidc: {clientID: id, clientSecret: {name: client}, provider: {issuer: 'https://127.0.0.1:1', \
    authorizationEndpoint: 'https://127.0.0.1:1/login', tokenEndpoint: 'https://127.0.0.1:1/token'}}";

/// Settings of a BackendTrafficPolicy.
const ERROR_PAGE: &str =
    "responseOverride: [{match: {statusCodes: [{value: 404}]}, response: {statusCode: 410}}]";
const FAULT: &str = "faultInjection: {abort: {httpStatus: 501}}";
const BUFFER: &str = "requestBuffer: {limit: 4}";
const LOCAL_LIMIT: &str = "local: {rules: [{limit: {requests: 1, unit: Day}}]}";
const GLOBAL_LIMIT: &str = "global: {rules: [{limit: {requests: 1, unit: Day}}]}";
const COMPRESSION: &str = "compressor: [{type: Gzip, gzip: {}}]";

const EXT_PROC: &str = "extProc: [{backendRefs: [{name: closed, port: 80}], processingMode: {request: {}}}]";
const CREDENTIAL: &str = "filters: [{type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: inject}}]";

/// Responds with 418 and what it has seen, unless the request has `x-pass`. Of a response it also reports what it sees.
const PROBE: &str = "
    function envoy_on_request(handle)
      local headers = handle:headers()
      if headers:get('x-pass') then return end
      handle:respond({[':status'] = '418', ['x-type'] = headers:get('content-type'), ['x-auth'] = headers:get('authorization')})
    end
    function envoy_on_response(handle)
      local headers = handle:headers()
      headers:add('x-saw', (headers:get('x-late') and 'late' or '-') .. (headers:get('content-encoding') or '-'))
      if headers:get('x-backend') == 'lost' then headers:replace(':status', '404') end
    end";

/// Entries that move each filter before its predecessor.
fn reversal() -> String {
    let names: Vec<String> =
        DEFAULT_ORDER.split(' ').map(|name| format!("envoy.filters.http.{name}")).collect();
    let moves: Value = names.windows(2).map(|pair| json!({"name": pair[1], "before": pair[0]})).collect();
    format!("filterOrder: {moves}")
}

fn jwt() -> String {
    let keys = jwks(&[&SigningKey::generate(Algorithm::Es256, "key")]);
    format!("jwt: {{providers: [{{name: p, localJWKS: {{type: Inline, inline: '{keys}'}}}}]}}")
}

/// The policy that gives a route the [`PROBE`] and further extensions.
fn probe(name: &str, extensions: &str) -> String {
    let settings = format!("lua: [{{type: Inline, inline: {}}}], {extensions}", json!(PROBE));
    policy("EnvoyExtensionPolicy", "HTTPRoute", name, &settings)
}

/// The ClientTrafficPolicy, and what the other policies refer to.
fn common_objects() -> String {
    [
        policy("ClientTrafficPolicy", "Gateway", "web", CLIENT_SETTINGS),
        echo::service("app"),
        manifests::service("denying", echo::spawn(|_| echo::response(402, "", ""))),
        manifests::service("closed", ports::free()),
        manifests::secret("keys", &[("client", "key")]),
        manifests::secret("users", &[(".htpasswd", "user:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=")]),
        manifests::secret("client", &[("client-secret", "secret")]),
        manifests::secret("token", &[("credential", "injected")]),
        "---\napiVersion: gateway.envoyproxy.io/v1alpha1\nkind: HTTPRouteFilter\nmetadata: {name: inject}\n\
         spec: {credentialInjection: {credential: {valueRef: {name: token}}}}\n"
            .to_owned(),
    ]
    .concat()
}

/// For each filter whose place traffic can show, a route that has it and the probe.
fn probed_routes() -> String {
    let with = |kind: &str, name: &str, settings: &str| {
        route(name, "") + &probe(name, "") + &policy(kind, "HTTPRoute", name, settings)
    };
    let lost = "{matches: [{path: {value: /page}}], backendRefs: [{name: lost, port: 80}]}";
    [
        with("SecurityPolicy", "cors", CORS),
        with("SecurityPolicy", "csrf", CSRF),
        with("SecurityPolicy", "ext-auth", EXT_AUTH),
        with("SecurityPolicy", "key", API_KEY),
        with("SecurityPolicy", "password", PASSWORD),
        with("SecurityPolicy", "oidc", OIDC),
        with("SecurityPolicy", "jwt", &jwt()),
        with("SecurityPolicy", "rbac", "authorization: {defaultAction: Deny}"),
        with("BackendTrafficPolicy", "fault", FAULT),
        with("BackendTrafficPolicy", "buffer", BUFFER),
        with("BackendTrafficPolicy", "local", &format!("rateLimit: {{{LOCAL_LIMIT}}}")),
        with("BackendTrafficPolicy", "global", &format!("rateLimit: {{{GLOBAL_LIMIT}}}")),
        with("BackendTrafficPolicy", "compress", COMPRESSION),
        route("ext-proc", "") + &probe("ext-proc", EXT_PROC),
        route("credential", CREDENTIAL) + &probe("credential", ""),
        route("health", "") + &probe("health", ""),
        manifests::route_with_rules("page", lost) + &probe("page", "") + &echo::service("lost"),
        policy("BackendTrafficPolicy", "HTTPRoute", "page", ERROR_PAGE),
    ]
    .concat()
}

/// Requests that a filter or the probe responds to, whichever is first, with the status by default and when reversed.
fn requests_with_statuses() -> Vec<(Case, [u16; 2])> {
    let preflight = Case::new("cors", "OPTIONS", "/cors").header("origin", "http://b.test");
    vec![
        (Case::get("custom_response", "/page").header("x-pass", "1"), [410, 404]),
        (Case::get("health_check", "/health"), [200, 418]),
        (Case::get("fault", "/fault"), [501, 418]),
        (preflight.header("access-control-request-method", "PUT"), [200, 418]),
        (Case::new("csrf", "POST", "/csrf").header("origin", "http://b.test").body(""), [403, 418]),
        (Case::get("ext_authz", "/ext-auth"), [402, 418]),
        (Case::get("api_key_auth", "/key"), [401, 418]),
        (Case::get("basic_auth", "/password"), [401, 418]),
        (Case::get("oauth2", "/oidc"), [302, 418]),
        (Case::get("jwt_authn", "/jwt"), [401, 418]),
        (Case::new("buffer", "POST", "/buffer").body("too long"), [413, 418]),
        (Case::get("ext_proc", "/ext-proc"), [418, 500]),
        (Case::get("rbac", "/rbac"), [418, 403]),
        (Case::get("the first request within the local limit", "/local"), [418, 418]),
        (Case::get("local_ratelimit", "/local"), [418, 429]),
        (Case::get("ratelimit", "/global"), [418, 500]),
    ]
}

#[test]
fn traffic_shows_the_order_on_both_engines() {
    let (yaml, service) = (common_objects() + &probed_routes(), format!("127.0.0.1:{}", ports::free()));
    let state = tempfile::tempdir().unwrap();
    let state = state.path().to_str().unwrap();
    let options =
        |_| vec!["--rate-limit-service", &service, "--rate-limit-fail-closed", "--state-dir", state];
    let manifests = |_, port| with_envoy_proxy(port, "filterOrder: []") + &yaml;
    let Some(engines) = Engines::start_each(&Engine::ALL, options, manifests) else { return };
    let statuses = |column: usize| {
        requests_with_statuses().into_iter().map(move |(case, statuses)| case.status(statuses[column]))
    };
    let web_call =
        || Case::get("grpc_web", "/health/web").header("content-type", "application/grpc-web").status(418);
    let credential = || Case::get("credential_injector", "/credential").status(418);
    let compressed = || {
        Case::get("compressor and header_mutation", "/compress")
            .header("x-pass", "1")
            .header("accept-encoding", "gzip")
    };
    let has_late_header = |name, path| Case::get(name, path).response_header("x-late", "yes");

    engines.check(&statuses(0).collect::<Vec<_>>());
    engines.check(&[
        web_call().response_header("x-type", "application/grpc-web"),
        credential().no_response_header("x-auth"),
        compressed().response_header("x-saw", "-gzip"),
    ]);

    engines.replace_in_manifests("filterOrder: []", &reversal());
    engines.eventually(&compressed().response_header("x-saw", "late-"));
    engines.eventually(&web_call().response_header("x-type", "application/grpc"));
    engines.check(&statuses(1).collect::<Vec<_>>());
    engines.check(&[
        credential().response_header("x-auth", "injected"),
        has_late_header("the moved health check responds", "/health").header("x-pass", "1").response_body(""),
        has_late_header("moved late headers reach an earlier filter's reply", "/rbac").status(403),
        has_late_header("and requests without a rule", "/nowhere").status(404),
    ]);
}

/// The settings of the EnvoyProxy, and the routes `/all` and `/dynamic`, which have every filter between them.
fn every_filter(folder: &Path, wasm_url: &str) -> (String, String) {
    let database = folder.join("countries.mmdb");
    std::fs::write(&database, geo_ip::database(&[("192.0.2.1", json!({"country": {"iso_code": "SE"}}))]))
        .unwrap();
    let settings = format!(
        "telemetry: {{metrics: {{enableGRPCStats: true}}}}, \
         dynamicModules: [{{name: module, source: {{local: {{path: '{}'}}}}}}], \
         geoIP: {{provider: {{type: MaxMind, maxMind: {{countryDbSource: {{local: {{path: '{}'}}}}}}}}}}",
        build_dynamic_module(folder).display(),
        database.display(),
    );
    let rules =
        "authorization: {rules: [{action: Allow, principal: {clientIPGeoLocations: [{country: SE}]}}]}";
    let limits = format!(
        "rateLimit: {{{LOCAL_LIMIT}, {GLOBAL_LIMIT}}}, bandwidthLimit: {{response: {{limit: {{value: 1Mi, unit: Second}}}}}}"
    );
    let modules = format!(
        "wasm: [{{code: {{type: HTTP, http: {{url: '{wasm_url}'}}}}}}], dynamicModule: [{{name: module, filterName: first}}]"
    );
    let resolver = "{group: gateway.envoyproxy.io, kind: Backend, name: resolver}";
    let yaml = [
        route("all", &format!("{CREDENTIAL}, sessionPersistence: {{type: Cookie}}")),
        policy(
            "SecurityPolicy",
            "HTTPRoute",
            "all",
            &[CORS, CSRF, EXT_AUTH, API_KEY, PASSWORD, OIDC, &jwt(), rules].join(", "),
        ),
        policy(
            "BackendTrafficPolicy",
            "HTTPRoute",
            "all",
            &[ERROR_PAGE, FAULT, BUFFER, &limits, COMPRESSION].join(", "),
        ),
        probe("all", &format!("{EXT_PROC}, {modules}")),
        manifests::route_with_rules(
            "dynamic",
            &format!("{{matches: [{{path: {{value: /dynamic}}}}], backendRefs: [{resolver}]}}"),
        ),
        probe("dynamic", ""),
        "---\napiVersion: gateway.envoyproxy.io/v1alpha1\nkind: Backend\nmetadata: {name: resolver}\n\
         spec: {type: DynamicResolver}\n"
            .to_owned(),
    ];
    (settings, yaml.concat())
}

/// The one virtual host of the running Envoy, from its admin endpoint.
fn virtual_host(engines: &Engines) -> Option<Value> {
    let parent = engines.process(Engine::Envoy).pid().to_string();
    let arguments =
        Command::new("ps").args(["-ww", "-o", "args=", "--ppid", &parent]).output().unwrap().stdout;
    let arguments = String::from_utf8(arguments).unwrap();
    let bootstrap = arguments.split_whitespace().find(|argument| argument.ends_with("bootstrap.json"))?;
    let mut admin =
        Connection::over(UnixStream::connect(Paths::new(Path::new(bootstrap).parent()?).admin()).ok()?);
    let dump = admin.get("admin", "/config_dump?resource=dynamic_route_configs").ok()?;
    serde_json::from_slice::<Value>(&dump.body)
        .ok()?
        .pointer("/configs/0/route_config/virtual_hosts/0")
        .cloned()
}

/// The filters that a virtual host or a route defines.
fn chain(owner: &Value) -> Vec<&Value> {
    let filters = &owner["typed_per_filter_config"]["portcullis.external_auth"]["filter_chain"]["filters"];
    filters.as_array().into_iter().flatten().collect()
}

/// The name in `filterOrder` of a filter. `None` for those that only assist another.
fn order_name(filter: &Value) -> Option<&str> {
    let (name, type_url) = (filter["name"].as_str()?, filter["typed_config"]["@type"].as_str()?);
    let kind = type_url.split_once("filters.http.")?.1.split('.').next()?;
    let is_named = match kind {
        "header_mutation" => name == "envoy.filters.http.header_mutation",
        "body_size_limit" | "header_to_metadata" => false,
        "lua" => name.starts_with("rule/lua/"),
        "rbac" => name.starts_with("rule/authorization/"),
        _ => true,
    };
    is_named.then_some(kind)
}

/// The filters that run for an HTTPRoute: those of the virtual host that the route does not repeat, then the route's.
fn running_filters<'h>(host: &'h Value, route_name: &str) -> Vec<&'h str> {
    let is_forwarding = |route: &&Value| {
        route["name"].as_str().is_some_and(|name| name.contains(route_name)) && route["route"].is_object()
    };
    let of_route = host["routes"].as_array().into_iter().flatten().find(is_forwarding).map_or_default(chain);
    let of_host =
        chain(host).into_iter().filter(|filter| of_route.iter().all(|other| other["name"] != filter["name"]));
    let mut names: Vec<&str> = of_host.chain(of_route.iter().copied()).filter_map(order_name).collect();
    names.dedup();
    names
}

/// CORS is left out, because Envoy's routes implement it. The test of traffic moves it.
#[test]
fn every_filter_is_in_envoys_chain_and_moves() {
    let (folder, server) = (tempfile::tempdir().unwrap(), FileServer::start());
    let (settings, routes) =
        every_filter(folder.path(), &server.file("/filter.wasm", &wat::parse_str(WASM_FILTER).unwrap()));
    let (yaml, service) = (common_objects() + &routes, format!("127.0.0.1:{}", ports::free()));
    let manifests = |_, port| with_envoy_proxy(port, &format!("{settings}, {}", reversal())) + &yaml;
    let options = |_| vec!["--rate-limit-service", &service, "--state-dir", folder.path().to_str().unwrap()];
    let Some(engines) = Engines::start_each(&[Engine::Envoy], options, manifests) else { return };
    let mut expected: Vec<&str> = DEFAULT_ORDER.rsplit(' ').filter(|name| *name != "cors").collect();
    assert_eq!(expected.remove(0), "dynamic_forward_proxy");
    let rbac = expected.iter().position(|name| *name == "rbac").unwrap();
    expected.swap(rbac, rbac + 1); // the location is never looked up after authorization
    wait_for("the reversed chain", || {
        let host = virtual_host(&engines).unwrap_or_default();
        let (all, mut dynamic) = (running_filters(&host, "/all/"), running_filters(&host, "/dynamic/"));
        dynamic.retain(|name| ["dynamic_forward_proxy", "lua"].contains(name));
        let is_reversed = all == expected && dynamic == ["dynamic_forward_proxy", "lua"];
        is_reversed.then_some(()).ok_or_else(|| format!("{all:?} and {dynamic:?}"))
    });
}

#[test]
fn the_router_cannot_be_named() {
    for entry in [
        "name: envoy.filters.http.router, before: envoy.filters.http.lua",
        "name: envoy.filters.http.lua, after: envoy.filters.http.router",
    ] {
        let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
        std::fs::write(&file, with_envoy_proxy(80, &format!("filterOrder: [{{{entry}}}]"))).unwrap();
        let checked = output(["check".as_ref(), file.path().as_os_str()]);
        let report = String::from_utf8_lossy(&checked.stdout);
        assert_eq!(checked.status.code(), Some(1), "{report}");
        assert!(
            report.contains("spec.filterOrder[0]") && report.contains("envoy.filters.http.router"),
            "{report}"
        );
    }
}
