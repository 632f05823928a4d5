//! The directives of snippets. `extended` compares those of the rewrite module with nginx.

use portcullis_e2e::Engine::{Envoy, Native};
use portcullis_e2e::manifests::ingress;
use portcullis_e2e::{Case, echo};

use super::{ANN, BASIC_AUTH, SNIPPETS, get, start};

fn with_snippet(name: &str, snippet: &str) -> String {
    ingress(name, &[("configuration-snippet", snippet)], &[&format!("Prefix a.test/{name} app")])
}

#[test]
fn conditions_see_the_path_as_nginx_does_and_close_it_on_envoy() {
    let objects = [
        with_snippet(
            "if",
            "if ($uri ~ ^/if/admin) { add_header X-Why $arg_why always; return 403 'no $cookie_user'; }",
        ),
        with_snippet(
            "again",
            "rewrite ^/again/old/(.*) /again/$1 last; if ($uri = /again/admin) { return 403; }",
        ),
        with_snippet(
            "header",
            "if ($http_destination ~ ^https(.*)) { more_set_input_headers 'Destination: http$1'; }",
        ),
        with_snippet("loop", "rewrite ^ /loop last;"),
        with_snippet("acme", r"rewrite '^\/(?!acme/kept)(.*)$' $scheme://new.test/$1 redirect;"),
    ];
    let Some(engines) = start(&[SNIPPETS], &objects) else { return };
    let cases = [
        get("no match", "a.test/if/x").backend("app"),
        get("a match", "a.test/if/admin?WHY=a")
            .header("cookie", "user=ann")
            .status(403)
            .response_header("x-why", "a")
            .response_body("no ann"),
        get("repeated slashes", "a.test/if//admin").status(403),
        get("an escaped slash", "a.test/if/x%2F..%2Fadmin").status(403),
        get("last runs the directives again", "a.test/again/old/admin").status(403),
        get("a request header", "a.test/header")
            .header("destination", "https://b")
            .backend_header("destination", "http://b"),
        get("only in its block", "a.test/header")
            .header("destination", "ftp://b")
            .backend_header("destination", "ftp://b"),
        get("a cycle", "a.test/loop").status(500),
        get("look-ahead", "a.test/acme/x?q")
            .status(302)
            .response_header("location", "http://new.test/acme/x?q"),
        get("what it excludes", "a.test/acme/kept").backend("app"),
    ];
    engines.check(&cases.map(|case| case.only(Native)));
    engines.check(&[get("not supported", "a.test/if/x").only(Envoy).status(500)]);
}

#[test]
fn a_rewritten_request_passes_the_checks_of_its_new_path() {
    let original = ("configuration-snippet", "proxy_set_header X-Uri $request_uri;");
    let objects = [
        with_snippet("open", "rewrite ^/open/(.*) /admin/$1 last;"),
        ingress("admin", &[BASIC_AUTH[0], BASIC_AUTH[1], original], &["Prefix a.test/admin one"]),
        ingress(
            "server",
            &[("server-snippet", "rewrite ^(.*)/short$ /admin$1/short;")],
            &["Prefix a.test/other app"],
        ),
    ];
    let Some(engines) = start(&[SNIPPETS], &objects) else { return };
    let cases = [
        get("without a password", "a.test/open/x").status(401),
        get("with one", "a.test/open/x?q")
            .header("authorization", ANN)
            .backend("one")
            .backend_target("/admin/x?q")
            .backend_header("x-uri", "/open/x?q"),
        get("from no path", "a.test/short").status(401),
        get("the server's run once", "a.test/short")
            .header("authorization", ANN)
            .backend_target("/admin/short"),
    ];
    engines.check(&cases.map(|case| case.only(Native)));
}

