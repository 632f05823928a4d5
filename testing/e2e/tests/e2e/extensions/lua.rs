//! Lua scripts: the script API, failing closed, the sandbox, and the EnvoyProxy's settings for them.

use std::fs;

use portcullis_e2e::manifests::with_envoy_proxy;
use portcullis_e2e::{Case, Engine, Engines, echo, manifests};
use portcullis_testkit::wait_for;
use serde_json::{Value, json};

/// The route `/name`, with a policy that has these entries of `lua`.
fn route_with(name: &str, entries: &Value) -> String {
    manifests::route(name, "")
        + &manifests::policy("EnvoyExtensionPolicy", "HTTPRoute", name, &format!("lua: {entries}"))
}

fn inline(source: &str) -> Value {
    json!({"type": "Inline", "inline": source})
}

/// The route `/name`, whose script runs this code for requests.
fn on_request(name: &str, code: &str) -> String {
    route_with(name, &json!([inline(&format!("function envoy_on_request(handle) {code} end"))]))
}

/// The route `/name`, whose script runs this code for responses.
fn on_response(name: &str, code: &str) -> String {
    route_with(name, &json!([inline(&format!("function envoy_on_response(handle) {code} end"))]))
}

/// The route `/name`, whose script responds with the value of an expression.
fn responding(name: &str, expression: &str) -> String {
    on_request(name, &format!("handle:respond({{[':status'] = '200'}}, tostring(({expression})))"))
}

const HEADERS: &str = "
    local headers, names = handle:headers(), {}
    for name in pairs(headers) do if name:find('^x%-list') then names[#names + 1] = name end end
    headers:add('x-seen', table.concat({
        headers:get('X-List'), headers:getAtIndex('x-list', 1), headers:getNumValues('x-list'), #names,
        headers:get(':method'), headers:get(':path'), headers:get(':scheme'), headers:get('host'),
        headers:get('x-absent') or 'nil',
    }, ' '))
    headers:replace('x-list', 'c')
    headers:remove('x-secret')";

const STREAM_INFO: &str = "table.concat({
    handle:streamInfo():protocol(), handle:streamInfo():downstreamRemoteAddress():match('^%d+'),
    handle:streamInfo():downstreamDirectRemoteAddress():match('^%d+'), '[' .. handle:streamInfo():requestedServerName() .. ']',
    tostring(handle:connection():ssl()), handle:base64Escape('ab'), handle:base64Decode('YWI='), #handle:timestampString(),
    #handle:timestampString(EnvoyTimestampResolution.MICROSECOND), type(handle:timestamp()),
}, ' ')";

#[test]
fn scripts_change_headers_and_respond() {
    let routes = [
        on_request("headers", HEADERS),
        on_request(
            "target",
            "handle:headers():replace(':path', '/info?a=1') handle:headers():replace(':method', 'PUT')",
        ),
        on_response("status", "handle:headers():replace(':status', '201') handle:headers():add('x-a', 1)"),
        responding("info", STREAM_INFO),
        route_with(
            "respond",
            &json!([
                inline(
                    "function envoy_on_request(h) h:respond({[':status'] = '403', a = {'1', '2'}}, 'no') end"
                ),
                inline(
                    "function envoy_on_response(h) h:headers():add('x-status', h:headers():get(':status')) end"
                ),
            ]),
        ),
    ];
    let Some(engines) = Engines::start(&routes.concat()) else { return };
    engines.check(&[
        Case::get("headers are read and changed", "/headers?q")
            .header("x-list", "a")
            .header("x-list", "b")
            .header("x-secret", "1")
            .backend_header("x-seen", "a,b b 2 2 GET /headers?q http a.test nil")
            .backend_header("x-list", "c")
            .no_backend_header("x-secret"),
        Case::get("a changed path keeps its route", "/target").backend_target("/info?a=1"),
        Case::get("the status is changed", "/status").status(201).response_header("x-a", "1"),
        Case::get("stream information", "/info")
            .response_body("HTTP/1.1 127 127 [] nil YWI= ab 13 16 number"),
        Case::get("a reply passes the scripts that its request did not reach", "/respond")
            .status(403)
            .response_header("a", "1,2")
            .response_header("content-type", "text/plain")
            .response_header("x-status", "403")
            .response_body("no"),
    ]);
}

