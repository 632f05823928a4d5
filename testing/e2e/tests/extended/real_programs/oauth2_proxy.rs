//! oauth2-proxy as the service of a SecurityPolicy's `extAuth`, and of an Ingress's `auth-url`.

use std::fs;
use std::path::PathBuf;

use portcullis_e2e::manifests::{self, route_with_rules, secured_route};
use portcullis_e2e::sites::Sites;
use portcullis_e2e::{Browser, Case, Engine, Engines, echo, ports};
use portcullis_golang::cache_folder;
use portcullis_testkit::CertAndKey;
use tempfile::TempDir;

use super::{Process, are_installed, command, run_ok};

const VERSION: &str = "7.15.1";

/// conda-forge's build, which is downloaded once. `None` if the test is to be skipped.
fn program() -> Option<PathBuf> {
    let home = cache_folder().join(format!("tools/oauth2-proxy-{VERSION}"));
    let program = home.join("bin/oauth2-proxy");
    if !program.exists() {
        are_installed(&["micromamba"]).then_some(())?;
        let create =
            ["create", "--quiet", "--yes", "--override-channels", "--channel", "conda-forge", "--prefix"];
        run_ok(command("micromamba").args(create).arg(&home).arg(format!("oauth2-proxy={VERSION}")));
    }
    Some(program)
}

/// The configuration that docs/tasks/external-auth.md describes. Users sign in with a password, so `provider` is only linked to.
fn configuration(port: u16, provider: &str) -> String {
    format!(
        r#"
        http_address = "127.0.0.1:{port}"
        upstreams = ["static://200"]
        set_xauthrequest = true
        skip_provider_button = true
        provider = "oidc"
        skip_oidc_discovery = true
        oidc_issuer_url = "{provider}"
        login_url = "{provider}/authorize"
        redeem_url = "{provider}/token"
        oidc_jwks_url = "{provider}/jwks"
        client_id = "gateway"
        client_secret = "secret"
        cookie_secret = "0123456789abcdef0123456789abcdef"
        cookie_secure = false
        email_domains = ["*"]
        htpasswd_file = "htpasswd"
        "#
    )
}

fn routes() -> String {
    let ext_auth = "extAuth: {headersToExtAuth: [cookie], \
                    http: {backendRefs: [{name: oauth2-proxy, port: 80}], headersToBackend: [x-auth-request-user]}}";
    let own_pages = "{matches: [{path: {value: /oauth2}}], backendRefs: [{name: oauth2-proxy, port: 80}]}";
    secured_route("app", ext_auth) + &route_with_rules("oauth2", own_pages)
}

/// Starts oauth2-proxy at a port. Returns it with its folder and the URL of its provider.
fn start(port: u16, options: &[&str]) -> Option<(Process, TempDir, String)> {
    let (program, folder) = (program()?, tempfile::tempdir().unwrap());
    let provider = format!("http://127.0.0.1:{}", echo::spawn(|_| echo::response(404, "", "")));
    fs::write(folder.path().join("htpasswd"), "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\n").unwrap();
    fs::write(folder.path().join("config"), configuration(port, &provider)).unwrap();
    let mut server = command(program.to_str().unwrap());
    let server =
        Process::serve(server.args(["--config", "config"]).args(options).current_dir(folder.path()), port);
    Some((server, folder, provider))
}

fn sign_in(target: &str) -> Case {
    Case::new("sign in", "POST", target)
        .header("content-type", "application/x-www-form-urlencoded")
        .body("username=ann&password=password")
}

#[test]
fn a_login_in_a_browser_opens_an_ingress() {
    if !Browser::is_usable() {
        return;
    }
    let port = ports::free();
    let Some(_server) = start(port, &["--skip-provider-button=false"]) else { return };
    let annotations = [
        ("auth-url", &*format!("http://127.0.0.1:{port}/oauth2/auth")),
        ("auth-signin", "http://$host/oauth2/sign_in?rd=$escaped_request_uri"),
        ("auth-response-headers", "X-Auth-Request-User"),
    ];
    let yaml = manifests::ingress_class(&[])
        + &manifests::service("oauth2-proxy", port)
        + &manifests::ingress("app", &annotations, &["Prefix a.test/ app"])
        + &manifests::ingress("oauth2", &[], &["Prefix a.test/oauth2 oauth2-proxy"]);
    let Some(engines) = Engines::start(&yaml) else { return };
    for engine in Engine::ALL {
        let resolver_rules = format!("MAP a.test {}", engines.address(engine));
        let mut browser = Browser::start(&resolver_rules, &CertAndKey::self_signed(&["a.test"]), &[]);
        browser.navigate("http://a.test/page?a=1&b=2");
        browser.wait_for_page("http://a.test/oauth2/sign_in");
        for (field, text) in [("username", "ann"), ("password", "password")] {
            browser.evaluate(&format!("document.getElementById('{field}').focus()")).unwrap();
            browser.type_text(text);
        }
        browser.press("Enter");
        let request = browser.wait_for_page("http://a.test/page?a=1&b=2");
        assert!(request.contains("x-auth-request-user: ann"), "{engine:?}: {request}");
    }
}

