//! External authorization from a SecurityPolicy, with an HTTP service.

mod grpc;

use std::collections::HashSet;
use std::sync::Mutex;

use portcullis_e2e::manifests::{self, policy, route, route_with_rules, secured_route};
use portcullis_e2e::{Case, Engines, echo, ports};

/// The Service `auth`, which decides by the Authorization header. It describes the check request in `x-check`.
fn auth_service() -> String {
    let failed_once = Mutex::new(HashSet::new());
    let port = echo::spawn(move |check| {
        let [host, cookie, other] =
            ["host", "cookie", "x-other"].map(|name| check.header(name).unwrap_or_default());
        let echo::Request { method, target, body, .. } = check;
        let seen = format!("x-check: {method} {host}{target} cookie={cookie} other={other} body={body}\r\n");
        match check.header("authorization").as_deref() {
            Some("ann") => echo::response(200, &format!("{seen}x-user: ann\r\nx-unlisted: 1\r\n"), ""),
            Some("anonymous") => echo::response(200, "", ""),
            Some("broken") => echo::response(500, "", "stack trace"),
            Some("silent") => String::new(),
            Some("flaky") => {
                // Every second request fails.
                let mut failed = failed_once.lock().unwrap();
                let fails = !failed.remove(target) && failed.insert(target.clone());
                echo::response(if fails { 503 } else { 200 }, "", "")
            }
            _ => echo::response(302, "location: /login\r\n", "log in"),
        }
    });
    manifests::service("auth", port)
}

/// `extAuth` with this Service, and further fields for `http` and for itself.
fn ext_auth(service: &str, http: &str, fields: &str) -> String {
    let http =
        format!("backendRefs: [{{name: {service}, port: 80}}], headersToBackend: [X-User, x-check], {http}");
    format!("extAuth: {{http: {{{http}}}, {fields}}}")
}

fn by(user: &str, name: &str, path: &str) -> Case {
    Case::get(name, path).header("authorization", user)
}

#[test]
fn the_service_sees_and_sets_only_what_the_policy_lists() {
    let own_filter = "filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: second, port: 80}, \
                      http: {allowedResponseHeaders: [x-second]}}}]";
    let second = echo::spawn(|check| {
        echo::response(if check.target == "/both/no" { 401 } else { 200 }, "x-second: 1\r\n", "")
    });
    let manifests = [
        secured_route("a", &ext_auth("auth", "path: /check/", "headersToExtAuth: [Cookie]")),
        secured_route("fixed", &ext_auth("auth", "pathOverride: '/verify?app=1'", "")),
        secured_route("body", &ext_auth("auth", "", "bodyToExtAuth: {maxRequestBytes: 8}, failOpen: true")),
        secured_route("unlisted", "extAuth: {http: {backendRef: {name: auth, port: 80}}}"),
        route("both", own_filter) + &policy("SecurityPolicy", "HTTPRoute", "both", &ext_auth("auth", "", "")),
        auth_service() + &manifests::service("second", second),
    ];
    let Some(engines) = Engines::start(&manifests.concat()) else { return };
    let post = |name, body| Case::new(name, "POST", "/body").header("authorization", "ann").body(body);
    engines.check(&[
        by("ann", "the prefix is sent as written", "/a?q=1")
            .header("cookie", "s=1")
            .header("x-other", "1")
            .header("x-user", "root")
            .backend_header("x-check", "GET a.test/check//a?q=1 cookie=s=1 other= body=")
            .backend_header("x-user", "ann")
            .no_backend_header("x-unlisted")
            .backend_target("/a?q=1"),
        by("anonymous", "the client cannot supply a listed header", "/a")
            .header("x-user", "root")
            .header("x_user", "root")
            .no_backend_header("x-user")
            .no_backend_header("x_user"),
        Case::get("a denial is the service's response", "/a")
            .status(302)
            .response_header("location", "/login")
            .response_body("log in"),
        by("ann", "pathOverride", "/fixed/x?q=1")
            .backend_header("x-check", "GET a.test/verify?app=1 cookie= other= body="),
        post("the body goes to both", "hello")
            .backend_header("x-check", "POST a.test/body cookie= other= body=hello")
            .backend_body("hello"),
        post("a larger body is rejected despite failOpen", "123456789").status(413),
        by("ann", "without a list nothing is copied", "/unlisted").no_backend_header("x-user"),
        by("ann", "or removed", "/unlisted").header("x-user", "own").backend_header("x-user", "own"),
        by("ann", "the route's filter runs too", "/both")
            .backend_header("x-user", "ann")
            .backend_header("x-second", "1"),
        by("ann", "the filter may deny", "/both/no").status(401),
        Case::get("and so may the policy", "/both").status(302),
    ]);
}

