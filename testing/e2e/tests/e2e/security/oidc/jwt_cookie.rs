//! JWT authentication reads a session's encrypted ID token from its cookie, also to route by a claim.

use portcullis_e2e::{Engine, Engines, echo, manifests};
use portcullis_testkit::jwt::{Algorithm, SigningKey, jwks};
use serde_json::{Value, json};

use super::client::{Client, claims, tokens};
use super::{MockProvider, PLAIN, common_manifests, plain_settings};

#[test]
fn a_claim_of_the_id_token_chooses_the_rule() {
    let (provider, state) = (MockProvider::start(), tempfile::tempdir().unwrap());
    let [key, other_key] = [(); 2].map(|()| SigningKey::generate(Algorithm::Es256, "key"));
    let mut oidc = plain_settings(&provider);
    oidc["cookieNames"] = json!({"idToken": "identity"});
    let jwt = json!({"providers": [{
        "name": "idp",
        "localJWKS": {"inline": jwks(&[&key])},
        "extractFrom": {"cookies": ["identity"]},
        "claimToHeaders": [{"claim": "sub", "header": "x-user"}],
        "recomputeRoute": true,
    }]});
    let rules = "{matches: [{headers: [{name: x-user, value: ann}]}], \
        filters: [{type: RequestRedirect, requestRedirect: {statusCode: 301}}]}, {backendRefs: [{name: app, port: 80}]}";
    let yaml = common_manifests(&provider)
        + &manifests::route_with_rules("r", rules)
        + &manifests::policy("SecurityPolicy", "HTTPRoute", "r", &format!("oidc: {oidc}, jwt: {jwt}"));
    let yaml = yaml + &other_policy(&jwt, &provider);
    let options = |_| vec!["--state-dir", state.path().to_str().unwrap()];
    let all_manifests = |_, port| manifests::http_gateway(port) + &yaml;
    let Some(engines) = Engines::start_each(&Engine::ALL, options, all_manifests) else { return };
    for engine in Engine::ALL {
        let response_after_login = |user: &str, key: &SigningKey| {
            let mut client =
                Client { engines: &engines, provider: &provider, engine, host: PLAIN, cookies: [].into() };
            let login = client.start_login("/");
            let mut claims = claims(&login);
            claims["sub"] = user.into();
            let mut tokens = tokens(&claims);
            tokens["id_token"] = key.sign(&claims).into();
            assert_eq!(client.finish_login(&login, tokens).status, 302, "{engine:?}");
            client.get_with("/", &[("x-user", "ann")])
        };
        assert_eq!(response_after_login("ann", &key).status, 301, "{engine:?}");
        let received = echo::received(&response_after_login("bob", &key));
        assert_eq!(
            received.and_then(|request| request.header("x-user")).as_deref(),
            Some("bob"),
            "{engine:?}"
        );
        // Natively the other policy's login starts.
        let refused = if engine == Engine::Native { 302 } else { 500 };
        assert_eq!(response_after_login("eve", &key).status, refused, "{engine:?}");
        assert_eq!(response_after_login("ann", &other_key).status, 401, "{engine:?}");
    }
}

/// A route for the user `eve`, with the same JWT settings but a session of its own.
fn other_policy(jwt: &Value, provider: &MockProvider) -> String {
    let rule = "{matches: [{headers: [{name: x-user, value: eve}]}], backendRefs: [{name: app, port: 80}]}";
    let settings = format!("oidc: {}, jwt: {jwt}", plain_settings(provider));
    manifests::route_with_rules("other", rule)
        + &manifests::policy("SecurityPolicy", "HTTPRoute", "other", &settings)
}