#[test]
fn a_server_snippet_covers_every_ingress_of_its_host() {
    let direct = echo::spawn(|request| echo::response(200, "", &format!("{:?}", request.header("range"))));
    let server = format!(
        "deny all; more_set_headers 'X-Host: b'; location /direct {{ allow all; proxy_set_header Range ''; proxy_pass http://127.0.0.1:{direct}; }}"
    );
    let objects = [
        ingress("a", &[("server-snippet", &server)], &["Prefix b.test/a app"]),
        ingress("b", &[], &["Prefix b.test/b app"]),
        ingress("c", &[("allowlist-source-range", "127.0.0.0/8")], &["Prefix b.test/c app"]),
        ingress("d", &[("server-snippet", "deny 192.0.2.1;")], &["Prefix b.test/d app"]),
        with_snippet("read", "limit_except GET { allow 192.0.2.0/24; deny all; }"),
    ];
    let Some(engines) = start(&[SNIPPETS], &objects) else { return };
    engines.check(&[
        get("inherited", "b.test/b").status(403),
        get("unless a path has its own list", "b.test/c").backend("app").response_header("x-host", "b"),
        get("a second snippet", "b.test/d").status(500),
        get("proxy_pass", "b.test/direct").header("range", "bytes=0-1").response_body("None"),
        get("a listed method", "a.test/read").backend("app"),
        Case::new("GET includes HEAD", "HEAD", "/read").backend("app"),
        Case::new("another method", "DELETE", "/read").status(403),
    ]);
}

#[test]
fn variables_from_the_authorizer_reach_the_backend_and_error_pages() {
    let port = echo::spawn(|request| {
        echo::response(if request.header("cookie").is_some() { 200 } else { 403 }, "x-user: ann\r\n", "")
    });
    let snippet = "auth_request_set $user $upstream_http_x_user; proxy_set_header Remote-User $user; add_header X-For $user; error_page 403 = @denied;";
    let annotations =
        [("auth-url", &*format!("http://127.0.0.1:{port}/")), ("configuration-snippet", snippet)];
    let config = [SNIPPETS, ("server-snippet", "set $user ''; location @denied { return 400 'not $user'; }")];
    let Some(engines) = start(&config, &[ingress("a", &annotations, &["Prefix a.test/ app"])]) else {
        return;
    };
    let cases = [
        get("allowed", "a.test/")
            .header("cookie", "a")
            .header("remote-user", "root")
            .backend_header("remote-user", "ann")
            .response_header("x-for", "ann"),
        get("denied", "a.test/").status(400).response_body("not ann"),
    ];
    engines.check(&cases.map(|case| case.only(Native)));
}

#[test]
fn a_variable_that_auth_snippet_declares_stays_empty() {
    let port = echo::spawn(|request| {
        echo::response(if request.header("cookie").is_some() { 200 } else { 401 }, "x-fails: 3\r\n", "")
    });
    let annotations = [
        ("auth-url", &*format!("http://127.0.0.1:{port}/validate")),
        ("auth-signin", "https://sso.test/login?rd=$scheme://$http_host$request_uri&fails=$fails"),
        ("auth-snippet", "# for the login\nauth_request_set $fails $upstream_http_x_fails;"),
        ("configuration-snippet", "proxy_set_header X-Fails $fails;"),
    ];
    let Some(engines) = start(&[SNIPPETS], &[ingress("a", &annotations, &["Prefix a.test/ app"])]) else {
        return;
    };
    engines.check(&[
        get("a login", "a.test/page")
            .status(302)
            .response_header("location", "https://sso.test/login?rd=http://a.test/page&fails="),
        get("allowed", "a.test/").header("cookie", "a").header("x-fails", "0").no_backend_header("x-fails"),
    ]);
}

#[test]
fn a_nested_location_keeps_its_requests_from_the_backend() {
    let snippet = "location /nest/docs { return 200 prefix; } location ~* \\.ENV$ { deny all; } \
                   location = /nest/docs/a.env { if ($arg_go) { return 301 /there; } }";
    let objects = [
        with_snippet("nest", snippet),
        ingress("longer", &[], &["Prefix a.test/nest/other one"]),
        with_snippet("sent-on", "location /sent-on/a { deny all; rewrite ^ /b break; }"),
    ];
    let Some(engines) = start(&[SNIPPETS], &objects) else { return };
    let cases = [
        get("no location", "a.test/nest/x").backend("app"),
        get("a prefix", "a.test/nest/docsx").response_body("prefix"),
        get("an expression precedes it", "a.test/nest/docs/b.env").status(403),
        get("an exact path precedes both", "a.test/nest/docs/a.env?go=1").status(301),
        get("without a response", "a.test/nest/docs/a.env").status(404),
        get("a longer path has its own", "a.test/nest/other/b.env").backend("one"),
        get("break", "a.test/sent-on/x").status(500),
    ];
    engines.check(&cases.map(|case| case.only(Native)));
}
