//! `oidc` against a mock provider, whose responses the tests choose, and against a [real one](real_provider).

mod browser_login;
mod client;
mod cookies;
mod flow;
mod forgeries;
mod jwt_cookie;
mod key;
mod long_polls;
mod mock_provider;
mod real_provider;
mod refresh;
mod unfinished_logins;
mod upgrade;
mod validation;

use std::net::TcpListener;

use portcullis_e2e::{Engine, Engines, echo, manifests};
use portcullis_testkit::jwt::{Algorithm, SigningKey, jwks};
use serde_json::{Value, json};
use tempfile::TempDir;

use client::Client;
use mock_provider::MockProvider;

const CLIENT_SECRET: &str = "the+client/secret";
const AFTER_LOGOUT: &str = "https://%REQ(:authority)%/bye?a=1%%202&b";

/// Has only the required settings, and finds the endpoints by discovery. Its policy's cookies end in `-5107eaa5`.
const PLAIN: &str = "plain.test";
/// Another host of the same route.
const ALIAS: &str = "alias.test";
/// Has every setting of the login and the cookies. Its policy's cookies end in `-23bb326e`.
const FULL: &str = "full.example.test";
/// Has another policy with the same settings, whose cookies end in `-4cab2f09`.
const TWIN: &str = "twin.example.test";
/// Also takes bearer tokens, has unencrypted cookies, and does not refresh.
const API: &str = "api.test";
/// Verifies the ID token with `jwt`, which matches the route again, and admits only the user `ada`.
const CLAIMS: &str = "claims.test";
/// Names all its cookies, and has its own URL for after a logout.
const NAMED: &str = "named.example.test";
/// Has another policy with the same cookie names, and no URL for after a logout.
const NAMESAKE: &str = "namesake.example.test";
/// Its token endpoint accepts connections and never responds.
const STALLED: &str = "stalled.test";

/// Both engines with a route and a policy for each of the hosts above.
struct Fixture {
    engines: Engines,
    provider: MockProvider,
    /// Signs the tokens that [`API`] and [`CLAIMS`] accept.
    signing_key: SigningKey,
    _state: TempDir,
    _stalled: TcpListener,
}

impl Fixture {
    fn start() -> Option<Fixture> {
        let (provider, state) = (MockProvider::start(), tempfile::tempdir().unwrap());
        let signing_key = SigningKey::generate(Algorithm::Es256, "key");
        let stalled = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut with_timeout = full_settings(&provider);
        with_timeout["provider"]["tokenEndpoint"] =
            format!("http://{}/", stalled.local_addr().unwrap()).into();
        with_timeout["provider"]["backendSettings"] =
            json!({"timeout": {"http": {"requestTimeout": "100ms"}}});
        let yaml = [
            common_manifests(&provider),
            protected_hosts("plain", &[PLAIN, ALIAS], &json!({"oidc": plain_settings(&provider)})),
            protected_hosts("full", &[FULL], &json!({"oidc": full_settings(&provider)})),
            protected_hosts("twin", &[TWIN], &json!({"oidc": full_settings(&provider)})),
            protected_hosts("api", &[API], &api_policy(&provider, &signing_key)),
            protected_hosts("claims", &[CLAIMS], &claims_policy(&provider, &signing_key)),
            protected_hosts("named", &[NAMED], &named_policy(&provider, json!({"uri": AFTER_LOGOUT}))),
            protected_hosts("namesake", &[NAMESAKE], &named_policy(&provider, json!({"disabled": true}))),
            protected_hosts("stalled", &[STALLED], &json!({"oidc": with_timeout})),
        ];
        let options = |_| vec!["--state-dir", state.path().to_str().unwrap()];
        let engines = Engines::start_each(&Engine::ALL, options, |_, port| {
            manifests::http_gateway(port) + &yaml.concat()
        })?;
        Some(Fixture { engines, provider, signing_key, _state: state, _stalled: stalled })
    }

