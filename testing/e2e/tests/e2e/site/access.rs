//! Paths and addresses without the login, allow lists of paths, further names and redirects, on both engines.

use portcullis_e2e::sites::Sites;
use portcullis_e2e::{Engine, echo, program, transcript};

const URL: &str = "https://a.localhost";

/// Responds with the user that the request names.
fn application() -> u16 {
    echo::spawn(|request| {
        let user = request.header("remote-user").unwrap_or_default();
        echo::response(200, "", &format!("<{user}>"))
    })
}

/// Like oauth2-proxy, it allows with 202.
fn authorizer() -> u16 {
    echo::spawn(|check| {
        if check.header("cookie").is_some_and(|cookie| cookie == "session=ann") {
            return echo::response(202, "remote-user: ann\r\n", "");
        }
        echo::response(401, "", "log in")
    })
}

#[test]
fn paths_and_addresses_skip_the_login_on_every_name_and_lose_a_clients_identity_header() {
    let application = application();
    let authorizer = authorizer();
    for sites in Sites::each() {
        sites.ok(&format!(
            "site add a.localhost --to 127.0.0.1:{application} --alias b.a.localhost \
             --forward-auth 127.0.0.1:{authorizer}/check --auth-header Remote-User \
             --no-login /api --no-login-from 127.0.0.3 --allow /admin=127.0.0.2,127.0.0.3"
        ));
        sites.ok("portcullis check --strict gateway; cat gateway/*/ca.crt > cas.pem");
        let _gateway = sites.run("");

        for host in ["a.localhost", "b.a.localhost"] {
            for (client, session, path, status, body) in [
                (1, "none", "/", 401, "log in"),
                (1, "ann", "/", 200, "<ann>"),
                (1, "none", "/api/x", 200, "<>"),
                (1, "ann", "/api/x", 200, "<>"),
                (1, "none", "/API/x", 401, "log in"),
                (1, "none", "/api/../x", 401, "log in"),
                (1, "none", "/api/..%2Fx", 400, ""),
                (1, "ann", "/admin", 403, ""),
                (1, "ann", "/ADMIN/x", 403, ""),
                (2, "none", "/admin", 401, "log in"),
                (2, "ann", "/admin", 200, "<ann>"),
                (3, "none", "/", 200, "<>"),
                (3, "none", "/admin", 200, "<>"),
            ] {
                let request = format!(
                    "--path-as-is --interface 127.0.0.{client} -b session={session} -H 'Remote-User: eve' https://{host}{path}"
                );
                sites.expect(&request, status, body);
            }
        }

        sites.ok("site unset a.localhost --no-login /api --no-login-from --allow /admin");
        sites.expect(&format!("{URL}/api"), 401, "log in");
        sites.expect(&format!("--interface 127.0.0.3 {URL}/"), 401, "log in");
        sites.expect(&format!("-b session=ann {URL}/admin"), 200, "<ann>");
    }
}

#[test]
fn a_site_that_only_redirects_keeps_the_path_and_the_query() {
    for sites in Sites::each() {
        sites.ok("site add a.localhost --redirect-to https://b.localhost/old; cp gateway/*/ca.crt cas.pem");
        let _gateway = sites.run("");
        sites.expect(&format!("-i '{URL}/a?b'"), 301, "location: https://b.localhost/old/a?b\r");
        sites.expect(&format!("-i {URL}/"), 301, "location: https://b.localhost/old/\r");
    }
}

#[test]
fn the_example_of_the_manual_passes_the_strict_check_and_a_second_site_for_its_application_does_not() {
    let Some(sites) = Sites::new(Engine::Native) else { return };
    let page = std::fs::read_to_string(program::root().join("docs/tasks/site-access.md")).unwrap();
    let command = transcript::fenced(&page, "<!-- test: site -->").join("\n");
    sites.ok(&format!("echo secret | {command}"));
    sites.ok("portcullis check --strict gateway");

    let listing = sites.ok("site list");
    for setting in ["docs.example.com", "group:staff", "/api", "192.168.1.0/24"] {
        assert!(listing.contains(setting), "{setting}: {listing}");
    }

    sites.ok("site add second.example.com --to 3000");
    let (code, output) = sites.shell("portcullis check --strict gateway");
    assert_eq!((code, output.contains("PC0748")), (1, true), "{output}");
}

#[test]
fn site_says_what_a_login_needs_and_refuses_a_check_that_authelia_would_misread() {
    let Some(sites) = Sites::new(Engine::Native) else { return };
    sites.ok("site trusted-proxies 10.0.0.9");
    let login = "--oidc https://id.localhost --oidc-client-id a --no-login-from 10.0.0.0/24";
    let added = sites.ok(&format!("echo secret | site add a.localhost --to 1 --alias b.localhost {login}"));
    for note in [
        "https://a.localhost/oauth2/callback",
        "https://b.localhost/oauth2/callback",
        "trusted proxies 10.0.0.9",
    ] {
        assert_eq!(added.matches(note).count(), 1, "{note}: {added}");
    }
    assert!(
        sites.ok("site set a.localhost --alias c.localhost").contains("https://c.localhost/oauth2/callback")
    );
    assert!(sites.shell("site add c.localhost --to 1").1.contains("site set a.localhost --help"));

    for (ending, code) in [("", 2), ("/", 2), ("*", 2), ("/*", 0)] {
        let command =
            format!("site set a.localhost --forward-auth 'localhost:1/api/authz/ext-authz{ending}'");
        assert_eq!(sites.shell(&command).0, code, "{command}");
    }
}
