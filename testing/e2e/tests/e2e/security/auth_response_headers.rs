//! `allowedResponseHeaders` of the ExternalAuth filter: which headers of the service's response reach the backend.

use portcullis_e2e::manifests::{self, policy, route, route_with_rules};
use portcullis_e2e::{Case, Engine, Engines, echo};

/// The Service `auth`, which allows every request. It returns an identity, and a `Connection` for a path with `/hop`.
fn auth_service() -> String {
    let port = echo::spawn(|check| {
        let identity = "x-user: ann\r\nx-role: staff\r\nx-empty: \r\nauthorization: Bearer internal\r\n";
        let own = "content-type: text/plain\r\nset-cookie: s=1\r\nx-forwarded-proto: other\r\n";
        let connection = if check.target.contains("/hop") {
            "connection: keep-alive, X-Role\r\nconnection: authorization,x-other\r\n"
        } else {
            ""
        };
        echo::response(200, &[identity, own, connection].concat(), "")
    });
    manifests::service("auth", port)
}

fn filter(service: &str, listed: &str) -> String {
    format!(
        "{{type: ExternalAuth, externalAuth: {{protocol: HTTP, backendRef: {{name: {service}, port: 80}}, \
         http: {{allowedResponseHeaders: [{listed}]}}}}}}"
    )
}

fn route_with(name: &str, filters: &[String]) -> String {
    route(name, &format!("filters: [{}]", filters.join(", ")))
}

#[test]
fn an_empty_list_copies_nothing_and_lets_no_identity_be_forged() {
    let silent = echo::spawn(|_| echo::response(200, "", ""));
    let script = "function envoy_on_request(h) \
                  local recorded = h:streamInfo():dynamicMetadata():get(\"envoy.filters.http.ext_authz\") or {} \
                  h:headers():add(\"x-recorded\", tostring(recorded.authorization)) end";
    let lua = format!("lua: [{{type: Inline, inline: '{script}'}}]");
    let manifests = [
        route_with("empty", &[filter("auth", "")]),
        route_with("several", &[filter("auth", ""), filter("auth", "x-user"), filter("silent", "")]),
        route_with("script", &[filter("auth", "")]),
        policy("EnvoyExtensionPolicy", "HTTPRoute", "script", &lua),
        route("open", ""),
        auth_service() + &manifests::service("silent", silent),
    ];
    let Some(engines) = Engines::start(&manifests.concat()) else { return };
    engines.check(&[
        Case::get("nothing is copied", "/empty")
            .no_backend_header("x-user")
            .no_backend_header("authorization")
            .no_backend_header("content-type")
            .response_header("set-cookie", "s=1"),
        Case::get("the returned names are removed", "/empty")
            .header("X-User", "root")
            .header("x-user", "ann")
            .header("x-empty", "root")
            .header("authorization", "Bearer own")
            .no_backend_header("x-user")
            .no_backend_header("x-empty")
            .no_backend_header("authorization"),
        Case::new("other headers and the body stay", "POST", "/empty")
            .header("content-type", "a/b")
            .header("x-other", "1")
            .body("hello")
            .backend_header("content-type", "a/b")
            .backend_header("x-forwarded-proto", "http")
            .backend_header("x-other", "1")
            .backend_body("hello"),
        Case::get("each filter has its own service's response", "/several")
            .header("x-role", "root")
            .backend_header("x-user", "ann")
            .no_backend_header("x-role"),
        Case::get("later filters do not see the values", "/script").backend_header("x-recorded", "nil"),
        Case::get("other rules are unaffected", "/open")
            .header("x-user", "own")
            .backend_header("x-user", "own"),
    ]);
    for engine in Engine::ALL {
        engines.wait_for_log(engine, "PC0425");
    }
}

#[test]
fn a_header_that_connection_names_is_not_copied() {
    let manifests = route_with("a", &[filter("auth", "x-user, x-role, authorization")]) + &auth_service();
    let Some(engines) = Engines::start(&manifests) else { return };
    engines.check(&[
        Case::get("without Connection", "/a")
            .backend_header("x-role", "staff")
            .backend_header("authorization", "Bearer internal"),
        Case::get("nor does the client's value take its place", "/a/hop")
            .header("x-role", "root")
            .header("x-other", "1")
            .no_backend_header("x-role")
            .no_backend_header("authorization")
            .backend_header("x-user", "ann")
            .backend_header("x-other", "1"),
    ]);
}

#[test]
fn a_control_header_in_the_list_gives_500() {
    const CONTROL_HEADERS: [&str; 15] = [
        "Content-Length",
        "Transfer-Encoding",
        "TE",
        "Connection",
        "Keep-Alive",
        "Upgrade",
        "Proxy-Connection",
        "Trailer",
        "HTTP2-Settings",
        "Expect",
        "Host",
        "Authority",
        ":authority",
        "Proxy-Authenticate",
        "Proxy-Authorization",
    ];
    let mut manifests = route_with_rules("all", "{backendRefs: [{name: app, port: 80}]}") + &auth_service();
    let mut cases = vec![Case::get("the broader route", "/").backend("app")];
    for (index, header) in CONTROL_HEADERS.into_iter().enumerate() {
        manifests += &route_with(&format!("r{index}"), &[filter("auth", &format!("x-user, '{header}'"))]);
        cases.push(Case::get(header, &format!("/r{index}")).status(500));
    }
    let Some(engines) = Engines::start(&manifests) else { return };
    engines.check(&cases);
}

/// Starts both engines with this list on the listener. A request with `x-role: staff` goes to `staff`, any other to `app`.
fn with_listener_filter(listed: &str) -> Option<Engines> {
    let rules = "{matches: [{headers: [{name: x-role, value: staff}]}], backendRefs: [{name: staff, port: 80}]}, \
                 {backendRefs: [{name: app, port: 80}]}";
    let objects =
        [route_with_rules("roles", rules), auth_service(), echo::service("app"), echo::service("staff")];
    let filters = format!("filters: {{requests: [{}]}}", filter("auth", listed));
    let listener = |port| format!("{{name: http, protocol: HTTP, port: {port}, {filters}}}");
    Engines::start_each(
        &Engine::ALL,
        |_| Vec::new(),
        |_, port| manifests::gateway(&listener(port)) + &objects.concat(),
    )
}

#[test]
fn rules_do_not_match_a_header_that_a_listeners_filter_removes() {
    let Some(engines) = with_listener_filter("") else { return };
    engines.check(&[
        Case::get("the service's", "/").backend("app").no_backend_header("x-role"),
        Case::get("the client's", "/").header("x-role", "staff").backend("app").no_backend_header("x-role"),
    ]);
    let Some(engines) = with_listener_filter("x-role") else { return };
    engines.check(&[
        Case::get("a listed header", "/").backend("staff"),
        Case::get("that Connection names", "/hop").header("x-role", "staff").backend("app"),
    ]);
}