#[test]
fn the_path_prefix_of_a_filter_keeps_its_trailing_slash() {
    let with_prefix = |name, prefix: &str| {
        let http = format!("{{path: '{prefix}', allowedResponseHeaders: [x-check]}}");
        let filter = format!("{{protocol: HTTP, backendRef: {{name: auth, port: 80}}, http: {http}}}");
        route(name, &format!("filters: [{{type: ExternalAuth, externalAuth: {filter}}}]"))
    };
    let manifests = [
        with_prefix("slash", "/check/"),
        with_prefix("bare", "/check"),
        with_prefix("root", "/"),
        auth_service(),
    ];
    let Some(engines) = Engines::start(&manifests.concat()) else { return };
    let checked = |path, target: &str| {
        by("ann", path, path).backend_header("x-check", &format!("GET a.test{target} cookie= other= body="))
    };
    engines.check(&[
        checked("/slash", "/check//slash"),
        checked("/bare", "/check/bare"),
        checked("/root", "/root"),
    ]);
}

#[test]
fn an_annotated_policy_checks_with_get_and_allows_on_any_2xx() {
    // The service responds with the status in the cookie.
    let port = echo::spawn(|check| {
        let status = check.header("cookie").unwrap().parse().unwrap();
        let original = check.header("x-forwarded-method").unwrap();
        let headers =
            format!("x-check: {} for {original}\r\nlocation: /login\r\nset-cookie: a=1\r\n", check.method);
        echo::response(status, &headers, if status == 204 { "" } else { "text" })
    });
    let settings =
        ext_auth("auth", "pathOverride: /verify", "headersToExtAuth: [cookie, x-forwarded-method]");
    let annotated = |name, value: &str| {
        let metadata = format!("metadata: {{annotations: {{portcullis.dev/forward-auth: '{value}'}}, ");
        policy("SecurityPolicy", "HTTPRoute", name, &settings).replace("metadata: {", &metadata)
    };
    let own_filter = "filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: auth, port: 80}, \
                      http: {allowedHeaders: [cookie, x-forwarded-method], allowedResponseHeaders: [x-second]}}}]";
    // The route's own options, and another policy's, must not displace the annotation.
    let with_options = route("options", "")
        .replace("metadata: {", "metadata: {annotations: {portcullis.dev/keep-accept-encoding: 'true'}, ")
        + &policy("BackendTrafficPolicy", "HTTPRoute", "options", "timeout: {http: {requestTimeout: 60s}}");
    let manifests = [
        route("a", "") + &annotated("a", "true"),
        route("mistaken", "") + &annotated("mistaken", "yes"),
        route("both", own_filter) + &annotated("both", "true"),
        with_options + &annotated("options", "true"),
        secured_route("bare", &settings),
        manifests::service("auth", port),
    ];
    let Some(engines) = Engines::start(&manifests.concat()) else { return };

    let post = |name, path, status| Case::new(name, "POST", path).header("cookie", status).body("form");
    engines.check(&[
        post("202 allows", "/a", "202")
            .backend_header("x-check", "GET for POST")
            .backend_body("form")
            .response_header("set-cookie", "a=1"),
        post("so does 204", "/a", "204").backend_header("x-check", "GET for POST"),
        post("on a connection of its own", "/a", "202")
            .header("authorization", "NTLM abc")
            .backend_header("x-check", "GET for POST"),
        post("with other options", "/options", "202").backend_header("x-check", "GET for POST"),
        Case::new("HEAD", "HEAD", "/a").header("cookie", "202").status(200),
        post("a redirect is passed on", "/a", "302")
            .status(302)
            .response_header("location", "/login")
            .response_body("text"),
        post("a 5xx is a failure", "/a", "500").status(403),
        post("a bare policy has the request's method", "/bare", "200")
            .backend_header("x-check", "POST for POST"),
        post("and needs 200", "/bare", "202").status(403),
        post("as with a mistaken value", "/mistaken", "202").status(403),
        post("and in the route's own filter", "/both", "202").status(403),
    ]);
}