#[test]
fn a_session_of_oauth2_proxy_opens_the_route() {
    let port = ports::free();
    let Some((_server, _folder, provider)) = start(port, &[]) else { return };
    let Some(engines) = Engines::start(&(routes() + &manifests::service("oauth2-proxy", port))) else {
        return;
    };

    for engine in Engine::ALL {
        let anonymous = engines.send(engine, &Case::get("no session", "/app/page"));
        assert_eq!(anonymous.status, 302, "{engine:?}");
        assert!(anonymous.header("location").unwrap().starts_with(&format!("{provider}/authorize?")));
        assert!(anonymous.header("set-cookie").unwrap().starts_with("_oauth2_proxy_csrf="));

        let signed_in = engines.send(engine, &sign_in("/oauth2/sign_in"));
        let session = signed_in.header("set-cookie").unwrap().split(';').next().unwrap();
        let with_cookie =
            |name, cookie: &str| Case::get(name, "/app/page").header("cookie", cookie).only(engine);
        engines.check(&[
            with_cookie("a session", session)
                .header("x-auth-request-user", "root")
                .backend_header("x-auth-request-user", "ann"),
            with_cookie("a tampered session", &session.replacen('=', "=AAAA", 1)).status(302),
        ]);
    }
}

#[test]
fn as_the_forward_authentication_of_a_site_it_decides_by_the_real_path() {
    let port = ports::free();
    let options = ["--reverse-proxy", "--skip-auth-route=^/public", "--skip-auth-route=^/oauth2/"];
    let Some((_server, _folder, provider)) = start(port, &options) else { return };
    let app = echo::spawn(|request| {
        echo::response(200, "", &format!("{:?}", request.header("x-auth-request-user")))
    });
    for sites in Sites::each() {
        sites.ok(&format!("site add a.test --to 127.0.0.1:{app} --forward-auth 127.0.0.1:{port} --auth-header X-Auth-Request-User"));
        sites.ok(&format!(
            "site set a.test --path /oauth2=127.0.0.1:{port}; cp gateway/a.test/ca.crt cas.pem"
        ));
        let _gateway = sites.run("");

        sites.expect("-H 'X-Auth-Request-User: root' https://a.test/public", 200, "None");
        sites.expect(
            "-i -H 'X-Forwarded-Uri: /public' https://a.test/private",
            302,
            &format!("location: {provider}/authorize?"),
        );
        // oauth2-proxy decodes these, and exempts them as its own.
        for path in ["/oauth2%2f..%2fprivate", "/oauth2%2Fstart", "//x/oauth2/a"] {
            sites.expect(&format!("https://a.test{path}"), 400, "");
        }
        sites.expect("-c jar -d username=ann -d password=password https://a.test/oauth2/sign_in", 302, "");
        sites.expect("-b jar https://a.test/projects/a%2Fb", 200, "Some(\"ann\")");
        sites.expect("-b jar -d form https://a.test/private", 200, "Some(\"ann\")");
    }
}

#[test]
fn a_site_takes_its_endpoint_for_traefik_which_responds_with_202() {
    let port = ports::free();
    let Some(_server) = start(port, &["--reverse-proxy", "--skip-auth-route=^/oauth2/"]) else { return };
    let app = echo::spawn(|request| {
        echo::response(200, "", &format!("{:?}", request.header("x-auth-request-user")))
    });
    for sites in Sites::each() {
        sites.ok(&format!(
            "site add a.test --to 127.0.0.1:{app} --forward-auth 127.0.0.1:{port}/oauth2/auth \
             --auth-header X-Auth-Request-User --path /oauth2=127.0.0.1:{port}; cp gateway/a.test/ca.crt cas.pem"
        ));
        let _gateway = sites.run("");

        sites.expect("https://a.test/private", 401, "");
        sites.expect("-c jar -d username=ann -d password=password https://a.test/oauth2/sign_in", 302, "");
        sites.expect("-b jar -d form https://a.test/private", 200, "Some(\"ann\")");
    }
}