    fn client(&self, engine: Engine, host: &'static str) -> Client<'_> {
        Client { engines: &self.engines, provider: &self.provider, engine, host, cookies: [].into() }
    }

    /// Runs checks on each engine. The output of a failed test shows how far it came.
    fn check(&self, checks: &[fn(&Fixture, Engine)]) {
        for engine in Engine::ALL {
            eprintln!("checking {engine:?}");
            checks.iter().for_each(|check| check(self, engine));
            let log = self.engines.log(engine);
            for secret in [CLIENT_SECRET, "the-access-token", "the-refresh-token", "failed to decrypt token"]
            {
                assert!(!log.contains(secret), "the log has {secret}");
            }
        }
    }
}

fn common_manifests(provider: &MockProvider) -> String {
    let secret = manifests::secret("client", &[("client-id", "gateway\n"), ("client-secret", CLIENT_SECRET)]);
    echo::service("app") + &secret + &provider.manifests
}

/// A route for all paths of these hosts, and its SecurityPolicy.
fn protected_hosts(name: &str, hosts: &[&str], spec: &Value) -> String {
    let route = manifests::route_with_rules(name, "{backendRefs: [{name: app, port: 80}]}");
    let settings = spec.as_object().unwrap().iter().map(|(field, value)| format!("{field}: {value}"));
    route.replace("rules:", &format!("hostnames: {hosts:?}, rules:"))
        + &manifests::policy("SecurityPolicy", "HTTPRoute", name, &settings.collect::<Vec<_>>().join(", "))
}

fn plain_settings(provider: &MockProvider) -> Value {
    json!({
        "provider": {
            "issuer": format!("https://localhost:{}", provider.tls_port),
            "backendRefs": [{"name": "provider", "port": 80}],
        },
        "clientID": "gateway",
        "clientSecret": {"name": "client"},
    })
}

fn full_settings(provider: &MockProvider) -> Value {
    json!({
        "provider": {
            "issuer": "https://provider.test",
            "authorizationEndpoint": "https://login.test/start?prompt=login&scope=replaced",
            "tokenEndpoint": format!("http://127.0.0.1:{}/issue?v=2", provider.plaintext_port),
            "backendSettings": {"retry": {"numRetries": 1, "retryOn": {"triggers": ["5xx"]}}},
        },
        "clientIDRef": {"name": "client"},
        "clientSecret": {"name": "client"},
        "scopes": ["email"],
        "resources": ["https://api.test/"],
        "redirectURL": "https://%REQ(:authority)%/auth/done",
        "logoutPath": "/auth/exit",
        "cookieNames": {"accessToken": "access", "idToken": "identity"},
        "cookieDomain": "example.test",
        "cookieConfig": {"sameSite": "Lax"},
        "forwardAccessToken": true,
        "forwardIDToken": {"header": "x-id-token"},
        "defaultTokenTTL": "2m",
        "defaultRefreshTokenTTL": "1h",
        "csrfTokenTTL": "5m",
        "denyRedirect": {"headers": [{"name": "x-requested-with", "type": "Prefix", "value": "XML"}]},
    })
}

fn named_policy(provider: &MockProvider, after_logout: Value) -> Value {
    let mut oidc = plain_settings(provider);
    oidc["cookieNames"] = json!({
        "suffix": "it's", "refreshToken": "renewal", "oauthExpires": "until", "oauthHmac": "seal'",
        "oauthNonce": "once", "codeVerifier": "verifier",
    });
    oidc["cookieDomain"] = "example.test".into();
    oidc["codeVerifierTTL"] = "90s".into();
    oidc["postLogoutRedirect"] = after_logout;
    json!({"oidc": oidc})
}

fn api_policy(provider: &MockProvider, key: &SigningKey) -> Value {
    let mut oidc = plain_settings(provider);
    oidc["passThroughAuthHeader"] = true.into();
    oidc["disableTokenEncryption"] = true.into();
    oidc["refreshToken"] = false.into();
    oidc["forwardIDToken"] = json!({"header": "x-id-token"});
    let headers = json!([{"name": "authorization", "valuePrefix": "Bearer "}, {"name": "x-token"}]);
    let keys = json!({"type": "Inline", "inline": jwks(&[key])});
    let providers = json!([{"name": "api", "localJWKS": keys, "extractFrom": {"headers": headers}}]);
    json!({"oidc": oidc, "jwt": {"optional": true, "providers": providers}})
}

fn claims_policy(provider: &MockProvider, key: &SigningKey) -> Value {
    let mut oidc = plain_settings(provider);
    oidc["cookieNames"] = json!({"idToken": "identity"});
    let jwt = json!({"providers": [{
        "name": "login",
        "localJWKS": {"type": "Inline", "inline": jwks(&[key])},
        "extractFrom": {"cookies": ["identity"]},
        "claimToHeaders": [{"claim": "sub", "header": "x-user"}],
        "recomputeRoute": true,
    }]});
    let principal = json!({"jwt": {"provider": "login", "claims": [{"name": "sub", "values": ["ada"]}]}});
    json!({"oidc": oidc, "jwt": jwt, "authorization": {"rules": [{"action": "Allow", "principal": principal}]}})
}
