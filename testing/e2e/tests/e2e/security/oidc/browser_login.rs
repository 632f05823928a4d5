//! A user's login, refresh and logout in Chromium, against two replicas of one engine and a real provider.
//!
//! The replicas share a state directory, and are `one.app.test` and `two.app.test`. The callback goes to the second.

use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use portcullis_e2e::http::joined_header;
use portcullis_e2e::{Browser, CertAndKey, Engine, Portcullis, TestCa, echo, manifests, ports};
use portcullis_testkit::wait_for;
use serde_json::json;
use tempfile::TempDir;

pub(crate) const CLIENT_ID: &str = "gateway";
pub(crate) const CLIENT_SECRET: &str = "the-client-secret";
pub(crate) const USER: &str = "ada";
pub(crate) const PASSWORD: &str = "the-password";

const RESOLVER_RULES: &str =
    "MAP one.app.test 127.0.0.1, MAP two.app.test 127.0.0.2, MAP localhost 127.0.0.1";

/// The cookies of a session, without their suffix. Only the last outlives the access token.
const SESSION_COOKIES: [&str; 5] = ["AccessToken", "IdToken", "OauthExpires", "OauthHMAC", "RefreshToken"];

/// What the gateway, the provider and the browser agree on.
pub(crate) struct Site {
    pub(crate) ca: TestCa,
    /// For the gateway and for the provider, which is `localhost`.
    pub(crate) certificate: CertAndKey,
    port: u16,
    pub(crate) provider_port: u16,
}

impl Site {
    pub(crate) fn new() -> Site {
        let ca = TestCa::default();
        let certificate = ca.issue(&["one.app.test", "two.app.test", "localhost"]);
        Site { ca, certificate, port: ports::free(), provider_port: ports::free() }
    }

    pub(crate) fn redirect_url(&self) -> String {
        self.url("two", "/oauth2/callback")
    }

    pub(crate) fn post_logout_url(&self) -> String {
        self.url("one", "/")
    }

    fn url(&self, replica: &str, target: &str) -> String {
        format!("https://{replica}.app.test:{}{target}", self.port)
    }

    /// All pages need a login. The provider is found by discovery.
    fn manifests(&self, issuer: &str) -> String {
        let listener = format!(
            "{{name: https, protocol: HTTPS, port: {}, hostname: '*.app.test', tls: {{certificateRefs: [{{name: pair}}]}}}}",
            self.port
        );
        let oidc = json!({
            "provider": {"issuer": issuer, "backendRefs": [{"name": "provider", "port": 80}]},
            "clientID": CLIENT_ID,
            "clientSecret": {"name": "client"},
            "redirectURL": self.redirect_url(),
            "cookieDomain": "app.test",
            "forwardAccessToken": true,
        });
        [
            manifests::gateway(&listener),
            format!("---\n{}", self.certificate.secret("pair")),
            manifests::route_with_rules("app", "{backendRefs: [{name: app, port: 80}]}"),
            echo::service("app"),
            // The browser requests its icon at any time, which would race with the test for the one-time refresh token.
            manifests::route("favicon.ico", ""),
            manifests::policy("SecurityPolicy", "HTTPRoute", "app", &format!("oidc: {oidc}")),
            manifests::secret("client", &[("client-secret", CLIENT_SECRET)]),
            manifests::tls_service("provider", self.provider_port, "localhost", &self.ca),
        ]
        .concat()
    }

    /// Runs the whole scenario against a running provider. Does nothing if Envoy is needed and unavailable.
    pub(crate) fn check_login(&self, engine: Engine, issuer: &str) {
        let Some(replicas) = Replicas::new(engine, &self.manifests(issuer)) else { return };
        let (one, _two) = (replicas.start(1), replicas.start(2));
        let mut browser = Browser::start(RESOLVER_RULES, &self.certificate, &[]);

        let deep_link = self.url("one", "/reports?year=2026");
        browser.navigate(&deep_link);
        browser.wait_for_page(issuer);
        log_in(&mut browser);
        let token = access_token(&browser.wait_for_page(&deep_link));
        let cookies = browser.cookie_names(&deep_link);
        assert_eq!(
            Vec::from_iter(cookies.iter().filter_map(|name| name.split('-').next())),
            session_cookies(engine)
        );

        browser.navigate(&self.url("two", "/"));
        assert_eq!(
            access_token(&browser.wait_for_page(&self.url("two", "/"))),
            token,
            "on the other replica"
        );

        drop(one);
        let _one = replicas.start(1);
        browser.navigate(&deep_link);
        assert_eq!(access_token(&browser.wait_for_page(&deep_link)), token, "after a restart");

        // As the browser does when the access token expires.
        cookies[..4].iter().for_each(|name| browser.delete_cookie(".app.test", name));
        let refreshed = access_token(&fetch_without_redirects(&mut browser));
        assert_ne!(refreshed, token);
        assert_eq!(
            access_token(&fetch_without_redirects(&mut browser)),
            refreshed,
            "the new session is kept"
        );

        // The provider ends its own session and sends the browser back, so the next login needs the password again.
        browser.navigate(&self.url("one", "/logout"));
        wait_for("the login page", || browser.evaluate("!!document.forms[0].password") == Ok(json!(true)));
        assert_eq!(browser.cookie_names(&deep_link), [""; 0]);
    }
}

pub(crate) fn log_in(browser: &mut Browser) {
    let script = format!(
        "{{ const form = document.forms[0]; form.username.value = '{USER}'; form.password.value = '{PASSWORD}'; form.submit() }}"
    );
    browser.evaluate(&script).unwrap();
}

/// The body of the response to a script's request. It is empty after a redirect.
fn fetch_without_redirects(browser: &mut Browser) -> String {
    let body = browser.evaluate("fetch('/api', {redirect: 'manual'}).then(response => response.text())");
    body.unwrap().as_str().unwrap().to_owned()
}

/// The bearer token in the request that the echo backend shows.
#[track_caller]
fn access_token(page: &str) -> String {
    let Some(header) = joined_header(page, "authorization") else { panic!("no token in {page:?}") };
    header.strip_prefix("Bearer ").unwrap().to_owned()
}

/// The files and options that the replicas share.
struct Replicas {
    envoy: Option<PathBuf>,
    folder: TempDir,
}

impl Replicas {
    fn new(engine: Engine, manifests: &str) -> Option<Replicas> {
        let envoy = if engine == Engine::Envoy { Some(portcullis_envoy::for_test()?) } else { None };
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("all.yaml"), manifests).unwrap();
        Some(Replicas { envoy, folder })
    }

    /// Starts the replica at `127.0.0.NUMBER`.
    fn start(&self, number: u8) -> Portcullis {
        let state = self.folder.path().join("state");
        let mut options = vec!["--workers", "1", "--log", "warn", "--state-dir", state.to_str().unwrap()];
        options.extend(self.envoy.iter().flat_map(|envoy| ["--envoy", envoy.to_str().unwrap()]));
        Portcullis::run_on(Ipv4Addr::new(127, 0, 0, number), &self.folder.path().join("all.yaml"), options)
    }
}

/// The native proxy has a second signature, for the ID token.
fn session_cookies(engine: Engine) -> Vec<&'static str> {
    let mut names = SESSION_COOKIES.to_vec();
    names.extend((engine == Engine::Native).then_some("OauthHMAC"));
    names.sort_unstable();
    names
}
