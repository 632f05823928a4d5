//! The [`browser_login`](super::browser_login) against the `oidc-provider` package.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use portcullis_e2e::sites::Sites;
use portcullis_e2e::{Backend, Browser, Engine};
use serde_json::json;

use super::browser_login::{CLIENT_ID, CLIENT_SECRET, PASSWORD, Site, USER};

/// The provider's process. It exits when its standard input closes.
struct Provider(Child);

impl Provider {
    fn start(site: &Site, issuer: &str) -> Provider {
        let settings = json!({
            "issuer": issuer,
            "certificate": site.certificate.certificate,
            "key": site.certificate.key,
            "user": {"name": USER, "password": PASSWORD},
            "clients": [{
                "client_id": CLIENT_ID,
                "client_secret": CLIENT_SECRET,
                "grant_types": ["authorization_code", "refresh_token"],
                "redirect_uris": [site.redirect_url(), "https://one.app.test/oauth2/callback"],
                "post_logout_redirect_uris": [site.post_logout_url()],
            }],
        });
        let script = portcullis_oidc_provider::install().unwrap().join("server.js");
        let mut node = Command::new("node");
        node.arg(script).arg(settings.to_string()).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut provider = Provider(node.spawn().unwrap());
        let mut lines = BufReader::new(provider.0.stdout.as_mut().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap() == "listening"), "the provider did not start");
        provider
    }
}

impl Drop for Provider {
    fn drop(&mut self) {
        let _ = self.0.wait(); // closes its standard input first
    }
}

fn check_login(engine: Engine) {
    if !Browser::is_usable() {
        return;
    }
    if let Err(missing) = portcullis_oidc_provider::check_node() {
        return portcullis_workspace::skip::report(missing);
    }
    let site = Site::new();
    let issuer = format!("https://localhost:{}", site.provider_port);
    let _provider = Provider::start(&site, &issuer);
    site.check_login(engine, &issuer);
}

#[test]
fn a_browser_logs_in_refreshes_and_logs_out_natively() {
    check_login(Engine::Native);
}

#[test]
fn a_browser_logs_in_refreshes_and_logs_out_on_envoy() {
    check_login(Engine::Envoy);
}

#[test]
fn a_site_behind_a_tunnel_needs_both_the_login_and_the_allow_list() {
    if let Err(missing) = portcullis_oidc_provider::check_node() {
        return portcullis_workspace::skip::report(missing);
    }
    let site = Site::new();
    let issuer = format!("https://localhost:{}", site.provider_port);
    let _provider = Provider::start(&site, &issuer);
    let app = Backend::named("hello");
    for sites in Sites::each() {
        let options =
            format!("--to {} --allow 10.0.0.1 --oidc {issuer} --oidc-client-id {CLIENT_ID}", app.address);
        sites.ok(&format!(
            "site trusted-proxies 127.0.0.1; echo {CLIENT_SECRET} | site add one.app.test {options}"
        ));
        sites.write("cas.pem", &(site.ca.pem() + &sites.read("gateway/one.app.test/ca.crt")));
        let _gateway = sites.run("");

        let from = |client: &str, rest: &str| format!("-b jar -c jar -H 'X-Forwarded-For: {client}' {rest}");
        let redirects =
            sites.expect(&from("10.0.0.1", "-iL https://one.app.test/"), 200, "name=\"password\"");
        let form = redirects.split_whitespace().rfind(|word| word.starts_with("/interaction/")).unwrap();
        let login = format!("-L -d username={USER} -d password={PASSWORD} {issuer}{form}");
        assert_eq!(sites.curl(&from("10.0.0.1", &login)), (200, "hello".to_owned()));
        assert_eq!(sites.curl(&from("10.0.0.1", "https://one.app.test/logout")).0, 200);
        assert_eq!(sites.curl(&from("10.9.9.9", "https://one.app.test/")).0, 403);
    }
}