#[test]
fn scripts_read_and_replace_bodies_and_trailers() {
    let shout =
        "local body = handle:body(true) body:setBytes(body:getBytes(0, body:length()):upper() .. '!')";
    let routes = [
        on_request("request", shout),
        on_response("response", "handle:body():setBytes('short')"),
        on_request(
            "read",
            "local body = handle:body() handle:headers():add('x-length', body and body:length() or 'none')",
        ),
        on_request(
            "chunks",
            "local n = 0 for chunk in handle:bodyChunks() do n = n + chunk:length() end handle:headers():add('x-length', n)",
        ),
        responding("trailers", "handle:trailers()"),
        on_request("length", "handle:headers():replace('Content-Length', '0')"),
    ];
    let Some(engines) = Engines::start(&routes.concat()) else { return };
    let large = "a".repeat(300_000);
    engines.check(&[
        Case::new("a request body is replaced", "POST", "/request").body("abc").backend_body("ABC!"),
        Case::get("a response body is replaced", "/response")
            .response_header("content-length", "5")
            .response_body("short"),
        Case::new("a body that is read is forwarded", "POST", "/read")
            .body("abc")
            .backend_header("x-length", "3")
            .backend_body("abc"),
        Case::new("a body of many reads", "POST", "/read").body(&large).backend_header("x-length", "300000"),
        Case::get("no body is nil", "/read")
            .backend_header("x-length", "none")
            .no_backend_header("content-length"),
        Case::new("chunks are buffered", "POST", "/chunks")
            .body("abcd")
            .backend_header("x-length", "4")
            .backend_body("abcd"),
        Case::new("no trailers are nil", "POST", "/trailers").body("a").response_body("nil"),
        Case::new("a false length is ignored", "POST", "/length").body("abc").backend_body("abc"),
    ]);
}

#[test]
fn scripts_run_in_order_and_share_only_metadata() {
    let script = |number: usize| {
        let source = "function envoy_on_request(h)
                h:headers():add('x-order', h:filterContext():get('number'))
                h:headers():add('x-global', tostring(string.owner or owner))
                owner, string.owner = 'taken', 'taken'
                local metadata = h:streamInfo():dynamicMetadata()
                local earlier = metadata:get('test') or {seen = {list = {0}}}
                metadata:set('test', 'seen', {list = {earlier.seen.list[1] + 1}})
            end
            function envoy_on_response(h)
                h:headers():add('x-order', h:filterContext():get('number'))
                h:headers():replace('x-count', h:streamInfo():dynamicMetadata():get('test').seen.list[1])
            end";
        json!({"type": "Inline", "inline": source, "filterContext": {"number": number}})
    };
    let from_config_map =
        json!([{"type": "ValueRef", "valueRef": {"group": "", "kind": "ConfigMap", "name": "script"}}]);
    let yaml = route_with("order", &(0..11).map(script).collect())
        + &route_with("stored", &from_config_map)
        + &manifests::config_map(
            "script",
            &[("lua", "function envoy_on_request(h) h:headers():add('x-a', 'old') end")],
        );
    let Some(engines) = Engines::start(&yaml) else { return };
    engines.check(&[
        Case::get("eleven scripts", "/order")
            .backend_header("x-order", "0,1,2,3,4,5,6,7,8,9,10")
            .backend_header("x-global", &["nil"; 11].join(","))
            .response_header("x-order", "10,9,8,7,6,5,4,3,2,1,0")
            .response_header("x-count", "11"),
        Case::get("a script in a ConfigMap", "/stored")
            .backend_header("x-a", "old")
            .no_backend_header("x-order"),
    ]);
    engines.replace_in_manifests("'old'", "'new'");
    engines.eventually(&Case::get("the ConfigMap is watched", "/stored").backend_header("x-a", "new"));
}

/// Each failure needs a header that validation does not send, so that it happens in the proxy.
#[test]
fn a_script_that_fails_gives_500_and_the_log_says_why() {
    let failures = [
        ("raise", "error('no luck')", "script:1: no luck"),
        ("after-chunks", "for _ in handle:bodyChunks() do end error('late')", "script:1: late"),
        ("loop", "while true do pcall(function() while true do end end) end", "the script exceeded its "),
        ("file", "pcall(io.open, 'missing')", "io.open('missing') is not available to scripts"),
        ("variable", "os.getenv('PATH')", "os.getenv('PATH') is not available to scripts"),
        ("native-code", "require('ffi')", "require('ffi') is not available to scripts"),
        ("compile", "loadstring('return 1')", "loadstring is not available to scripts"),
        ("call", "handle:httpCall('missing', {}, '', 1)", "httpCall is not available to scripts"),
        ("reroute", "handle:clearRouteCache()", "clearRouteCache is not available to scripts"),
    ];
    let route = |(name, code, _): &(&str, &str, &str)| {
        on_request(name, &format!("if handle:headers():get('x-fail') then {code} end"))
    };
    let yaml = failures.iter().map(route).collect::<String>()
        + &on_response("response", "if handle:headers():get('x-backend') then error('on the way back') end");
    let Some(engines) = Engines::start(&yaml) else { return };
    for (name, _, _) in failures {
        let case = |rule| Case::new(rule, "POST", &format!("/{name}")).body("a");
        engines.check(&[
            case(name).header("x-fail", "1").status(500),
            case("the next request passes").backend("app"),
        ]);
    }
    let failed_response =
        Case::get("a failure hides the response", "/response").status(500).no_response_header("x-backend");
    engines.check(&[failed_response.clone(), failed_response.only(Engine::Envoy).response_body("")]);
    for engine in Engine::ALL {
        for message in failures.iter().map(|(.., message)| *message).chain(["on the way back"]) {
            wait_for(&format!("{engine:?} logs {message}"), || {
                engines.log(engine).contains(message).then_some(()).ok_or("no")
            });
        }
    }
}