#[test]
fn a_failed_check_is_refused_unless_the_policy_fails_open() {
    let retry = "backendSettings: {retry: {numRetries: 1, retryOn: {triggers: [gateway-error]}}}";
    let manifests = [
        secured_route("a", &ext_auth("auth", "", "")),
        secured_route("hasty", &ext_auth("auth", "", "timeout: 50ms, statusOnError: 504")),
        secured_route("down", &ext_auth("down", "", "")),
        secured_route("open", &ext_auth("auth", "", "failOpen: true")),
        secured_route("open-down", &ext_auth("down", "", "failOpen: true")),
        secured_route("missing", &ext_auth("missing", "", "")),
        secured_route("open-missing", &ext_auth("missing", "", "failOpen: true")),
        secured_route(
            "skipped",
            "extAuth: {failOpen: true, http: {backendRefs: [{name: missing, port: 80}]}}",
        ),
        secured_route("retried", &ext_auth("auth", retry, "")),
        auth_service() + &manifests::service("down", ports::free()),
    ];
    let Some(engines) = Engines::start(&manifests.concat()) else { return };
    engines.check(&[
        by("ann", "an unreachable service", "/down").status(403).response_body(""),
        by("broken", "a 5xx is a failure", "/a").status(403).response_body(""),
        by("silent", "timeout and statusOnError", "/hasty").status(504),
        by("broken", "failOpen", "/open").header("x-user", "root").backend("app").no_backend_header("x-user"),
        by("ann", "failOpen without a service", "/open-down").backend("app"),
        Case::get("a denial is no failure", "/open").status(302),
        by("ann", "a Service that does not exist", "/missing").status(500),
        by("ann", "failOpen skips an invalid extAuth", "/skipped").backend("app"),
        by("ann", "but not one that sets headers for the backend", "/open-missing").status(500),
        by("flaky", "a retry", "/retried").backend("app"),
    ]);
}

#[test]
fn recompute_route_matches_the_headers_that_the_service_sets() {
    let routes = |name: &str, fields| {
        let path = format!("path: {{value: /{name}}}");
        let rules = format!(
            "{{matches: [{{{path}, headers: [{{name: x-user, value: ann}}]}}], backendRefs: [{{name: vip, port: 80}}]}}, \
             {{matches: [{{{path}}}], backendRefs: [{{name: app, port: 80}}]}}"
        );
        route_with_rules(name, &rules)
            + &policy("SecurityPolicy", "HTTPRoute", name, &ext_auth("auth", "", fields))
    };
    let manifests = [
        routes("again", "recomputeRoute: true, failOpen: true"),
        routes("once", ""),
        auth_service() + &echo::service("vip"),
    ];
    let Some(engines) = Engines::start(&manifests.concat()) else { return };
    engines.check(&[
        by("ann", "the service's header selects the rule", "/again")
            .backend("vip")
            .backend_header("x-user", "ann"),
        by("anonymous", "the client's does not", "/again").header("x-user", "ann").backend("app"),
        by("broken", "not even if the check fails open", "/again").header("x-user", "ann").backend("app"),
        Case::get("a denial", "/again").header("x-user", "ann").status(302),
        by("ann", "by default the rule stays", "/once").backend("app"),
    ]);
}

#[test]
fn the_cookies_of_an_allowing_response_reach_the_client() {
    let port =
        echo::spawn(|_| echo::response(200, "set-cookie: a=1\r\nset-cookie: b=2\r\nx-other: c\r\n", ""));
    let policy = secured_route("a", "extAuth: {http: {backendRefs: [{name: auth, port: 80}]}}");
    let Some(engines) = Engines::start(&(policy + &manifests::service("auth", port))) else { return };
    engines.check(&[Case::get("only cookies", "/a")
        .response_header("set-cookie", "a=1,b=2")
        .no_response_header("x-other")
        .no_backend_header("set-cookie")]);
}

#[test]
fn the_headers_that_describe_the_request_are_never_the_clients() {
    let names = ["x-forwarded-method", "x-forwarded-host", "x-forwarded-uri"];
    let port = echo::spawn(move |check| {
        let values = names.map(|name| check.header(name).unwrap_or_else(|| "-".to_owned()));
        echo::response(200, &format!("x-check: {}\r\n", values.join(" ")), "")
    });
    let listed = ext_auth("auth", "pathOverride: /verify", &format!("headersToExtAuth: {names:?}"));
    let rewrite = "filters: [{type: URLRewrite, urlRewrite: {hostname: b.test, path: {type: ReplaceFullPath, replaceFullPath: /b}}}]";
    let url = format!("http://127.0.0.1:{port}/");
    let manifests = [
        route("a", rewrite) + &policy("SecurityPolicy", "HTTPRoute", "a", &listed),
        secured_route("unlisted", &ext_auth("auth", "", "")),
        manifests::service("auth", port),
    ];
    let ingress = manifests::ingress_class(&[])
        + &manifests::ingress(
            "app",
            &[("auth-url", &url), ("auth-response-headers", "x-check")],
            &["Prefix a.test/ app"],
        );
    let forged = |target| {
        names.iter().fold(Case::new(target, "DELETE", target), |case, name| case.header(name, "forged"))
    };

    let Some(engines) = Engines::start(&manifests.concat()) else { return };
    engines.check(&[
        forged("/a/x%20y?q=%25").backend_header("x-check", "DELETE a.test /a/x%20y?q=%25"),
        forged("/public/../a").backend_header("x-check", "DELETE a.test /a"),
        forged("/unlisted").backend_header("x-check", "- - -"),
    ]);
    let Some(engines) = Engines::start(&ingress) else { return };
    engines.check(&[forged("/").backend_header("x-check", "- a.test -")]);
}
