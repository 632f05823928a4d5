//! A visitor who came to a trusted proxy by `http://` is redirected to HTTPS before any login.

use portcullis_e2e::manifests::{self, policy, route, secret, secured_route};
use portcullis_e2e::sites::Sites;
use portcullis_e2e::{Case, Engines, TestCa, echo, ports};

use super::basic_auth::{BASIC_AUTH, users};

const BY_HTTP: &str = "-H 'X-Forwarded-Proto: http' -H 'X-Forwarded-For: 198.51.100.7'";

fn trusting(detection: &str) -> String {
    policy(
        "ClientTrafficPolicy",
        "Gateway",
        "web",
        &format!("clientIPDetection: {{xForwardedFor: {{{detection}}}}}"),
    )
}

/// Asserts the whole effect of the redirect: it leads to the same target, and has no part of a challenge.
#[track_caller]
fn assert_redirected(sites: &Sites, options: &str, url: &str) {
    let output = sites.expect(&format!("-i {options} '{url}'"), 307, &format!("location: {url}\r\n"));
    assert!(output.ends_with("\r\n\r\n"), "{output}");
    assert_eq!(
        ["www-authenticate", "set-cookie"].map(|name| output.contains(name)),
        [false, false],
        "{output}"
    );
}

#[test]
fn a_site_behind_a_tunnel_asks_for_its_password_only_over_https() {
    for sites in Sites::each() {
        let app = echo::spawn(|request| {
            echo::response(if request.target == "/own" { 401 } else { 200 }, "", "app")
        });
        sites.ok(&format!(
            "echo pw | site add a.localhost --to 127.0.0.1:{app} --password --user ann --hash sha1"
        ));
        sites.ok("site trusted-proxies 127.0.0.1; cp gateway/a.localhost/ca.crt cas.pem");
        let _gateway = sites.run("");

        let url = "https://a.localhost/a%20b?q=1";
        assert_redirected(&sites, BY_HTTP, url);
        assert_redirected(&sites, &format!("{BY_HTTP} --http1.1 -u ann:wrong -d body"), url);
        assert_redirected(&sites, &format!("{BY_HTTP} -H 'Host: a.localhost:80'"), url);
        assert_redirected(&sites, "-H 'X-Forwarded-Proto: http'", url);
        for (options, status) in [
            ("-H 'X-Forwarded-Proto: https'".to_owned(), 401),
            ("-H 'X-Forwarded-Proto: https, http'".to_owned(), 401),
            (format!("{BY_HTTP} --interface 127.0.0.2"), 401),
            (format!("{BY_HTTP} -H 'Sec-Fetch-Site: none'"), 401),
            (format!("{BY_HTTP} -u ann:pw"), 200),
        ] {
            sites.expect(&format!("{options} '{url}'"), status, "");
        }
        sites.expect(&format!("{BY_HTTP} -u ann:pw https://a.localhost/own"), 401, "app");
    }
}

/// Two HTTPS listeners, of which that for `filtered.test` has an ExternalAuth filter, and a route for each kind of check.
fn https_manifests(ca: &TestCa) -> String {
    let auth = echo::spawn(|check| match check.header("authorization").as_deref() {
        Some("ann") => echo::response(200, "", ""),
        Some("eve") => echo::response(403, "", ""),
        _ => echo::response(302, "location: https://login.test/\r\nset-cookie: a=1\r\n", "log in"),
    });
    let identity = ca.issue(&["a.test", "filtered.test"]);
    let certificate = secret("tls", &[("tls.crt", &identity.certificate), ("tls.key", &identity.key)]);
    let https = "protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: tls}]}";
    let filter =
        "{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: auth, port: 80}, http: {}}}";
    let service = "http: {backendRefs: [{name: auth, port: 80}]}";
    let provider = format!(
        "{{issuer: 'https://login.test', authorizationEndpoint: 'https://login.test/a', tokenEndpoint: 'http://127.0.0.1:{}/'}}",
        ports::free()
    );
    [
        manifests::gateway(&format!(
            "{{name: a, hostname: a.test, {https}}}, \
             {{name: filtered, hostname: filtered.test, {https}, filters: {{requests: [{filter}]}}}}"
        )),
        certificate + "type: kubernetes.io/tls\n",
        trusting("numTrustedHops: 1"),
        echo::service("app") + &manifests::service("auth", auth),
        secret("client", &[("client-secret", "secret")]),
        route("open", ""),
        route("filter", &format!("filters: [{filter}]")),
        secured_route("external", &format!("extAuth: {{{service}}}")),
        secured_route("moving", &format!("extAuth: {{recomputeRoute: true, {service}}}")),
        secured_route(
            "oidc",
            &format!("oidc: {{provider: {provider}, clientID: a, clientSecret: {{name: client}}}}"),
        ),
        secured_route(
            "key",
            "apiKeyAuth: {credentialRefs: [{name: client}], extractFrom: [{headers: [x-key]}]}",
        ),
    ]
    .concat()
}

#[test]
fn each_kind_of_login_is_redirected_and_no_other_response() {
    for sites in Sites::each() {
        let ca = TestCa::default();
        sites.ok("mkdir gateway");
        sites.write("gateway/all.yaml", &https_manifests(&ca));
        sites.write("cas.pem", &ca.pem());
        let _gateway = sites.run("");

        assert_redirected(&sites, BY_HTTP, "https://a.test/oidc");
        sites.expect("https://a.test/oidc", 302, "");
        for place in ["a.test/external", "a.test/moving", "a.test/filter", "filtered.test/open"] {
            let url = format!("https://{place}");
            assert_redirected(&sites, BY_HTTP, &url);
            sites.expect(&url, 302, "log in");
            sites.expect(&format!("{BY_HTTP} -H 'Authorization: ann' {url}"), 200, "");
            sites.expect(&format!("{BY_HTTP} -H 'Authorization: eve' {url}"), 403, "");
        }
        sites.expect(&format!("{BY_HTTP} https://a.test/open"), 200, "");
        sites.expect(&format!("{BY_HTTP} https://a.test/key"), 401, "");
    }
}

#[test]
fn a_plaintext_listener_asks_for_the_password_whatever_a_proxy_says() {
    let yaml = trusting("numTrustedHops: 1") + &secured_route("a", BASIC_AUTH) + &users();
    let Some(engines) = Engines::start(&yaml) else { return };
    engines.check(
        &["http", "https"]
            .map(|scheme| Case::get(scheme, "/a").header("x-forwarded-proto", scheme).status(401)),
    );
}