#[test]
fn a_script_that_fails_while_it_iterates_over_headers_hides_the_response() {
    let code = "handle:body()
        for name in pairs(handle:headers()) do if name == 'x-backend' then error('in a loop') end end";
    let Some(engines) = Engines::start(&on_response("loop", code)) else { return };
    engines.check(&[Case::get("it is hidden", "/loop").status(500).no_response_header("x-backend")]);
}

#[test]
fn the_validation_type_decides_what_is_accepted_and_whether_envoy_has_a_sandbox() {
    let routes = [
        on_request("syntax", "if"),
        on_request("unknown", "if not handle:headers():get('x-skip') then handle:missing() end"),
        responding("sandbox", "type(require('ffi'))"),
        on_request("envoy-only", "handle:route()"),
    ];
    let yaml = echo::service("app") + &routes.concat();
    let settings = "lua: {validationType: Strict}";
    let Some(engines) =
        Engines::start_each(&Engine::ALL, |_| Vec::new(), |_, port| with_envoy_proxy(port, settings) + &yaml)
    else {
        return;
    };
    let skipped = || Case::get("a call that only validation reaches", "/unknown").header("x-skip", "1");
    let invalid = || Case::get("a syntax error", "/syntax").status(500);
    engines.check(&[
        invalid(),
        skipped().status(500),
        Case::get("the sandbox", "/sandbox").status(500),
        Case::get("a call that the engine lacks", "/envoy-only").only(Engine::Native).status(500),
        Case::get("a call that the engine has", "/envoy-only").only(Engine::Envoy),
    ]);
    assert!(engines.log(Engine::Native).contains("route is only available with the Envoy engine"));

    for insecure in ["lua: {validationType: InsecureSyntax}", "luaValidation: Disabled"] {
        engines.replace_in_manifests(settings, insecure);
        engines.eventually(&skipped());
        engines.check(&[
            invalid(),
            Case::get("an error still fails closed", "/unknown").status(500),
            Case::get("the native sandbox stays", "/sandbox").only(Engine::Native).status(500),
            Case::get("Envoy has no sandbox", "/sandbox").only(Engine::Envoy).response_body("table"),
        ]);
        engines.replace_in_manifests(insecure, settings);
        engines.eventually(&skipped().status(500));
    }
}

#[test]
fn envoy_gives_scripts_only_the_allowed_files_and_variables() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().display();
    fs::create_dir(folder.path().join("open")).unwrap();
    for file in ["open/a", "open-b"] {
        fs::write(folder.path().join(file), "content").unwrap();
    }
    let settings =
        format!("lua: {{strictValidation: {{allowedPaths: [{root}/open/], allowedEnvVars: [PATH]}}}}");
    let yaml = echo::service("app")
        + &responding(
            "file",
            &format!("io.open('{root}/' .. (handle:headers():get('x-name') or 'open/a')):read('*a')"),
        )
        + &responding("variable", "type(os.getenv(handle:headers():get('x-name') or 'PATH'))")
        + &responding(
            "finalizer",
            "handle:headers():get('x-name') and (handle.__gc or getmetatable(handle))",
        );
    let manifests = |_, port| with_envoy_proxy(port, &settings) + &yaml;
    let Some(engines) = Engines::start_each(&[Engine::Envoy], |_| Vec::new(), manifests) else { return };
    engines.check(&[
        Case::get("an allowed file", "/file").response_body("content"),
        Case::get("a name with the same prefix", "/file").header("x-name", "open-b").status(500),
        Case::get("a parent directory", "/file").header("x-name", "open/../open-b").status(500),
        Case::get("an allowed variable", "/variable").response_body("string"),
        Case::get("another variable", "/variable").header("x-name", "HOME").status(500),
        Case::get("Envoy's objects cannot be freed", "/finalizer").header("x-name", "1").response_body("nil"),
    ]);
}

#[test]
fn an_operator_can_disable_lua_and_wasm_whatever_the_envoy_proxy_says() {
    let wasm = "wasm: [{code: {type: HTTP, http: {url: 'http://127.0.0.1:1/m.wasm'}}}]";
    let yaml = [
        responding("lua", "1"),
        manifests::route("wasm", "") + &manifests::policy("EnvoyExtensionPolicy", "HTTPRoute", "wasm", wasm),
        manifests::route("plain", "") + &echo::service("app"),
    ];
    let manifests = |_, port| with_envoy_proxy(port, "luaValidation: Disabled") + &yaml.concat();
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| vec!["--disable-lua-and-wasm"], manifests)
    else {
        return;
    };
    engines.check(&[
        Case::get("a script closes its rule", "/lua").status(500),
        Case::get("so does a module", "/wasm").status(500),
        Case::get("other rules are served", "/plain").backend("app"),
    ]);
    for (engine, field) in [(Engine::Native, "lua"), (Engine::Envoy, "lua"), (Engine::Envoy, "wasm")] {
        let message = format!("spec.{field}[0]: Lua and Wasm are disabled by --disable-lua-and-wasm");
        engines.wait_for_log(engine, &message);
    }
}
